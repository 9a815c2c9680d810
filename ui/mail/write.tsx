// The ways into the composer, which is loaded after the first list.
import { useLayoutEffect } from 'preact/hooks';
import type { Content, Email } from '../jmap/types';
import { timeText } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { redraw } from '../shared/redraw';
import { parameter, setParameters } from '../shared/route';
import { attempt } from '../shared/toast';
import { nameOf } from './address';
import type { Draft } from './compose/draft';
import { replyRecipients } from './compose/reply-to';
import { byRole, folders, isIn, TEMPLATES } from './mailboxes';
import { account, own } from './state';

const START_MS = 500;

export type AnswerMode = 'reply' | 'replyAll' | 'replyList' | 'forward' | 'attach';
export type Mode = AnswerMode | 'copy' | 'edit';

export interface WriteOptions {
  mode?: Mode;
  email?: Email;
  accountId?: string;
  /** With `email`, the link is in that message. */
  mailto?: string;
  /** The masked address from which a new message is written. */
  mask?: string;
}

let composer: typeof import('./compose/start') | undefined;

/** The conversation that has a reply box on the page. */
let hostThread: string | null = null;

const loadComposer = async () => (composer ??= await import('./compose/start'));

/** Opens the composer; without options for a new message. */
export function write(options: WriteOptions = {}): void {
  attempt(async () => (await loadComposer()).open(options));
}

// A link in a message is followed from the address that the message came to.
addEventListener('mailto', (event) => {
  const article = event.target instanceof Element ? event.target.closest<HTMLElement>('article[data-id]') : null;
  const email = account.emails.get(article?.dataset.id ?? '');
  write({ mailto: (event as CustomEvent<string>).detail, email, accountId: account.id });
});

/** Whether the composer stands for this email, so that its conversation need not show it. */
export const isBeingEdited = (email: Email): boolean => Boolean(composer?.isEdited(email));

/** Before logging out, which erases what the browser keeps. Throws if a draft would be lost. */
export const closeDrafts = async (): Promise<void> => composer?.finish();

/** The draft that is shown under a conversation. */
const answerIn = (threadId: string | null): Draft | undefined =>
  threadId ? composer?.shownDrafts().findLast(({ fields }) => fields.threadId === threadId) : undefined;

/** The drafts that are not under their conversation. */
export function DraftWindows() {
  useLayoutEffect(() => {
    const mailto = parameter('mailto');
    const draftId = parameter('draft');
    const isLinked = Boolean(mailto || draftId);
    if (isLinked) setParameters({ mailto: null, draft: null });

    async function start(): Promise<void> {
      await (await loadComposer()).start();
      redraw();
      if (mailto) write({ mailto });
      if (draftId) await (await loadComposer()).openLinked(draftId);
    }

    const timer = setTimeout(() => attempt(start), isLinked ? 0 : START_MS);
    return () => clearTimeout(timer);
  }, []);

  if (!composer) return null;
  const { Compose } = composer;
  const windows = composer.shownDrafts().filter((draft) => draft !== answerIn(hostThread));
  return (
    <div class="drafts">
      {windows.map((draft) => (
        <Compose key={draft.key} draft={draft} />
      ))}
    </div>
  );
}

/** The messages that wait for a connection. */
export const Outbox = () => (composer ? <composer.Outbox /> : null);

/** Under a conversation, whose last message is `email`. */
export function ReplyBox({
  email,
  content,
  accountId,
}: {
  email?: Email;
  content?: Content | null;
  accountId: string;
}) {
  const threadId = email?.threadId ?? null;
  useLayoutEffect(() => {
    hostThread = threadId;
    redraw();

    return () => {
      // A reply that has been begun goes on in a window.
      const draft = answerIn(threadId);
      if (draft?.isUntouched && !draft.copies.known.current) void draft.close();
      if (hostThread === threadId) hostThread = null;
      redraw();
    };
  }, [threadId]);

  if (!email) return null;
  const draft = answerIn(threadId);
  if (composer && draft) return <composer.Compose key={draft.key} draft={draft} isInline />;

  const [first] = replyRecipients({ ...email, replyTo: content?.replyTo }, account, composer?.identities ?? []);
  const others = [...(email.to ?? []), ...(content?.cc ?? [])];
  const open = (mode: Mode) => () => write({ mode, email, accountId });

  return (
    <>
      {composer && content && (
        <composer.Answered
          messageId={content.messageId?.[0]}
          original={{ accountId, id: email.id }}
          addresses={composer.addressedTo(content)}
        />
      )}
      <div class="reply-box">
        <button class="field" title={`${t('Reply')} (r)`} onClick={open('reply')}>
          <Icon name="reply" />
          <span class="truncate">{first ? t('Reply to {name}', { name: nameOf(first) }) : t('Reply')}</span>
        </button>
        {others.length > 1 && (
          <button title={`${t('Reply to all')} (a)`} onClick={open('replyAll')}>
            {t('Reply to all')}
          </button>
        )}
        <button title={`${t('Forward')} (f)`} onClick={open('forward')}>
          <Icon name="forward" />
          {t('Forward')}
        </button>
      </div>
    </>
  );
}

/** What can be done with a draft, a template or a scheduled message. */
export function Unsent({ email, accountId }: { email: Email; accountId: string }) {
  const isOwn = accountId === own.id;
  const button = (label: string, mode: Mode) => (
    <button onClick={() => write({ mode, email, accountId })}>{label}</button>
  );

  if (isOwn && isIn(email, byRole('scheduled', own))) {
    return (
      <div class="unsent">
        <span>{t('It will be sent on {time}.', { time: timeText(email.receivedAt) })}</span>
        <button onClick={() => attempt(async () => (await loadComposer()).editScheduled(email))}>
          {t('Cancel and edit')}
        </button>
      </div>
    );
  }

  if (
    isOwn &&
    isIn(
      email,
      folders(own).find(({ path }) => path === TEMPLATES),
    )
  ) {
    return (
      <div class="unsent">
        <span>{t('This is a template.')}</span>
        {button(t('Use template'), 'copy')}
        {button(t('Edit template'), 'edit')}
      </div>
    );
  }

  const isDraft = email.keywords.$draft || (isOwn && isIn(email, byRole('drafts', own)));
  return (
    isDraft && (
      <div class="unsent">
        <span>{t('This draft has not been sent.')}</span>
        {button(t('Edit draft'), 'edit')}
      </div>
    )
  );
}
