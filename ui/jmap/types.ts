// The objects of JMAP (RFC 8620, 8621) and of our extensions (docs/reference/jmap.md), as far as the app uses them.

export type Flags = Record<string, boolean>;
export type Patch = Record<string, unknown>;

export interface Address {
  name: string | null;
  email: string;
}

export interface Session {
  username: string;
  state: string;
  apiUrl: string;
  uploadUrl: string;
  downloadUrl: string;
  eventSourceUrl: string;
  primaryAccounts: Record<string, string>;
  accounts: Record<string, { name: string; accountCapabilities: AccountCapabilities }>;
  capabilities: {
    'urn:ietf:params:jmap:core': Record<
      'maxSizeUpload' | 'maxConcurrentRequests' | 'maxObjectsInGet' | 'maxObjectsInSet',
      number
    >;
    'urn:ietf:params:jmap:websocket': { url: string };
    'urn:ietf:params:jmap:webpush-vapid': { applicationServerKey: string };
    'urn:angarium:jmap:webmail': { imageProxy?: boolean };
  };
}

interface AccountCapabilities {
  'urn:ietf:params:jmap:mail'?: { maxSizeAttachmentsPerEmail: number };
  'urn:ietf:params:jmap:submission'?: { maxDelayedSend: number };
}

export type Right =
  | 'mayReadItems'
  | 'mayAddItems'
  | 'mayRemoveItems'
  | 'maySetSeen'
  | 'maySetKeywords'
  | 'mayCreateChild'
  | 'mayRename'
  | 'mayDelete';

export interface Mailbox {
  id: string;
  name: string;
  parentId: string | null;
  role: string | null;
  sortOrder: number;
  totalEmails: number;
  unreadEmails: number;
  totalThreads: number;
  myRights: Record<Right, boolean>;
  shareWith?: Record<string, Record<Right, boolean>> | null;
}

/** The name and the colour of a keyword, for all who share mailboxes of an account. The id is the keyword. */
export interface SharedLabel {
  id: string;
  name: string;
  colour: string;
}

export interface UnreadCount {
  emails: number;
  threads: number;
}

/** What a list shows of a message. */
export interface Email {
  id: string;
  blobId: string;
  threadId: string;
  mailboxIds: Flags;
  keywords: Flags;
  from: Address[] | null;
  to: Address[] | null;
  subject: string | null;
  receivedAt: string;
  size: number;
  preview: string;
  hasAttachment: boolean;
}

export interface BodyPart {
  partId: string;
  blobId: string;
  size: number;
  name: string | null;
  type: string;
  charset?: string | null;
  cid?: string | null;
  disposition?: string | null;
  'header:Content-Type'?: string | null;
}

export interface BodyValue {
  value: string;
  isTruncated: boolean;
  imageHosts?: string[];
}

/** The address from which the user answers a message. */
export interface AnswerFrom {
  email: string;
  isMask: boolean;
}

/** What is loaded of an opened message. */
export interface Content {
  blobId: string;
  /** What the server has recorded at the delivery. */
  authorProof?: { by: 'login' | 'dmarc'; domain?: string } | null;
  /** Whether this server has checked the sender. Copies that an earlier version of the app has kept lack it. */
  isSenderChecked?: boolean | null;
  /** Null for an attached message. Copies that an earlier version of the app has kept lack it. */
  answerFrom?: AnswerFrom | null;
  smimeSignature?: {
    status: 'verified' | 'otherSigner' | 'untrusted' | 'expired' | 'broken' | 'notChecked';
    signer?: string | null;
    issuer?: string | null;
  } | null;
  messageId: string[] | null;
  inReplyTo: string[] | null;
  references: string[] | null;
  from: Address[] | null;
  sender: Address[] | null;
  replyTo: Address[] | null;
  to: Address[] | null;
  cc: Address[] | null;
  bcc: Address[] | null;
  subject: string | null;
  sentAt: string | null;
  headers: { name: string; value: string }[];
  /** Copies that an earlier version of the app has kept lack it. */
  'header:Angarium-Assistant:asText'?: string | null;
  'header:Delivered-To:asText:all': string[];
  'header:X-Original-To:asText:all': string[];
  'header:List-Unsubscribe:asURLs': string[] | null;
  'header:List-Post:asURLs'?: string[] | null;
  'header:Disposition-Notification-To:asAddresses'?: Address[] | null;
  htmlBody: BodyPart[];
  attachments: BodyPart[];
  bodyValues: Record<string, BodyValue>;
}

export interface Thread {
  id: string;
  emailIds: string[];
}

export interface Identity {
  id: string;
  name: string;
  email: string;
  replyTo: Address[] | null;
  bcc: Address[] | null;
  textSignature: string;
  htmlSignature: string;
  mayDelete: boolean;
}

export interface Submission {
  undoStatus: string;
  deliveryStatus: Record<string, { delivered: 'yes' | 'unknown' | 'queued' | 'no'; smtpReply: string }> | null;
  deliveryTimes: Record<string, string | null>;
}

