// Measures the calendar at 40 ms latency over HTTP/1.1, with 10,000 events in five years, of which 20 repeat every week.
import { writeFile } from 'node:fs/promises';
import { launch, Tab } from './browser.mjs';
import { USER, webmail } from './mail-tab.mjs';
import { Server } from './server.mjs';

const EVENTS = 10_000;
const SERIES = 20;
const DAYS = 5 * 365;
const STEPS = 20;
const PAUSE_MS = 700;

function report(what, times) {
  const sorted = times.map(Math.round).sort((a, b) => a - b);
  console.log(`${what}: median ${sorted[sorted.length >> 1]} ms, 95 % ${sorted[Math.floor(0.95 * (sorted.length - 1))]}, longest ${sorted.at(-1)}`);
}

function event(index) {
  const day = Math.floor((index * DAYS) / EVENTS);
  const start = new Date(Date.UTC(2025, 0, 1 + day, 7 + ((index * 7) % 11))).toISOString().replace(/[-:]|\.\d+/g, '');
  const rule = index < SERIES ? ['RRULE:FREQ=WEEKLY'] : [];
  return ['BEGIN:VEVENT', `UID:${index}`, 'DTSTAMP:20250101T000000Z', `DTSTART:${start}`, 'DURATION:PT1H', `SUMMARY:Meeting ${index}`, ...rule, 'END:VEVENT'];
}

/** Runs in the page: from the key until other events are painted. */
function turn(key) {
  const first = () => document.querySelector('.calendar-days:not([aria-busy="true"]) [data-key]')?.dataset.key;
  const before = first();
  const start = performance.now();
  document.body.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true }));

  return new Promise((resolve) => {
    const look = () => (first() && first() !== before ? setTimeout(() => resolve(performance.now() - start)) : requestAnimationFrame(look));
    requestAnimationFrame(look);
  });
}

async function measure(page) {
  const times = [];
  for (let step = 0; step < STEPS; step++) {
    await page.waitForTimeout(PAUSE_MS);
    times.push(await page.evaluate(turn, 'n'));
  }
  return times;
}

const browser = await launch();
const server = new Server();
try {
  await server.start(['log.level=warn']);
  await server.addAccount(USER);
  const file = `${server.directory}/events.ics`;
  const events = Array.from({ length: EVENTS }, (_, index) => event(index)).flat();
  await writeFile(file, ['BEGIN:VCALENDAR', 'VERSION:2.0', 'PRODID:test', ...events, 'END:VCALENDAR', ''].join('\r\n'));
  const { imported } = await server.shell('collection', 'import', 'file', USER, 'Calendar', file);

  // The latency would not apply to what a service worker fetches.
  const tab = webmail(await Tab.open(browser, server, { locale: 'en-GB', timezoneId: 'Europe/Berlin', serviceWorkers: 'block' }));
  const { page } = tab;
  await tab.start('/calendar?day=2027-03-01&show=week');
  const protocol = await page.context().newCDPSession(page);
  await protocol.send('Network.enable');
  await protocol.send('Network.emulateNetworkConditions', { offline: false, latency: 40, downloadThroughput: -1, uploadThroughput: -1 });
  await protocol.send('Performance.enable', { timeDomain: 'threadTicks' });

  console.log(`${imported} events, ${await page.locator('[data-key]').count()} in the first week`);
  report('next week', await measure(page));
  const { metrics } = await protocol.send('Performance.getMetrics');
  console.log(`processor time of the page for a week: ${((1000 * metrics.find(({ name }) => name === 'TaskDuration').value) / STEPS).toFixed(1)} ms`);
  tab.errors.forEach((error) => console.error(error));
} finally {
  await browser.close();
  await server.end();
}
