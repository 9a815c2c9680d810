// Whether a logout, or the login of another user, would lose a message. This works before the composer is loaded.
import { local } from '../../shared/slot';
import type { Kept } from './kept';

/** Begins the keys under which the browser keeps drafts. */
export const DRAFT_KEY = 'draft ';

/** In any tab, also a closed one. Released versions have kept no `known`. */
export const hasUnsavedMessages = (): boolean =>
  local
    .keys()
    .filter((key) => key.startsWith(DRAFT_KEY))
    .flatMap((key) => (JSON.parse(local.getItem(key) ?? 'null') as Partial<Kept> | null) ?? [])
    .some(
      ({ state, known }) =>
        !state?.isDiscarded && [state?.isDirty, state?.outgoing, known?.current?.isOutline].some(Boolean),
    );
