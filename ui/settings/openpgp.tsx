// The public OpenPGP keys that the server hands out for the user's addresses.
import { Action, change } from '../shared/action';
import { path } from '../shared/api';
import type { Field } from '../shared/form';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { Item, items, Section } from '../shared/parts';

const MAX_FILE_BYTES = 1 << 20;

const FIELDS: Field[] = [
  {
    name: 'file',
    label: t('Public key'),
    type: 'file',
    hint: t('Export it from your mail program as text, usually a file that ends in .asc.'),
  },
];

/** A secret key must not leave the device, not even to be refused. */
async function readPublicKey(file: File): Promise<string> {
  const bytes = new Uint8Array(await file.slice(0, MAX_FILE_BYTES).arrayBuffer());
  // PowerShell writes the output of gpg in UTF-16.
  const text = new TextDecoder(bytes[0] === 0xff ? 'utf-16le' : 'utf-8').decode(bytes);

  if (text.includes('PRIVATE KEY')) throw new Error(t('This file has your secret key. Export only the public key.'));
  if (!text.includes('PGP PUBLIC KEY')) throw new Error(t('This file is not a public OpenPGP key in text form.'));
  return text;
}

export function OpenPgpKeys({ address }: { address: string }) {
  const at = path`/accounts/${address}/openpgp-keys`;
  const list = useList<'account_openpgp_list'>(at);

  return (
    <Section
      title={t('OpenPGP keys')}
      action={
        <Action<{ file: File }>
          scope="mail:write"
          kind="bare"
          label={t('Publish key')}
          title={t('Publish key')}
          text={t(
            'Others may then encrypt their mail to you, once your administrator has set up the domain for it. You can read such mail only in a program that has your private key, not here.',
          )}
          fields={FIELDS}
          run={async ({ file }) => change('POST', at, { key: await readPublicKey(file) })}
        />
      }
    >
      {items(list, t('None. Mail programs find a published key by your address.'), (key) => (
        <Item
          key={key.address}
          title={key.address}
          detail={<bdi dir="ltr">{key.fingerprint.replace(/.{4}/g, '$& ')}</bdi>}
        >
          <Action
            scope="mail:write"
            kind="bare danger"
            label={t('Remove')}
            title={t('Remove “{name}”?', { name: key.fingerprint.slice(-16) })}
            text={t(
              'Those who have fetched the key keep it. To stop them from using it, publish it again after revoking it.',
            )}
            run={(values) => change('DELETE', at + path`/${key.fingerprint}`, values)}
          />
        </Item>
      ))}
    </Section>
  );
}
