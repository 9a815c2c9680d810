// Reading the configuration file again, and the level of the log.
import type { ComponentChildren } from 'preact';
import { Action, change } from '../shared/action';
import { type Answer, report } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Texts } from '../shared/form';
import { t } from '../shared/language';
import { reportLines, showReport } from './report';
import { serverLines } from './server-text';

const LEVELS: Record<string, string> = {
  default: t('What the configuration says'),
  error: t('Only errors'),
  warn: t('Errors and warnings'),
  info: t('The usual events'),
  debug: t('Details for finding a fault'),
  trace: t('Everything'),
};

function linesOf(answer: Required<Answer<'reload'>>): ComponentChildren[] {
  const lines = serverLines([...answer.errors, ...answer.warnings]);
  for (const setting of answer.settings) {
    const values = { key: setting.key, old: setting.old ?? t('nothing'), next: setting.new ?? t('nothing') };
    lines.push(
      setting.needs_restart
        ? t('{key} changes from {old} to {next}, after a restart.', values)
        : t('{key} changes from {old} to {next}.', values),
    );
  }
  for (const file of answer.changed_files) lines.push(t('{file} has changed.', { file }));

  return lines.length ? lines : [t('No setting differs from those in use.')];
}

async function reload(): Promise<void> {
  const answer = await report<'reload'>('/reload', {});
  showReport(
    answer.errors.length ? t('The configuration has errors') : t('The configuration was reloaded'),
    linesOf(answer),
  );
}

async function plan(): Promise<void> {
  const answer = await report<'reload'>('/reload', { plan: true });
  if (answer.errors.length) showReport(t('The configuration has errors'), serverLines(answer.errors));
  else
    ask({
      title: t('Use the configuration file as it is now?'),
      body: reportLines(linesOf(answer)),
      action: t('Reload'),
      submit: reload,
    });
}

export const Reload = () => <Action scope="server:write" label={t('Reload the file…')} run={plan} />;

const setLevel = ({ level }: Texts): Promise<unknown> =>
  change(
    'POST',
    '/log-levels',
    { level: [level] },
    { done: t('The log now has the level “{level}”.', { level: LEVELS[level] }) },
  );

export const LogLevel = () => (
  <Action
    scope="server:write"
    label={t('Set log level')}
    title={t('Level of the log')}
    text={t('It applies until the next start or reload.')}
    fields={[{ name: 'level', label: t('Log level'), options: Object.entries(LEVELS) }]}
    run={setLevel}
  />
);
