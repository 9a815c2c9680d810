// Sizes that somebody has set. A limit of 50 MiB must not read as 52.4 MB.
import { size } from './format';

/** The units that the server reads, the largest first. */
const UNITS = { TiB: 2 ** 40, TB: 1e12, GiB: 2 ** 30, GB: 1e9, MiB: 2 ** 20, MB: 1e6, KiB: 2 ** 10, kB: 1e3 };

/** Without rounding, and as it would be typed: "50 MiB", "1500 MB". */
export function exactSize(bytes: number): string {
  const [unit, factor] = Object.entries(UNITS).find(([, factor]) => bytes > 0 && bytes % factor === 0) ?? ['B', 1];
  return `${bytes / factor} ${unit}`;
}

/** In a binary unit if the limit was set in one, and otherwise like any other size. */
export function sizeLimit(bytes: number): string {
  const exact = exactSize(bytes);
  return exact.endsWith('iB') ? exact : size(bytes);
}
