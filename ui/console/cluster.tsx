// The nodes of a cluster of replicas, on the page Store. Other servers show nothing of this.
import { Action, change } from '../shared/action';
import { type Answer, report } from '../shared/api';
import type { Texts } from '../shared/form';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Item, loaded, Notice, Section } from '../shared/parts';
import { showReport } from './report';
import { serverLines, serverSentence } from './server-text';
import { stateName } from './words';

type Status = Answer<'cluster_status'>;

async function compare(): Promise<void> {
  const { equal, nodes } = await report<'cluster_verify'>('/cluster/verify', {});
  const lines = nodes.map(({ name, result, detail }) => [name, result, detail].filter(Boolean).join(': '));
  showReport(equal ? t('All nodes have the same data') : t('Not all nodes were found equal'), serverLines(lines));
}

function NodeItem({ name, role, state, version }: Status['nodes'][number]) {
  const run = (verb: string) => (values: Texts) => change('POST', `/cluster/${verb}`, { ...values, node: name });

  return (
    <Item title={name} detail={[stateName(role), stateName(state), version].filter(Boolean).join(' · ')}>
      <div class="buttons">
        {role === 'follower' && (
          <Action
            scope="server:write"
            kind="bare"
            label={t('Make leader')}
            title={t('Make {name} the leader?', { name })}
            run={run('handover')}
          />
        )}
        <Action
          scope="server:write"
          kind="bare"
          label={t('Drain')}
          title={t('Drain {name}?', { name })}
          text={t('It takes no new sessions until it is resumed. It still replicates and votes.')}
          run={run('drain')}
        />
        {state !== 'ready' && (
          <Action scope="server:write" kind="bare" label={t('Resume|after a suspension')} run={run('resume')} />
        )}
      </div>
    </Item>
  );
}

export function Cluster() {
  // Asking any other server for the status is an error. Today checks a cluster of either kind.
  const isCluster = useData<'today'>('/today', { isConstant: true }).data?.checks.some(
    ({ name }) => name === 'Cluster',
  );
  const hasReplicas = useData<'shard_list'>(isCluster && '/shards', { isConstant: true }).data?.shards.length === 0;
  const status = useData<'cluster_status'>(hasReplicas && '/cluster', { every: 5000 });
  if (!hasReplicas) return null;

  const show = ({ node, nodes, problems }: Status) => (
    <>
      {problems.map((problem) => (
        <Notice level="warning">{serverSentence(problem)}</Notice>
      ))}
      <ul class="items">
        {nodes.map((member) => (
          <NodeItem key={member.name} {...member} />
        ))}
      </ul>
      <div class="buttons">
        <Action scope="server:write" label={t('Compare the nodes')} run={compare} />
        <Action
          scope="server:write"
          kind="danger"
          label={t('Rebuild this node')}
          title={t('Rebuild {name}?', { name: node })}
          text={t('It restarts, and replaces its store with a copy from another node.')}
          run={(values) => change('POST', '/cluster/rebuild', values)}
        />
      </div>
    </>
  );
  return <Section title={t('Cluster')}>{loaded(status, show)}</Section>;
}
