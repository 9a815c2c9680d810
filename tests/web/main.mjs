// The stories that run before each merge; all.mjs has all.
import './stories/passkeys.mjs';
import './stories/pages.mjs';
import './stories/app-day.mjs';
import './stories/webmail-hostile.mjs';
