// The page of one's own account. Unlike the console, whose parts it uses, it is open to every network.
import { MailAccess } from '../admin/credentials.js';
import { DeviceList } from '../admin/devices.js';
import { Action, change } from '../admin/page.js';
import { LogIn, Sessions } from '../admin/security.js';
import { hasEnded, logOut, readSession, setUser, user } from '../admin/session.js';
import { API, path } from '../ui/api.js';
import { Brand, brandName, readBranding } from '../ui/brand.js';
import { ask, Dialog } from '../ui/form.js';
import { capital, day, shortTime, size } from '../ui/format.js';
import { useData, useList } from '../ui/live.js';
import { ENDED, Login, SingleSignOn } from '../ui/login.js';
import { Failure, Item, items, loaded, Section, showError, toast, Toast } from '../ui/parts.js';
import { html, render, useEffect } from '../ui/view.js';
import { Invitation, invitationCode } from './invitation.js';
import { DeletedMail, Quarantine, Senders } from './mail.js';

const PROTOCOLS = {
  imap: 'Mail program (IMAP)', pop3: 'Mail program (POP3)', smtp: 'Mail program (SMTP)', jmap: 'Mail program (JMAP)', web: 'Browser',
  managesieve: 'Rule editor (ManageSieve)', dav: 'Calendar or contacts (DAV)', activesync: 'Phone (ActiveSync)',
};

function Forwarding({ at }) {
  const edit = ({ to, keep }) => html`
    <${Action} label=${to ? 'Change' : 'Forward'} action="Save" title="Forward your mail" text="New mail goes to this address. Junk is not forwarded."
      fields=${[{ name: 'to', label: 'Address', type: 'email', value: to }, { name: 'keep', label: 'Keep a copy here', type: 'checkbox', value: keep }]}
      run=${({ to, keep }) => change('PUT', at, { to, no_copy: !keep })} />`;
  return loaded(useData(at), (now) => html`
    <ul class="items">
      <${Item} title=${now.to ? `Forwarded to ${now.to}` : 'Your mail is not forwarded'} detail=${now.to && (now.keep ? 'A copy stays here.' : 'No copy stays here.')}>
        <div class="buttons">${edit(now)}${now.to && html`<${Action} label="Stop forwarding" run=${() => change('DELETE', at)} />`}</div>
      <//>
    </ul>`);
}

const History = ({ at }) => items(useList(at), 'Nobody in the last 90 days.', ({ by, what, peer, first, last }) => html`
  <${Item} title=${by ? html`<b>${by}</b> ${what}` : capital(what.replace(/^\w+/, (word) => PROTOCOLS[word] ?? word))}
    detail=${[by ? 'An administrator or a token' : `From ${peer}`, day(first) !== day(last) && `since ${day(first)}`].filter(Boolean).join(' · ')}>
    <span class="muted">${shortTime(last)}</span>
  <//>`);

function Account({ address }) {
  const at = path`/accounts/${address}`;
  const used = useData(at).data?.size;
  useEffect(() => (document.title = `Your account · ${brandName()}`), []);
  // The next user of this tab must not see them.
  useEffect(() => () => [ask, toast].forEach((show) => show(null)), []);
  return html`
    <main class="account">
      <div><h1>Your account</h1><p class="secondary">You are logged in as ${address}.</p></div>
      <${Quarantine} at=${at} />
      <${LogIn} />
      <${Sessions} isOwn=${true} />
      <${Section} title="Phones"><${DeviceList} address=${address} none="None. To add one, choose the account type Exchange on it and enter your address." /><//>
      <${Section} title="Forwarding"><${Forwarding} at="${at}/forwarding" /><//>
      <${Senders} at="${at}/senders" /><${DeletedMail} at=${at} />
      <${Section} title="Export">
        <ul class="items">
          <${Item} title="All your mail${used ? `, ${size(used)}` : ''}" detail="A ZIP file with an mbox file for each folder, which most mail programs can import.">
            <a class="button" href="${API}${at}/mail.zip" download="">Download</a>
          <//>
          <${Item} title="All your data" detail="A ZIP file with your mail as a Maildir, your calendars, contacts and files, settings and log-ins.">
            <a class="button" href="${API}${at}/export.zip" download="">Export</a>
          <//>
        </ul>
      <//>
      <${Section} title="Who had access">
        <p class="secondary">If you do not recognise a log-in, change your password and remove the app passwords that you do not need.</p>
        <${History} at="${at}/history" />
      <//>
      <${MailAccess} address=${address} />
    </main>`;
}

const Root = () => invitationCode() ? html`<${Invitation} />` : html`
  ${!user ? html`<${Login} notice=${hasEnded && ENDED} onLogIn=${setUser}><${SingleSignOn} page="account" /><//>` : html`
    <header class="account-bar"><${Brand} /><a class="button" href="/mail">Back to mail</a><${Action} label="Log out" run=${logOut} /></header>
    ${user.address ? html`<${Account} address=${user.address} />` : html`
      <main class="account"><h1>Your account</h1><p>This session came from a link or an identity provider, so it has no account.</p></main>`}
    <${Dialog} />`}
  <${Toast} />`;

addEventListener('unauthorized', () => user && readSession().catch(showError));
Promise.all([readSession(), readBranding().catch(showError)]).then(
  () => render(html`<${Root} />`, document.body),
  (error) => render(html`<main class="login"><h1>This page cannot start</h1><${Failure} error=${error} /></main>`, document.body),
);
