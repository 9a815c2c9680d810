// The text of a message.
import { useMemo } from 'preact/hooks';
import type { BodyPart, Content, Email } from '../../jmap/types';
import { t } from '../../shared/language';
import { useLoaded } from '../../shared/lazy';
import { Notice } from '../../shared/parts';
import { attempt } from '../../shared/toast';
import { nameOf } from '../address';
import { imageHosts, placedImages, type TextPart, textParts } from '../content';
import { HtmlFrame } from './html';
import {
  addressOfPart,
  allowImages,
  allowsRemote,
  embeddedImages,
  hasProxy,
  provenSender,
  proxiedImages,
  trustSender,
} from './images';
import { PlainText } from './text';

/** Each part may need a frame. */
const MAX_PARTS = 20;

/** The subject of a forward, whose original is its point, as mail programs write it in their languages. */
const FORWARD = /^\s*(fwd?|wg|tr|rv|enc|i|vs|vb|pd|doorst|転送|转发|轉寄|전달)\s*[:：]/i;

export interface BodyProps {
  /** Null for an attached message. */
  email: Email | null;
  content: Content;
  isFixedWidth?: boolean;
}

/** A phone has room for one line. There, the message's menu offers to always load them. */
function BlockedImages({ email, content }: BodyProps) {
  const sender = provenSender(email, content);

  return (
    <div class="banner blocked-images">
      <p>
        {t('Images are hidden.')}{' '}
        <span class="wide">{t('Loading them tells the sender that you opened this message.')}</span>
      </p>
      <button class="bare" onClick={() => allowImages(content)}>
        {t('Load images')}
      </button>
      {sender && (
        <button class="bare wide" onClick={() => attempt(() => trustSender(sender, true))}>
          {t('Always from this sender')}
        </button>
      )}
    </div>
  );
}

/** One that cannot be shown is still among the files. */
const PlacedImage = ({ part }: { part: BodyPart }) => (
  <img
    class="placed-image"
    alt={part.name ?? t('Image')}
    loading="lazy"
    src={addressOfPart(part)}
    onError={({ currentTarget }) => (currentTarget.hidden = true)}
  />
);

/** The texts and the photos between them, in the order of the message. */
function shownParts(content: Content): (TextPart | BodyPart)[] {
  const parts = [...textParts(content).slice(0, MAX_PARTS), ...placedImages(content).slice(0, MAX_PARTS)];
  return content.htmlBody.flatMap(({ partId }) => parts.find((part) => part.partId === partId) ?? []);
}

export function Body({ email, content, isFixedWidth }: BodyProps) {
  const { blobId, subject, inReplyTo, from } = content;
  const { texts, shown, hosts } = useMemo(
    () => ({ texts: textParts(content), shown: shownParts(content), hosts: imageHosts(content) }),
    [blobId],
  );
  const foldsQuote = Boolean(inReplyTo) && !FORWARD.test(subject ?? '');

  const isAllowed = hosts.length > 0 && allowsRemote(email, content);
  const embedded = useMemo(() => embeddedImages(content), [blobId]);
  const remote = useMemo(() => (isAllowed && hasProxy() ? proxiedImages(content) : []), [blobId, isAllowed]);
  const failed = useLoaded(() => remote.length > 0 && Promise.all(remote), [remote]).data?.filter(
    ({ size }) => !size,
  ).length;

  function show(part: TextPart | BodyPart) {
    if (!('value' in part)) return <PlacedImage key={part.partId} part={part} />;
    if (part.type !== 'text/html')
      return <PlainText key={part.partId} part={part} foldsQuote={foldsQuote} isFixedWidth={isFixedWidth} />;

    return (
      <HtmlFrame
        key={`${part.partId} ${isAllowed}`}
        title={t('Message from {name}', { name: nameOf(from?.[0]) })}
        html={part.value}
        images={[embedded, ...remote]}
        allowsRemote={isAllowed && !hasProxy()}
        foldsQuote={foldsQuote}
      />
    );
  }

  return (
    <>
      {hosts.length > 0 && !isAllowed && <BlockedImages email={email} content={content} />}
      {shown.map(show)}
      {Boolean(failed) && (
        <p class="muted">
          {t('{count, plural, one {# image} other {# images}} could not be loaded.', { count: failed ?? 0 })}
        </p>
      )}
      {(texts.length > MAX_PARTS || texts.some((part) => part.isTruncated)) && (
        <Notice level="warning">
          {t('This message is too long to be shown in full. Download it to read the rest.')}
        </Notice>
      )}
    </>
  );
}
