// Masked addresses as senders. An account may have very many, so they are not among its identities.
import type { Content, Identity } from '../jmap/types';
import { addedFields } from './content';

const FORM = /^\w+\.[\da-hjkmnp-tv-z]{12}@/;
const ID = 'mask';

/** The mask that a message came to. */
export const maskOf = (content: Content): string | undefined => addedFields(content, 'X-Angarium-Mask')[0];

/** The mask from which the user has written a draft or a sent message. */
export const maskedAuthor = ({ from }: Content): string | undefined =>
  from?.find(({ email }) => FORM.test(email))?.email;

/** A sender without a name or a signature, which would tell who is behind the mask. */
export const maskIdentity = (email: string): Identity => ({
  id: ID,
  email,
  name: '',
  replyTo: null,
  bcc: null,
  textSignature: '',
  htmlSignature: '',
  mayDelete: false,
});

export const isMask = ({ id }: Identity): boolean => id === ID;

/** A submission must name an identity that the server knows. Every account has I0. */
export const submissionIdentity = (identity: Identity): string => (isMask(identity) ? 'I0' : identity.id);
