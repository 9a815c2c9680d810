// The name, colour and logo of a domain.
import { useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, invalid } from '../shared/api';
import { readBranding } from '../shared/brand';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { facts, loaded, Section } from '../shared/parts';
import { sizeLimit } from '../shared/size-limit';

const MAX_LOGO_BYTES = 64 * 1024;

const NAME: Field = { name: 'name', label: t('Name'), isOptional: true };
const COLOUR: Field = {
  name: 'accent',
  label: t('Colour'),
  isOptional: true,
  hint: t('Such as #0a6a64. It is adjusted until text is readable.'),
};
const LOGO: Field = {
  name: 'file',
  label: t('PNG file'),
  type: 'file',
  hint: t('At most {size}.', { size: sizeLimit(MAX_LOGO_BYTES) }),
  attributes: { accept: 'image/png' },
};

async function base64(file: File): Promise<string> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

export function Branding({ at }: { at: string }) {
  const branding = useData<'domain_branding_show'>(`${at}/branding`);

  // The address of a logo stays the same, so the browser must be made to read a new one.
  const [uploaded, setUploaded] = useState('');

  const edit = ({ name = 'none', accent = 'none' }: Texts): Promise<void> =>
    change('PATCH', `${at}/branding`, { name, accent }).then(readBranding);

  async function upload({ file }: { file: File }): Promise<void> {
    if (file.size > MAX_LOGO_BYTES)
      throw invalid('file', t('The logo is larger than {size}.', { size: sizeLimit(MAX_LOGO_BYTES) }));

    const png = await base64(file);
    await change('PUT', `${at}/logo`, { png });
    await readBranding();
    setUploaded(`data:image/png;base64,${png}`);
  }

  const show = ({ name, accent, logo }: Answer<'domain_branding_show'>) => (
    <>
      <p class="muted">{t('Shown to people who log in at a host of this domain.')}</p>
      {facts({
        [t('Name')]: name,
        [t('Colour')]: accent && (
          <>
            <i class="swatch" style={{ background: accent }} />
            {accent}
          </>
        ),
        [t('Logo')]: logo && <img class="logo" src={uploaded || logo} alt={t('The current logo')} />,
      })}
      <div class="buttons">
        <Action
          scope="domains:write"
          label={t('Set name and colour')}
          title={t('Name and colour')}
          action={t('Save')}
          run={edit}
          fields={[
            { ...NAME, value: name },
            { ...COLOUR, value: accent },
          ]}
        />
        <Action
          scope="domains:write"
          label={t('Upload logo')}
          title={t('Upload a logo')}
          run={upload}
          fields={[LOGO]}
        />
        {logo && (
          <Action
            scope="domains:write"
            label={t('Remove logo')}
            run={() => change('DELETE', `${at}/logo`).then(readBranding)}
          />
        )}
      </div>
    </>
  );
  return <Section title={t('Branding')}>{loaded(branding, show)}</Section>;
}
