// A signature as recipients see it. Like HTML mail, it is shown in the reader's frame and never enters the page.
import { useState } from 'preact/hooks';
import type { FromFrame, Start } from '../mail/reader/protocol';
import { t } from './language';

const MAX_HEIGHT = 1000;

export function SignaturePreview({ html }: { html: string }) {
  const [height, setHeight] = useState(0);
  const title = t('Signature');

  function onLoad(frame: HTMLIFrameElement): void {
    const channel = new MessageChannel();
    channel.port1.onmessage = ({ data }: MessageEvent<FromFrame>) => {
      if ('height' in data) setHeight(Math.min(data.height, MAX_HEIGHT));
    };

    const start: Start = { title, parts: [{ html, allowsRemote: true }] };
    frame.contentWindow?.postMessage(start, '*', [channel.port2]);
  }

  return (
    <div class="signature-preview">
      <iframe
        key={html}
        title={title}
        sandbox="allow-scripts"
        style={{ height: `${height}px` }}
        onLoad={({ currentTarget }) => onLoad(currentTarget)}
        src={new URL('reader-with-images', import.meta.url).href}
      />
    </div>
  );
}
