// The picture of a person: a photo that is part of the card, or else the initials.
import { useState } from 'preact/hooks';
import { downloadUrl } from '../jmap/client';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { type Card, nameOf, photoOf } from './jscontact';

/** In pixels. Every client that syncs the card gets the photo too. */
const PHOTO_SIDE = 480;

/** Letters that join, as in Arabic, or that are a word by themselves stand alone. */
function initials(name: string): string {
  const letters = name
    .replace(/@.*|\(.*/s, '')
    .split(/[\s.,]+/)
    .flatMap((word) => /^\p{L}/u.exec(word)?.[0] ?? []);
  const hasTwo = letters.length > 1 && letters.every((letter) => /\p{Cased}/u.test(letter));
  return (hasTwo ? letters[0] + letters.at(-1) : (letters[0] ?? '')).toUpperCase();
}

const hueOf = (name: string): number =>
  [...name.slice(0, 40)].reduce((hue, letter) => (hue * 31 + letter.charCodeAt(0)) % 360, 0);

/** Browsers find the true type of an image by themselves, except that of an SVG file, which is thus not shown. */
export function photoAddress(card: Card): string | undefined {
  const blobId = photoOf(card);
  return blobId && downloadUrl({ blobId, name: 'photo', type: 'image/jpeg' });
}

export function Picture({ name, address }: { name: string; address?: string }) {
  const [broken, setBroken] = useState('');
  if (address && address !== broken)
    return <img class="portrait" alt="" src={address} loading="lazy" onError={() => setBroken(address)} />;

  // The letters are drawn by the style sheet, so that they are not part of the name when it is copied or read out.
  const letters = initials(name);
  return (
    <span class="portrait" aria-hidden="true" data-initials={letters} style={{ '--hue': hueOf(name) }}>
      {!letters && <Icon name="person" />}
    </span>
  );
}

export const Portrait = ({ card }: { card: Card }) => <Picture name={nameOf(card)} address={photoAddress(card)} />;

/** The square in the middle as a small JPEG, without the place and time at which it was taken. */
export async function scaledPhoto(file: Blob): Promise<Blob> {
  const image = await createImageBitmap(file).catch(() =>
    Promise.reject(new Error(t('This file is not a picture that your browser can read.'))),
  );
  const square = Math.min(image.width, image.height);
  const side = Math.min(square, PHOTO_SIDE);

  const canvas = new OffscreenCanvas(side, side);
  const context = canvas.getContext('2d');
  if (!context) throw new Error(t('This file is not a picture that your browser can read.'));

  // JPEG has no transparency.
  context.fillStyle = 'white';
  context.fillRect(0, 0, side, side);
  context.imageSmoothingQuality = 'high';
  context.drawImage(image, (image.width - square) / 2, (image.height - square) / 2, square, square, 0, 0, side, side);
  image.close();
  return canvas.convertToBlob({ type: 'image/jpeg', quality: 0.85 });
}
