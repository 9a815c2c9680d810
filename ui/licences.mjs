// Checks the lock file: what can come into the program has a licence that deny.toml allows, and no registry is named.
// @ts-check
import { readFileSync } from 'node:fs';
import process from 'node:process';

/** @typedef {{ dev?: boolean, license?: string, resolved?: string, integrity?: string }} Package */

/** @type {(path: string) => string} */
const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8');

const allowed = read('../deny.toml').match(/^allow = \[[^\]]*\]/m)?.[0] ?? '';

/**
 * @param {Package} locked
 * @returns {string | undefined}
 */
function faultOf({ dev, license = '', resolved, integrity }) {
  if (resolved) return 'names a registry';
  if (!integrity) return 'has no checksum';

  const choices = license.replace(/^\((.*)\)$/, '$1').split(' OR ');
  if (!dev && !choices.some((choice) => allowed.includes(`"${choice}"`))) return `has the licence "${license}"`;
  return undefined;
}

/** The entry without a path is our own. @type {[string, Package][]} */
const packages = Object.entries(JSON.parse(read('package-lock.json')).packages).filter(([path]) => path);
const problems = packages.filter(([, locked]) => faultOf(locked)).map(([path, locked]) => `${path} ${faultOf(locked)}`);

console.log(problems.join('\n') || `${packages.length} packages of npm checked`);
process.exitCode = problems.length ? 1 : 0;
