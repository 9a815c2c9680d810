// A test with a server and a tab of its own. All share one browser.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { launch, Tab } from './browser.mjs';
import { Server } from './server.mjs';

const TIME_LIMIT_MS = 600_000;

let browser;
after(async () => (await browser)?.close());

/** A browser that has ended is replaced, so that its end fails one story and not all that follow. */
async function sharedBrowser() {
  if (!(await browser)?.isConnected()) browser = launch();
  return browser;
}

/** `run` gets the tab and the server. Options other than the server's `settings` and `movesClock` are those of the tab. A function for `settings` gets the test's context. */
export function story(name, run, { settings, movesClock, ...options } = {}) {
  test(name, { timeout: TIME_LIMIT_MS }, async (context) => {
    const server = new Server({ movesClock });
    context.after(() => server.end());
    await server.start(typeof settings === 'function' ? await settings(context) : settings);
    const tab = await Tab.open(await sharedBrowser(), server, options);
    try {
      await run(tab, server);
      assert.deepEqual(tab.errors, []);
    } catch (error) {
      const text = await tab.page.locator('body').innerText().catch((cause) => `The page cannot be read: ${cause.message}`);
      console.log([`--- ${name}`, ...tab.errors, tab.page.url(), text, ...(server.log.match(/.* (WARN|ERROR) .*/g) ?? [])].join('\n'));
      throw error;
    } finally {
      await tab.page.close();
    }
  });
}
