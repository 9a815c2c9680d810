// All browser tests; see ui/README.md.
import './stories/view.mjs';
import './stories/login.mjs';
import './stories/directory.mjs';
import './stories/people.mjs';
import './stories/mail.mjs';
import './stories/rules.mjs';
import './stories/account.mjs';
import './stories/calendar.mjs';
import './stories/server.mjs';
import './stories/retention.mjs';
import './stories/pages.mjs';
import './stories/webmail-day.mjs';
import './stories/webmail-list.mjs';
import './stories/webmail-reading.mjs';
import './stories/spam.mjs';
import './stories/webmail-hostile.mjs';
import './stories/webmail-writing.mjs';
