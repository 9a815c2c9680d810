// Subjects, compared with each other and with previews.
// People reply to an old message to begin something new, so a conversation can have several subjects.
import type { Email } from '../jmap/types';

/** Such as "Re:", "AW:" and the tag of a mailing list. */
const PREFIXES = /^(\s*(\p{L}{1,4} ?[:：]|\[[^\]\s]*\]))+/u;

const baseOf = ({ subject }: Email): string => (subject ?? '').replace(PREFIXES, '').replace(/\s/g, '').toLowerCase();

export const hasOtherSubject = (email: Email, first: Email): boolean =>
  baseOf(email) !== '' && baseOf(email) !== baseOf(first);

/** Shorter subjects, such as "Lunch", may begin a sentence. */
const MIN_HEADLINE = 20;

/** Many newsletters begin with their subject as a headline, which a row would show twice. */
export function previewAfterSubject({ subject, preview }: Email): string {
  const isRepeated = subject && subject.length >= MIN_HEADLINE && preview.startsWith(`${subject} `);
  const rest = isRepeated ? preview.slice(subject.length + 1) : '';
  return /^[\p{Lu}\p{Lo}]/u.test(rest) ? rest : preview;
}
