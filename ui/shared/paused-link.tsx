// A public link that does not work until its owner confirms it.
import { Action } from './action';
import { t } from './language';
import { Notice } from './parts';

export function PausedLink({ resume }: { resume: () => Promise<unknown> }) {
  return (
    <>
      <Notice level="warning">
        {t(
          'This link is paused, because the login that created it is no longer valid. Resume it only if you recognise it.',
        )}
      </Notice>
      <Action label={t('Resume link')} run={resume} />
    </>
  );
}
