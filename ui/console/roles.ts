// The roles of administrators, and who may give which.
import { user } from '../shared/session';

export const ROLES: Record<string, string> = {
  owner: 'Account owner',
  'help-desk': 'Help desk',
  auditor: 'Auditor',
  'domain-admin': 'Domain administrator',
  'tenant-admin': 'Tenant administrator',
  operator: 'Operator',
};

export const isOperator = (): boolean => user.role === 'operator';

function mayGive(role: string): boolean {
  if (isOperator() || role === user.role || role === 'owner') return true;
  return user.role === 'tenant-admin' && role !== 'operator';
}

/** The roles that the user can give, as options of a field. */
export const roleOptions = (): string[][] => Object.entries(ROLES).filter(([role]) => mayGive(role));
