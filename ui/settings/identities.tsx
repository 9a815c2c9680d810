// Identities, with their signatures.
import { useLayoutEffect, useState } from 'preact/hooks';
import { useObjects } from '../jmap/push';
import type { Address, Identity } from '../jmap/types';
import { isValid, parseAddresses, written } from '../mail/address';
import { escape, fromText, toText } from '../mail/compose/markup';
import { IMAGE_TYPE } from '../mail/compose/uploads';
import { Editor, Formats, useEditing } from '../mail/editor/editor';
import { asError, invalid, withQuery } from '../shared/api';
import { AskButton } from '../shared/dialog';
import { type Field, Form, type Texts } from '../shared/form';
import { size } from '../shared/format';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Failure, Item, items, Section } from '../shared/parts';
import { ofUser } from '../shared/session';
import { OrganisationSignature } from './organisation-signature';
import { save } from './save';

/** The logo is stored with the identity, and sent with every message. */
const MAX_LOGO_BYTES = 32 << 10;

/** An image for a signature, as HTML that contains it. */
async function logoOf(file: File): Promise<string> {
  const { name } = file;
  if (!IMAGE_TYPE.test(file.type))
    throw new Error(t('“{name}” was not added: a signature can have images in PNG, JPEG, GIF or WebP.', { name }));
  if (file.size > MAX_LOGO_BYTES)
    throw new Error(
      t('“{name}” ({size}) was not added: an image in a signature can have {limit}.', {
        name,
        size: size(file.size),
        limit: size(MAX_LOGO_BYTES),
      }),
    );

  const bytes = new Uint8Array(await file.arrayBuffer());
  return `<img src="data:${file.type};base64,${btoa(String.fromCharCode(...bytes))}" alt="${escape(name)}">`;
}

function addressesOf(field: string, text = ''): Address[] | null {
  const list = parseAddresses(text);
  const wrong = list.find((address) => !isValid(address));
  if (wrong)
    throw invalid(field, t('“{address}” is not an email address. Correct or remove it.', { address: wrong.email }));
  return list.length ? list : null;
}

function IdentityForm({
  identity,
  onSave,
  onClose,
}: {
  identity: Partial<Identity>;
  onSave: (values: Partial<Identity>) => Promise<void>;
  onClose: () => void;
}) {
  const editing = useEditing();
  const [initial, setInitial] = useState(identity.htmlSignature || fromText(identity.textSignature ?? ''));
  const [signature, setSignature] = useState(initial);
  const [refusal, setRefusal] = useState<Error | null>(null);
  useLayoutEffect(() => document.getElementById('field-name')?.focus(), []);

  const [from, setFrom] = useState(identity.email);
  const prescribed = useData<'account_signature'>(withQuery(ofUser('/signature'), { from })).data;
  const isLocked = prescribed?.allow_own === false;

  function onAddressChange({ target }: Event): void {
    const email = (target as HTMLInputElement).value.trim();
    if (isValid({ name: null, email })) setFrom(email);
  }

  const listField = (name: 'replyTo' | 'bcc', label: string, hint: string): Field => ({
    name,
    label,
    hint,
    isOptional: true,
    isHalf: true,
    value: identity[name]?.map(written).join(', '),
  });
  const fields: Field[] = [
    {
      name: 'name',
      label: t('Name'),
      isOptional: true,
      isHalf: true,
      value: identity.name,
      attributes: { autocapitalize: 'words' },
    },
    {
      name: 'email',
      label: t('Address'),
      isHalf: true,
      value: identity.email,
      attributes: { readonly: Boolean(identity.id), onChange: onAddressChange },
    },
    listField('replyTo', t('Reply to'), t('Fill this in if replies should go to another address.')),
    listField('bcc', t('Always Bcc'), t('Gets a copy of each message.')),
  ];

  function addLogos(files: File[]): void {
    setRefusal(null);
    Promise.all(files.map(logoOf)).then(
      (images) => editing.frame?.insertHtml(images.join('')),
      (error: unknown) => setRefusal(asError(error)),
    );
  }

  async function submit({ name = '', email, replyTo, bcc }: Texts): Promise<void> {
    const textSignature = toText(signature).trimEnd();
    const htmlSignature = textSignature || signature.includes('<img') ? signature : '';

    // Saving the organisation's signature unchanged would make it the user's own, which no longer follows the template.
    const isEdited = !isLocked && signature !== initial;
    // The server asks for a proof whenever these lists are sent with an address in them.
    const changedList = (field: 'replyTo' | 'bcc', text = ''): Partial<Identity> =>
      text === (identity[field]?.map(written).join(', ') ?? '') ? {} : { [field]: addressesOf(field, text) };

    await onSave({
      name,
      ...(!identity.id && { email }),
      ...changedList('replyTo', replyTo),
      ...changedList('bcc', bcc),
      ...(isEdited && { textSignature, htmlSignature }),
    });
    onClose();
  }

  return (
    <Form fields={fields} action={t('Save')} submit={submit}>
      {isLocked ? (
        <p class="signature-field secondary">{t('Your organisation sets the signature of this address.')}</p>
      ) : (
        <div class="signature-field">
          <div class="heading">
            <span>{t('Signature')}</span>
            <Formats editing={editing} />
          </div>
          <Editor
            editing={editing}
            label={t('Signature')}
            html={signature}
            quote={null}
            onChange={({ html }) => setSignature(html)}
            onLoad={({ html }) => {
              setInitial(html);
              setSignature(html);
            }}
            onFiles={addLogos}
          />
          <Failure error={refusal} />
          {prescribed?.signature && <p class="muted">{t('Leave it empty to use your organisation’s signature.')}</p>}
        </div>
      )}
      <button type="button" onClick={onClose}>
        {t('Cancel')}
      </button>
    </Form>
  );
}

export function Identities() {
  const identities = useObjects('Identity');
  const [open, setOpen] = useState<Partial<Identity> | null>(null);
  const onSave = (values: Partial<Identity>): Promise<void> =>
    save(
      identities,
      'Identity',
      open?.id ? { update: { [open.id]: values } } : { create: { identity: values } },
      t('Sender address saved.'),
    );

  const line = (identity: Identity) => (
    <Item
      key={identity.id}
      title={<bdi>{written(identity)}</bdi>}
      detail={identity.textSignature || toText(identity.htmlSignature) || t('No signature')}
    >
      {identity.mayDelete && (
        <AskButton
          label={t('Delete')}
          question={{
            title: t('Delete “{name}”?', { name: identity.email }),
            text: t('Its signature is deleted too.'),
            isDangerous: true,
            submit: () => save(identities, 'Identity', { destroy: [identity.id] }, t('Sender address deleted.')),
          }}
        />
      )}
      <button class="bare" onClick={() => setOpen(identity)}>
        {t('Edit')}
      </button>
    </Item>
  );

  const add = !open && identities.data && (
    <button class="bare" onClick={() => setOpen({ email: identities.data?.[0].email })}>
      {t('Add sender address')}
    </button>
  );
  return (
    <>
      <Section title={t('Sender addresses and signatures')} action={add}>
        {open ? (
          <IdentityForm identity={open} onSave={onSave} onClose={() => setOpen(null)} />
        ) : (
          items(identities, t('None.'), line)
        )}
      </Section>
      <OrganisationSignature />
    </>
  );
}
