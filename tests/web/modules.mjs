// Modules of the pages by themselves, for what cannot be reached by clicks.
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

const UI = new URL('../../ui/', import.meta.url);
const esbuild = createRequire(UI)('esbuild');

/**
 * A handle of the exports of `source`, which imports from ui/, in a page of the app. The modules are copies: they share
 * the page's storage, but none of its variables.
 */
export async function modulesIn(page, source) {
  const { outputFiles } = await esbuild.build({
    stdin: { contents: source, resolveDir: fileURLToPath(UI), loader: 'tsx' },
    bundle: true,
    format: 'esm',
    write: false,
    define: { LANGUAGES: '{}', 'import.meta.url': JSON.stringify(await page.locator('script[type="module"]').evaluate(({ src }) => src)) },
  });

  // The page's policy allows scripts from its own origin only.
  const address = `/modules-${crypto.randomUUID()}.js`;
  await page.route(`**${address}`, (route) => route.fulfill({ contentType: 'text/javascript', body: outputFiles[0].text }));
  const handle = await page.evaluateHandle((address) => import(address), address);
  await page.unroute(`**${address}`);
  return handle;
}
