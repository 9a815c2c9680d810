// A translated headline for each kind of problem on Today. Each must be true of every problem of its kind.
import type { Answer } from '../shared/api';
import { language, t } from '../shared/language';

type Kind = Answer<'today'>['problems'][number]['kind'];

const HEADLINES: Record<Kind, string> = {
  quorum: t('A node has no leader'),
  cluster: t('The cluster has a problem'),
  disk: t('The disk is nearly full'),
  store: t('The store has a problem'),
  bucket: t('Object storage has a problem'),
  encryption: t('The master key is missing or wrong'),
  parked: t('An actor has crashed too often'),
  scanner: t('A scanner has failed'),
  certificate: t('A certificate needs attention'),
  secret: t('A secret cannot be read'),
  held: t('Mail is on hold'),
  paused: t('No server of a domain can be reached'),
  waiting: t('Mail has waited for a long time'),
  crash: t('An actor has crashed'),
  backup: t('A backup is needed'),
  tenant: t('A tenant is at or near a limit'),
  mailbox: t('An account is full or nearly full'),
  dns: t('The DNS records of a domain need attention'),
  webhook: t('A webhook gets no events'),
  pending_domain: t('A domain is not verified yet'),
  notify: t('Alerts may not arrive'),
  directory: t('A directory is not fully synchronised'),
  script: t('A Sieve script has failed'),
  dns_list: t('A DNS list fails its test'),
  new_recipients: t('An account may be stolen'),
  memory: t('The memory is nearly used up'),
  password: t('An account has a placeholder as its password'),
  blocked: t('An address of this server is blocked'),
  tls_report: t('Other servers report failures of TLS'),
  dns_provider: t('DNS records cannot be changed at their provider'),
  edge: t('An edge has a problem'),
  authentication: t('Other servers cannot verify your mail, and refuse it'),
  clock: t('The system clock has jumped'),
  root_mail: t('Mail for root waits, and nobody is named to get it'),
  adoption: t('Something that worked on the old server is refused'),
};

/** Nothing in English, where the server's own headline says more, and for a kind that only a newer node knows. */
export const translatedHeadline = (kind: Kind): string | undefined => (language === 'en' ? undefined : HEADLINES[kind]);
