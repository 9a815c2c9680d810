import { set } from '../jmap/client';
import { toast } from '../shared/toast';

/** Changes objects of JMAP, reads them again, and confirms it. */
export async function save(
  objects: { reload: () => Promise<void> },
  type: string,
  args: object,
  text: string,
): Promise<void> {
  await set(type, args);
  await objects.reload();
  toast({ text });
}
