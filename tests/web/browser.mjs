// Chromium, and a tab that is used as a person would: by the names of things. It notes everything that must not happen.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { PASSWORD, PATIENCE_MS } from './server.mjs';

// Unlike `import`, this looks in NODE_PATH.
const require = createRequire(import.meta.url);
const AXE = require('node:fs').readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

/** What is loading or being sent. A form below the dialog for a proof waits for the user, and does not count. */
export const BUSY = ':is(body:not(:has(dialog.asks-proof)), dialog.asks-proof) [aria-busy="true"]';

export const PHONE = { viewport: { width: 390, height: 780 }, isMobile: true, hasTouch: true };

/** With this path of a Firefox the stories run in it, by WebDriver BiDi. */
export const { FIREFOX } = process.env;

const CHROMIUM = { executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--disable-gpu', '--no-proxy-server'] };

export function launch() {
  const { chromium, firefox } = require('playwright-core');
  if (FIREFOX) return firefox.launch({ channel: 'moz-firefox', executablePath: FIREFOX, firefoxUserPrefs: { 'ui.prefersReducedMotion': 1 } });
  return chromium.launch(CHROMIUM);
}

/** A Chromium that keeps its cookies and storage in a directory, so that it can be restarted. The options are those of its tabs. */
export const launchWithProfile = (directory, options) => require('playwright-core').chromium.launchPersistentContext(directory, { ...CHROMIUM, ...options });

/** Waits until a person could click it, and clicks it in one step: between the two events of a mouse button a live update could move it. */
export async function activate(locator) {
  await locator.click({ trial: true });
  await locator.evaluate((element) => (element.focus(), element.click()));
}

export class Tab {
  /** Console errors, exceptions and violations of the content security policy. */
  errors = [];
  #expected = [];

  static async open(browser, server, options = {}) {
    const tab = new Tab();
    const page = await browser.newPage({ baseURL: server.origin, viewport: { width: 1360, height: 850 }, reducedMotion: 'reduce', locale: 'en-GB', ...options });
    page.setDefaultTimeout(PATIENCE_MS);
    page.on('pageerror', (error) => tab.errors.push(error.stack));
    page.on('console', (message) => {
      const text = `${message.text()} ${message.location().url}`;
      const isExpected = text.startsWith('Failed to load resource') && tab.#expected.some((pattern) => pattern.test(text));
      // The webmail opens another stream then; a story of its own shows that the WebSocket works.
      const isLostPush = /^WebSocket connection to '[^']+\/jmap\/ws(\?[^']*)?' failed/.test(text);
      if (message.type() === 'error' && !isExpected && !isLostPush) tab.errors.push(text);
    });
    await page.addInitScript(() => addEventListener('securitypolicyviolation', (event) => console.error(`violation of ${event.violatedDirective}`)));
    return Object.assign(tab, { server, page, dialog: page.getByRole('dialog'), panel: page.getByRole('region', { name: 'Details' }) });
  }

  /** Chromium logs each failed request as an error. From now on, those that match are part of the test. */
  expectFailed(pattern) {
    this.#expected.push(pattern);
  }

  /** With a password, or as an operator with a link. */
  async logIn(address) {
    await this.page.goto(address ? '/' : await this.server.link());
    if (address) await this.submit({ 'Email address': address, Password: PASSWORD });
    await this.page.locator('[data-connection="live"]').waitFor();
  }

  async visit(name) {
    const navigation = this.page.getByRole('navigation');
    if (await navigation.getByRole('button', { name: 'Menu' }).isVisible()) await this.click('Menu');
    await this.#unfold();
    await navigation.getByRole('link', { name, exact: true }).click();
    await this.page.getByRole('main').waitFor();
  }

  /** In one step, because the sidebar of a large server unfolds by itself. */
  async #unfold() {
    await this.page.getByRole('navigation').first().waitFor();
    await this.page.locator('button.nav-item').evaluateAll((all) => all.find((it) => it.textContent === 'More pages')?.click());
  }

  async pages() {
    await this.#unfold();
    return this.page.locator('a.nav-item').allTextContents();
  }

  click = (name, within = this.page) => activate(within.getByRole('button', { name, exact: true }).first());
  follow = (name) => activate(this.page.getByRole('link', { name }));
  select = (text) => activate(this.row(text));
  see = (text, within = this.page) => within.getByText(text).filter({ visible: true }).first().waitFor();
  row = (text) => this.page.locator('.rows tbody').getByRole('row').filter({ hasText: text }).first();
  fact = (name) => this.page.locator(`dt:text-is("${name}") + dd`);

  /** Fills in the form by the beginnings of its labels, and submits it. */
  async submit(values = {}) {
    const form = this.page.locator('form.form');
    for (const [label, value] of Object.entries(values)) {
      const field = form.getByLabel(new RegExp(`^${label}`));
      if (typeof value === 'boolean') await field.setChecked(value);
      else if (value.buffer) await field.setInputFiles(value);
      else if (await field.evaluate((element) => element.matches('select'))) await field.selectOption(value);
      else await field.fill(value);
    }
    await form.getByRole('button').last().click();
  }

  /** Presses a button, submits its dialog, and waits until that has worked. */
  async act(label, values) {
    await this.click(`${label}…`);
    await this.submit(values);
    await this.dialog.getByRole('button', { name: 'Cancel' }).waitFor({ state: 'detached' });
  }

  /** Reads a secret from the dialog, and closes it. */
  async secret() {
    await this.see('it is not shown again', this.dialog);
    const secret = await this.dialog.locator('code').textContent();
    await this.click('Done');
    return secret;
  }

  async loaded() {
    await this.page.locator('main').waitFor();
    await this.page.locator(BUSY).first().waitFor({ state: 'detached' });
  }

  /** Fails on a finding of axe-core in light or dark, on a value that is missing, and on content wider than the screen. */
  async check() {
    const { page } = this;
    await this.loaded();
    if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(AXE);
    // Only colours differ between the schemes.
    for (const [colorScheme, runOnly] of [['dark', ['color-contrast', 'link-in-text-block']], ['light', undefined]]) {
      if (FIREFOX) await page.evaluate((scheme) => (document.documentElement.style.colorScheme = scheme), colorScheme);
      else await page.emulateMedia({ colorScheme });
      assert.deepEqual(await page.evaluate(findings, runOnly), [], `${page.url()} in ${colorScheme}`);
    }
    await this.checkContent();
  }

  /** The quick part of `check`: fails on a value that is missing, and on content wider than the screen. */
  async checkContent() {
    const { page } = this;
    assert.doesNotMatch(await page.locator('body').innerText(), /\bundefined\b|\bNaN\b|\[object /);
    const tooWide = (boxes) => boxes.filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => box.className || box.localName);
    assert.deepEqual(await page.locator('html, main, dialog, .content, .panel, .rows').evaluateAll(tooWide), [], `too wide in ${page.url()}`);
  }
}

/** Runs in the page. axe-core takes many turns of the event loop, so the view is kept from redrawing until it has finished. */
async function findings(runOnly) {
  const [schedule, waiting] = [queueMicrotask, []];
  globalThis.queueMicrotask = (task) => waiting.push(task);
  try {
    // It is not in the frames, which have the sender's markup.
    const { violations } = await globalThis.axe.run({ runOnly, iframes: false, preload: false, resultTypes: ['violations'] });
    return violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html.slice(0, 200)} ${node.failureSummary}`));
  } finally {
    globalThis.queueMicrotask = schedule;
    waiting.forEach((task) => schedule(task));
  }
}
