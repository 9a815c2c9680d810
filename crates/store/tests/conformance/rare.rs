//! Orders of commands that are too rare to be left to chance.

use message::id::Id;
use store::{
    command::{Command, Offload},
    record::{
        blob::BlobRow,
        bucket::{ObjectName, StoredObject},
    },
};

use crate::{
    generator::{ACCEPT_LARGE_MESSAGE, REMOVE_MESSAGE},
    memory,
    run::Runner,
};

#[test]
fn a_large_message_is_deleted_while_its_object_is_replaced() {
    let mut runner = Runner::new(memory());
    runner.run(&[ACCEPT_LARGE_MESSAGE]);
    let (tenant, blob) = runner.model.blobs.values().next().unwrap();
    let [old, new] = [1, 2].map(|number| StoredObject {
        name: ObjectName {
            tenant: *tenant,
            blob: blob.id,
            first: 0,
            upload: Id::from_bytes([number; 16]),
        },
        octets: 100,
        checksum: [number; 32],
        blob: BlobRow::new(blob, 1),
    });

    runner.propose(Command::Offload(Offload::Begin(old.name)));
    runner.propose(Command::Offload(Offload::Finish(old)));
    runner.propose(Command::Offload(Offload::Begin(new.name)));
    runner.run(&[REMOVE_MESSAGE]);
    runner.propose(Command::Offload(Offload::Replace(new)));
    runner.check();

    runner.reap_everything();
    assert_eq!(runner.model.bucket.unused.len(), 2);
}