export interface Snippet {
  emailId: string;
  subject: string | null;
  preview: string | null;
}

export interface MailRule {
  id: string;
  field: string;
  value: string;
  action: string;
  folder?: string | null;
}

export interface SearchRule {
  id: string;
  name: string | null;
  query: string;
  filter: Filter;
  folder: string | null;
  keywords: string[];
}

export interface VacationResponse {
  isEnabled: boolean;
  fromDate: string | null;
  toDate: string | null;
  subject: string | null;
  textBody: string | null;
  audience: 'colleagues' | 'contacts' | 'everybody';
}

/** Instants in UTC, or the first day and the day after the last. */
export interface InvitationTime {
  start: string;
  end: string;
  isAllDay: boolean;
}

export interface Invitation extends InvitationTime {
  /** METHOD in lower case. */
  kind: string;
  title: string | null;
  location: string | null;
  isRecurring: boolean;
  isInstance: boolean;
  repeat: string | null;
  /** How the message relates to the calendar. */
  calendar: 'entered' | 'absent' | 'notEntered' | 'otherSender' | 'notApplicable';
  /** Why the calendar does not have what the message says. */
  obstacle:
    | 'unconfirmed'
    | 'unknownSender'
    | 'otherSender'
    | 'newOrganizer'
    | 'notNewer'
    | 'notInvited'
    | 'range'
    | 'ownMeeting'
    | 'otherAddress'
    | 'inapplicable'
    | null;
  reason: string | null;
  /** The time that the calendar has. */
  stored: InvitationTime | null;
  comment: string | null;
  /** What has become of the proposal in the message. */
  proposal: 'open' | 'forSeries' | 'accepted' | 'declined' | null;
  ownProposal: (InvitationTime & { isDeclined: boolean }) | null;
  canEnter: boolean;
  canAnswer: boolean;
  canPropose: boolean;
  organizer: Address | null;
  attendees: (Address & { status: string })[];
  status: string;
}

export type Filter = Record<string, unknown>;

export interface SetError {
  /** On the method error `forbidden`: the call needs one of these proofs, and has changed nothing. */
  proofs?: ('password' | 'passkey' | 'provider' | 'link')[];
  type: string;
  description?: string | null;
  properties?: string[];
  existingId?: string;
  invalidRecipients?: string[];
  notFound?: string[];
}

export interface GetResult<T> {
  state: string;
  list: T[];
  notFound?: string[];
}

export interface QueryResult {
  ids: string[];
  total?: number;
}

export interface SetResult {
  created?: Record<string, { id: string }> | null;
  notCreated?: Record<string, SetError> | null;
  notUpdated?: Record<string, SetError> | null;
  notDestroyed?: Record<string, SetError> | null;
}

/** The result of each method. A /get has only the properties that were asked for. Pages add their own methods. */
export interface Results {
  [method: `${string}/set`]: SetResult;
  [method: `${string}/query`]: QueryResult;
  'Core/echo': unknown;
  'Address/suggest': { list: Address[] };
  'Blob/copy': { copied: Record<string, string> | null };
  'Blob/unpack': { files: BodyPart[]; isIncomplete: boolean };
  'Calendar/get': GetResult<{ id: string; name: string; isDefault: boolean }>;
  'CalendarEvent/parse': { parsed: Record<string, Patch[]> | null };
  'Email/acceptProposal': { invitation: Invitation | null };
  'Email/answerInvitation': { invitation: Invitation | null; isSent: boolean };
  'Email/declineProposal': { invitation: Invitation | null; isSent: boolean };
  'Email/enterInvitation': { invitation: Invitation | null };
  'Email/explainJunk': { reasons: string[]; causes?: string[] };
  'Email/get': GetResult<Email & Content>;
  'Email/getInvitation': { invitation: Invitation | null };
  'Email/import': SetResult;
  'Email/parse': { parsed: Record<string, Content> | null };
  'Email/unsubscribe': { method: string | null; url?: string | null };
  'EmailSubmission/get': GetResult<Submission>;
  'Identity/get': GetResult<Identity>;
  'SharedLabel/get': GetResult<SharedLabel>;
  'Email/countUnread': {
    mailboxes: Partial<Record<string, { threads: number }>>;
    keywords: Record<string, UnreadCount>;
  };
  'Mailbox/get': GetResult<Mailbox>;
  'MailRule/get': GetResult<MailRule>;
  'Principal/get': GetResult<{
    id: string;
    type: string;
    name: string;
    email: string | null;
    description?: string | null;
  }>;
  'PushSubscription/get': GetResult<{ id: string; deviceClientId: string; verificationCode: string | null }>;
  'Quota/get': GetResult<{ resourceType: string; used: number; hardLimit: number }>;
  'SearchRule/get': GetResult<SearchRule>;
  'SearchSnippet/get': { list: Snippet[] };
  'Snooze/get': GetResult<{ emailId: string; until: string }>;
  'Thread/get': GetResult<Thread>;
  'VacationResponse/get': GetResult<VacationResponse>;
}
