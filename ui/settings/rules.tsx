// The rules for new mail, in the order in which they apply: the simple ones, then those of a search.
import { useObjects } from '../jmap/push';
import type { MailRule, SearchRule } from '../jmap/types';
import { labels } from '../mail/label-store';
import { askSearchRule, askSimpleRule, RULE_ACTIONS, RULE_FIELDS } from '../mail/rules';
import { own } from '../mail/state';
import { AskButton } from '../shared/dialog';
import { t } from '../shared/language';
import { present } from '../shared/lists';
import { Item, items, Section } from '../shared/parts';
import { save } from './save';

const MARKS: Record<string, string> = { $seen: t('Mark as read'), $flagged: t('Flag') };

function effectsOf({ folder, keywords }: SearchRule): string {
  const marks = keywords.map(
    (keyword) =>
      MARKS[keyword] ?? `${t('Label')}: ${labels(own).find((label) => label.keyword === keyword)?.name ?? keyword}`,
  );
  return present([folder && `${t('Move to')}: ${folder}`, ...marks]).join(' · ');
}

const Remove = ({ name, submit }: { name: string; submit: () => unknown }) => (
  <AskButton
    label={t('Remove')}
    question={{
      title: t('Remove the rule for “{name}”?', { name }),
      text: t('Mail that it has sorted stays where it is.'),
      isDangerous: true,
      submit,
    }}
  />
);

export function Rules() {
  const simple = useObjects('MailRule');
  const searches = useObjects('SearchRule');

  const simpleLine = ({ id, field, value, action, folder }: MailRule) => (
    <Item
      key={id}
      title={
        <>
          {RULE_FIELDS[field]} <b dir="auto">{value}</b>
        </>
      }
      detail={`${RULE_ACTIONS[action]} ${folder ?? ''}`}
    >
      <Remove name={value} submit={() => save(simple, 'MailRule', { destroy: [id] }, t('Rule removed.'))} />
    </Item>
  );

  const searchLine = (rule: SearchRule) => (
    <Item key={rule.id} title={<b dir="auto">{rule.name ?? rule.query}</b>} detail={effectsOf(rule)}>
      <button class="bare" onClick={() => askSearchRule(rule)}>
        {t('Change')}…
      </button>
      <Remove
        name={rule.name ?? rule.query}
        submit={() => save(searches, 'SearchRule', { destroy: [rule.id] }, t('Rule removed.'))}
      />
    </Item>
  );

  const all = {
    data: simple.data && searches.data && [...simple.data, ...searches.data],
    error: simple.error ?? searches.error,
  };
  const add = (
    <button class="bare" onClick={() => askSimpleRule()}>
      {t('Add rule')}…
    </button>
  );

  return (
    <Section title={t('Rules')} action={add}>
      {(all.data?.length ?? 0) > 1 && (
        <p class="secondary">{t('If several rules would move a message, the first one decides.')}</p>
      )}
      {items(all, t('None. A rule moves, marks or labels the new mail that a search would find.'), (rule) =>
        'field' in rule ? simpleLine(rule) : searchLine(rule),
      )}
    </Section>
  );
}
