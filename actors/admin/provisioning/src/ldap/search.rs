//! Searches that get all of a large answer, or say that they have not.

use config::DirectoryConfig;
use ldap3::{
    Ldap, LdapError, Scope, SearchEntry,
    adapters::{Adapter, EntriesOnly, PagedResults},
};

use super::attributes::LdapObject;

/// The page size of a search. Active Directory allows 1,000, and OpenLDAP 500 unless it is configured otherwise.
const PAGE: i32 = 500;
/// The most objects that one search may return.
const MAX_OBJECTS: usize = 1_000_000;
/// The LDAP result codes timeLimitExceeded, sizeLimitExceeded and adminLimitExceeded. RFC 4511 §A.2
const LIMITS: [u32; 3] = [3, 4, 11];

/// The objects below the base, and the limit that has ended the search early, if one has.
pub(super) async fn search(
    ldap: &mut Ldap,
    config: &DirectoryConfig,
    filter: &str,
    attributes: &[&str],
) -> Result<(Vec<LdapObject>, Option<String>), String> {
    let base = config.base.as_deref().unwrap_or_default();
    let failed = |why: LdapError| format!("the search for {filter:.200} below {base} has failed: {why}");
    let attributes = Vec::from_iter(attributes.iter().map(|name| (*name).to_owned()));
    let adapters: Vec<Box<dyn Adapter<String, Vec<String>>>> =
        vec![Box::new(EntriesOnly::new()), Box::new(PagedResults::new(PAGE))];

    let begun = ldap.with_timeout(config.timeout).streaming_search_with(
        adapters,
        base,
        Scope::Subtree,
        filter,
        attributes,
    );
    let (mut stream, mut objects) = (begun.await.map_err(failed)?, Vec::new());
    while let Some(entry) = stream.next().await.map_err(failed)? {
        if objects.len() == MAX_OBJECTS {
            return Err(format!(
                "the search for {filter:.200} finds more than {MAX_OBJECTS} entries"
            ));
        }
        objects.push(LdapObject::of(SearchEntry::construct(entry)));
    }

    let result = stream.finish().await;
    let limit = if LIMITS.contains(&result.rc) {
        Some(format!(
            "the server has ended a search after {} entries (result {}); raise its limit for bind_dn",
            objects.len(),
            result.rc
        ))
    } else {
        result.success().map_err(failed)?;
        None
    };

    for object in &mut objects {
        read_all_members(ldap, config, object).await.map_err(failed)?;
    }
    Ok((objects, limit))
}

/// Reads the remaining members of a large group. Active Directory sends 1,500 members at a time, as `member;range=0-1499`. MS-ADTS
/// §3.1.1.3.1.3.3
async fn read_all_members(
    ldap: &mut Ldap,
    config: &DirectoryConfig,
    group: &mut LdapObject,
) -> Result<(), LdapError> {
    let mut read = 0;
    while let Some(next) = group
        .join_range()
        .filter(|next| (read + 1..MAX_OBJECTS).contains(next))
    {
        read = next;
        let wanted = [format!("member;range={next}-*")];
        let found =
            ldap.with_timeout(config.timeout)
                .search(&group.name, Scope::Base, "(objectClass=*)", wanted);
        for entry in found.await?.success()?.0 {
            group
                .values
                .extend(LdapObject::of(SearchEntry::construct(entry)).values);
        }
    }
    Ok(())
}
