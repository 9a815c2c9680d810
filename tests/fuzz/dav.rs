//! The bodies, URLs and header fields of WebDAV: what is written is read again as the same, and nothing leads outside its resource.

use dav::{
    condition::IfHeader,
    headers::{self, ByteRange},
    path,
    push::PushRegistration,
    report::ReportRequest,
    request::{LockInfo, WantedProperties, access_entries, updates},
    xml::Xml,
};

use crate::corpus::fuzz;

#[test]
fn dav() {
    fuzz("dav", |octets, _| {
        if let Ok(root) = Xml::parse(octets) {
            check_body(&root);
        }
        for line in String::from_utf8_lossy(octets).lines() {
            check_field(line);
        }
    });
}

fn check_body(root: &Xml) {
    // Writing replaces characters that XML does not allow, so the second pass is compared with the first.
    let written = root.document();
    let again = Xml::parse(written.as_bytes()).expect("a written document is well-formed");
    assert_eq!(again.document(), written);
    assert!(
        !written.contains(|c| c < ' ' && c != '\n' && c != '\t'),
        "{written:?}"
    );
    for update in updates(&again).into_iter().flatten() {
        let stored = update.property.fragment();
        assert_eq!(Xml::from_fragment(&stored), Some(update.property));
    }
    drop(ReportRequest::parse(root));
    drop(WantedProperties::of_propfind(Some(root)));
    drop((
        LockInfo::parse(root),
        access_entries(root),
        PushRegistration::parse(root),
    ));
}

fn check_field(value: &str) {
    if let Ok(names) = path::segments(value) {
        assert!(names.iter().all(|name| !["", ".", ".."].contains(&name.as_str())));
        let url: String = names.iter().map(|name| path::encode(name) + "/").collect();
        assert_eq!(path::segments(&url), Ok(names));
    }
    if let ByteRange::Part(part) = headers::range(Some(value), 1000) {
        assert!(part.start < part.end && part.end <= 1000, "{part:?}");
    }
    if let Ok(field) = IfHeader::parse(value) {
        assert!(field.tokens().all(|token| value.contains(&format!("<{token}>"))));
    }
    assert!((1..=60).contains(&headers::timeout(Some(value), 60)));
    let _ = headers::parse_date(Some(value));
}
