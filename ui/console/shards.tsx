// The shards and the nodes that share them, on the page Store. A server without shards shows nothing of this.
import { Action, change, REASON } from '../shared/action';
import { type Answer, path } from '../shared/api';
import { english } from '../shared/english';
import type { Field, Texts } from '../shared/form';
import { count, size } from '../shared/format';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Item, Notice, Section } from '../shared/parts';
import { stateName } from './words';

type Overview = Answer<'shard_list'>;
type Shard = Overview['shards'][number];
type Node = Overview['nodes'][number];

const moveTenant = ({ tenant, ...values }: Texts): Promise<unknown> =>
  change('POST', path`/tenants/${tenant}/move`, values);

function MoveTenant({ shards }: { shards: Shard[] }) {
  const fields: Field[] = [
    { name: 'tenant', label: t('Tenant') },
    { name: 'shard', label: t('To the shard'), options: shards.map(({ name }) => [name, name]) },
    REASON,
  ];
  return (
    <Action
      scope="server:write"
      label={t('Move a tenant')}
      title={t('Move a tenant to another shard')}
      text={t('Its users can go on working. At the end, its changes wait for at most two seconds.')}
      fields={fields}
      action={t('Move')}
      run={moveTenant}
    />
  );
}

const ShardRow = ({ name, owner, state, tenants, size: used }: Shard) => (
  <tr>
    <td>{name}</td>
    <td>{state === 'ready' ? owner : <span class="warning">{stateName(state)}</span>}</td>
    <td>{tenants == null ? '–' : count(tenants)}</td>
    <td>{used == null ? '–' : size(used)}</td>
  </tr>
);

function NodeItem({ name, state, owns, address, version, is_this_node: isThisNode }: Node) {
  const details = [
    stateName(state),
    owns.length && t('owns {shards}', { shards: owns.join(', ') }),
    name !== address && address,
    version,
  ];
  return (
    <Item title={isThisNode ? t('{name} (this node)', { name }) : name} detail={details.filter(Boolean).join(' · ')} />
  );
}

export function Shards() {
  const overview = useData<'shard_list'>('/shards', { every: 5000 }).data;
  if (!overview?.shards.length) return null;

  const { problems, shards, nodes } = overview;
  return (
    <>
      {problems.map((problem) => (
        <Notice level="error">{english(problem)}</Notice>
      ))}
      <div class="columns">
        <div>
          <Section title={t('Shards')} action={shards.length > 1 && <MoveTenant shards={shards} />}>
            <table class="plain figures">
              <thead>
                <tr>
                  <th>{t('Shard')}</th>
                  <th>{t('Node')}</th>
                  <th>{t('Tenants')}</th>
                  <th>{t('Size')}</th>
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
          <Section title={t('Nodes')}>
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
