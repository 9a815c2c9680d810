// Labels and saved searches.
import { preferences, setEntry } from '../app/preferences';
import {
  addLabel,
  changeLabel,
  COLOURS,
  createLabel,
  type KnownLabel,
  labelNamed,
  labelsOfAccount,
  mayChangeLabels,
  removeLabel,
  tidyName,
} from '../mail/label-store';
import { folders } from '../mail/mailboxes';
import { type Account, accounts, own } from '../mail/state';
import { invalid } from '../shared/api';
import { AskButton, type Question } from '../shared/dialog';
import type { Fields, Values } from '../shared/form';
import { t } from '../shared/language';
import { Item, items, Section } from '../shared/parts';
import { attempt, toast } from '../shared/toast';

/** As on the server, and in Gmail. */
const MAX_NAME = 225;

/** Moves a label of the user's own account between the private and the shared ones. It is added first, so a failure loses nothing. */
async function setShared(label: KnownLabel, isShared: boolean): Promise<void> {
  if (isShared === Boolean(label.sharedIn)) return;
  await addLabel({ ...label, sharedIn: isShared ? own : undefined });
  await removeLabel(label);
}

function labelQuestion(title: string, of: Account, label?: KnownLabel): Question {
  const sharesFolders = folders(own).some(({ shareWith }) => shareWith);
  const hasSharingChoice = of === own && (sharesFolders || Boolean(label?.sharedIn));

  async function submit(values: Values): Promise<void> {
    const colour = String(values.colour);
    const name = tidyName(String(values.name ?? ''));
    if (!name) throw invalid('name', t('Give the label a name.'));

    const namesake = labelNamed(name, of);
    if (namesake && namesake.keyword !== label?.keyword) throw invalid('name', t('Another label has this name.'));

    if (label) await changeLabel(label, { name, colour });
    const saved = label ? { ...label, name, colour } : await createLabel(name, of, colour);
    if (hasSharingChoice) await setShared(saved, Boolean(values.isShared));
  }

  const fields: Fields = [
    {
      name: 'name',
      label: t('Name'),
      value: label?.name,
      hint: t('A slash puts one label into another: Work/Clients.'),
      attributes: { maxlength: MAX_NAME },
    },
    { name: 'colour', label: t('Colour'), options: Object.entries(COLOURS), value: label?.colour },
    hasSharingChoice && {
      name: 'isShared',
      label: t('Show it to the people I share folders with'),
      type: 'checkbox',
      value: Boolean(label?.sharedIn),
    },
  ];
  return { title, action: t('Save'), fields, submit };
}

async function remove(label: KnownLabel): Promise<void> {
  await removeLabel(label);
  toast({
    text: t('Label “{name}” removed.', { name: label.name }),
    undo: () => addLabel(label).then(() => toast({ text: t('Undone.') })),
  });
}

function AccountLabels({ of }: { of: Account }) {
  const all = labelsOfAccount(of);
  const mayChange = mayChangeLabels(of);
  if (!all.length && !mayChange) return null;

  const none =
    of === own
      ? t('None. A message can have several labels, and stays in its folder.')
      : t('None. Everybody who uses this mailbox sees its labels.');

  return (
    <Section
      title={of === own ? t('Labels') : t('Labels of {mailbox}', { mailbox: of.name })}
      action={mayChange && <AskButton label={t('Add label')} question={labelQuestion(t('Add label'), of)} />}
    >
      {items({ data: all }, none, (label) => (
        <Item
          key={label.keyword}
          title={
            <>
              <i class="swatch" style={{ '--colour': label.colour }} />
              <bdi>{label.name}</bdi>
            </>
          }
          detail={label.sharedIn === own && t('The people you share folders with see it.')}
        >
          {mayChange && (
            <>
              <AskButton
                label={t('Change')}
                question={labelQuestion(t('Change “{name}”', { name: label.name }), of, label)}
              />
              <button class="bare" onClick={() => attempt(() => remove(label))}>
                {t('Remove')}
              </button>
            </>
          )}
        </Item>
      ))}
    </Section>
  );
}

export const LabelSettings = () => (
  <>
    {[own, ...accounts.filter((of) => of !== own)].map((of) => (
      <AccountLabels key={of.id} of={of} />
    ))}
  </>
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
