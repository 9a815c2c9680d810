// Mail over time: received above the axis, sent below it.
import { t } from '../shared/language';

const HALF = 50;

export interface Bar {
  name: string;
  received: number;
  sent: number;
}

/** The ticks divide the axis evenly. */
export function Chart({ bars, ticks, label }: { bars: Bar[]; ticks: string[]; label: string }) {
  const peak = Math.max(0, ...bars.flatMap(({ received, sent }) => [received, sent]));
  const height = (messages: number): number => messages && Math.max(1, (messages / peak) * HALF);

  return (
    <figure class="chart">
      <svg viewBox={`0 0 ${bars.length} ${2 * HALF}`} preserveAspectRatio="none" role="img" aria-label={label}>
        {bars.map(({ name, received, sent }, index) => (
          <g>
            <title>
              {t('{time}: {received, number} received, {sent, number} sent', { time: name, received, sent })}
            </title>
            <path class="slot" d={`M${index + 0.08} 0h.84v${2 * HALF}h-.84z`} />
            <path class="received" d={`M${index + 0.08} ${HALF}v-${height(received)}h.84V${HALF}z`} />
            <path class="sent" d={`M${index + 0.08} ${HALF}v${height(sent)}h.84V${HALF}z`} />
          </g>
        ))}
        <path class="axis" d={`M0 ${HALF}h${bars.length}`} />
      </svg>
      <div class="ticks" dir="ltr" aria-hidden="true">
        {ticks.map((tick) => (
          <span>
            <bdi>{tick}</bdi>
          </span>
        ))}
      </div>
      <figcaption>
        <i class="received" /> {t('Received|mail')} <i class="sent" /> {t('Sent|mail')}
        <span class="muted">{peak ? t('Peak: {peak, number}', { peak }) : t('No mail yet')}</span>
      </figcaption>
    </figure>
  );
}
