// Calendars and contacts with tsdav. dav_clients.py starts it: tsdav.js URL USER PASSWORD
const assert = require("node:assert/strict");
const { DAVClient } = require("tsdav");

const [serverUrl, username, password] = process.argv.slice(2);
const text = (...lines) => lines.join("\r\n") + "\r\n";
const event = (summary) =>
  text("BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "BEGIN:VEVENT", "UID:tsdav", "DTSTAMP:20240101T000000Z", "DTSTART:20300107T090000Z",
    "DURATION:PT1H", "RRULE:FREQ=DAILY;COUNT=5", `SUMMARY:${summary}`, "END:VEVENT", "END:VCALENDAR");

async function logIn(defaultAccountType) {
  const client = new DAVClient({ serverUrl, credentials: { username, password }, authMethod: "Basic", defaultAccountType });
  await client.login();
  return client;
}

async function calendars() {
  const client = await logIn("caldav");
  const calendar = (await client.fetchCalendars()).find((it) => it.components.includes("VEVENT"));
  assert.equal((await client.createCalendarObject({ calendar, filename: "tsdav.ics", iCalString: event("First") })).status, 201);
  const timeRange = { start: "2030-01-08T00:00:00Z", end: "2030-01-10T00:00:00Z" };
  const [expanded] = await client.fetchCalendarObjects({ calendar, timeRange, expand: true });
  assert.equal(expanded.data.match(/BEGIN:VEVENT/g).length, 2);
  const calendarObject = { ...expanded, data: event("Second") };
  assert.equal((await client.updateCalendarObject({ calendarObject })).status, 204);
  assert.equal((await client.updateCalendarObject({ calendarObject })).status, 412);
  const collection = { ...calendar, objects: [], objectMultiGet: client.calendarMultiGet.bind(client) };
  const { objects } = await client.smartCollectionSync({ collection, method: "webdav" });
  assert.match(objects[0].data, /SUMMARY:Second/);
  assert.equal((await client.deleteCalendarObject({ calendarObject: objects[0] })).status, 204);
}

async function contacts() {
  const client = await logIn("carddav");
  const [addressBook] = await client.fetchAddressBooks();
  const vCardString = text("BEGIN:VCARD", "VERSION:3.0", "UID:tsdav", "FN:Zoë", "N:Zoë;;;;", "END:VCARD");
  assert.equal((await client.createVCard({ addressBook, filename: "tsdav.vcf", vCardString })).status, 201);
  const [vCard] = await client.fetchVCards({ addressBook });
  assert.match(vCard.data, /FN:Zoë/);
  assert.equal((await client.deleteVCard({ vCard })).status, 204);
}

calendars().then(contacts);
