export const chunks = <T>(items: T[], size: number): T[][] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, index) => items.slice(index * size, (index + 1) * size));

/** For lists that are written with conditions, as in `[isOn && item]`. */
export type Maybe<T> = T | false | null | undefined | '' | 0;

export const present = <T>(items: Maybe<T>[]): T[] => items.filter((item): item is T => Boolean(item));

/** `crypto.randomUUID` exists only with HTTPS. */
export const randomId = (): string =>
  Array.from(crypto.getRandomValues(new Uint32Array(4)), (number) => number.toString(36)).join('');
