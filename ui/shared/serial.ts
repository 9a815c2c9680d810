/** A function that runs `task` once at a time, and once more if it was called meanwhile. */
export function serial(task: () => Promise<unknown>): () => Promise<void> {
  let running: Promise<void> | null = null;
  let isWanted = false;

  async function run(): Promise<void> {
    while (isWanted) {
      isWanted = false;
      await task();
    }
  }

  return () => {
    isWanted = true;
    return (running ??= run().finally(() => (running = null)));
  };
}
