// The dot on the ways to the account menu, while another account has unread mail.
import { t } from '../shared/language';
import { unreadElsewhere } from './other-unread';

/** For the button that has the mark. Its name stays the same, and screen readers get this as its description. */
export const unreadTitle = (): string | undefined =>
  unreadElsewhere() > 0 ? t('Another account has unread mail') : undefined;

export const UnreadMark = () => unreadElsewhere() > 0 && <span class="unread-mark" />;
