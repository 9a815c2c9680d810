// One operation of the reference: its request, its response, and an example for curl.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { API } from '../shared/api';
import { quoted } from '../shared/format';
import { type Member, membersOf, type Route, type Schema } from '../shared/openapi';
import { Copyable } from '../shared/parts';

const JSON_TYPE = 'application/json';

/** Text between backticks is code. */
export const prose = (text = ''): ComponentChildren =>
  text.split('`').map((part, index) => (index % 2 ? <code>{part}</code> : part));

function typeOf(schema: Schema): string {
  const values = schema.enum?.map((value) => JSON.stringify(value));
  const variants = (schema.anyOf ?? schema.oneOf)?.map(typeOf);
  const choices = values ?? variants ?? [schema.const ?? schema.type ?? 'any'].flat();
  return choices
    .map((type) => (type === 'array' && schema.items ? `array of ${typeOf(schema.items)}` : type))
    .join(' | ');
}

export function Members({ members }: { members: Member[] }) {
  if (!members.length) return null;

  return (
    <ul class="members">
      {members.map(({ name, schema, description, required, in: place }) => (
        <li>
          <code>{name}</code>
          <p>
            <span class="muted">
              {[typeOf(schema), place, place && required && 'required'].filter(Boolean).join(' · ')}
            </span>{' '}
            {prose(description)}
          </p>
          <Members members={membersOf(schema)} />
        </li>
      ))}
    </ul>
  );
}

function curl({ method, path, fields, requestBody }: Route): string {
  const needed = (place: string): Member[] => fields.filter((field) => field.required && field.in === place);

  const query = needed('query')
    .map(({ name }) => `${name}=${name.toUpperCase()}`)
    .join('&');
  const url =
    location.origin +
    API +
    path.replace(/\{(\w+)\}/g, (_, name: string) => name.toUpperCase()) +
    (query && `?${query}`);
  const lines = [`curl ${method === 'GET' ? '' : `-X ${method} `}${quoted(url)}`, '-H "Authorization: Bearer $TOKEN"'];

  const [type] = Object.keys(requestBody?.content ?? {});
  if (type === JSON_TYPE) {
    const body = Object.fromEntries(
      needed('body').map(({ name, schema }) => [name, schema.items ? [name.toUpperCase()] : name.toUpperCase()]),
    );
    lines.push(`--json ${quoted(JSON.stringify(body))}`);
  } else if (type) {
    lines.push(`-H 'Content-Type: ${type}' --data-binary @FILE`);
  }
  return lines.join(' \\\n  ');
}

function Explanation({ route }: { route: Route }) {
  const [status, response] = Object.entries(route.responses).findLast(([code]) => code.startsWith('2')) ?? [];
  const content = response?.content ?? {};

  return (
    <>
      <p>
        {prose(route.description)}{' '}
        {route['x-command'] && (
          <>
            In the shell: <code>angarium {route['x-command']}</code>
          </>
        )}
      </p>
      <Copyable text={curl(route)} what="example" />
      {route.fields.length > 0 && (
        <>
          <h3>Request</h3>
          <Members members={route.fields} />
        </>
      )}
      <h3>
        Response{' '}
        <span class="muted">
          {status} {Object.keys(content).join(', ')}
        </span>
      </h3>
      <Members members={membersOf(content[JSON_TYPE]?.schema)} />
    </>
  );
}

export function Operation({ route }: { route: Route }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="entry" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <b>{route.method}</b>
        <code>{route.path}</code>
        <span class="secondary">{prose(route.summary)}</span>
      </summary>
      {isOpen && <Explanation route={route} />}
    </details>
  );
}
