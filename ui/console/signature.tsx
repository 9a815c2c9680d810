// A tenant's signature template, with a preview for any of its people.
import { useLayoutEffect, useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, asError, get, path, request, withQuery } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Texts, Values } from '../shared/form';
import { useData } from '../shared/live';
import { Copyable, facts, Failure, loaded, type Loading, Section } from '../shared/parts';
import { SignaturePreview } from '../shared/signature-preview';
import { pathOf } from './person/account';

type Template = Answer<'signature_show'>;
type Signature = Answer<'signature_preview'>;

const EXAMPLE = '{name}\n{title}, {department}\nPhone: {phone} | Mobile: {mobile}\n{email}';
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
    title: 'Signature template',
    fields: [
      {
        name: 'template',
        label: 'Template',
        type: 'lines',
        value: old.template ?? EXAMPLE,
        hint: 'With any of {name}, {email}, {title}, {department}, {company}, {office}, {phone}, {mobile} and {pronouns}. A line whose values are empty is left out.',
      },
      { name: 'html', label: 'It is written in HTML', type: 'checkbox', value: old.html },
      {
        name: 'allow_own',
        label: 'People may use their own signature instead',
        type: 'checkbox',
        value: old.allow_own,
      },
      {
        name: 'person',
        label: 'Preview for',
        isOptional: true,
        value: accounts.items[0]?.address,
        below: (values) => <Preview values={values} />,
      },
    ],
    action: 'Save',
    submit: ({ template, html, allow_own }: Texts) =>
      change('PUT', '/signature', { template, html, allow_own, tenant }, { done: 'Saved the signature template' }),
  });
}

function Current({ tenant, current }: { tenant: string; current: Template }) {
  const { template } = current;
  return (
    <>
      {template && template.length <= MAX_SHOWN && <Copyable text={template} what="template" />}
      {template
        ? facts({
            Format: current.html ? 'HTML' : 'Plain text',
            'Own signatures': current.allow_own ? 'Allowed instead' : 'Replaced by this one',
          })
        : facts({ Template: 'None' })}
      <p class="muted">
        The app and other JMAP clients put it into new messages. Mail programs such as Outlook do not get it: people
        copy it from their settings.
      </p>
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={template ? 'Change template…' : 'Set a template…'}
          run={() => edit(tenant, current)}
        />
        {template && (
          <Action
            scope="accounts:write"
            label="Remove template"
            title="Remove the signature template?"
            text="People get their own signatures back."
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
    <Section title="Signature">
      {loaded(template, (current) => (
        <Current tenant={tenant} current={current} />
      ))}
    </Section>
  );
}
