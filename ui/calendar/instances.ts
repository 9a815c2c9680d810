// Events over JMAP, which can search them and gives their reminders.
import { type Options, ref, request } from '../jmap/client';
import { localTime, ZONE } from '../shared/days';

/** RFC 8984 §4.5.2 */
export interface Alert {
  trigger: { offset?: string; relativeTo?: 'start' | 'end'; when?: string };
  acknowledged?: string;
  action?: string;
}

export interface Instance {
  id: string;
  uid: string;
  title?: string;
  utcStart: string;
  utcEnd: string;
  showWithoutTime?: boolean;
  status?: string;
  alerts?: Record<string, Alert> | null;
  participants?: Record<string, { calendarAddress?: string; participationStatus?: string }> | null;
}

declare module '../jmap/types' {
  interface Results {
    'CalendarEvent/get': GetResult<Instance>;
  }
}

const PROPERTIES = ['uid', 'title', 'utcStart', 'utcEnd', 'showWithoutTime', 'status', 'alerts', 'participants'];

/** As a filter wants it: so many days from now, on the clock of the browser. */
export const inDays = (days: number): string => `${localTime(new Date(Date.now() + days * 86_400_000))}:00`;

export const dayOf = ({ utcStart }: Instance): string => localTime(new Date(utcStart)).slice(0, 10);

/** What a query finds, in its order. */
export async function queryEvents(query: object, options?: Options): Promise<Instance[]> {
  const [{ ids }, { list }] = await request(
    [
      ['CalendarEvent/query', { ...query, timeZone: ZONE }],
      [
        'CalendarEvent/get',
        {
          '#ids': ref(0, 'CalendarEvent/query', '/ids'),
          properties: PROPERTIES,
          timeZone: ZONE,
          reduceParticipants: true,
        },
      ],
    ],
    options,
  );
  return list.sort((a, b) => ids.indexOf(a.id) - ids.indexOf(b.id));
}
