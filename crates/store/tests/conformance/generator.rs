//! Turns numbers into commands. What a proposer would read before is taken from the model, sometimes incorrectly.

mod audit;
mod ban;
mod batch;
mod blob;
mod collection;
mod credential;
mod deliver;
mod directory;
mod events;
mod expunged;
mod filter;
mod imap;
mod mailbox;
mod messages;
mod outbox;
mod people;
mod pick;
mod plan;
mod retention;
mod saved;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use message::{
    address::{EmailAddress, ReversePath},
    envelope::{BodyKind, Hold, MailOptions, Notify, RecipientOptions},
    id::{AccountId, CommandId, Id, MailboxId, NodeId, TenantId, ThreadId},
    time::Timestamp,
};
use rand::{RngExt as _, SeedableRng as _};
use store::{
    blob::{BlobRef, SealedBlob},
    command::*,
    record::{
        directory::{DkimKey, Password},
        list::{MailingList, PostingPolicy},
        mailbox::{ModSeq, Parsed},
        spool::{Arrival, Pause, Priority, RecipientNumber, Route},
        state::Limits,
        trail::Settlement,
    },
};

use crate::model::Model;
use pick::{address, domain, flags, limits, nth, pick_account, pick_alias, pick_recipient};

/// The random numbers for one command.
pub(crate) type Seed = [u8; 6];

/// What one command is made from.
pub(crate) type Draw = (Subject, Seed);

/// In an empty spool, these two leave the tombstone of a blob.
pub(crate) const ACCEPT_LARGE_MESSAGE: Draw = (Subject::Mail, [7, 0, 1, 7, 251, 1]);
pub(crate) const REMOVE_MESSAGE: Draw = (Subject::Mail, [25, 1, 0, 2, 0, 0]);

/// A group of commands that build on each other.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject {
    /// The directory, the spool and mailboxes, which the other subjects need.
    Mail,
    Directory,
    Credentials,
    Collections,
    Messages,
    DeletedMail,
    Outbox,
    Blobs,
    Batches,
    Filters,
    Events,
    Records,
    People,
    Plans,
}

impl Subject {
    pub(crate) const ALL: [Self; 14] = [
        Self::Mail,
        Self::Directory,
        Self::Credentials,
        Self::Collections,
        Self::Messages,
        Self::DeletedMail,
        Self::Outbox,
        Self::Blobs,
        Self::Batches,
        Self::Filters,
        Self::Events,
        Self::Records,
        Self::People,
        Self::Plans,
    ];
}

/// A command, and the message that it accepts.
#[derive(Clone)]
pub(crate) struct Action {
    pub(crate) proposal: Proposal,
    pub(crate) body: Option<Vec<u8>>,
}

impl Action {
    /// The chunks of a rejected message are gone, and an upload does not begin again after its later steps.
    fn can_be_repeated(&self) -> bool {
        self.body.is_none() && !matches!(self.proposal.command, Command::Offload(Offload::Begin(_)))
    }
}

/// The time of the first command.
pub(crate) const START: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// Generates commands.
#[derive(Clone, Default)]
pub(crate) struct Generator {
    steps: u64,
    ids: u64,
    actions: Vec<Action>,
}

impl Generator {
    /// The next command.
    pub(crate) fn next(&mut self, draw: Draw, model: &Model) -> Action {
        self.steps += 1;
        let action = self.generate(draw, model);
        self.actions.push(action.clone());
        action
    }

    /// A given command, with a new id.
    pub(crate) fn propose(&mut self, command: Command) -> Action {
        self.steps += 1;
        self.action(command)
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_millis(START.as_millis() + self.steps * 500)
    }

    /// Creates a tenant, a domain and two accounts.
    pub(crate) fn setup(&mut self) -> Vec<Action> {
        self.steps += 1;
        let tenant = DEFAULT_TENANT;
        let name = DEFAULT_TENANT_NAME.to_owned();
        let limits = Limits::default();
        let commands = [
            Command::CreateTenant(CreateTenant {
                tenant,
                name,
                limits,
                max_accounts: None,
            }),
            Command::CreateDomain(CreateDomain {
                tenant,
                name: domain(1),
                catch_all: None,
            }),
            self.account(tenant, address(0, 1), 6),
            self.account(tenant, address(1, 1), 6),
        ];
        commands.into_iter().map(|command| self.action(command)).collect()
    }

