// Writes ui/generated/openapi.d.ts, the types of the REST API, from the description that the program ANGARIUM serves.
import { mkdir, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { Server } from './server.mjs';

const UI = new URL('../../ui/', import.meta.url);
const { default: typesOf, astToString } = createRequire(UI)('openapi-typescript');

const server = new Server();
try {
  await server.start();
  const types = await typesOf(await server.get('/openapi.json'), { defaultNonNullable: false });

  await mkdir(new URL('generated', UI), { recursive: true });
  await writeFile(new URL('generated/openapi.d.ts', UI), astToString(types));
} finally {
  await server.end();
}
