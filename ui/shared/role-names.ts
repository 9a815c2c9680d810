// The name of each role, as the console shows it.
import { t } from './language';

export const ROLES: Record<string, string> = {
  owner: t('Account owner'),
  'help-desk': t('Help desk'),
  auditor: t('Auditor'),
  'domain-admin': t('Domain administrator'),
  'tenant-admin': t('Tenant administrator'),
  operator: t('Operator'),
};
