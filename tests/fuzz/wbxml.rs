//! The requests of ActiveSync: what is read is written and read again as the same, and a query names only a harmless device.

use activesync::{Element, SyncOptions, SyncState, query::CommandQuery, wbxml};
use base64ct::{Base64, Encoding as _};
use bytes::Bytes;

use crate::corpus::fuzz;

#[test]
fn wbxml() {
    fuzz("wbxml", |octets, _| {
        if let Some(query) = CommandQuery::parse(&[(&*Base64::encode_string(octets), "")]) {
            assert!(query.device.len() <= 64 && !query.device.contains(['/', ' ', '\n']));
        }
        if let Ok(root) = wbxml::decode(&Bytes::copy_from_slice(octets)) {
            assert_eq!(wbxml::decode(&wbxml::encode(&root).into()).as_ref(), Ok(&root));
            check(&root, 1);
        }
    });
}

fn check(element: &Element, depth: usize) {
    assert!(depth <= wbxml::MAX_DEPTH);
    assert_eq!(SyncState::open(element.text(), &[0; 32]), None);
    let state = SyncState {
        options: SyncOptions::parse(element),
        ..SyncState::default()
    };
    let opened = SyncState::open(&state.seal(&[1; 32]), &[1; 32]).expect("its own key");
    assert_eq!(opened.seal(&[1; 32]), state.seal(&[1; 32]));
    state.options.text_body(element.text());
    element
        .children()
        .iter()
        .for_each(|child| check(child, depth + 1));
}
