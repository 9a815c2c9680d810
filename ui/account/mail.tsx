// What an owner decides about mail outside of the mailbox: senders, forwarding, deleted mail, quarantine and exports.
import { Action, change } from '../shared/action';
import { type Answer, API, path, type Row } from '../shared/api';
import { isForUsers } from '../shared/audience';
import { Details } from '../shared/details';
import { ask } from '../shared/dialog';
import type { Field } from '../shared/form';
import { sentence, shortTime, size } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { facts, Failure, Item, items, loaded, Section } from '../shared/parts';
import { ofUser } from '../shared/session';

const RULES: Record<string, string> = { deny: t('Blocked'), allow: t('Never junk') };

/** Deleted messages that are shown one by one. */
const MAX_SHOWN = 10;

export const WITHIN: Field = {
  name: 'within',
  label: t('Deleted within'),
  value: '1d',
  options: [
    ['1h', t('The last hour')],
    ['1d', t('The last day')],
    ['7d', t('The last week')],
    ['365d', t('All that is kept')],
  ],
};

export function Senders({ at, scope }: { at: string; scope?: string }) {
  const list = useList<'account_sender_list'>(at);
  const fields: Field[] = [
    {
      name: 'sender',
      label: t('Sender'),
      hint: t('An address, or the part after the @ for everybody there, such as shop.example.'),
    },
    { name: 'rule', label: t('What to do with their mail'), options: Object.entries(RULES), value: 'deny' },
  ];
  const add = (
    <Action
      scope={scope}
      kind="bare"
      label={t('Add sender')}
      title={t('Block or allow a sender')}
      fields={fields}
      run={({ sender, rule }) => change('POST', at + path`/${sender}/${rule}`)}
    />
  );

  return (
    <Section title={t('Blocked and allowed senders')} action={add}>
      {items(list, t('None.'), ({ sender, rule }) => (
        <Item key={sender} title={sender} detail={RULES[rule]}>
          <Action scope={scope} kind="bare" label={t('Remove')} run={() => change('DELETE', at + path`/${sender}`)} />
        </Item>
      ))}
    </Section>
  );
}

export function Forwarding() {
  const at = ofUser('/forwarding');

  const show = ({ to, keep }: Answer<'forwarding_show'>) => (
    <ul class="items">
      <Item
        title={to ? t('Forwarded to {address}', { address: to }) : t('Your mail is not forwarded')}
        detail={to && (keep ? t('A copy stays here.') : t('No copy stays here.'))}
      >
        <div class="buttons">
          <Action
            label={to ? t('Change') : t('Forward')}
            action={t('Save')}
            title={t('Forward your mail')}
            text={t('New mail goes to this address. Junk is not forwarded.')}
            fields={[
              { name: 'to', label: t('Address'), type: 'email', value: to },
              { name: 'keep', label: t('Keep a copy here'), type: 'checkbox', value: keep },
            ]}
            run={(values: { to: string; keep: boolean }) => change('PUT', at, { to: values.to, no_copy: !values.keep })}
          />
          {to && <Action label={t('Stop forwarding')} run={() => change('DELETE', at)} />}
        </div>
      </Item>
    </ul>
  );
  return <Section title={t('Forwarding')}>{loaded(useData<'forwarding_show'>(at), show)}</Section>;
}

export function DeletedMail() {
  const { data, error } = useList<'mail_deleted'>(ofUser('/deleted-messages'));
  const undelete = (values: object): Promise<unknown> => change('POST', ofUser('/undelete-messages'), values);

  const all = Boolean(data?.length) && (
    <Action
      kind="bare"
      label={t('Bring back several')}
      action={t('Bring back')}
      title={t('Bring back deleted mail')}
      run={undelete}
      fields={[WITHIN]}
      text={t('The messages return to the folders from which they were deleted.')}
    />
  );
  return (
    <Section title={t('Deleted mail')} action={all}>
      {items(
        { data: data?.slice(0, MAX_SHOWN), error },
        t('There is no deleted mail to bring back.'),
        ({ id, subject, from, folder, deleted }) => (
          <Item
            key={id}
            title={subject || t('(No subject)')}
            detail={[from, folder, shortTime(deleted)].filter(Boolean).join(' · ')}
          >
            <Action kind="bare" label={t('Bring back')} run={() => undelete({ messages: [id] })} />
          </Item>
        ),
      )}
    </Section>
  );
}

/** What the server has made harmless of a message in quarantine. */
export const previewOf = ({ from, subject, why, attachments, text }: Row<'mail_quarantine'>) => (
  <>
    {facts({
      [t('From')]: from,
      [t('Subject')]: subject,
      [t('Attachments')]: attachments.join(', '),
      [t('Held because')]: !isForUsers && sentence(why),
    })}
    <p class="secondary" dir="auto">
      {text || t('It has no text.')}
    </p>
    {isForUsers && <Details lines={[why]} />}
  </>
);

/** Shown only while there is such mail. */
export function Quarantine() {
  const list = useList<'mail_quarantine'>(ofUser('/quarantine'));
  if (!list.data?.length) return <Failure error={list.error} />;

  const preview = (row: Row<'mail_quarantine'>): void =>
    ask({
      title: t('Message in quarantine'),
      body: previewOf(row),
      action: t('Release'),
      submit: () => change('POST', ofUser(`/quarantine/${row.id}/release`)),
    });

  return (
    <Section title={t('Quarantine')}>
      <p class="secondary">
        {t('This mail was held back, because it may be forged or harmful. Release only what you expect.')}
      </p>
      {items(list, '', (row) => (
        <Item key={row.id} title={row.subject || t('(No subject)')} detail={`${row.from} · ${shortTime(row.arrived)}`}>
          <button class="bare" onClick={() => preview(row)}>
            {t('Preview')}
          </button>
        </Item>
      ))}
    </Section>
  );
}

export function Exports() {
  const used = useData<'account_show'>(ofUser()).data?.size;
  return (
    <Section title={t('Export')}>
      <ul class="items">
        <Item
          title={[t('All your mail'), used && size(used)].filter(Boolean).join(', ')}
          detail={t('A ZIP file with all your folders, which most mail programs can import.')}
        >
          <a class="button" href={API + ofUser('/mail.zip')} download="">
            {t('Download')}
          </a>
        </Item>
        <Item
          title={t('All your data')}
          detail={t('A ZIP file with your mail, calendars, contacts, files, settings and logins.')}
        >
          <a class="button" href={API + ofUser('/export.zip')} download="">
            {t('Export')}
          </a>
        </Item>
      </ul>
    </Section>
  );
}
