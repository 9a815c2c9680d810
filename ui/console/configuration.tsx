// The usual settings of the server. A change is shown as a dry run first.
import { Action, change, REASON } from '../shared/action';
import { type Answer, path, request, type Row, withQuery } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { useWholeList } from '../shared/live';
import { Item, loaded, Notice, Section } from '../shared/parts';
import { toast } from '../shared/toast';
import { period } from './durations';
import { Page } from './page';
import { LogLevel, Reload } from './reload';
import { rich } from './rich';
import { serverSentence } from './server-text';
import { groupName, textsOf } from './setting-texts';

type Setting = Row<'setting_list'>;

const CHOICES: Record<string, string> = {
  true: t('On'),
  false: t('Off'),
  note: t('Deliver'),
  junk: t('File in Junk'),
  quarantine: t('Quarantine'),
  reject: t('Refuse'),
};

const SOURCES: Record<string, string> = {
  default: t('Default'),
  profile: t('From the profile'),
  file: t('From the configuration file'),
  saved: t('Changed here'),
  environment: t('From the environment'),
  'command line': t('From the command line'),
  cluster: t('From the cluster'),
};

const EXAMPLES: Record<string, string> = { size: t('Such as 25 MB or 1 GB.'), duration: t('Such as 30m, 12h or 30d.') };

/** A size keeps the unit in which it was set: "50MiB" is "50 MiB". The server also reads that form. */
const spacedSize = (value: string): string => value.replace(/^(\d+)([kKMGT]?i?B)$/, '$1 $2');

const inWords = (value: string): string => CHOICES[value] ?? period(spacedSize(value));

function fieldOf({ kind, value, choices, default: usual }: Setting): Field {
  return {
    name: 'value',
    label: t('Value'),
    value: spacedSize(value),
    options: choices.length ? choices.map((choice) => [choice, inWords(choice)]) : undefined,
    hint: [EXAMPLES[kind], t('The default is “{value}”.', { value: inWords(usual) })].filter(Boolean).join(' '),
  };
}

/** Makes a dry run, and asks whether to do what it says. */
async function confirm(setting: Setting, method: 'PUT' | 'DELETE', body: Texts = {}): Promise<void> {
  const address = path`/settings/${setting.name}`;

  const { receipt } = await request<Answer<'setting_set'>>(method, withQuery(address, { dry_run: true }), body);
  if (!receipt) return toast({ text: t('Nothing had to be changed.') });

  // Only the server knows the value after a reset.
  const value = receipt.parameters?.new;
  if (typeof value !== 'string') throw new Error(t('A node of an older version has answered. Load the page again.'));

  const next = inWords(value);
  const { title } = textsOf(setting);
  const isReset = method === 'DELETE';
  ask({
    title: isReset ? t('Reset “{title}”?', { title }) : t('Change “{title}”?', { title }),
    text: t('It changes from {old} to {next}, without a restart. Nothing has been changed yet.', {
      old: inWords(setting.value),
      next,
    }),
    fields: [REASON],
    action: isReset ? t('Reset') : t('Change'),
    submit: (values) =>
      change(method, address, { ...body, ...values }, { done: t('“{title}” is now {next}.', { title, next }) }),
  });
}

function Buttons({ setting }: { setting: Setting }) {
  const { title, description } = textsOf(setting);

  return (
    <div class="buttons">
      {setting.source === 'saved' && (
        <Action scope="server:write" kind="bare" label={t('Reset…')} run={() => confirm(setting, 'DELETE')} />
      )}
      <Action
        scope="server:write"
        kind="bare"
        label={t('Change')}
        title={title}
        text={description}
        fields={[fieldOf(setting)]}
        action={t('Continue')}
        run={(values) => confirm(setting, 'PUT', values)}
      />
    </div>
  );
}

function SettingItem({ setting, isReasonShown }: { setting: Setting; isReasonShown: boolean }) {
  const { name, value, source, locked } = setting;
  const { title, description } = textsOf(setting);
  const detail = (
    <>
      {description}
      <br />
      {SOURCES[source] ?? source} · <code>{name}</code>
      {locked && isReasonShown && (
        <>
          <br />
          {serverSentence(locked)}
        </>
      )}
    </>
  );
  return (
    <Item
      title={
        <>
          {title}:{' '}
          <b>
            <bdi>{inWords(value)}</bdi>
          </b>
        </>
      }
      detail={detail}
    >
      {!locked && <Buttons setting={setting} />}
    </Item>
  );
}

function Groups({ settings }: { settings: Setting[] }) {
  // In a cluster all settings are locked for one reason, which is said once.
  const reasons = new Set(settings.map(({ locked }) => locked));
  const commonReason = reasons.size === 1 && settings[0].locked;

  return (
    <>
      {commonReason && <Notice level="warning">{serverSentence(commonReason)}</Notice>}
      {[...Map.groupBy(settings, ({ group }) => group)].map(([group, members]) => (
        <Section key={group} title={groupName(group)}>
          <ul class="items">
            {members.map((setting) => (
              <SettingItem key={setting.name} setting={setting} isReasonShown={!commonReason} />
            ))}
          </ul>
        </Section>
      ))}
    </>
  );
}

export default function Configuration() {
  const list = useWholeList<'setting_list'>('/settings');

  return (
    <Page
      title={t('Settings')}
      summary={t('The usual settings of the server. A value that you change here overrides the configuration file.')}
      line="setting list"
    >
      <div class="content narrow" tabindex={0} role="group" aria-label={t('Settings')}>
        {loaded(list, (settings) => (
          <Groups settings={settings} />
        ))}
        <Section title={t('All other settings')}>
          <p class="secondary">
            {rich(
              t(
                'They are changed in the configuration file. The manual describes each in {page}, and {command} shows their values.',
              ),
              { page: <code>docs/reference/settings.md</code>, command: <code>angarium check config --explain</code> },
            )}
          </p>
          <div class="buttons">
            <Reload />
            <LogLevel />
          </div>
        </Section>
      </div>
    </Page>
  );
}