    fn generate(&mut self, (subject, seed): Draw, model: &Model) -> Action {
        let command = match subject {
            Subject::Mail => return self.mail(seed, model),
            Subject::Directory => self.directory(seed, model),
            Subject::Credentials => self.credentials(seed, model),
            Subject::Collections => self.collection(seed, model),
            Subject::Messages => self.messages(seed, model),
            Subject::DeletedMail => self.deleted_mail(seed, model),
            Subject::Outbox => self.outbox(seed, model),
            Subject::Blobs => self.blob(seed, model),
            Subject::Batches => self.compound(seed, model),
            Subject::Filters => self.filter(seed, model),
            Subject::Events => self.event(seed, model),
            Subject::Records => self.record(seed, model),
            Subject::People => self.people(seed, model),
            Subject::Plans => self.plan(seed, model),
        };
        self.action(command)
    }

    fn mail(&mut self, seed: Seed, model: &Model) -> Action {
        let [kind, a, b, c, d, _] = seed;
        let tenant = if a < 230 {
            DEFAULT_TENANT
        } else {
            TenantId::new(u32::from(a % 4))
        };
        let command = match kind % 58 {
            0 => self.tenant(seed, model),
            1 => Command::LimitTenant(LimitTenant {
                tenant,
                limits: limits(b, 200_000),
                max_accounts: (c > 200).then_some(3),
            }),
            2 if b % 8 > 4 => self.dkim_key(tenant, seed),
            2 => match b % 4 {
                0 => Command::DeleteDomain(DeleteDomain {
                    tenant,
                    name: domain(c % 3),
                }),
                1 => Command::SetCatchAll(SetCatchAll {
                    tenant,
                    name: domain(c % 3),
                    catch_all: d.is_multiple_of(2).then(|| address(d % 5, 1)),
                }),
                _ => Command::CreateDomain(CreateDomain {
                    tenant,
                    name: domain(c % 3),
                    catch_all: None,
                }),
            },
            3 => self.account(tenant, address(b % 4, c % 3), usize::from(d % 7)),
            4 if d < 80 => self.delete_account(seed, model),
            4 => self.account(tenant, address(b % 4, 1), 6),
            5 | 38 | 41 | 42 => credential::generate(seed, self.now(), model),
            6 if b >= 170 => self.set_list(tenant, seed, model),
            6 => match b % 2 {
                0 => Command::CreateAlias(CreateAlias {
                    tenant,
                    address: address(c % 5, d % 3),
                    targets: (0..d % 3).map(|number| address(number, 1)).collect(),
                }),
                _ => Command::DeleteAlias(DeleteAlias {
                    tenant,
                    address: pick_alias(c, model)
                        .filter(|_| d % 2 == 0)
                        .unwrap_or(address(c % 5, d % 3)),
                }),
            },
            13 if c >= 128 => self.sharing(tenant, seed, model),
            7..=13 => {
                let (accept, body) = self.accept(tenant, seed, model);
                return self.action_with_body(Command::Accept(accept), Some(body));
            }
            20 => self.deliver(seed, model),
            14..=19 => self.append(seed, model),
            21..=24 => return self.settle(seed, model),
            25 => self.remove(seed, model),
            26..=28 => self.flags(seed, model),
            29..=30 => self.expunge(seed, model),
            31..=32 => self.create_mailbox(seed, model),
            33 => self.rename(seed, model),
            34 => self.delete_mailbox(seed, model),
            35 => self.reap(seed, model),
            36..=37 => self.sweep(seed, model),
            39..=40 => self.ban(seed),
            43 => Command::PauseDomain(PauseDomain {
                tenant,
                domain: domain(b % 3),
                pause: (c % 3 > 0).then(|| Pause {
                    since: self.now(),
                    until: self.now() + Duration::from_secs(d.into()),
                    why: "no answer".into(),
                    failures: c.into(),
                }),
            }),
            44 | 45 => audit::generate(seed),
            57 if b % 2 > 0 => retention::generate(tenant, seed, model),
            50 => retention::generate(tenant, seed, model),
            46 | 47 => self.import(seed, model),
            48 | 49 => imap::copy(seed, model),
            51..=56 => imap::property(kind % 58 - 51, seed, model),
            _ => return self.again(a),
        };
        self.action(command)
    }

