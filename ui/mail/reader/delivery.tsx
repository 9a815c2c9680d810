// What became of a message that the user has sent.
import { useLayoutEffect, useState } from 'preact/hooks';
import { ref, request } from '../../jmap/client';
import { onChange } from '../../jmap/push';
import type { Email, Submission } from '../../jmap/types';
import { asError, statusOf } from '../../shared/api';
import { Details } from '../../shared/details';
import { dateTime, shortTime } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { Failure, type Loading } from '../../shared/parts';
import { deliveryWords } from './server-findings';

/** RFC 8621 §7 */
type Status = NonNullable<Submission['deliveryStatus']>[string];

interface Outcome {
  text: string;
  level: string;
  /** The words of the server that has not accepted the message. */
  reply?: string;
  time?: string | null;
  addresses: string[];
}

/** A failed attempt does not change the state of submissions, so mail that waits is asked for again. */
const REFRESH_MS = 60_000;
const NAMED_RECIPIENTS = 5;
/** The stored form of the server's `ReportMark`, which is never reworded. */
const REPORT_MARK = '; reported to the sender by message ';

function describe({ delivered, smtpReply }: Status): Pick<Outcome, 'text' | 'level' | 'reply'> {
  const [reply] = smtpReply.split(REPORT_MARK);
  const reason = deliveryWords(reply);

  if (delivered === 'yes') return { text: t('delivered'), level: 'secondary' };
  if (delivered === 'unknown') return { text: t('accepted by their server'), level: 'secondary' };
  if (delivered === 'no') return { text: t('not delivered ({reason})', { reason }), level: 'error', reply };
  if (smtpReply.startsWith('2')) return { text: t('waiting for delivery'), level: 'secondary' };
  return { text: t('delayed, and will be tried again ({reason})', { reason }), level: 'warning', reply };
}

/** Recipients with the same outcome share a line, which has the time of the last. */
function outcomesOf({ deliveryStatus, deliveryTimes }: Submission): Outcome[] {
  const described = Object.entries(deliveryStatus ?? {}).map(([address, status]) => ({
    address,
    time: deliveryTimes[address],
    ...describe(status),
  }));
  return [...Map.groupBy(described, ({ text, reply }) => `${text} ${reply}`).values()].map((group) => ({
    ...group[0],
    addresses: group.map(({ address }) => address),
    time: group
      .map(({ time }) => time)
      .filter(Boolean)
      .sort()
      .at(-1),
  }));
}

/** Its last submission, if the server still knows what became of it. */
async function submissionOf(emailId: string): Promise<Submission | undefined> {
  const [, { list }] = await request(
    [
      [
        'EmailSubmission/query',
        { filter: { emailIds: [emailId] }, sort: [{ property: 'sentAt', isAscending: false }], limit: 1 },
      ],
      [
        'EmailSubmission/get',
        {
          '#ids': ref(0, 'EmailSubmission/query', '/ids'),
          properties: ['undoStatus', 'deliveryStatus', 'deliveryTimes'],
        },
      ],
    ],
    { isBackground: true },
  );
  return list.find(({ undoStatus, deliveryStatus }) => undoStatus === 'final' && deliveryStatus);
}

export function firstNames(names: string[], most: number): string {
  const first = names.slice(0, most).join(', ');
  return names.length > most
    ? t('{names} and {count, number} more', { names: first, count: names.length - most })
    : first;
}

const Line = ({ text, level, reply, time, addresses }: Outcome) => (
  <li class={level}>
    <Icon name={level === 'secondary' ? 'sent' : 'alert'} />
    <div>
      <bdi>{firstNames(addresses, NAMED_RECIPIENTS)}</bdi>: {text}
      {time && (
        <>
          ,{' '}
          <time datetime={time} title={dateTime(time)}>
            {shortTime(time)}
          </time>
        </>
      )}
      <Details lines={[reply]} />
    </div>
  </li>
);

/** For an email of the user's own account. */
export function Delivery({ email }: { email: Email }) {
  const [{ data: submission, error }, setResult] = useState<Loading<Submission>>({});

  async function load(): Promise<void> {
    try {
      setResult({ data: await submissionOf(email.id) });
    } catch (cause) {
      // Without a connection the page says so already.
      if (statusOf(cause) !== 0)
        setResult({
          error: new Error(
            t('Could not check whether this message was delivered: {reason}', { reason: asError(cause).message }),
          ),
        });
    }
  }

  useLayoutEffect(() => {
    void load();
    return onChange('EmailSubmission', load);
  }, [email.id]);

  const isWaiting = Object.values(submission?.deliveryStatus ?? {}).some(({ delivered }) => delivered === 'queued');
  useLayoutEffect(() => {
    const timer = isWaiting ? setInterval(load, REFRESH_MS) : undefined;
    return () => clearInterval(timer);
  }, [isWaiting]);

  if (!submission) return <Failure error={error} />;
  return (
    <ul class="delivery" aria-label={t('Delivery')}>
      {outcomesOf(submission).map((outcome) => (
        <Line {...outcome} />
      ))}
    </ul>
  );
}
