//! A server whose aliases, groups, web sessions and OpenPGP keys grow with its accounts.

use std::{array, fs, net::Ipv4Addr, time::Duration};

use anyhow::{Context as _, Result};
use message::{AccountId, EmailAddress};
use runtime::{clock::Clock, node::Node as Proposer};
use serde_json::Value;
use store::{
    command::{Batch, Command, CreateAccount, CreateAlias, DEFAULT_TENANT, NewMailbox, Save, SetProfile},
    key::{access::CREDENTIALS, openpgp::OPENPGP_KEYS},
    options::Options,
    record::{
        access::{CredentialKind, Grant, Maker, StoredCredential},
        openpgp::OpenPgpKey,
        people::{Group, Origin, Profile},
        state::Limits,
    },
    store::Store,
};
use testkit::{Home, Http, Node, PASSWORD, pause, until};

use super::{counting::CountingEngine, requests::Request};
use crate::exactly_once::bulk::{phone, provision};

pub(super) const ALICE: &str = "alice@example.org";

const COMMANDS_AT_ONCE: usize = 400;
const LOADING_TIME: Duration = Duration::from_mins(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reads {
    /// Keys, ranges and rows.
    pub(super) store: usize,
    /// Entries that loops over the directory in memory have visited.
    pub(super) snapshot: usize,
}

pub(super) struct Organisation {
    pub(super) node: Node,
    pub(super) administrator: Http,
    pub(super) alice: Http,
    pub(super) phone: Http,
    pub(super) jmap_session: Value,
    /// How many requests were measured. Names of new things contain this number.
    pub(super) serial: usize,
    engine: CountingEngine,
}

impl Organisation {
    pub(super) async fn start(accounts: usize) -> Result<Self> {
        let home = Home::empty(&[])?;
        fs::create_dir(home.data())?;
        let config = home.config()?;
        let engine = CountingEngine::default();
        let store = Store::over(engine.clone(), Options::default())?;
        for name in ["alice", "bob"] {
            angarium::boot::add_account(&config, &store, address(name), PASSWORD).await?;
        }
        fill(&Proposer::new(store.clone(), Clock::system(), &config), accounts).await?;

        let node = Node::start_with(&home, store, Vec::new()).await?;
        let loaded = until(LOADING_TIME, async || {
            Ok(node.run("second-factor show").await.ok())
        });
        loaded.await?.context("the directory is not loaded")?;
        for line in [
            "alias add sales@example.org alice@example.org",
            "alias add all@example.org everybody@example.org alice@example.org",
            "domain add branch.example",
            "account add zoe@branch.example",
            "second-factor require",
        ] {
            node.run(line).await?;
        }

        let alice = node.web()?.basic(ALICE, PASSWORD);
        Ok(Self {
            administrator: node.api("console --role tenant-admin --tenant default").await?,
            jmap_session: alice.get("/.well-known/jmap").await?.expect(200)?,
            alice,
            phone: phone(&node, &provision(&node).await?)?,
            serial: 0,
            engine,
            node,
        })
    }

    /// Counts a change of an account and of an alias together with the request that follows, whichever of them pays for the change.
    pub(super) async fn reads_of(&mut self, request: Request) -> Result<Reads> {
        self.serial += 1;
        let before = self.reads().await?;

        let newcomer = format!("zed{}@example.org", self.serial);
        self.node.run(&format!("account add {newcomer}")).await?;
        self.node
            .run(&format!("alias add z.{newcomer} {newcomer}"))
            .await?;
        Box::pin(request.send(self)).await?;

        let after = self.reads().await?;
        Ok(Reads {
            store: after.store - before.store,
            snapshot: after.snapshot - before.snapshot,
        })
    }

    /// Waits for the work that goes on after an answer.
    async fn reads(&self) -> Result<Reads> {
        let mut store = 0;
        while store != self.engine.reads() {
            store = self.engine.reads();
            pause(Duration::from_millis(10)).await;
        }

        let keeper = self.node.run("actor /directory").await?;
        let snapshot = serde_json::from_value(keeper["state"]["visited"].clone());
        Ok(Reads {
            store,
            snapshot: snapshot.with_context(|| keeper.to_string())?,
        })
    }
}

fn address(name: &str) -> EmailAddress {
    EmailAddress::parse_utf8(&format!("{name}@example.org")).unwrap()
}

async fn fill(proposer: &Proposer, accounts: usize) -> Result<()> {
    let group = Profile {
        group: Some(Group::default()),
        ..Profile::default()
    };
    let everybody = proposer.ids.id();
    let mut commands = Vec::from(create(proposer, everybody, "everybody", group.clone()));

    for number in 0..accounts {
        let id = proposer.ids.id();
        let name = format!("user{number:05}");
        let profile = Profile {
            name: if number == 1500 {
                "Zelda Fitzgerald"
            } else {
                "Pat Miller"
            }
            .to_owned(),
            groups: [everybody].into(),
            origin: Some(Origin {
                source: "scim".to_owned(),
                key: format!("external-{number}"),
                user_name: Some(name.clone()),
                ..Origin::default()
            }),
            ..Profile::default()
        };
        commands.extend(create(proposer, id, &name, profile));
        if number % 5 == 0 {
            commands.extend(belongings(proposer, id, &name)?);
        }
        if number % 100 == 0 {
            commands.extend(create(
                proposer,
                proposer.ids.id(),
                &format!("work{number:05}"),
                group.clone(),
            ));
        }
    }

    for batch in commands.chunks(COMMANDS_AT_ONCE) {
        proposer.propose(Command::Batch(Batch(batch.to_vec()))).await?;
    }
    Ok(())
}

fn create(proposer: &Proposer, account: AccountId, name: &str, profile: Profile) -> [Command; 2] {
    // Further mailboxes would only make the test slower.
    let mut mailboxes = NewMailbox::first(array::from_fn(|_| proposer.ids.id()));
    mailboxes.truncate(1);
    [
        Command::CreateAccount(CreateAccount {
            tenant: DEFAULT_TENANT,
            account,
            address: address(name),
            password: None,
            limits: Limits::default(),
            mailboxes,
        }),
        Command::SetProfile(Box::new(SetProfile {
            tenant: DEFAULT_TENANT,
            account,
            before: Profile::default(),
            after: profile,
        })),
    ]
}

/// An alias, a web session and an OpenPGP key.
fn belongings(proposer: &Proposer, account: AccountId, name: &str) -> Result<[Command; 3]> {
    let now = proposer.clock.timestamp();
    let alias = CreateAlias {
        tenant: DEFAULT_TENANT,
        address: address(&name.replace("user", "desk")),
        targets: vec![address(name)],
    };
    let session = StoredCredential {
        hash: [0; 32],
        name: name.to_owned(),
        kind: CredentialKind::Session {
            password: None,
            peer: Ipv4Addr::LOCALHOST.into(),
            client: String::new(),
        },
        grant: Grant::Owner(DEFAULT_TENANT, account),
        maker: Maker::Account(DEFAULT_TENANT, account),
        created: now,
        expires: None,
        last_used: None,
    };
    let key = OpenPgpKey {
        account,
        address: address(name),
        fingerprint: name.to_owned(),
        published: now,
        packets: vec![0_u8].into(),
    };
    Ok([
        Command::CreateAlias(alias),
        Command::Save(Save::new(&CREDENTIALS, DEFAULT_TENANT, name, &session)?),
        Command::Save(Save::new(&OPENPGP_KEYS, DEFAULT_TENANT, name, &key)?),
    ])
}
