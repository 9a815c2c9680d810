// What is read again after a change, without a blank view in between.
import { useLayoutEffect, useState } from 'preact/hooks';
import { asError, statusOf } from './api';
import type { Loading } from './parts';

/** The result of `load` for a key. With another `version` it is read again, and the old one stays until then, unless it is gone. */
export function useCurrent<T>(key: string, version: unknown, load: () => Promise<T>): Loading<T> {
  const [last, setLast] = useState<Loading<T> & { key?: string }>({});

  useLayoutEffect(() => {
    let isWanted = true;
    const keep = (before: typeof last, error: Error) => ({
      key,
      error,
      data: before.key === key && statusOf(error) !== 404 ? before.data : null,
    });

    load().then(
      (data) => isWanted && setLast({ key, data }),
      (error: unknown) => isWanted && setLast((before) => keep(before, asError(error))),
    );
    return () => void (isWanted = false);
  }, [key, version]);

  return last.key === key ? last : {};
}
