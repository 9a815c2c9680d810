// What is read again after a change, without a blank view in between.
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { asError, statusOf } from './api';
import type { Loading } from './parts';
import { serial } from './serial';

/**
 * The result of `load` for a key. With another `version` it is read again, by one request at a time. The old result
 * stays until then, and also after a failure, unless it is gone.
 */
export function useCurrent<T>(key: string, version: unknown, load: () => Promise<T>): Loading<T> {
  const [last, setLast] = useState<Loading<T> & { key?: string }>({});

  const reader = useMemo(() => {
    let data: T | null = null;

    async function read(): Promise<void> {
      let error: Error | null = null;
      try {
        if (made.isWanted) data = await made.load();
      } catch (problem) {
        error = asError(problem);
        if (statusOf(error) === 404) data = null;
      }
      if (made.isWanted) setLast({ key, data, error });
    }

    const made = { load, isWanted: true, read: serial(read) };
    return made;
  }, [key]);
  reader.load = load;

  useLayoutEffect(() => () => void (reader.isWanted = false), [reader]);
  useLayoutEffect(() => void reader.read(), [reader, version]);
  return last.key === key ? last : {};
}
