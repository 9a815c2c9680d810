// The shards and the nodes that share them, on the page Store. A server without shards shows nothing of this.
import { Action, change, REASON } from '../shared/action';
import { type Answer, path } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { capital, count, size } from '../shared/format';
import { useData } from '../shared/live';
import { Item, Notice, Section } from '../shared/parts';

type Overview = Answer<'shard_list'>;
type Shard = Overview['shards'][number];
type Node = Overview['nodes'][number];

const moveTenant = ({ tenant, ...values }: Texts): Promise<unknown> =>
  change('POST', path`/tenants/${tenant}/move`, values);

function MoveTenant({ shards }: { shards: Shard[] }) {
  const fields: Field[] = [
    { name: 'tenant', label: 'Tenant' },
    { name: 'shard', label: 'To the shard', options: shards.map(({ name }) => [name, name]) },
    REASON,
  ];
  return (
    <Action
      scope="server:write"
      label="Move a tenant"
      title="Move a tenant to another shard"
      text="Its users can go on working. At the end, its changes wait for at most two seconds."
      fields={fields}
      action="Move"
      run={moveTenant}
    />
  );
}

const ShardRow = ({ name, owner, state, tenants, size: used }: Shard) => (
  <tr>
    <td>{name}</td>
    <td>{state === 'ready' ? owner : <span class="warning">{capital(state)}</span>}</td>
    <td>{tenants == null ? '–' : count(tenants)}</td>
    <td>{used == null ? '–' : size(used)}</td>
  </tr>
);

function NodeItem({ name, state, owns, address, version, is_this_node: isThisNode }: Node) {
  const details = [capital(state), owns.length && `owns ${owns.join(', ')}`, name !== address && address, version];
  return <Item title={isThisNode ? `${name} (this node)` : name} detail={details.filter(Boolean).join(' · ')} />;
}

export function Shards() {
  const overview = useData<'shard_list'>('/shards', { every: 5000 }).data;
  if (!overview?.shards.length) return null;

  const { problems, shards, nodes } = overview;
  return (
    <>
      {problems.map((problem) => (
        <Notice level="error">{problem}</Notice>
      ))}
      <div class="columns">
        <div>
          <Section title="Shards" action={shards.length > 1 && <MoveTenant shards={shards} />}>
            <table class="plain figures">
              <thead>
                <tr>
                  <th>Shard</th>
                  <th>Owner</th>
                  <th>Tenants</th>
                  <th>Size</th>
                </tr>
              </thead>
              <tbody>
                {shards.map((shard) => (
                  <ShardRow {...shard} />
                ))}
              </tbody>
            </table>
          </Section>
        </div>
        <div>
          <Section title="Nodes">
            <ul class="items">
              {nodes.map((node) => (
                <NodeItem {...node} />
              ))}
            </ul>
          </Section>
        </div>
      </div>
    </>
  );
}