    /// A repetition of one of the last commands.
    fn again(&mut self, which: u8) -> Action {
        let back = usize::from(which) % self.actions.len().clamp(1, 20);
        match self.actions.iter().rev().nth(back) {
            Some(action) if action.can_be_repeated() => action.clone(),
            _ => self.action(Command::LimitTenant(LimitTenant {
                tenant: DEFAULT_TENANT,
                limits: Limits::default(),
                max_accounts: None,
            })),
        }
    }

    fn tenant(&mut self, [_, a, b, c, ..]: Seed, model: &Model) -> Command {
        let tenant = TenantId::new(u32::from(a % 4));
        let name = ["default", "other", "third", ""][usize::from(b % 4)].to_owned();
        if c % 3 == 0 {
            let known = model.tenants.get(&tenant).map(|tenant| tenant.name.clone());
            return Command::DeleteTenant(DeleteTenant {
                tenant,
                name: known.unwrap_or(name),
            });
        }
        Command::CreateTenant(CreateTenant {
            tenant,
            name,
            limits: limits(c, 100_000),
            max_accounts: None,
        })
    }

    fn dkim_key(&self, tenant: TenantId, [_, _, _, c, d, e]: Seed) -> Command {
        let (name, selector) = (domain(c % 2), domain(d % 2));
        if e % 2 == 0 {
            return Command::RetireDkimKey(RetireDkimKey {
                tenant,
                name,
                selector,
            });
        }
        let key = DkimKey {
            selector,
            private_key: Bytes::copy_from_slice(&[e; 40]),
            created: self.now(),
        };
        Command::AddDkimKey(AddDkimKey { tenant, name, key })
    }

    fn account(&mut self, tenant: TenantId, address: EmailAddress, mailboxes: usize) -> Command {
        let ids = std::array::from_fn(|_| self.new_id().into());
        let mut mailboxes: Vec<_> = NewMailbox::first(ids).into_iter().take(mailboxes).collect();
        if mailboxes.len() == 5 {
            mailboxes.push(NewMailbox {
                id: self.new_id().into(),
                ..mailboxes[0].clone()
            });
        }
        Command::CreateAccount(CreateAccount {
            tenant,
            account: self.new_id().into(),
            address,
            password: Some(Password::hashed("$argon2id$")),
            limits: Limits::default(),
            mailboxes,
        })
    }

    fn delete_account(&mut self, seed: Seed, model: &Model) -> Command {
        let ((tenant, account), known) = pick_account(seed, model);
        let Some(known) = known else {
            let (address, list_modseq) = (address(0, 1), ModSeq::new(1));
            return Command::DeleteAccount(DeleteAccount {
                tenant,
                account,
                address,
                mailboxes: Vec::new(),
                list_modseq,
            });
        };
        let mailboxes = known
            .mailboxes
            .iter()
            .map(|(id, mailbox)| (*id, mailbox.name.clone()));
        Command::DeleteAccount(DeleteAccount {
            tenant,
            account,
            address: known.address.clone(),
            mailboxes: mailboxes.skip(usize::from(seed[3] > 240)).collect(),
            list_modseq: ModSeq::new(known.list_modseq - u64::from(seed[5] > 220)),
        })
    }

