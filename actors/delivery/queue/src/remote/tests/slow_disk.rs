//! A queue that dies while the store is behind.

use fixture::bad_disk::BadDisk;
use store::{key::once, options::Options};

use super::*;

const MESSAGES: usize = 8;

#[tokio::test]
async fn mail_whose_result_waits_for_the_disk_is_not_sent_again() {
    let disk = BadDisk::default();
    let mut test = Test::new(|_, line| usual(line)).await;
    test.fixture = Fixture::over(Store::over(disk.clone(), Options::default()).unwrap()).await;
    test.pool = ConnectionPool::new(test.fixture.node.clone());
    test.changes = test.fixture.store.changes();
    for _ in 0..MESSAGES {
        test.accept(&["a"]).await;
    }

    // The committer is stuck in a read, so all results wait behind it.
    let command = test.fixture.ids.id();
    let mut reads = disk.block_reads_of(once::result(command));
    let _outcome = test.fixture.store.outcome(command);
    let stuck = timeout(DEADLINE, reads.recv()).await.unwrap();

    let (running, queues, scheduler) = test.scheduler().await;
    for _ in 0..MESSAGES {
        while !test.line().await.ends_with(" .") {}
    }
    running.kill("/remote/example.net").unwrap();
    while queues.count() > 0 {
        tokio::task::yield_now().await;
    }

    // Gives the next queue the chance to send too early. The test passes however slow that is.
    let due = scheduler::Msg::Due(domain(), test.fixture.clock.timestamp());
    scheduler.cast(due).unwrap();
    tokio::time::sleep(Duration::from_millis(300)).await;
    drop((reads, stuck));
    for _ in 0..MESSAGES {
        test.until(is_done).await;
    }
    running.drain(Instant::now() + DEADLINE).await.unwrap();

    let mut repeated = 0;
    while let Ok(line) = test.lines.try_recv() {
        repeated += usize::from(line.ends_with(" ."));
    }
    // The reply to the last message may not have been read.
    assert!(repeated <= 1, "{repeated} messages were sent again");
}
