//! What the tests of both reporters share.

use std::sync::Arc;

use config::{Config, Profile};
use directory::DirectorySnapshot;
use dkim::{Algorithm, SigningKey};
use fixture::Fixture;
use store::{
    apply::Change,
    command::{AddDkimKey, Spooled},
    feed::Feed,
    record::directory::DkimKey,
};

use super::*;

pub(super) async fn reporter<K>(kind: K, dns: std::net::SocketAddr) -> (Fixture, Config, Args<K>) {
    let fixture = Fixture::new().await;
    let key = DkimKey {
        selector: "s".parse().unwrap(),
        private_key: SigningKey::generate(Algorithm::Ed25519).unwrap().into(),
        created: Timestamp::EPOCH,
    };
    let (tenant, name) = (DEFAULT_TENANT, "example.org".parse().unwrap());
    let key = Command::AddDkimKey(AddDkimKey { tenant, name, key });
    fixture.propose(key).await.unwrap();
    let mut config = Config::of(Profile::Development);
    config.server.hostname = "mail.example.org".parse().unwrap();
    config.outbound.dns = vec![dns];
    let args = Args {
        kind,
        node: fixture.node.clone(),
        directory: DirectorySnapshot::read(&fixture.store.snapshot(), &config).into(),
        pool: ConnectionPool::new(fixture.node.clone()),
    };
    (fixture, config, args)
}

/// Lets the reporter work. Returns the first mail that it queues, with its text.
pub(super) async fn first_report(
    fixture: &Fixture,
    config: &Config,
    args: &Args<impl ReportKind>,
) -> (Arc<Spooled>, String) {
    let mut changes = fixture.store.changes();
    args.save_counts_and_send_reports(config, "/test").await.unwrap();
    let queued = store::read::spool::tenants(&fixture.store.snapshot()).unwrap();
    assert!(!queued.is_empty(), "no report was queued");
    let report = loop {
        let Some(Feed::Committed(group)) = changes.next().await else {
            panic!("the feed has ended");
        };
        let mut changes = group.iter().flat_map(|committed| &committed.changes);
        if let Some(Change::Accepted(report)) = changes.next() {
            break report.clone();
        }
    };
    let text = fixture
        .store
        .blob_reader(report.tenant, &report.blob)
        .whole(1 << 20)
        .unwrap();
    let text = String::from_utf8(text.to_vec()).unwrap();
    (report, text)
}
