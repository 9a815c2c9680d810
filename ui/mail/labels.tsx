// Labels. They are keywords of IMAP and JMAP, so other programs see them; their names and colours are preferences.
import { type Anchor, type MenuItem, openMenu } from '../app/menu';
import { type Label, preferences, setEntry } from '../app/preferences';
import type { Email } from '../jmap/types';
import { t } from '../shared/language';
import { randomId } from '../shared/lists';
import { setKeyword } from './actions';

export const COLOURS: Record<string, string> = {
  '#3b78d8': t('Blue'),
  '#d9822b': t('Orange'),
  '#5a9e3a': t('Green'),
  '#8e5bd0': t('Purple'),
  '#d0508f': t('Pink'),
  '#2f8f83': t('Teal'),
  '#7c8b88': t('Grey'),
};

export type KnownLabel = Label & { keyword: string };

export const labels = (): KnownLabel[] =>
  Object.entries(preferences.labels ?? {})
    .map(([keyword, label]) => ({ ...label, keyword }))
    .sort((a, b) => a.name.localeCompare(b.name));

export const labelsOf = (emails: Email[]): KnownLabel[] =>
  labels().filter(({ keyword }) => emails.some(({ keywords }) => keywords[keyword]));

export const isLabelName = (name: string): boolean =>
  labels().some((label) => label.name.toLowerCase() === name.toLowerCase());

/** A keyword is ASCII without spaces. It is the name where that can be, because other programs show it. */
export async function createLabel(
  name: string,
  colour = Object.keys(COLOURS)[labels().length % Object.keys(COLOURS).length],
): Promise<KnownLabel> {
  const plain = name.toLowerCase().replaceAll(' ', '_');
  const isUsable = /^[a-z\d][\w-]{0,40}$/.test(plain) && !(plain in (preferences.labels ?? {}));
  const keyword = isUsable ? plain : `label-${randomId().slice(0, 8)}`;

  await setEntry('labels', keyword, { name, colour });
  return { keyword, name, colour };
}

/** `use` calls its argument with the emails, once these are known. */
export function chooseLabel(anchor: Anchor, known: Email[], use: (action: (emails: Email[]) => void) => unknown): void {
  const apply = ({ keyword, name }: KnownLabel, isOn: boolean): unknown =>
    use((emails) =>
      setKeyword(
        emails,
        keyword,
        isOn,
        isOn ? t('Label “{name}” added.', { name }) : t('Label “{name}” removed.', { name }),
      ),
    );

  const items = labels().map((label): MenuItem => {
    const isOn = known.some(({ keywords }) => keywords[label.keyword]);
    return {
      label: label.name,
      icon: isOn ? 'done' : 'label',
      colour: label.colour,
      hint: isOn ? t('Remove') : undefined,
      run: () => apply(label, !isOn),
    };
  });
  openMenu(
    anchor,
    t('Find or create a label'),
    items,
    (name) =>
      !isLabelName(name) && {
        label: t('Create “{name}”', { name }),
        icon: 'write',
        run: async () => apply(await createLabel(name), true),
      },
  );
}

export const Labels = ({ emails, most }: { emails: Email[]; most?: number }) => (
  <>
    {labelsOf(emails)
      .slice(0, most)
      .map(({ keyword, name, colour }) => (
        <span key={keyword} class="label" style={{ '--colour': colour }}>
          <bdi class="truncate">{name}</bdi>
        </span>
      ))}
  </>
);
