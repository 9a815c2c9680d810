// Events for the search of the app, and for the card of a person.
import type { Found } from '../app/finder';
import { withQuery } from '../shared/api';
import { day, timeText } from '../shared/format';
import { t } from '../shared/language';
import { dayOf, inDays, type Instance, queryEvents } from './instances';

const RESULTS = 5;
/** Of a series only the next instance is shown, so more are read. */
const INSTANCES = 100;

function found(event: Instance): Found {
  const detail = event.showWithoutTime ? day(event.utcStart) : timeText(event.utcStart);
  return {
    title: event.title || t('No title'),
    detail,
    icon: 'calendar',
    href: withQuery('/calendar', { day: dayOf(event), show: 'day' }),
  };
}

/** Those of the coming year first, then the others from the latest back. */
async function find(filter: object): Promise<Found[]> {
  const [coming, all] = await Promise.all([
    queryEvents({
      filter: { ...filter, after: inDays(0), before: inDays(365) },
      expandRecurrences: true,
      sort: [{ property: 'start' }],
      limit: INSTANCES,
    }),
    queryEvents({ filter, sort: [{ property: 'start', isAscending: false }], limit: RESULTS }),
  ]);

  const seen = new Set<string>();
  return [...coming, ...all]
    .filter(({ uid }) => !seen.has(uid) && seen.add(uid))
    .slice(0, RESULTS)
    .map(found);
}

export const findEvents = (text: string): Promise<Found[]> => find({ text });

export const meetingsWith = (address: string): Promise<Found[]> => find({ participant: address });
