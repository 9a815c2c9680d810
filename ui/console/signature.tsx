// A tenant's signature template, with a preview for any of its people.
import { useLayoutEffect, useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, asError, get, path, request, withQuery } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Texts, Values } from '../shared/form';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Copyable, facts, Failure, loaded, type Loading, Section } from '../shared/parts';
import { SignaturePreview } from '../shared/signature-preview';
import { pathOf } from './person/account';

type Template = Answer<'signature_show'>;
type Signature = Answer<'signature_preview'>;

const PLACEHOLDERS = '{name}, {email}, {title}, {department}, {company}, {office}, {phone}, {mobile}, {pronouns}';

const EXAMPLE = [
  '{name}',
  '{title}, {department}',
  `${t('Phone: {phone}')} | ${t('Mobile: {mobile}')}`,
  '{email}',
].join('\n');
const TYPING_MS = 400;
/** A longer template, such as one with a logo in a `data:` URL, is shown only in its form. */
const MAX_SHOWN = 600;

function Preview({ values: { template, html, person } }: { values: Values }) {
  const [preview, setPreview] = useState<Loading<Signature>>({});

  useLayoutEffect(() => {
    if (!template || typeof person !== 'string' || !person.includes('@')) return setPreview({});

    let isCurrent = true;
    const timer = setTimeout(() => {
      request<Signature>('POST', `${pathOf(person.trim())}/signature-preview`, { template, html }).then(
        (data) => isCurrent && setPreview({ data }),
        (error: unknown) => isCurrent && setPreview({ error: asError(error) }),
      );
    }, TYPING_MS);

    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [template, html, person]);

  return preview.data ? <SignaturePreview html={preview.data.html} /> : <Failure error={preview.error} />;
}

async function edit(tenant: string, old: Template): Promise<void> {
  const accounts = await get<'account_list'>(path`/tenants/${tenant}/accounts?limit=1`);

  ask({
    title: t('Signature template'),
    fields: [
      {
        name: 'template',
        label: t('Template'),
        type: 'lines',
        value: old.template ?? EXAMPLE,
        hint: t('It can contain {placeholders}. A line whose values are empty is left out.', {
          placeholders: PLACEHOLDERS,
        }),
      },
      { name: 'html', label: t('It is written in HTML'), type: 'checkbox', value: old.html },
      {
        name: 'allow_own',
        label: t('People may use their own signature instead'),
        type: 'checkbox',
        value: old.allow_own,
      },
      {
        name: 'person',
        label: t('Preview for'),
        isOptional: true,
        value: accounts.items[0]?.address,
        below: (values) => <Preview values={values} />,
      },
    ],
    action: t('Save'),
    submit: ({ template, html, allow_own }: Texts) =>
      change('PUT', '/signature', { template, html, allow_own, tenant }, { done: t('Saved the signature template.') }),
  });
}

function Current({ tenant, current }: { tenant: string; current: Template }) {
  const { template } = current;
  return (
    <>
      {template && template.length <= MAX_SHOWN && <Copyable text={template} what={t('template')} />}
      {template
        ? facts({
            [t('Format|of a text')]: current.html ? 'HTML' : t('Plain text'),
            [t('Own signatures')]: current.allow_own ? t('Allowed instead') : t('Replaced by this one'),
          })
        : facts({ [t('Template')]: t('None') })}
      <p class="muted">
        {t(
          'The app and other JMAP clients put it into new messages. Mail programs such as Outlook do not get it: people copy it from their settings.',
        )}
      </p>
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={template ? t('Change template…') : t('Set a template…')}
          run={() => edit(tenant, current)}
        />
        {template && (
          <Action
            scope="accounts:write"
            label={t('Remove template')}
            title={t('Remove the signature template?')}
            text={t('People get their own signatures back.')}
            run={(values) => change('DELETE', withQuery('/signature', { tenant }), values)}
          />
        )}
      </div>
    </>
  );
}

export function SignatureTemplate({ tenant }: { tenant: string }) {
  const template = useData<'signature_show'>(withQuery('/signature', { tenant }));
  return (
    <Section title={t('Signature')}>
      {loaded(template, (current) => (
        <Current tenant={tenant} current={current} />
      ))}
    </Section>
  );
}
