// A person's own browser over days: it keeps its profile through restarts, gets pushes, and has the server's time.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { launchWithProfile, Tab } from './browser.mjs';
import { startPushService } from './push-service.mjs';
import { network, webmail } from './webmail.mjs';
import { writer } from './writer.mjs';

const DESKTOP = { viewport: { width: 1360, height: 850 } };

/** Runs in the service worker, which Playwright's clock does not reach. The worker reads the time only with `Date.now`. */
function setWorkerClock(aheadMs) {
  globalThis.realNow ??= Date.now;
  Date.now = () => globalThis.realNow() + aheadMs;
}

/** The server needs the option `movesClock` and the settings of `trustProvider`. */
export class Device {
  /** The way to the server, which can be cut. */
  network;
  push;
  #server;
  #profile;
  #browser;
  #tabs = [];

  constructor(server) {
    this.#server = server;
  }

  async start() {
    this.#profile = await mkdtemp(`${tmpdir()}/angarium-profile-`);
    this.network = await network(this.#server);
    this.push = await startPushService(await this.#launch(DESKTOP), this.network.origin);
  }

  /** Returns the empty page with which the browser starts. */
  async #launch(screen) {
    this.#browser = await launchWithProfile(this.#profile, { baseURL: this.network.origin, locale: 'en-GB', reducedMotion: 'reduce', ...screen });
    return this.#browser.pages()[0];
  }

  /** Ends all pages and session cookies. The app stays closed. */
  async restart(screen = DESKTOP) {
    await this.#browser.close();
    await this.push.reconnect(await this.#launch(screen));
    await this.#setClocks();
  }

  /** Lets time pass for the server, the pages and the service worker. */
  async wait(ms) {
    await this.#server.advanceClock(ms);
    await this.#setClocks();
  }

  async #setClocks() {
    await this.#browser.clock.setSystemTime(this.#server.now());
    await this.push.inWorker(setWorkerClock, this.#server.now() - Date.now());
  }

  /** A new tab, with the helpers of `writer`. */
  async open(path) {
    const tab = await writer(webmail(await Tab.open(this.#browser, this.#server)));
    this.#tabs.push(tab);
    await tab.page.goto(path);
    return tab;
  }

  /** The errors of all tabs so far. */
  errors = () => this.#tabs.flatMap(({ errors }) => errors);

  /** The addresses and texts of the open tabs, to explain a failure. */
  async describe() {
    const pages = this.#tabs.map(({ page }) => page).filter((page) => !page.isClosed());
    return Promise.all(pages.map(async (page) => `${page.url()}\n${await page.locator('body').innerText()}`));
  }

  async end() {
    this.push?.close();
    await this.#browser?.close();
    if (this.#profile) await rm(this.#profile, { recursive: true });
  }
}
