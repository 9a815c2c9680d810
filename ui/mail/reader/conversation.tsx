// The open conversation. Its unread messages and the last one are expanded.
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { useKeys } from '../../app/keys';
import type { Email } from '../../jmap/types';
import { classes } from '../../shared/classes';
import { withoutControls } from '../../shared/format';
import { t } from '../../shared/language';
import { redraw } from '../../shared/redraw';
import { isPhone } from '../../shared/route';
import { attempt } from '../../shared/toast';
import { contentOf } from '../bodies';
import { Labels } from '../labels';
import { isSameMessage } from '../merged';
import { account } from '../state';
import { hasOtherSubject } from '../subject';
import { isBeingEdited, type Mode, ReplyBox, write } from '../write';
import { prepareFrames, PrintFrame } from './html';
import { allowImages } from './images';
import { Message } from './message';
import type { Start } from './protocol';

/** From so many collapsed messages in a row, all but the first and the last become one line. */
const MIN_RUN = 5;

/** So many labels share one line on a phone, until the user taps the title. */
const LABELS_ON_PHONE = 3;

const isBounce = ({ from }: Email): boolean => /^mailer-daemon(@|$)/i.test(from?.[0]?.email ?? '');

const headers = (): HTMLElement[] => [...document.querySelectorAll<HTMLElement>('.conversation article .summary')];

/** Moves the focus to another message. */
function move(step: number): void {
  const all = headers();
  const position = all.findIndex((header) => header.closest('article')?.contains(document.activeElement));
  const next = position < 0 ? all.at(step > 0 ? 0 : -1) : all[position + step];

  next?.focus({ preventScroll: true });
  next?.scrollIntoView({ block: 'start' });
}

/** Space and Shift+Space turn the pages of the conversation while the list has the focus. */
function turnPage(event: KeyboardEvent): void {
  if (event.key !== ' ' || event.defaultPrevented || !document.activeElement?.matches('body, [role="listbox"]')) return;

  event.preventDefault();
  const pane = document.querySelector('.pane');
  pane?.scrollBy(0, (event.shiftKey ? -0.85 : 0.85) * pane.clientHeight);
}

/** The keys that the browser has, too. */
function useBrowserKeys(print: () => void): void {
  const latest = useRef(print);
  latest.current = print;

  useLayoutEffect(() => {
    function onKey(event: KeyboardEvent): void {
      if (event.key !== 'p' || !(event.ctrlKey || event.metaKey)) return turnPage(event);
      event.preventDefault();
      latest.current();
    }

    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
}

export default function Conversation({ thread }: { thread: Email[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const [showsWholeTitle, setShowsWholeTitle] = useState(false);
  const [printout, setPrintout] = useState<(Start & { key: number }) | null>(null);
  const emails = thread.filter((email) => !isBeingEdited(email));
  const last = emails.findLast(({ keywords }) => !keywords.$draft);
  const answered = emails.findLast((email) => !email.keywords.$draft && !isBounce(email)) ?? last;
  const subject = withoutControls(thread[0].subject ?? '').trim() || t('(No subject)');

  // Decided when a message is first seen here, because opening it marks it as read.
  const expanded = useMemo(() => new Map<string, boolean>(), []);
  const before = useRef(emails);
  const gone = before.current.filter((email) => !emails.includes(email));
  before.current = emails;

  for (const email of emails.filter(({ id }) => !expanded.has(id))) {
    // A message has a new id after its thread was merged into another.
    const wasExpanded = gone.some((old) => expanded.get(old.id) && isSameMessage(old, email));
    expanded.set(email.id, wasExpanded || !email.keywords.$seen || email === last || email === emails.at(-1));
  }
  const isExpanded = ({ id }: Email): boolean => Boolean(expanded.get(id));
  const isAllExpanded = emails.every(isExpanded);

  function expand(some: Email[], isOn: boolean): void {
    for (const { id } of some) expanded.set(id, isOn);
    redraw();
  }

  const toggleAll = (): void => expand(isAllExpanded ? emails.slice(0, -1) : emails, !isAllExpanded);
  const print = (some: Email[]): void =>
    attempt(async () =>
      setPrintout({
        key: Date.now(),
        title: subject,
        parts: await (await import('./print')).printedParts(subject, some),
      }),
    );

  const withFocused = (run: (email: Email) => void) => () => {
    const email = emails.find(({ id }) => id === document.activeElement?.closest('article')?.dataset.id) ?? answered;
    if (email) run(email);
  };
  const answer = (mode: Mode) => withFocused((email) => write({ mode, email, accountId: account.id }));

  useKeys(t('Reading'), {
    r: [t('Reply'), answer('reply')],
    a: [t('Reply to all'), answer('replyAll')],
    f: [t('Forward'), answer('forward')],
    n: [t('Next message of the conversation'), () => move(1)],
    p: [t('Previous message of the conversation'), () => move(-1)],
    ';': [t('Expand or collapse all messages'), toggleAll],
    i: [t('Load images'), withFocused(allowImages)],
  });
  useBrowserKeys(() => print(emails));
  useLayoutEffect(prepareFrames, []);

  const collapsed = emails.slice(0, Math.max(0, emails.findIndex(isExpanded)));
  const hidden = showsAll || collapsed.length < MIN_RUN ? [] : collapsed.slice(1, -1);

  function showHidden(): void {
    setShowsAll(true);
    queueMicrotask(() => headers()[1].focus());
  }

  function show(email: Email) {
    if (email === hidden[0])
      return (
        <button key="hidden" class="bare earlier" onClick={showHidden}>
          {t('Show {count, plural, one {# more message} other {# more messages}}', { count: hidden.length })}
        </button>
      );
    if (hidden.includes(email)) return null;

    return (
      <Message
        key={email.id}
        email={email}
        showsSubject={hasOtherSubject(email, thread[0])}
        isExpanded={isExpanded(email)}
        setExpanded={(isOn) => expand([email], isOn)}
        print={() => print([email])}
        printAll={emails.length > 1 ? () => print(emails) : undefined}
      />
    );
  }

  return (
    <div class="conversation">
      <div class="title">
        <div class={classes(!showsWholeTitle && 'shortened')} onClick={() => setShowsWholeTitle(true)}>
          <h1 dir="auto">{subject}</h1>
          <div class="labels">
            <Labels emails={thread} most={isPhone() && !showsWholeTitle ? LABELS_ON_PHONE : undefined} />
          </div>
        </div>
        {emails.length > 1 && (
          <button class="bare" onClick={toggleAll}>
            {isAllExpanded ? t('Collapse all') : t('Expand all')}
          </button>
        )}
      </div>
      {emails.map(show)}
      <ReplyBox email={answered} content={answered && contentOf(answered).data} accountId={account.id} />
      {printout && <PrintFrame {...printout} />}
    </div>
  );
}
