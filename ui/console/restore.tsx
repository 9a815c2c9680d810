// Restoring one account or folder from a backup.
import { Action, change } from '../shared/action';
import type { Fields } from '../shared/form';
import { t } from '../shared/language';
import { addressField } from './list';
import { showCopied } from './report';

/** The server does not keep a list of backup directories, so the browser remembers the last one. */
export const DIRECTORY_KEY = 'backup-directory';

/** Without an address the form asks for one, because the account may be gone. */
export function Restore({ address }: { address?: string }) {
  const fields: Fields = [
    !address && addressField('alice@example.org'),
    { name: 'directory', label: t('Directory of the backups'), value: localStorage.getItem(DIRECTORY_KEY) },
    { name: 'name', label: t('Name of the backup'), isOptional: true, hint: t('Empty for the newest.') },
    { name: 'folder', label: t('Only the folder'), isOptional: true },
    { name: 'into_other_account', label: t('Also if another account has this address by now'), type: 'checkbox' },
  ];
  return (
    <Action
      scope="server:write"
      label={t('Restore from a backup')}
      action={t('Restore')}
      title={address ? t('Restore {address} from a backup', { address }) : t('Restore an account from a backup')}
      text={t('What the account had then and lacks now is added. Nothing is deleted.')}
      fields={fields}
      run={(values) => showCopied(change<'account_restore'>('POST', '/store/account-restores', { address, ...values }))}
    />
  );
}
