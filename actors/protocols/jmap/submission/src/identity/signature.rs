//! The organisation's signature in identities. It is filled in when they are read, and never stored: so it follows the template
//! and the profile, and a person's own signature comes back when the template is removed.

use jmap::JmapError;
use jmap_server::{JmapCall, Result};
use message::EmailAddress;
use serde_json::Value;
use store::store::Store;
use tenancy::organisation::signature::OrganisationSignature;

use super::read_stored;
use crate::listed::{put, text};

const TEXT: &str = "textSignature";
const HTML: &str = "htmlSignature";

fn has_signature(identity: &Value) -> bool {
    !text(identity, TEXT).is_empty() || !text(identity, HTML).is_empty()
}

/// Fills the organisation's signature into the identities to which it applies. Blocks.
pub(super) fn fill_in(call: &JmapCall, store: &Store, identities: &mut [Value]) -> Result<()> {
    let view = store.snapshot();
    let Some(organisation) = OrganisationSignature::read(&view, call.tenant, call.account)? else {
        return Ok(());
    };

    for identity in identities {
        if organisation.allows_own() && has_signature(identity) {
            continue;
        }
        if let Ok(from) = EmailAddress::parse_utf8(text(identity, "email"))
            && let Some(signature) = organisation.for_address(&call.directory(), &from)
        {
            put(identity, TEXT, signature.text);
            put(identity, HTML, signature.html);
        }
    }
    Ok(())
}

/// Removes the organisation's signature from an identity before it is stored, because a client may send that signature back.
/// Blocks.
pub(super) fn take_out(call: &JmapCall, store: &Store, mut identity: Value) -> Result<Value> {
    let view = store.snapshot();
    let Some(organisation) = OrganisationSignature::read(&view, call.tenant, call.account)? else {
        return Ok(identity);
    };
    let Ok(from) = EmailAddress::parse_utf8(text(&identity, "email")) else {
        return Ok(identity);
    };
    let Some(signature) = organisation.for_address(&call.directory(), &from) else {
        return Ok(identity);
    };

    for (property, prescribed) in [(TEXT, signature.text), (HTML, signature.html)] {
        if text(&identity, property) == prescribed {
            put(&mut identity, property, "");
        }
    }
    if organisation.allows_own() {
        return Ok(identity);
    }
    if has_signature(&identity) {
        return Err(JmapError::forbidden("your organisation sets the signature of this address").into());
    }

    let stored = read_stored(call, store)?.1;
    if let Some(own) = stored.iter().find(|own| text(own, "id") == text(&identity, "id")) {
        put(&mut identity, TEXT, text(own, TEXT));
        put(&mut identity, HTML, text(own, HTML));
    }
    Ok(identity)
}
