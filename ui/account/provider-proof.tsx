// The end of a proof at the identity provider. It happens in a window of its own, and the page that has asked for it waits.
import { useLayoutEffect } from 'preact/hooks';
import { Brand, brandName } from '../shared/brand';
import { t } from '../shared/language';
import { Notice } from '../shared/parts';
import { PROVIDER_CHANNEL } from '../shared/proof-dialog';

export function ProviderProof({ outcome }: { outcome: string }) {
  useLayoutEffect(() => {
    document.title = `${t('Confirm that it is you')} · ${brandName()}`;
    new BroadcastChannel(PROVIDER_CHANNEL).postMessage(outcome);

    // Not every browser lets the window close itself after it has been at another site.
    if (outcome === 'done') close();
  }, []);

  return (
    <main class="login">
      <Brand />
      <div class="card">
        <h1>{t('Confirm that it is you')}</h1>
        {outcome !== 'done' && <Notice level="warning">{t('Single sign-on has not confirmed who you are.')}</Notice>}
        <p>{t('Close this window, and continue where you were.')}</p>
      </div>
    </main>
  );
}
