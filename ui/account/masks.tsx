// The masked addresses of an account, for its owner and for administrators.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { path, type Row } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { shortTime } from '../shared/format';
import { t } from '../shared/language';
import { useWholeList } from '../shared/live';
import { badge, Copyable, items, Section } from '../shared/parts';

export type Mask = Row<'mask_list'>;

/** A longer list gets a search field. */
const SHORT_LIST = 5;
const PAGE = 20;

interface Props {
  address: string;
  /** What an administrator needs for a change. */
  scope?: string;
  /** Whether the organisation has turned masks off. */
  isTurnedOff: boolean;
  /** Further buttons for a mask. */
  actions?: (mask: Mask) => ComponentChildren;
}

const fieldsFor = (mask?: Mask): Field[] => [
  {
    name: 'for',
    label: t('Website'),
    value: mask?.for,
    isOptional: true,
    hint: t('Mail from any other domain is marked.'),
    attributes: { placeholder: 'shop.example', inputmode: 'url', autocapitalize: 'none' },
  },
  { name: 'description', label: t('Description'), value: mask?.description, isOptional: true },
];

const WhatIsHidden = () => (
  <>
    {t(
      'Replies and forwards come from the masked address. Your name is not shown as the sender, and your real addresses are removed from the message.',
    )}
    <br />
    <br />
    {t(
      'Not hidden: the domain, your name or anything else that you write in a text or signature, and anything in an attachment. Colleagues to whom you write, and administrators, can see who is behind the address.',
    )}
  </>
);

export function traffic({ messages, last_message: last }: { messages: number; last_message?: string | null }): string {
  const count = t('{count, plural, one {# message} other {# messages}}', { count: messages });
  return last ? `${count} · ${shortTime(last)}` : count;
}

function MaskItem({ mask, address, scope, actions }: Props & { mask: Mask }) {
  const at = path`/accounts/${address}/masks/${mask.mask}`;
  const title = [mask.for, mask.description].filter(Boolean).join(' · ');

  return (
    <li class="mask">
      <div class="about">
        {title && <bdi>{title}</bdi>}
        {mask.blocked ? badge(t('Blocked'), 'error') : mask.strangers > 0 && badge(t('Used by others'), 'warning')}
        <span class="muted">{traffic(mask)}</span>
      </div>
      <Copyable text={mask.mask} what={mask.mask} />
      <div class="buttons">
        <Action
          scope={scope}
          kind="bare"
          label={mask.blocked ? t('Unblock') : t('Block')}
          run={() => change('POST', `${at}/${mask.blocked ? 'unblock' : 'block'}`)}
        />
        {actions?.(mask)}
        <Action
          scope={scope}
          kind="bare"
          label={t('Edit')}
          title={mask.mask}
          action={t('Save')}
          fields={fieldsFor(mask)}
          run={(values) => change('PATCH', at, { for: '', description: '', ...values })}
        />
        <Action
          scope={scope}
          kind="bare danger"
          label={t('Delete')}
          title={t('Delete “{name}”?', { name: mask.mask })}
          text={t(
            'You will never get mail at this address again, not even to reset a password. If you are not sure, block it instead.',
          )}
          run={(values) => change('DELETE', at, values)}
        />
      </div>
    </li>
  );
}

export function Masks(props: Props) {
  const at = path`/accounts/${props.address}/masks`;
  const { data, error } = useWholeList<'mask_list'>(at);
  const [wanted, setWanted] = useState('');
  const [shown, setShown] = useState(PAGE);

  async function add(values: Texts): Promise<void> {
    const { mask } = await change<'mask_add'>('POST', at, values);
    ask({ title: t('New masked address'), body: <Copyable text={mask} what={mask} /> });
  }

  const found = data?.filter((mask) => `${mask.mask} ${mask.for} ${mask.description}`.toLowerCase().includes(wanted));
  const list = {
    data: found?.slice(0, shown),
    error,
    hasMore: found && found.length > shown,
    show: () => setShown(shown + PAGE),
  };
  const none =
    data?.length || props.isTurnedOff
      ? t('None.')
      : t('None. Give each shop its own address, and block it when it gets spam.');

  const button = (
    <Action
      scope={props.scope}
      kind="bare"
      label={t('Create address')}
      title={t('New masked address')}
      text={<WhatIsHidden />}
      fields={fieldsFor()}
      run={add}
    />
  );
  return (
    <Section title={t('Masked addresses')} action={!props.isTurnedOff && button}>
      {props.isTurnedOff && (
        <p class="muted">
          {t('Your organisation has turned off masked addresses. Existing ones still receive mail, but cannot send.')}
        </p>
      )}
      {(wanted || (data && data.length > SHORT_LIST)) && (
        <input
          type="search"
          aria-label={t('Search')}
          placeholder={t('Search')}
          onInput={({ currentTarget }) => setWanted(currentTarget.value.trim().toLowerCase())}
        />
      )}
      {items(list, none, (mask) => (
        <MaskItem key={mask.mask} mask={mask} {...props} />
      ))}
    </Section>
  );
}
