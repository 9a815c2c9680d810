// One message of a conversation: who wrote it, what can be done with it, and its content.
import { useState } from 'preact/hooks';
import { MenuButton, type MenuItem, Tool } from '../../app/menu';
import type { Email } from '../../jmap/types';
import { classes } from '../../shared/classes';
import { dateTime, shortTime, withoutControls } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import type { Maybe } from '../../shared/lists';
import { loaded, saveAs } from '../../shared/parts';
import { setKeyword, trash } from '../actions';
import { distinct, nameOf } from '../address';
import { AssistantNotice, assistantOf } from '../assistant';
import { contentOf, loadContent } from '../bodies';
import { SentBy } from '../compose/team';
import { imageHosts, listAddress, textParts } from '../content';
import { byRole, isIn } from '../mailboxes';
import { account, isOwnAddress, may, own } from '../state';
import { type Mode, Unsent, write } from '../write';
import { BodyWithFiles } from './attachments';
import { Delivery } from './delivery';
import { addressOfPart, isJunk, isTrusted, provenSender, trustSender } from './images';
import { Invitation } from './invitation';
import { MaskedAuthor, MaskNotice } from './mask';
import { JunkReasons, Snoozed, Unsubscribe, Warnings } from './notices';
import { FirstMessage, type Opened, Proof, Recipients, SenderAddress, showPerson } from './origin';
import { Preview, type ShownFile } from './preview';
import { ReceiptRequest } from './receipt';

interface MessageProps {
  email: Email;
  showsSubject: boolean;
  isExpanded: boolean;
  setExpanded: (isExpanded: boolean) => void;
  print: () => unknown;
  /** If the conversation has other messages. */
  printAll?: () => unknown;
}

function Content({ isFixedWidth, ...opened }: Opened & { isFixedWidth: boolean }) {
  const { email, content } = opened;
  const isSent = isIn(email, byRole('sent'));
  const assistant = assistantOf(email, content);
  return (
    <>
      <div class="origin">
        <Recipients {...opened} />
        <FirstMessage {...opened} />
        <Unsubscribe {...opened} />
        {!isSent && <Proof content={content} />}
      </div>
      <MaskedAuthor content={content} />
      {assistant !== undefined && <AssistantNotice name={assistant} recipientsIn={(field) => content[field] ?? []} />}
      <Unsent email={email} accountId={account.id} />
      <SentBy email={email} />
      <Snoozed email={email} />
      {isJunk(email) ? <JunkReasons email={email} /> : <Warnings content={content} />}
      {account === own && <MaskNotice content={content} />}
      <ReceiptRequest {...opened} />
      <Invitation {...opened} />
      <BodyWithFiles {...opened} isFixedWidth={isFixedWidth} />
      {isSent && account === own && <Delivery email={email} />}
    </>
  );
}

function sourceOf({ blobId, size, subject }: Email): ShownFile {
  const address = addressOfPart({ blobId, name: `${subject?.slice(0, 80) || 'message'}.eml`, type: 'message/rfc822' });
  return { name: t('Original message'), type: 'text/plain', size, address };
}

async function makeEvent(email: Email): Promise<void> {
  const [{ newEvent }, { from, to, cc }] = await Promise.all([import('../../calendar/editor'), loadContent(email)]);
  const people = distinct([...(from ?? []), ...(to ?? []), ...(cc ?? [])]).filter((address) => !isOwnAddress(address));

  // Who is in the message is only named: the user decides who is invited.
  await newEvent({
    title: email.subject ?? '',
    description: `${people.map((address) => address.email).join(', ')}\n\n${email.preview}`.trim(),
  });
}

const compose = (email: Email, mode: Mode) => () => write({ mode, email, accountId: account.id });

function answerItems(email: Email): Maybe<MenuItem>[] {
  const content = contentOf(email).data;
  return [
    { label: t('Reply to all'), hint: 'a', run: compose(email, 'replyAll') },
    content && listAddress(content) && { label: t('Reply to the list'), run: compose(email, 'replyList') },
    { label: t('Forward'), hint: 'f', run: compose(email, 'forward') },
    { label: t('Forward as attachment'), run: compose(email, 'attach') },
    { label: t('Edit as new message'), run: compose(email, 'copy') },
    { label: `${t('Create an event')}…`, run: () => makeEvent(email) },
  ];
}