    /// A message, and its octets.
    fn accept(&mut self, tenant: TenantId, [_, _, b, c, d, e]: Seed, model: &Model) -> (Accept, Vec<u8>) {
        let accounts: Vec<_> = model.accounts.keys().map(|(_, account)| *account).collect();
        let recipients = (0..(b % 16).min(3)).map(|number| {
            let route = match c.wrapping_add(number) % 8 {
                6 if d.is_multiple_of(2) => Route::Tenant(TenantId::new(2)),
                6 => Route::Discard,
                7 => Route::Remote(domain(9)),
                pick if accounts.is_empty() => Route::Local(AccountId::from_bytes([pick; 16])),
                pick => Route::Local(accounts[usize::from(pick) % accounts.len()]),
            };
            Addressee {
                address: address(number, 1),
                original: format!("u{number}@d1.test"),
                route,
                options: RecipientOptions {
                    notify: (c % 4 == number).then_some(Notify::Never),
                    original: None,
                },
            }
        });
        let octets = match d {
            251.. => 18 * store::options::MIN_CHUNK_OCTETS,
            250 => 3 * store::options::MIN_CHUNK_OCTETS,
            _ => 100 + 97 * usize::from(d),
        };
        let options = MailOptions {
            utf8: c % 2 == 1,
            hold: (e % 5 == 4).then(|| Hold::parse_for(b"60").unwrap()),
            ..MailOptions::default()
        };
        let message = self.new_id_of(NodeId::new(u16::from(e % 3)));
        let spooled = Spooled {
            tenant,
            message: message.into(),
            reverse_path: ReversePath::Null,
            body: BodyKind::EightBitMime,
            // The runner writes the blob and replaces all but the id, which was another one in old stores.
            blob: BlobRef {
                id: if e % 8 == 0 { self.new_id() } else { message }.into(),
                octets: octets as u64,
                checksum: [0; 32],
                chunks: 1,
            },
            arrival: Arrival::new(self.now()),
            priority: Priority::ALL[usize::from(e % 3)],
            due: options.hold.map_or(self.now(), |hold| hold.due(self.now())),
            options,
            signatures: Bytes::from_static(if e % 2 == 0 { b"" } else { b"DKIM-Signature: x\r\n" }),
            screening: Default::default(),
            recipients: recipients.collect(),
        };
        let sealed = SealedBlob {
            headline: Default::default(),
            blob: spooled.blob.clone(),
            last_chunk: Bytes::new(),
        };
        let accept = Accept::new(spooled, sealed, "/listeners/mx/1", "250 2.0.0 ok");
        (accept, body(d, octets))
    }

    /// A message with the data of one in the spool, which may be of another tenant.
    fn sharing(&mut self, tenant: TenantId, seed: Seed, model: &Model) -> Command {
        let mut spooled = Arc::unwrap_or_clone(self.accept(tenant, seed, model).0.spooled);
        if let Some(other) = nth(model.spool.values(), seed[4]) {
            spooled.blob = other.blob.clone();
        }
        Command::Accept(Accept::sharing(spooled, Default::default(), "/queues/local"))
    }

    fn set_list(&mut self, tenant: TenantId, [_, _, _, c, d, e]: Seed, model: &Model) -> Command {
        let address = address(3 + c % 2, 1);
        let after = MailingList {
            id: self.new_id(),
            name: String::new(),
            policy: PostingPolicy::Members,
            moderators: vec![address.clone()],
            revision: e.into(),
        };
        let before = match d % 4 {
            0 => None,
            1 => Some(after.clone()),
            _ => model.lists.get(&(tenant, address.lookup_key())).cloned(),
        };
        Command::SetList(Box::new(SetList {
            tenant,
            address,
            before,
            after,
        }))
    }

    fn append(&mut self, [_, a, b, c, d, e]: Seed, model: &Model) -> Command {
        let (tenant, message, recipient, known) = pick_recipient(a, b, model);
        let attempt = known.map_or(1, |known| known.attempts + u32::from(c % 16 != 0));
        let local = match known.map(|known| &known.route) {
            Some(Route::Local(account)) if c < 220 => Some((tenant, *account)),
            _ => nth(model.accounts.keys(), c).copied(),
        };
        let (_, account) = local.unwrap_or((tenant, AccountId::from_bytes([c; 16])));
        let known = model.accounts.get(&(tenant, account));
        let mailbox = known
            .and_then(|account| nth(account.mailboxes.keys(), d))
            .copied()
            .filter(|_| e < 240);
        Command::Append(Append {
            tenant,
            message,
            recipient,
            attempt,
            account,
            mailbox: mailbox.unwrap_or(MailboxId::from_bytes([d; 16])),
            prefix: Bytes::from_static(if e % 2 == 0 { b"" } else { b"Return-Path: <>\r\n" }),
            flags: flags(e),
            internal_date: self.now(),
            thread: ThreadId::new(b.into()),
            parsed: Parsed::Whole,
            summary: (e % 3 == 0).then(|| Bytes::from_static(b"summary")),
            accept: None,
        })
    }

