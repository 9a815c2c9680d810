// The folders that the user shares with colleagues.
import { useLayoutEffect } from 'preact/hooks';
import { call, pointer } from '../jmap/client';
import { useObjects } from '../jmap/push';
import { folders } from '../mail/mailboxes';
import { own } from '../mail/state';
import { ask, AskButton, type Question } from '../shared/dialog';
import { t } from '../shared/language';
import { useLoaded } from '../shared/lazy';
import { Item, items, Section } from '../shared/parts';
import { parameter, setParameters } from '../shared/route';
import { attempt } from '../shared/toast';
import { save } from './save';

const ACCESS = { read: t('Can read'), write: t('Can read, add, move and delete') };

const rightsFor = (mayWrite: boolean): object => ({
  mayReadItems: true,
  maySetSeen: mayWrite,
  maySetKeywords: mayWrite,
  mayAddItems: mayWrite,
  mayRemoveItems: mayWrite,
});

export function Sharing() {
  const mailboxes = useObjects('Mailbox');
  const shares =
    mailboxes.data &&
    folders(own).flatMap(({ id, shownPath }) =>
      Object.entries(mailboxes.data?.find((mailbox) => mailbox.id === id)?.shareWith ?? {}).map(([who, rights]) => ({
        id,
        shownPath,
        who,
        rights,
      })),
    );

  const ids = [...new Set(shares?.map(({ who }) => who))];
  const people = useLoaded(() => ids.length > 0 && call('Principal/get', { ids }), [ids.join()]);
  const addressOf = (who: string): string =>
    people.data?.list.find(({ id }) => id === who)?.email ?? t('another account');

  const share = (id: string, who: string, rights: object | null, text: string): Promise<void> =>
    save(mailboxes, 'Mailbox', { update: { [id]: { [`shareWith/${pointer(who)}`]: rights } } }, text);
  const question: Question = {
    title: t('Share a folder'),
    action: t('Share'),
    text: t('The other person sees it here and in mail programs, without the folders inside it.'),
    fields: [
      {
        name: 'id',
        label: t('Folder'),
        options: folders(own).map(({ id, shownPath }) => [id, shownPath]),
        value: parameter('mailbox') || undefined,
      },
      { name: 'address', label: t('Address'), hint: t('Somebody in your organisation.') },
      { name: 'access', label: t('Access'), options: Object.entries(ACCESS) },
    ],
    submit: ({ id, address, access }) =>
      share(id, address, rightsFor(access === 'write'), t('Folder shared with {address}.', { address })),
  };

  // The menu of a folder leads here.
  useLayoutEffect(() => {
    if (!parameter('mailbox')) return;
    ask(question);
    setParameters({ mailbox: null });
  }, [parameter('mailbox')]);

  return (
    <Section title={t('Shared folders')} action={<AskButton label={t('Share a folder')} question={question} />}>
      {items(
        { data: shares, error: mailboxes.error ?? people.error },
        t('None. Only you can read your mail.'),
        ({ id, shownPath: folder, who, rights }) => (
          <Item
            title={t('{folder} with {address}', { folder, address: addressOf(who) })}
            detail={ACCESS[rights.mayRemoveItems || rights.mayAddItems ? 'write' : 'read']}
          >
            <button
              class="bare"
              onClick={() =>
                attempt(() =>
                  share(
                    id,
                    who,
                    null,
                    t('{folder} is no longer shared with {address}.', { folder, address: addressOf(who) }),
                  ),
                )
              }
            >
              {t('Stop sharing')}
            </button>
          </Item>
        ),
      )}
    </Section>
  );
}
