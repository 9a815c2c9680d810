// The rarer chores of a domain: publishing its records, enforcing its policies, and its relation to other domains.
import { Action, change } from '../shared/action';
import { type Answer, report } from '../shared/api';
import { ask } from '../shared/dialog';
import { english } from '../shared/english';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { Item, Section } from '../shared/parts';
import { can } from '../shared/session';
import { reportLines, showReport } from './report';
import { rich } from './rich';
import { serverLines } from './server-text';

const PUBLISH: Field[] = [
  { name: 'mx', label: t('Move the mail here: replace records that lead to another server'), type: 'checkbox' },
  {
    name: 'address',
    label: t('Public IP addresses of this server'),
    isOptional: true,
    hint: t('Separated by commas.'),
  },
];

const ENFORCE: Field[] = [
  {
    name: 'only',
    label: t('Policies'),
    isOptional: true,
    options: [
      ['', t('MTA-STS and DMARC')],
      ['mta-sts', t('Only MTA-STS')],
      ['dmarc', t('Only DMARC')],
    ],
  },
  { name: 'off', label: t('Go back to testing'), type: 'checkbox' },
  {
    name: 'force',
    label: t('Also if the checks and reports are not clean'),
    type: 'checkbox',
    when: ({ off }) => !off,
  },
];

const linesOf = ({ errors = [], changes = [], kept = [] }: Answer<'domain_publish'>) => [
  ...serverLines([...errors, ...changes]),
  ...kept.map((line) => rich(t('Kept: {record}'), { record: english(line) })),
];

/** Shows the plan first, because a wrong record can cost mail. */
async function publish(at: string, values: Texts): Promise<void> {
  async function submit(): Promise<void> {
    const answer = await report<'domain_publish'>(`${at}/publish`, values);
    showReport(answer.errors.length ? t('Not all records were published') : t('What was published'), linesOf(answer));
  }

  const plan = await report<'domain_publish'>(`${at}/publish?dry_run=true`, values);
  ask({ title: t('Planned changes'), body: reportLines(linesOf(plan)), action: t('Apply'), submit });
}

export const DomainSetup = ({ at, domain }: { at: string; domain: Answer<'domain_show'> }) => (
  <Section title={t('Setup')}>
    <ul class="items">
      {can('server:write') && (
        <Item
          title={t('DNS provider')}
          detail={t('The server can keep the records right at a provider from the configuration.')}
        >
          <div class="buttons">
            <Action
              kind="bare"
              label={t('Publish')}
              action={t('Show the plan')}
              title={t('Publish the records of {name}', { name: domain.domain })}
              fields={PUBLISH}
              run={(values) => publish(at, values)}
            />
            <Action
              kind="bare"
              label={t('Stop publishing')}
              title={t('Stop changing the records?')}
              text={t('They stay as they are, and the DKIM keys are no longer replaced.')}
              run={(values) => change('POST', `${at}/release`, values)}
            />
          </div>
        </Item>
      )}
      <Item title={t('Strict policies')} detail={t('Other servers then insist on TLS, and refuse forged mail.')}>
        <Action
          scope="domains:write"
          kind="bare"
          label={t('Enforce')}
          action={t('Save')}
          title={t('Policies of {name}', { name: domain.domain })}
          fields={ENFORCE}
          run={(values) => change('POST', `${at}/enforce`, values)}
        />
      </Item>
      <Item
        title={t('Alias domain')}
        detail={
          domain.alias_of
            ? t('Its addresses stand for those of {domain}.', { domain: domain.alias_of })
            : t('It stands for no other domain.')
        }
      >
        <Action
          scope="domains:write"
          level="tenant"
          kind="bare"
          label={t('Set main domain')}
          title={t('Let {name} stand for another domain', { name: domain.domain })}
          fields={[
            {
              name: 'of',
              label: t('Domain with the accounts'),
              value: domain.alias_of,
              isOptional: true,
              hint: t('Empty for none.'),
            },
          ]}
          run={(values) => change('PUT', `${at}/alias`, values)}
        />
      </Item>
      <Item title={t('Addresses on another server')} detail={t('For a domain with a route, as on a backup MX.')}>
        <Action
          scope="accounts:write"
          kind="bare"
          label={t('Set recipients')}
          title={t('Addresses on the other server')}
          text={t('This replaces the earlier list. Mail for addresses that are neither in it nor here is refused.')}
          fields={[{ name: 'recipients', label: t('Addresses'), type: 'lines', hint: t('One on each line.') }]}
          run={(values) => change('PUT', `${at}/recipients`, values)}
        />
      </Item>
    </ul>
  </Section>
);
