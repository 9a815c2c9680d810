// The servers of other mail providers, which forms suggest from an address.

export type ServerKind = 'imap' | 'pop' | 'smtp';

const below = (domain: string): Record<ServerKind, string> => ({
  imap: `imap.${domain}`,
  pop: `pop.${domain}`,
  smtp: `smtp.${domain}`,
});

const GMX = { ...below('gmx.net'), smtp: 'mail.gmx.net' };

/** Large providers whose servers are not named after the domain of their addresses. */
const SERVERS = new Map([
  ['googlemail.com', below('gmail.com')],
  ['icloud.com', below('mail.me.com')],
  ['me.com', below('mail.me.com')],
  ['yahoo.com', below('mail.yahoo.com')],
  ['gmx.de', GMX],
  ['gmx.net', GMX],
  ['posteo.de', { imap: 'posteo.de', pop: 'posteo.de', smtp: 'posteo.de' }],
]);

export function serverOf(address: string, kind: ServerKind = 'imap'): string {
  const domain = address.split('@')[1]?.toLowerCase();
  if (!domain) return '';
  return (SERVERS.get(domain) ?? below(domain))[kind];
}
