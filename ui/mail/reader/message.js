// One message of a conversation: who wrote it, what can be done with it, and its content.
import { dateTime, shortTime, size } from '../../ui/format.js';
import { Icon } from '../../ui/icons.js';
import { facts, loaded, Notice, showError, toast } from '../../ui/parts.js';
import { html, useState } from '../../ui/view.js';
import { setKeyword, trash } from '../actions.js';
import { addressFields, authentication, nameOf, withoutControls } from '../content.js';
import { ref, request, set } from '../jmap.js';
import { MenuButton, Tool } from '../menu.js';
import { account, byRole, contentOf, may, own } from '../state.js';
import { askRule, Unsent, write } from '../write.js';
import { Attachments, Preview } from './attachments.js';
import { Body, isJunk, isTrusted, trustSender } from './body.js';
import { Delivery } from './delivery.js';
import { addressOfPart } from './loading.js';
import { FirstMessage, Invitation, JunkReasons, Snoozed, Unsubscribe, Warnings } from './notices.js';

const isMe = ({ email }) => email.toLowerCase() === own.name.toLowerCase();

/** @param {import('../content.js').Address} address */
async function saveContact({ name, email }) {
  const [books, , cards] = await request([
    ['AddressBook/get', {}],
    ['ContactCard/query', { filter: { email }, limit: 50 }],
    ['ContactCard/get', { '#ids': ref(1, 'ContactCard/query', '/ids'), properties: ['emails'] }],
  ]);
  const known = cards.list.flatMap((card) => Object.values(card.emails ?? {})).map(({ address }) => address.toLowerCase());
  if (known.includes(email.toLowerCase())) return toast({ text: `${email} is in your contacts already.` });
  const book = books.list.find(({ isDefault }) => isDefault) ?? books.list[0];
  if (!book) throw new Error('you have no address book');
  const card = { addressBookIds: { [book.id]: true }, name: { full: name || email }, emails: { mail: { address: email } } };
  const { created } = await set('ContactCard', { create: { card } });
  const undo = () => set('ContactCard', { destroy: [created.card.id] }).then(() => toast({ text: 'Contact removed.' }), showError);
  toast({ text: `${nameOf({ name, email })} saved as a contact.`, undo });
}

/** What the server has checked, in a sentence. */
function checksOf(content) {
  const checks = authentication(content);
  if (!checks) return null;
  const { author, signers, sender } = checks;
  return [
    author ? `The message comes from ${author} (DMARC).` : 'The address of the sender is not verified.',
    signers.length > 0 && `Signed by ${signers.join(', ')} (DKIM).`,
    sender && `Sent by a server of ${sender} (SPF).`,
  ].filter(Boolean).join(' ');
}

function Recipients({ email, content }) {
  const names = [...content.to ?? [], ...content.cc ?? []].map((address) => (isMe(address) ? 'me' : nameOf(address)));
  return html`
    <details class="recipients">
      <summary><span class="truncate">${names.length ? `to ${names.join(', ')}` : 'Details'}</span><${Icon} name="down" size=${12} /></summary>
      ${facts({ ...addressFields(content), Subject: content.subject, Sent: dateTime(content.sentAt), Size: size(email.size), Checks: checksOf(content) })}
    </details>`;
}

function Content({ email, content }) {
  return html`
    <div class="origin">
      <${Recipients} email=${email} content=${content} />
      <${FirstMessage} email=${email} content=${content} /><${Unsubscribe} email=${email} content=${content} />
    </div>
    <${Unsent} email=${email} accountId=${account.id} />
    <${Snoozed} email=${email} />
    ${isJunk(email) ? html`<${JunkReasons} email=${email} />` : authentication(content)?.hasFailed && html`
      <${Notice} level="warning">This message may be forged: the domain of its sender does not confirm it. Be careful with its links and attachments.<//>`}
    ${!isJunk(email) && html`<${Warnings} content=${content} />`}
    <${Invitation} email=${email} content=${content} />
    <${Body} email=${email} content=${content} />
    <${Attachments} content=${content} />
    ${account === own && email.mailboxIds[byRole('sent')?.id] && html`<${Delivery} email=${email} />`}`;
}

/** @param {{ email: any, isExpanded: boolean, setExpanded: (is: boolean) => void, print: () => void, printAll: false | (() => void) }} props */
export function Message({ email, isExpanded, setExpanded, print, printAll }) {
  const [showsSource, setShowsSource] = useState(false);
  const [from, isDraft] = [email.from?.[0], email.keywords.$draft];
  const original = { blobId: email.blobId, size: email.size, name: `${email.subject?.slice(0, 80) || 'message'}.eml`, type: 'message/rfc822' };
  const compose = (mode) => () => write({ mode, email, accountId: account.id });
  const items = () => {
    const { data: content } = contentOf(email);
    const isOther = from && !isMe(from);
    return [
      { label: 'Reply to all', hint: 'a', run: compose('replyAll') },
      { label: 'Forward', hint: 'f', run: compose('forward') },
      { label: 'Forward as attachment', run: compose('attach') },
      { label: 'Edit as new message', run: compose('copy') },
      isOther && { label: 'Save sender as contact', run: () => saveContact(from).catch(showError) },
      isOther && account === own && { label: 'Always into a folder…', run: () => askRule({ field: 'from', value: from.email }) },
      content && isTrusted(email, content) && { label: 'Stop loading images from this sender', run: () => trustSender(email, content, false).catch(showError) },
      printAll && may(email, 'maySetSeen') && { label: 'Mark this message as unread', run: () => setKeyword([email], '$seen', false, 'Marked as unread.') },
      printAll && may(email, 'mayRemoveItems') && { label: 'Delete this message', run: () => trash([email]) },
      { label: printAll ? 'Print this message' : 'Print', run: print },
      printAll && { label: 'Print conversation', run: printAll },
      { label: 'Show source', run: () => setShowsSource(true) },
      { label: 'Download', run: () => Object.assign(document.createElement('a'), { href: addressOfPart(original), download: '' }).click() },
    ];
  };
  return html`
    <article data-id=${email.id} class=${isExpanded && 'expanded'}>
      <header>
        <button class="summary" aria-expanded=${isExpanded} onClick=${() => setExpanded(!isExpanded)}>
          <b class="truncate" dir="auto">${from && isMe(from) && !isExpanded ? 'Me' : nameOf(from)}</b>
          <span class="secondary truncate">
            ${isDraft && html`<span class="warning">Draft </span>`}${isExpanded ? from?.name && withoutControls(from.email) : email.preview}
          </span>
          ${email.hasAttachment && !isExpanded && html`<${Icon} name="file" label="Has attachments" />`}
          <time class="secondary" datetime=${email.receivedAt} title=${dateTime(email.receivedAt)}>${shortTime(email.receivedAt)}</time>
        </button>
        ${isExpanded && !isDraft && html`
          <${Tool} icon="reply" label="Reply" shortcut="r" onClick=${compose('reply')} />
          <${MenuButton} icon="more" label="More for this message" items=${items} />`}
      </header>
      ${isExpanded && loaded(contentOf(email), (content) => html`<${Content} email=${email} content=${content} />`)}
      ${showsSource && html`<${Preview} files=${[{ ...original, isSource: true }]} first=${0} onClose=${() => setShowsSource(false)} />`}
    </article>`;
}
