//! Replies that are sent in several parts.

use bytes::Bytes;
use message::Tick;
use pop3::{MessagePart, Pop3Event};

use crate::peer::{Pop3Peer, settings};

fn logged_in(messages: Vec<Vec<u8>>) -> Pop3Peer {
    let mut peer = Pop3Peer::new(settings(), messages);
    peer.receive(b"USER ada@example.org\r\nPASS secret\r\n");
    peer.output.clear();
    peer
}

#[test]
fn long_listings_are_sent_in_parts() {
    let mut peer = logged_in(vec![b"x".to_vec(); 20_000]);
    peer.receive(b"DELE 1\r\nDELE 10000\r\n");
    peer.output.clear();
    peer.server.receive(&Bytes::from_static(b"UIDL\r\n"), Tick::ZERO);
    let (mut parts, mut listing) = (1, peer.server.output());
    while peer.server.has_more() {
        peer.server.continue_reply(Tick::ZERO);
        let part = peer.server.output();
        assert!(part.len() < 200_000);
        listing.extend_from_slice(&part);
        parts += 1;
    }
    let listing = String::from_utf8(listing).unwrap();
    assert_eq!((parts, listing.lines().count()), (5, 20_000));
    assert!(
        listing.contains("\r\n2 1700000000.20\r\n") && listing.ends_with("20000 1700000000.200000\r\n.\r\n")
    );
}

/// A client must not take a part of a message for the whole.
#[test]
fn an_interrupted_message_closes_the_connection() {
    let part = || {
        Some(MessagePart {
            octets: Bytes::from_static(b"Subject: "),
            is_last: false,
        })
    };
    let mut peer = logged_in(vec![b"x".to_vec()]);
    let retrieve = Bytes::from_static(b"RETR 1\r\n");
    peer.server.receive(&retrieve, Tick::ZERO);
    assert!(matches!(
        peer.server.poll(),
        Some(Pop3Event::Retrieve { uid: 10, part: 0 })
    ));
    peer.server.answer_message(None);
    assert_eq!(
        peer.server.output(),
        b"-ERR [SYS/TEMP] this message cannot be read now\r\n"
    );

    peer.server.receive(&retrieve, Tick::ZERO);
    peer.server.answer_message(part());
    let mut crashed = peer.server.clone().recover(false);
    let mut shut_down = peer.server.clone();
    shut_down.shut_down("shutting down");
    peer.server.answer_message(None);
    for server in [&mut peer.server, &mut crashed, &mut shut_down] {
        assert!(server.has_ended());
        assert_eq!(server.output(), b"+OK 1 octets\r\nSubject: ");
    }
}
