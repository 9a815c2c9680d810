// Calendars that the server keeps equal to a feed.
import { Action } from '../shared/action';
import { path } from '../shared/api';
import { Details } from '../shared/details';
import type { Fields } from '../shared/form';
import { dateTime } from '../shared/format';
import { t } from '../shared/language';
import { Notice } from '../shared/parts';
import { ofUser } from '../shared/session';
import { type Collection, save } from './items';

/** `settings` are the fields that every calendar has. */
export const Subscribe = ({ settings }: { settings: Fields }) => (
  <Action
    label={t('Subscribe')}
    title={t('Subscribe to a calendar')}
    text={t('Such as holidays or the dates of a club. It stays up to date on all your devices, and cannot be changed.')}
    fields={[
      { name: 'url', label: t('Link'), attributes: { placeholder: 'https://…/holidays.ics', dir: 'ltr' } },
      ...settings.map((field) => field && { ...field, isOptional: true }),
    ]}
    run={(values) => save('POST', ofUser('/calendar-subscriptions'), values, t('The calendar is up to date.'))}
  />
);

export const FeedState = ({ calendar: { feed, updated, problem } }: { calendar: Collection }) => (
  <>
    <p class="muted feed">
      <bdi>{feed}</bdi>
    </p>
    {updated && <p class="muted">{t('Last updated: {time}', { time: dateTime(updated) })}</p>}
    {problem && (
      <Notice level="warning">
        {t('This calendar could not be updated.')}
        <Details lines={[problem]} />
      </Notice>
    )}
  </>
);

export const UpdateNow = ({ id }: { id: string }) => (
  <Action
    label={t('Update now')}
    run={() => save('POST', ofUser(path`/collections/${id}/refresh`), {}, t('The calendar is up to date.'))}
  />
);