function imagesItem(email: Email, content: Opened['content']): Maybe<MenuItem> {
  const sender = provenSender(email, content);
  if (isTrusted(email, content))
    return { label: t('Stop loading images from this sender'), run: () => trustSender(sender, false) };

  if (!sender || !imageHosts(content).length) return null;
  return { label: t('Always load images from this sender'), run: () => trustSender(sender, true) };
}

function senderItems(email: Email): Maybe<MenuItem>[] {
  const content = contentOf(email).data;
  const from = email.from?.find((address) => !isOwnAddress(address));
  const isOwn = account === own;
  const rules = () => import('../rules');

  return [
    from && { label: t('About {name}', { name: nameOf(from) }), run: () => showPerson(from) },
    from && {
      label: t('Save sender as contact'),
      run: async () => (await import('../../contacts/save')).saveContact(from),
    },
    from &&
      isOwn && {
        label: `${t('Always move to a folder')}…`,
        run: async () => (await rules()).askSimpleRule({ field: 'from', value: from.email }),
      },
    from && isOwn && { label: t('Block sender'), run: async () => (await rules()).block(email, from.email) },
    isOwn && { label: t('Mute conversation'), run: async () => (await rules()).mute(email) },
    content && imagesItem(email, content),
  ];
}

export function Message({ email, showsSubject, isExpanded, setExpanded, print, printAll }: MessageProps) {
  const [showsSource, setShowsSource] = useState(false);
  const [isFixedWidth, setFixedWidth] = useState(false);
  const from = email.from?.[0];
  const isDraft = email.keywords.$draft;

  function items(): Maybe<MenuItem>[] {
    const content = contentOf(email).data;
    const hasPlainText = content && textParts(content).some(({ type }) => type === 'text/plain');
    return [
      ...answerItems(email),
      ...senderItems(email),
      printAll &&
        may(email, 'maySetSeen') && {
          label: t('Mark this message as unread'),
          run: () => setKeyword([email], '$seen', false, t('Marked as unread.')),
        },
      printAll && may(email, 'mayRemoveItems') && { label: t('Delete this message'), run: () => trash([email]) },
      hasPlainText && {
        label: isFixedWidth ? t('Show in the usual font') : t('Show in a fixed-width font'),
        run: () => setFixedWidth(!isFixedWidth),
      },
      { label: printAll ? t('Print this message') : t('Print'), run: print },
      printAll && { label: t('Print conversation'), run: printAll },
      { label: t('Show original'), run: () => setShowsSource(true) },
      { label: t('Download'), run: () => saveAs(sourceOf(email).address) },
    ];
  }

  return (
    <article data-id={email.id} class={classes(isExpanded && 'expanded')}>
      {showsSubject && (
        <h2 class="other-subject" dir="auto">
          {withoutControls(email.subject ?? '')}
        </h2>
      )}
      <header>
        <button class="summary" aria-expanded={isExpanded} onClick={() => setExpanded(!isExpanded)}>
          <b class="truncate" dir="auto">
            {isOwnAddress(from) && !isExpanded ? t('Me') : nameOf(from)}
          </b>
          <span class="secondary truncate" dir={isExpanded ? undefined : 'auto'}>
            {isDraft && <span class="warning">{t('Draft')} </span>}
            {isExpanded ? from?.name && <SenderAddress {...from} /> : email.preview}
          </span>
          {email.hasAttachment && !isExpanded && <Icon name="file" label={t('Has attachments')} />}
          <time class="secondary" datetime={email.receivedAt} title={dateTime(email.receivedAt)}>
            {shortTime(email.receivedAt)}
          </time>
        </button>
        {isExpanded && !isDraft && (
          <>
            {from && (
              <Tool
                class="tool about"
                icon="person"
                label={t('About {name}', { name: nameOf(from) })}
                onClick={() => showPerson(from)}
              />
            )}
            <Tool icon="reply" label={t('Reply')} shortcut="r" onClick={compose(email, 'reply')} />
            <MenuButton label={t('More for this message')} items={items} />
          </>
        )}
      </header>
      {isExpanded &&
        loaded(contentOf(email), (content) => <Content email={email} content={content} isFixedWidth={isFixedWidth} />)}
      {showsSource && <Preview files={[sourceOf(email)]} first={0} onClose={() => setShowsSource(false)} />}
    </article>
  );
}
