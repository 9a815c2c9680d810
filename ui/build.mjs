// Builds the pages: node build.mjs OUT [PACKAGES]. PACKAGES is the directory that has node_modules, if it is not this one.
// @ts-check
import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { basename, join, relative, resolve } from 'node:path';
import { argv } from 'node:process';
import { fileURLToPath } from 'node:url';

const SOURCE = fileURLToPath(new URL('.', import.meta.url));
const OUT = resolve(argv[2]);
const MODULES = resolve(argv[3] ?? SOURCE, 'node_modules');

/** Each is NAME.html, with the script NAME/main.tsx and the styles style/NAME.css. */
const PAGES = ['app', 'console', 'account', 'api'];

/** @type {typeof import('esbuild')} */
const esbuild = createRequire(`${MODULES}/`)('esbuild');

/** @type {import('esbuild').BuildOptions} */
const OPTIONS = {
  absWorkingDir: SOURCE,
  outdir: OUT,
  nodePaths: [MODULES],
  bundle: true,
  minify: true,
  // Without it Svelte, on which the calendar's grid runs, brings its checks for developers.
  conditions: ['production', 'module'],
  format: 'esm',
  charset: 'utf8',
  target: ['chrome131', 'firefox133', 'safari18.2'],
  logLevel: 'warning',
  // The licences of the packages ask for their notices, which `notices` collects.
  legalComments: 'none',
};

/**
 * Copies the catalogues, and returns the name of each language by its tag.
 * @returns {Promise<Record<string, string>>}
 */
async function languages() {
  await cp(join(SOURCE, 'languages'), join(OUT, 'languages'), { recursive: true });

  /** @type {Record<string, string>} */
  const names = {};
  const files = (await readdir(join(SOURCE, 'languages'))).filter((name) => name.endsWith('.json'));
  for (const file of files.sort()) {
    names[basename(file, '.json')] = JSON.parse(await readFile(join(SOURCE, 'languages', file), 'utf8'))['@name'];
  }
  return names;
}

/**
 * Writes a page. It names all that its script imports at once, so that the browser does not find it one round trip after the other.
 * @param {string} name
 * @param {import('esbuild').Metafile} metafile
 */
async function writePage(name, { outputs }) {
  const needed = new Set(Object.keys(outputs).filter((file) => basename(file) === `${name}.js`));
  for (const file of needed) {
    for (const { path, kind } of outputs[file].imports) if (kind === 'import-statement') needed.add(path);
  }

  const preloads = [...needed]
    .slice(1)
    .map((file) => `  <link rel="modulepreload" href="{assets}/${basename(file)}">\n`);
  const page = await readFile(join(SOURCE, name, 'page.html'), 'utf8');
  await writeFile(join(OUT, `${name}.html`), page.replace('</head>', `${preloads.join('')}</head>`));
}

/**
 * The licence of each package of which something is in the bundles.
 * @param {string[]} inputs
 * @returns {Promise<string>}
 */
async function notices(inputs) {
  const packages = new Set(inputs.flatMap((path) => path.match(/.*node_modules\/(@[^/]+\/)?[^/]+/)?.[0] ?? []));

  const texts = [];
  for (const directory of [...packages].map((path) => resolve(SOURCE, path)).sort()) {
    const { name, version, license } = JSON.parse(await readFile(join(directory, 'package.json'), 'utf8'));
    const file = (await readdir(directory)).find((entry) => /^licen[cs]e/i.test(entry));
    texts.push(`==== ${name} ${version} (${license})\n\n${file ? await readFile(join(directory, file), 'utf8') : ''}`);
  }
  return texts.join('\n\n');
}

/**
 * Bundles the app, with the first screen in few files. esbuild makes a file for each set of lazy modules that share code, and
 * over HTTP/1.1 six files cost a round trip. So each lazy module is made to import the whole first screen.
 * @param {Record<string, string>} define
 * @returns {Promise<import('esbuild').Metafile>}
 */
async function buildApp(define) {
  const main = 'app/main.tsx';
  const options = { ...OPTIONS, define, splitting: true, entryPoints: { app: main } };
  const { inputs } = (await esbuild.build({ ...options, metafile: true, write: false })).metafile;

  const firstScreen = new Set([main]);
  for (const file of firstScreen) {
    for (const { path, kind, external } of inputs[file].imports)
      if (kind === 'import-statement' && !external) firstScreen.add(path);
  }

  /** @type {(file: import('esbuild').OnLoadArgs) => Promise<import('esbuild').OnLoadResult | null>} */
  async function load({ path }) {
    if (firstScreen.has(relative(SOURCE, path))) return null;
    return {
      contents: `import ${JSON.stringify(join(SOURCE, main))};${await readFile(path, 'utf8')}`,
      loader: 'default',
    };
  }

  /** @type {import('esbuild').Plugin} */
  const plugin = { name: 'first screen', setup: (build) => build.onLoad({ filter: /\.tsx?$/ }, load) };
  return (await esbuild.build({ ...options, metafile: true, plugins: [plugin] })).metafile;
}

await rm(OUT, { recursive: true, force: true });
await mkdir(OUT, { recursive: true });
const define = { LANGUAGES: JSON.stringify(await languages()) };

const [app, scripts, frames] = await Promise.all([
  buildApp(define),
  esbuild.build({
    ...OPTIONS,
    define,
    metafile: true,
    splitting: true,
    entryPoints: PAGES.filter((name) => name !== 'app').map((name) => ({ in: `${name}/main.tsx`, out: name })),
  }),
  // The server puts these into their documents, so they can import nothing.
  esbuild.build({
    ...OPTIONS,
    metafile: true,
    entryPoints: { 'reader-frame': 'mail/reader/frame.ts', 'editor-frame': 'mail/editor/frame.ts' },
  }),
  esbuild.build({ ...OPTIONS, entryPoints: PAGES.map((name) => `style/${name}.css`) }),
]);

// In a document, such a tag would move the end of the script, and such a character would change its hash.
for (const file of Object.keys(frames.metafile.outputs)) {
  const [found] = (await readFile(resolve(SOURCE, file), 'utf8')).match(/<\/?script|[\r\0]/i) ?? [];
  if (found) throw new Error(`${basename(file)} cannot be put into its document: it has ${JSON.stringify(found)}`);
}

await cp(join(SOURCE, 'icon.svg'), join(OUT, 'icon.svg'));
await cp(join(SOURCE, 'app/manifest.webmanifest'), join(OUT, 'manifest.webmanifest'));
await writeFile(
  join(OUT, 'licences.txt'),
  await notices(Object.keys({ ...app.inputs, ...scripts.metafile.inputs, ...frames.metafile.inputs })),
);
await Promise.all(PAGES.map((name) => writePage(name, name === 'app' ? app : scripts.metafile)));

// What the app can need without a network.
const { outputs } = app;
const offline = new Set(Object.keys(outputs).filter((file) => basename(file) === 'app.js'));
for (const file of offline) outputs[file].imports.forEach(({ path }) => offline.add(path));

const files = [
  ...[...offline].map((file) => basename(file)),
  'app.css',
  'icon.svg',
  'manifest.webmanifest',
  'reader',
  'editor',
];
await esbuild.build({
  ...OPTIONS,
  format: 'iife',
  define: { FILES: JSON.stringify(files) },
  entryPoints: { worker: 'worker/main.ts' },
});
