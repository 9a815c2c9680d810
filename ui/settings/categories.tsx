// Turns the categories of the inbox on and off, and lists the senders that the user has corrected.
import { preferences } from '../app/preferences';
import { categoryAt, hasCategories } from '../mail/categories';
import { removeCorrection, setCategories, sortInbox } from '../mail/sorting';
import { t } from '../shared/language';
import { Item, Section } from '../shared/parts';
import { attempt } from '../shared/toast';

function Corrections() {
  const corrections = Object.entries(preferences.senderCategories ?? {}).sort(([a], [b]) => a.localeCompare(b));
  return corrections.map(([sender, category]) => (
    <Item
      key={sender}
      title={<bdi>{sender}</bdi>}
      detail={t('Always goes to {category}', { category: categoryAt(category).label })}
    >
      <button class="bare" onClick={() => attempt(() => removeCorrection(sender, category))}>
        {t('Remove')}
      </button>
    </Item>
  ));
}

export const CategorySettings = () => (
  <Section
    title={t('Categories')}
    action={
      hasCategories() && (
        <button class="bare" onClick={() => attempt(sortInbox)}>
          {t('Sort again')}
        </button>
      )
    }
  >
    <ul class="items">
      <Item
        title={t('People, newsletters and notifications')}
        detail={t('The inbox has a tab for each. Only mail from people notifies you.')}
      >
        <button onClick={() => attempt(() => setCategories(!hasCategories()))}>
          {hasCategories() ? t('Turn off') : t('Turn on')}
        </button>
      </Item>
      {hasCategories() && <Corrections />}
    </ul>
  </Section>
);
