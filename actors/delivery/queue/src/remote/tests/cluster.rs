//! The queue of a domain on the leader of a cluster.

use runtime::clock::Clock;

use super::*;
use crate::schedule::{is_wait_running, read_due_recipients_in_snapshot};

#[tokio::test]
async fn a_leader_without_a_lease_does_not_send_the_final_dot() {
    let mut test = Test::new(|_, line| usual(line)).await;
    let [(node, cluster)] = test.fixture.members();
    test.fixture.node = node;
    let message = test.accept(&["a"]).await;
    cluster.set_leading(Some(1));
    cluster.has_contact.send_replace(false);
    let _queue = test.queue();
    let mut checks = cluster.lease_checks.subscribe();
    timeout(DEADLINE, checks.wait_for(|checks| *checks > 0))
        .await
        .unwrap()
        .unwrap();
    cluster.set_leading(None);
    test.fixture.finish_sending().await;

    cluster.has_contact.send_replace(true);
    cluster.set_leading(Some(3));
    test.until(is_done).await;
    test.assert_settled(message, &["Delivered"]);
    let lines = std::iter::from_fn(|| test.lines.try_recv().ok());
    assert_eq!(Vec::from_iter(lines.filter(|line| line.ends_with(" ."))), ["1 ."]);
}

#[tokio::test]
async fn a_handover_waits_for_the_reply_to_the_final_dot() {
    let mut test = Test::new(|_, line| if line == "." { Some("") } else { usual(line) }).await;
    let [(node, cluster)] = test.fixture.members();
    test.fixture.node = node;
    test.accept(&["a"]).await;
    cluster.set_leading(Some(1));
    let _queue = test.queue();
    while test.line().await != "0 ." {}
    cluster.set_leading(None);
    assert!(
        timeout(Duration::ZERO, test.fixture.finish_sending())
            .await
            .is_err()
    );
}

#[tokio::test]
async fn the_mail_of_all_members_is_read_in_turn() {
    let mut test = Test::new(|_, line| usual(line)).await;
    for (node, _) in test.fixture.members::<3>() {
        test.fixture.node = node;
        for _ in 0..3 {
            test.accept(&["a"]).await;
        }
    }
    let mut cursor = due_cursor_since(&test.fixture, DEFAULT_TENANT, &domain(), Timestamp::EPOCH);
    let (view, now) = (test.fixture.store.snapshot(), test.fixture.clock.timestamp());
    let mut read = |limit| {
        let (rows, _) = cursor.read(&view, now, limit).unwrap();
        Vec::from_iter(rows.iter().map(|row| row.message.id().node().get()))
    };
    assert_eq!([read(2), read(2), read(2)], [[3, 3], [1, 1], [2, 2]]);
    assert_eq!(read(READ_PAGE_SIZE), [3, 1, 2]);
}

#[tokio::test]
async fn mail_from_a_node_whose_clock_has_jumped_is_due() {
    let fixture = Fixture::new().await;
    let now = fixture.clock.timestamp();
    let later = now + Duration::from_secs(3600);
    fixture.accept(fixture.account, now, later).await;
    let misdated = fixture.accept(fixture.account, later, later).await;
    let (view, time) = (fixture.store.snapshot(), QueueTime::certain(now));
    let page = read_due_recipients_in_snapshot(
        &view,
        true,
        &fixture.config,
        DEFAULT_TENANT,
        &Destination::Local,
        time,
        1,
    )
    .unwrap();
    assert_eq!((page.rows[0].message, page.more), (misdated.message, false));
}

#[test]
fn a_message_stays_held_back_if_the_clock_of_its_node_is_ahead() {
    let (now, hour) = (Clock::system().timestamp(), Duration::from_secs(3600));
    let arrived = now + Duration::from_secs(30);
    assert!(is_wait_running(arrived, arrived + hour, now));
    assert!(!is_wait_running(arrived, arrived, now));
    assert!(!is_wait_running(now + hour, now + 2 * hour, now));
}
