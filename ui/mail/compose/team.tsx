// Who of a team has answered. The server puts what a member sends as the team into the team's Sent, with a keyword.
import { useLayoutEffect, useReducer } from 'preact/hooks';
import { call, ref, request } from '../../jmap/client';
import { onChange } from '../../jmap/push';
import type { Address, Content, Email } from '../../jmap/types';
import { useCurrent } from '../../shared/current';
import { utcDate } from '../../shared/days';
import { timeText, withoutControls } from '../../shared/format';
import { t } from '../../shared/language';
import { Notice } from '../../shared/parts';
import { addressKey, parseAddresses } from '../address';
import { byRole } from '../mailboxes';
import { addressOf, folderPlace } from '../place';
import { type Account, accounts, own, threadOf } from '../state';

const SENT_BY = '$sent-by-';
const MAX_ANSWERS = 20;
const DAY_MS = 86_400_000;
const BACKGROUND = { isBackground: true };

/** The id of the member's account. Keywords are in lower case, so they lack its "A". */
const memberOf = ({ keywords }: Email): string | undefined =>
  Object.keys(keywords)
    .find((keyword) => keyword.startsWith(SENT_BY))
    ?.replace(SENT_BY, 'A');

async function nameOfMember(id?: string): Promise<string> {
  if (!id) return t('A colleague');

  const { list } = await call('Principal/get', { ids: [id], properties: ['name'] }, BACKGROUND);
  return list.length ? withoutControls(list[0].name) : t('A colleague');
}

export function SentBy({ email }: { email: Email }) {
  const member = memberOf(email);
  const name = useCurrent(member ?? '', null, () => nameOfMember(member)).data;
  if (!member || !name) return null;
  return <p class="sent-by secondary">{t('{name} sent this for the team.', { name })}</p>;
}

/** The addresses by which a message may have reached a team. They choose no sender, since anybody can write them. */
export function addressedTo(email: Content): Address[] {
  const delivered = [...email['header:X-Original-To:asText:all'], ...email['header:Delivered-To:asText:all']];
  return [...(email.to ?? []), ...(email.cc ?? []), ...delivered.flatMap(parseAddresses)];
}

interface Question {
  messageId?: string;
  /** Where the user has opened it. That can be their own copy of the team's mail. */
  original: { accountId: string; id: string } | null;
  /** Those that may be a team's. */
  addresses: Address[];
  onShow?: () => void;
}

/** The team's answers to a message or to one that follows it, the newest first. */
async function answersIn(team: Account, messageId: string, receivedAt?: string): Promise<Email[]> {
  const sent = byRole('sent', team);
  if (!sent) return [];

  // The time saves the server from reading the headers of all sent mail.
  const after = receivedAt && utcDate(new Date(Date.parse(receivedAt) - DAY_MS));
  const filter = { inMailbox: sent.id, after, header: ['References', `<${messageId}>`] };
  const sort = [{ property: 'receivedAt', isAscending: false }];
  const properties = ['threadId', 'keywords', 'receivedAt', 'inReplyTo'];
  const [, { list }] = await request(
    [
      ['Email/query', { accountId: team.id, filter, sort, limit: MAX_ANSWERS }],
      ['Email/get', { accountId: team.id, '#ids': ref(0, 'Email/query', '/ids'), properties }],
    ],
    BACKGROUND,
  );

  // A forward has References too.
  return list.filter(({ inReplyTo }) => inReplyTo?.length).sort((a, b) => b.receivedAt.localeCompare(a.receivedAt));
}

async function readOriginal({ original }: Question): Promise<Email | undefined> {
  if (!original) return undefined;

  const args = { accountId: original.accountId, ids: [original.id], properties: ['keywords', 'receivedAt'] };
  return (await call('Email/get', args, BACKGROUND)).list[0];
}

async function findAnswer(team: Account, question: Question): Promise<{ text: string; href?: string } | null> {
  const original = await readOriginal(question);
  const answers = question.messageId ? await answersIn(team, question.messageId, original?.receivedAt) : [];

  const answer = answers.find((email) => memberOf(email) !== own.id);
  if (answer) {
    const name = await nameOfMember(memberOf(answer));
    return {
      text: t('{name} has already answered ({time}).', { name, time: timeText(answer.receivedAt) }),
      href: addressOf({ ...folderPlace('sent', team.id), threadId: threadOf(answer) }),
    };
  }

  // An answer that is scheduled, or sent over SMTP, leaves only this mark.
  const isMarked = question.original?.accountId === team.id && original?.keywords.$answered;
  return isMarked && !answers.length ? { text: t('This message is marked as answered.') } : null;
}

function TeamAnswer({ team, question }: { team: Account; question: Question }) {
  const [version, count] = useReducer<number, void>((before) => before + 1, 0);
  useLayoutEffect(() => onChange('Email', count), []);

  const key = [team.id, byRole('sent', team)?.id, question.original?.id, question.messageId].join();
  const { data, error } = useCurrent(key, version, () => findAnswer(team, question));
  return (
    <div class="answered" role="status">
      {data && (
        <Notice level="warning">
          {data.text}{' '}
          {data.href && (
            <a href={data.href} onClick={question.onShow}>
              {t('Show the answer')}
            </a>
          )}
        </Notice>
      )}
      {!data && error && <p class="secondary">{t('Could not check whether a colleague has answered.')}</p>}
    </div>
  );
}

/** Says that a colleague has answered a message, as soon as that happens. */
export function Answered(question: Question) {
  const shared = accounts.filter((account) => account !== own);
  const addresses = question.addresses.map(({ email }) => addressKey(email));
  const team =
    shared.find(({ id }) => id === question.original?.accountId) ??
    shared.find(({ name }) => addresses.includes(addressKey(name)));

  return team ? <TeamAnswer team={team} question={question} /> : null;
}
