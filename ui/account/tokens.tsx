// The tokens with which programs use the user's own account.
import { Action, change } from '../shared/action';
import { path, type Row } from '../shared/api';
import { ask, showSecret } from '../shared/dialog';
import type { Field } from '../shared/form';
import { t } from '../shared/language';
import { badge, Item, items, type Loading, type Parent, Section } from '../shared/parts';
import { user } from '../shared/session';
import { EXPIRY, MAIL_SCOPES, rightsOf, timesOf } from './credentials';
import { type Choice, restrictionFields, withRestriction } from './restriction-form';

export type Token = Row<'token_list'>;

const NAME: Field = { name: 'name', label: t('Name'), hint: t('The program that will use it.') };

/** Makes a token for the user's own account, and returns its secret. */
export async function addOwnToken(name: string, options: object): Promise<string> {
  const done = t('Created the token “{name}”.', { name });
  const { token } = await change<'token_add'>('POST', '/tokens', { ...options, name, account: user.address }, { done });
  return token;
}

async function add(choice: Choice): Promise<void> {
  // Without these scopes, a token for everything could also set passwords and make further tokens.
  const scopes = choice.preset === 'everything' && { scope: MAIL_SCOPES };

  const token = await addOwnToken(choice.name, { ...withRestriction(choice), ...scopes });
  showSecret(t('New token'), t('Enter it where the program asks for a token or an API key.'), token);
}

async function openForm(): Promise<void> {
  const fields = [NAME, ...(await restrictionFields(user.address ?? '')), EXPIRY];
  ask({ title: t('Add token'), action: t('Add token'), fields, submit: add });
}

/** The children are further buttons. */
export function TokenItem({ token, children }: Parent & { token: Token }) {
  const { id, name, valid } = token;
  const title = (
    <>
      <bdi>{name}</bdi> {!valid && badge(t('Not valid'), 'warning')}
    </>
  );

  return (
    <Item title={title} detail={`${rightsOf(token)} · ${timesOf(token)}`}>
      <div class="buttons">
        {children}
        <Action
          kind="bare danger"
          label={t('Remove')}
          title={t('Remove “{name}”?', { name })}
          text={t('Programs that use it can no longer log in.')}
          run={() => change('DELETE', path`/tokens/${id}`)}
        />
      </div>
    </Item>
  );
}

export const Tokens = ({ list }: { list: Loading<Token[]> }) => (
  <Section title={t('Tokens')} action={<Action kind="bare" label={`${t('Add token')}…`} run={openForm} />}>
    {items(list, t('Some programs ask for a token instead of a password.'), (token) => (
      <TokenItem key={token.id} token={token} />
    ))}
  </Section>
);
