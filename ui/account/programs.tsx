// The user's tokens and AI assistants. The server has both in one list.
import { useWholeList } from '../shared/live';
import { user } from '../shared/session';
import { Assistants } from './assistants';
import { MASKS_SCOPE } from './credentials';
import { type Token, Tokens } from './tokens';

const isAssistant = ({ restriction }: Token): boolean => Boolean(restriction?.mcp.length);

/** Those are listed beside the masked addresses. */
const isForMasksOnly = ({ scopes }: Token): boolean => scopes.length === 1 && scopes[0] === MASKS_SCOPE;

export function Programs() {
  // The list of an administrator also has the tokens of others.
  const { data, error } = useWholeList<'token_list'>('/tokens');
  const own = data?.filter((token) => token.account === user.address && !isForMasksOnly(token));

  return (
    <>
      <Tokens list={{ data: own?.filter((token) => !isAssistant(token)), error }} />
      <Assistants list={{ data: own?.filter(isAssistant), error }} />
    </>
  );
}
