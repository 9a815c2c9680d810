// Messages and files for the stories of the reading pane.
import { deflateSync, gzipSync } from 'node:zlib';

/** A MIME part. `fields` are more lines of its header. */
export const part = (type, content, ...fields) =>
  [`Content-Type: ${type}`, 'Content-Transfer-Encoding: base64', ...fields, '', ...(Buffer.from(content).toString('base64').match(/.{1,76}/g) ?? [])].join('\r\n');

export const file = (name, type, content) => part(type, content, `Content-Disposition: attachment; filename*=utf-8''${encodeURIComponent(name)}`);

export const multipart = (kind, ...parts) =>
  [`Content-Type: multipart/${kind}; boundary="=${kind}"`, '', ...parts.flatMap((one) => [`--=${kind}`, one]), `--=${kind}--`].join('\r\n');

/** The winmail.dat of Outlook with these files, by their names. MS-OXTNEF §2.1.3 */
export function tnef(files) {
  const attribute = (id, value) => {
    const [head, checksum] = [Buffer.from(`02${id}00000000`, 'hex'), Buffer.alloc(2)];
    head.writeUInt32LE(value.length, 5);
    checksum.writeUInt16LE(value.reduce((sum, octet) => sum + octet, 0) % 65536);
    return [head, value, checksum];
  };
  const attachment = ([name, content]) => [attribute('02900600', Buffer.alloc(14)), attribute('10800100', Buffer.from(`${name}\0`)), attribute('0f800600', Buffer.from(content))];
  return Buffer.concat([Buffer.from('789f3e220100', 'hex'), ...Object.entries(files).flatMap(attachment).flat()]);
}

/** An image that looks like planks of wood. */
export function png(width, height) {
  const number = (value) => Buffer.from(value.toString(16).padStart(8, '0'), 'hex');
  const crc32 = (...pieces) => gzipSync(Buffer.concat(pieces)).subarray(-8, -4).reverse();
  const chunk = (type, data) => Buffer.concat([number(data.length), Buffer.from(type), data, crc32(Buffer.from(type), data)]);
  const shade = (x, y) => (y % 48 ? 18 * Math.sin(Math.floor(y / 48) * 2) + 6 * Math.sin(y + 3 * Math.sin(x / 70)) : -70);
  const row = (y) => [0, ...Array.from({ length: width }, (_, x) => [196, 150, 98].map((colour) => colour + shade(x, y))).flat()];
  return Buffer.concat([
    Buffer.from('89504e470d0a1a0a', 'hex'),
    chunk('IHDR', Buffer.concat([number(width), number(height), Buffer.from([8, 2, 0, 0, 0])])),
    chunk('IDAT', deflateSync(Buffer.from(Array.from({ length: height }, (_, y) => row(y)).flat()))),
    chunk('IEND', Buffer.alloc(0)),
  ]);
}

export const PDF = `%PDF-1.4
1 0 obj <</Type/Catalog/Pages 2 0 R>> endobj
2 0 obj <</Type/Pages/Kids[3 0 R]/Count 1>> endobj
3 0 obj <</Type/Page/Parent 2 0 R/MediaBox[0 0 400 300]/Contents 4 0 R>> endobj
4 0 obj <</Length 31>> stream
50 50 300 200 re 50 50 99 99 re S
endstream endobj
trailer <</Root 1 0 R>>`;

/** A second of silence. */
export const WAV = Buffer.concat([Buffer.from('52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000', 'hex'), Buffer.alloc(8000, 128)]);

/** As the programs for newsletters write them: tables of a fixed width, a style sheet, and one image of each kind. */
export const newsletter = (remote) => multipart('related', part('text/html; charset=utf-8', `<!doctype html>
<html><head><title>Timber news</title><!--[if mso]><xml><o:AllowPNG/></xml><![endif]-->
<style>
  @import url(${remote}/font.css);
  body { margin: 0; height: 100% !important } td { font: 15px/22px Georgia, serif; color: #3b2f22 }
  .button a { display: inline-block; padding: 12px 28px; border-radius: 4px; background: #7a4a16; color: #fff; text-decoration: none }
  @media (prefers-color-scheme: dark) { td { color: #eee } }
</style></head>
<body bgcolor="#f3ede2"><div style="display: none; max-height: 0">Oak, ash and opening hours</div>
<table role="presentation" width="600" align="center" cellpadding="0" cellspacing="0" style="width: 600px; margin: 24px auto; background: #fff">
  <tr><td colspan="2"><img src="cid:planks@holzhof.example" width="600" height="144" alt="Planks"></td></tr>
  <tr><td colspan="2" style="padding: 24px 32px 8px"><h1 style="font-size: 28px; line-height: 34px; margin: 0 0 12px">The winter oak is dry</h1>
    After three years under the roof, forty cubic metres are ready. Workshops can choose their planks until the end of January.</td></tr>
  <tr valign="top">${['Oak, 40 mm', 'Ash, 27 mm'].map((name, i) => `
    <td style="padding: 16px ${i ? '32px 0 8px' : '8px 0 32px'}"><img src="${remote}/image" width="260" height="120" alt="${name}" style="display: block">
    <p><b>${name}</b><br>Sawn through and through, 9 % moisture.</p></td>`).join('')}</tr>
  <tr><td colspan="2" align="center" class="button" style="padding: 8px 0 32px"><a href="${remote}/prices">See the prices</a></td></tr>
  <tr><td colspan="2" align="center" style="padding: 16px; background: #3b2f22; color: #fff; font-size: 12px">
    <a href="${remote}/counted" style="color: #fff">www.holzhof.example</a> · <a href="mailto:sales@holzhof.example?subject=Oak" style="color: #fff">Write to us</a></td></tr>
</table><img src="${remote}/image" width="1" height="1" alt=""></body></html>`), part('image/png', png(600, 144), 'Content-ID: <planks@holzhof.example>'));