    fn settle(&mut self, seed: Seed, model: &Model) -> Action {
        let [_, a, b, c, d, e] = seed;
        let (tenant, message, recipient, known) = pick_recipient(a, b, model);
        let attempts = known.map_or(0, |recipient| recipient.attempts);
        let why = format!("because {c}");
        let settlement = match c % 4 {
            0 => Settlement::Delivered { reply: why },
            1 => Settlement::Bounced { why: why.into() },
            2 => Settlement::Held { why: why.into() },
            _ => {
                let next_due = Timestamp::from_millis(self.now().as_millis() + u64::from(d) * 1000);
                Settlement::Deferred {
                    next_due,
                    why: why.into(),
                }
            }
        };
        let attempt = attempts + u32::from(d % 16 != 0);
        let actor = "/tenants/default/queues/local".to_owned();
        let other = e
            .is_multiple_of(4)
            .then(|| self.accept(TenantId::new(u32::from(d % 4)), seed, model));
        let (accept, body) = other.unzip();
        let settle = Command::Settle(Settle {
            tenant,
            message,
            recipient,
            attempt,
            settlement,
            route: d.is_multiple_of(8).then(|| Route::Remote(domain(8))),
            actor,
            accept,
        });
        self.action_with_body(settle, body)
    }

    fn remove(&mut self, [_, a, b, c, ..]: Seed, model: &Model) -> Command {
        let (tenant, message, recipient, _) = pick_recipient(a, b, model);
        let known = model.spool.get(&message);
        let mut recipients: Vec<_> = known.map_or(vec![recipient], |known| {
            known.recipients.keys().copied().collect()
        });
        if c % 8 == 0 {
            recipients.pop();
        }
        if c % 8 == 1 {
            recipients.pop();
            recipients.push(RecipientNumber::new(77));
        }
        let (why, actor) = ("unwanted".to_owned(), "/shell".to_owned());
        Command::Remove(Remove {
            tenant,
            message,
            recipients,
            why,
            actor,
        })
    }

    fn action(&mut self, command: Command) -> Action {
        self.action_with_body(command, None)
    }

    fn action_with_body(&mut self, command: Command, body: Option<Vec<u8>>) -> Action {
        let id = CommandId::from(self.new_id());
        Action {
            proposal: Proposal::new(id, self.now(), command),
            body,
        }
    }

    fn new_id(&mut self) -> Id {
        self.new_id_of(NodeId::new(0))
    }

    fn new_id_of(&mut self, node: NodeId) -> Id {
        self.ids += 1;
        Id::compose(self.now(), node, self.ids)
    }
}

/// Octets that all are the same or, for some messages, do not compress.
fn body(number: u8, octets: usize) -> Vec<u8> {
    if !number.is_multiple_of(16) {
        return vec![number; octets];
    }
    let mut body = vec![0; octets];
    rand::rngs::SmallRng::seed_from_u64(number.into()).fill(&mut body[..]);
    body
}

/// The same command with a blob that was written.
pub(crate) fn about(mut command: Command, sealed: SealedBlob) -> Command {
    let accept = match &mut command {
        Command::Accept(accept) => accept,
        Command::Settle(Settle {
            accept: Some(accept), ..
        }) => accept,
        other => panic!("{other:?} accepts nothing"),
    };
    let spooled = Arc::unwrap_or_clone(Arc::clone(&accept.spooled));
    *accept = Accept::new(spooled, sealed, &*accept.actor, &*accept.reply);
    command
}
