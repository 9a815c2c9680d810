// What the user's organisation has turned off.
import { useData } from '../shared/live';
import { ofUser } from '../shared/session';

/** Any of `masks`, `connected_accounts`, `provider_sending` and `assistants`. Empty until the server has answered. */
export const useTurnedOff = (): string[] => useData<'account_show'>(ofUser()).data?.turned_off ?? [];
