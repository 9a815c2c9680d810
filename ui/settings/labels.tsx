// Labels and saved searches.
import { preferences, setEntry } from '../app/preferences';
import { COLOURS, createLabel, isLabelName, type KnownLabel, labels } from '../mail/labels';
import { invalid } from '../shared/api';
import { AskButton, type Question } from '../shared/dialog';
import type { Texts } from '../shared/form';
import { t } from '../shared/language';
import { Item, items, Section } from '../shared/parts';
import { attempt, toast } from '../shared/toast';

function labelQuestion(title: string, label?: KnownLabel): Question {
  function submit({ name, colour }: Texts): Promise<unknown> {
    if (name.toLowerCase() !== label?.name.toLowerCase() && isLabelName(name))
      throw invalid('name', t('Another label has this name.'));
    return label ? setEntry('labels', label.keyword, { name, colour }) : createLabel(name, colour);
  }

  const fields = [
    { name: 'name', label: t('Name'), value: label?.name },
    { name: 'colour', label: t('Colour'), options: Object.entries(COLOURS), value: label?.colour },
  ];
  return { title, action: t('Save'), fields, submit };
}

/** The messages keep the keyword, so Undo brings the label back on them. */
async function removeLabel({ keyword, ...label }: KnownLabel): Promise<void> {
  await setEntry('labels', keyword, null);
  toast({
    text: t('Label “{name}” removed.', { name: label.name }),
    undo: () => setEntry('labels', keyword, label).then(() => toast({ text: t('Undone.') })),
  });
}

export const LabelSettings = () => (
  <Section title={t('Labels')} action={<AskButton label={t('Add label')} question={labelQuestion(t('Add label'))} />}>
    {items({ data: labels() }, t('None. A message can have several labels, and stays in its folder.'), (label) => (
      <Item
        key={label.keyword}
        title={
          <>
            <i class="swatch" style={{ '--colour': label.colour }} />
            <bdi>{label.name}</bdi>
          </>
        }
      >
        <AskButton label={t('Change')} question={labelQuestion(t('Change “{name}”', { name: label.name }), label)} />
        <button class="bare" onClick={() => attempt(() => removeLabel(label))}>
          {t('Remove')}
        </button>
      </Item>
    ))}
  </Section>
);

export const SavedSearches = () => (
  <Section title={t('Saved searches')}>
    {items(
      { data: Object.entries(preferences.searches ?? {}) },
      t('None. The menu above the results of a search saves it.'),
      ([name, query]) => (
        <Item key={name} title={<bdi>{name}</bdi>} detail={<bdi>{query}</bdi>}>
          <button class="bare" onClick={() => attempt(() => setEntry('searches', name, null))}>
            {t('Remove')}
          </button>
        </Item>
      ),
    )}
  </Section>
);
