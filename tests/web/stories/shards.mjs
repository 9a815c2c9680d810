// The shards in the console. It needs $TEST_POSTGRES, so it is not in all.mjs: tests/interop/lib/database.py node FILE
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { story } from '../story.mjs';

function database(name) {
  const server = process.env.TEST_POSTGRES;
  assert(server, 'run this with tests/interop/lib/database.py');
  execFileSync('psql', ['-Xq', '-c', `CREATE DATABASE ${name}`, `${server}/postgres`]);
  return `${server}/${name}`;
}

const settings = () => ['cluster.address=127.0.0.1:0', `store.postgres=${database('main')}`, `shards.east.postgres=${database('east')}`, 'store.placement=["main"]'];

story('see the shards, and move a tenant', async (tab, server) => {
  const cells = (shard) => tab.page.getByRole('row').filter({ hasText: shard }).getByRole('cell');
  await server.post('/tenants', { tenant: 'acme' });
  await tab.logIn();
  await tab.visit('Store');
  await tab.see(/^localhost$/, cells('east').nth(1));
  await tab.see(/^0$/, cells('east').nth(2));
  await tab.see(/Running · owns main, east/);

  await tab.act('Move a tenant', { Tenant: 'acme', 'To the shard': 'east' });
  await tab.see(/Moved the tenant acme from the shard main to east/);
  await tab.see(/^1$/, cells('east').nth(2));
  await tab.check();
}, { settings });
