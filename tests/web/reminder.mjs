// An event for the stories about reminders.

/** Its reminder goes off ten minutes before the start. */
export async function addEvent(client, title, start) {
  const [{ id }] = (await client.call('Calendar/get')).list;
  const alerts = { soon: { trigger: { '@type': 'OffsetTrigger', offset: '-PT10M' } } };
  const event = { calendarIds: { [id]: true }, title, start: new Date(start).toISOString().slice(0, 19), timeZone: 'Etc/UTC', duration: 'PT1H', alerts };
  await client.call('CalendarEvent/set', { create: { event } });
}
