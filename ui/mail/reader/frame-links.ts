// The links of HTML mail, in its frame.
import type { FromFrame } from './protocol';

/** The host that the text of a link shows, if the link leads to another. */
function falseHost(link: HTMLAnchorElement): string | null {
  const text = link.innerText
    .replace(/\p{Cf}/gu, '')
    .trim()
    .slice(0, 500);
  const [, inUrl, alone] =
    text.match(/(?:https?:\/\/|www\.)([\p{L}\d.-]+[\p{L}\d])|^((?:[\p{L}\d-]+\.)+\p{L}{2,})(?:\/|$)/iu) ?? [];
  const isFileName = alone && /\.(pdf|docx?|xlsx?|pptx?|png|jpe?g|html?|txt|csv|ics|js)$/i.test(alone);

  const shown =
    (inUrl || alone) && !isFileName && URL.parse(`http://${inUrl ?? alone}`)?.hostname.replace(/^www\./, '');
  return shown && link.hostname && !`.${link.hostname}`.endsWith(`.${shown}`) ? shown : null;
}

/** Makes a link scroll to its place in the message. */
function prepareJump(link: HTMLAnchorElement, name: string, root: Element, tell: (message: FromFrame) => void): void {
  const isNamed = (node: Element): boolean =>
    [node.id, node.getAttribute('name')].some((value) => value && [value, encodeURI(value)].includes(name));

  link.removeAttribute('target');
  link.onclick = link.onauxclick = (event) => {
    event.preventDefault();
    const place = [...root.querySelectorAll('[id], a[name]')].find(isNamed);
    if (place || name === 'top') tell({ top: place?.getBoundingClientRect().top ?? 0 });
  };
}

export function prepareLinks(root: Element, tell: (message: FromFrame) => void): void {
  for (const link of root.querySelectorAll('a')) {
    const href = link.getAttribute('href') ?? '';
    if (href.startsWith('#')) {
      prepareJump(link, href.slice(1), root, tell);
      continue;
    }

    if (!/^(https?:\/\/|mailto:|tel:)/i.test(href)) link.removeAttribute('href');
    Object.assign(link, { target: '_blank', rel: 'noopener noreferrer', title: link.href });
    link.onclick = link.onauxclick = (event) => {
      const shown = falseHost(link);
      if (event.button > 1 || (!shown && link.protocol !== 'mailto:')) return;
      event.preventDefault();
      tell({ link: link.href, shown });
    };
  }
}
