// The recent activity of actors. The server has only counters, so it is known for the time that the page has been open.
import { t } from '../shared/language';
import type { Actor } from './actors';

export const SAMPLE_MS = 2000;
const SPAN_MS = 5 * 60_000;

/** The least rate for the full height, so that one message does not look like high load. */
const MIN_SCALE = 10;

interface Sample {
  from: number;
  to: number;
  rate: number;
}

interface History {
  /** As it was read last, at the time `at`. */
  actor: Actor;
  at: number;
  rate: number;
  samples: Sample[];
  restarts: number[];
}

let histories = new Map<string, History>();

function advance(actor: Actor, at: number): History {
  const old = histories.get(actor.path);
  if (old && (old.actor === actor || at - old.at < SAMPLE_MS / 2)) return old;

  const rate = old ? (Math.max(0, actor.handled - old.actor.handled) * 1000) / (at - old.at) : 0;
  const samples = old?.samples.filter(({ to }) => to > at - SPAN_MS) ?? [];
  if (old && rate) samples.push({ from: old.at, to: at, rate });

  const restarts = old?.restarts.filter((time) => time > at - SPAN_MS) ?? [];
  if (actor.restarts > (old?.actor.restarts ?? 0)) restarts.push(actor.since ? Date.parse(actor.since) : at);

  return { actor, at, rate, samples, restarts };
}

/** Compares the counters with those of the last call. */
export function record(actors: Actor[]): void {
  const at = Date.now();
  histories = new Map(actors.map((actor) => [actor.path, advance(actor, at)]));
}

/** Messages a second. */
export const rateOf = ({ path }: Actor): number => histories.get(path)?.rate ?? 0;

/** All rows share the time axis, so a crash that restarts several actors is a vertical line. */
export function timeline({ path }: Actor) {
  const { samples = [], restarts = [] } = histories.get(path) ?? {};
  const x = (time: number): string => Math.min(298, 298 - (298 * (Date.now() - time)) / SPAN_MS).toFixed(1);

  // A square root scale: a single peak does not flatten the rest.
  const peak = Math.max(MIN_SCALE, ...samples.map(({ rate }) => rate));
  const bars = samples.map(
    ({ from, to, rate }) => `M${x(from)} 26v-${(Math.sqrt(rate / peak) * 20).toFixed(1)}H${x(to)}V26z`,
  );
  const marks = restarts.filter((time) => time > Date.now() - SPAN_MS).map((time) => `M${x(time)} 0h2v32h-2z`);

  return (
    <svg
      class="timeline"
      viewBox="0 0 300 32"
      preserveAspectRatio="none"
      role="img"
      aria-label={t('{count, plural, one {# restart} other {# restarts}} seen in five minutes', {
        count: marks.length,
      })}
    >
      <path class="handled" d={bars.join('')} />
      <path class="restarts" d={marks.join('')} />
    </svg>
  );
}
