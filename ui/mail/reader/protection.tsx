// What the reader is told about signed and encrypted mail.
import type { BodyPart, Content } from '../../jmap/types';
import { withoutControls } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { Notice } from '../../shared/parts';
import { textParts } from '../content';
import { addressOfPart } from './images';

export const SIGNATURE = /^application\/((x-)?pkcs7|pgp)-signature$/;

const smimeType = (part: BodyPart): string | undefined =>
  /smime-type\s*=\s*"?([\w-]+)/i.exec(part['header:Content-Type'] ?? '')?.[1].toLowerCase();

/** Other names, such as invoice.pdf.p7m, are those of signed files. */
const isSmime = ({ type, name }: BodyPart): boolean =>
  name ? name.toLowerCase() === 'smime.p7m' : /^application\/(x-)?pkcs7-mime$/.test(type);

/** The server unwraps a message that is signed as a whole. This one is a part, as after a mailing list has added a footer. */
export const isSignedPart = (part: BodyPart): boolean => isSmime(part) && smimeType(part) === 'signed-data';

const isPgpMime = ({ headers }: Content): boolean =>
  headers.some(({ name, value }) => /^content-type$/i.test(name) && /^\s*multipart\/encrypted/i.test(value));

/** Whether a part is nothing but the encrypted message, and so no file to offer. */
export const isCiphertext = (content: Content, part: BodyPart): boolean =>
  isPgpMime(content) || (isSmime(part) && Boolean(smimeType(part)?.endsWith('enveloped-data')));

function encryptionOf(content: Content): string | undefined {
  const { attachments } = content;
  if (attachments.some((part) => smimeType(part)?.endsWith('enveloped-data') ?? isSmime(part))) return 'S/MIME';

  const isInline = textParts(content).some(({ value }) => /^-----BEGIN PGP MESSAGE-----/m.test(value));
  const hasVersion = attachments.some(({ type, name }) => type === 'application/pgp-encrypted' && !name?.includes('.'));
  return isPgpMime(content) || hasVersion || isInline ? 'OpenPGP' : undefined;
}

export function Encryption({ content }: { content: Content }) {
  const kind = encryptionOf(content);
  if (!kind) return null;

  return (
    <div class="banner">
      <p>
        {t(
          'This message is encrypted with {kind}. Open it in a mail program that has your private key, such as Thunderbird, or ask the sender for a copy without encryption.',
          { kind },
        )}
      </p>
      <a
        class="button bare"
        download=""
        href={addressOfPart({ blobId: content.blobId, name: 'message.eml', type: 'message/rfc822' })}
      >
        {t('Download')}
      </a>
    </div>
  );
}

const Unproven = ({ text }: { text: string }) => (
  <p class="proof">
    <Icon name="alert" size={14} />
    {text}
  </p>
);

/** Only what the server has verified gets a shield. */
export function Signature({ content }: { content: Content }) {
  const signature = content.smimeSignature;
  const signer = withoutControls(signature?.signer ?? '?');
  const issuer = withoutControls(signature?.issuer ?? '?');

  switch (signature?.status) {
    case 'verified':
      return (
        <p class="proof">
          <Icon name="shield" size={14} />
          {t(
            'Text and files are signed by {signer}, certified by {issuer}. Whether the certificate has since been withdrawn is not checked.',
            { signer, issuer },
          )}
        </p>
      );
    case 'broken':
      return (
        <Notice level="warning">
          {t('The digital signature does not match: the message was changed after it was signed.')}
        </Notice>
      );
    case 'otherSigner':
      return (
        <Notice level="warning">
          {t('The digital signature belongs to {signer}, not to the sender.', { signer })}
        </Notice>
      );
    case 'expired':
      return (
        <Unproven text={t('The certificate of the digital signature was not valid when the message arrived here.')} />
      );
    case 'untrusted':
      return (
        <Unproven
          text={t('The digital signature does not prove the sender: this server does not trust its certificate.')}
        />
      );
  }

  const isSigned = signature || content.attachments.some((part) => SIGNATURE.test(part.type) || isSignedPart(part));
  return isSigned && <Unproven text={t('This message has a digital signature, which is not checked here.')} />;
}
