// The frame of a page.
import type { ComponentChildren } from 'preact';
import { classes } from '../shared/classes';
import { FactorReminder } from '../shared/factor-reminder';
import { t } from '../shared/language';
import { connection } from '../shared/live';
import { Copyable, Notice, type Parent } from '../shared/parts';

const OUTDATED: Partial<Record<typeof connection, string>> = {
  lost: t('No connection to the server. The figures are outdated; the page reconnects automatically.'),
  paused: t('Updates are paused while you are away. The figures may be outdated.'),
};

export interface PageProps {
  title: string;
  /** A sentence that answers the main question of the page. */
  summary?: ComponentChildren;
  tools?: ComponentChildren;
  /** The shell command that does the same, without `angarium`. */
  line: string;
  /** A class for its layout. */
  kind?: string;
}

export const Page = ({ title, summary, tools, line, kind, children }: PageProps & Parent) => (
  <main class={classes('page', kind)} data-connection={connection}>
    <header>
      <div>
        <h1 id="content" tabindex={-1}>
          {title}
        </h1>
        <p class="secondary">{summary}</p>
      </div>
      {tools && <div class="tools">{tools}</div>}
    </header>
    <div role="status">{OUTDATED[connection] && <Notice level="warning">{OUTDATED[connection]}</Notice>}</div>
    <FactorReminder href="/security" />
    {children}
    <footer class="shell">
      <Copyable text={`angarium ${line}`} what={t('command')} />
    </footer>
  </main>
);

/** Each text on a line of its own, or nothing. */
export const paragraphs = (texts: ComponentChildren[]): ComponentChildren =>
  texts.length > 0 && texts.map((text) => <p>{text}</p>);
