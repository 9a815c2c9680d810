//! Creates, changes and deletes masked addresses, for the operations and for JMAP. Each change is written to the audit log.

use invariant::Invariant;
use message::{AccountId, DomainName, EmailAddress, TenantId, address::is_unfit};
use operation_schema::Problem;
use runtime::{
    admin::{AdminContext, Call, Changed, Notes},
    node::Node,
};
use store::{
    apply::Rejected,
    command::{Batch, Command, Save},
    key::masks::{MASK_OWNERS, MASKS, MASKS_MADE},
    propose::ProposeError,
    read::outbound::saved,
    record::{
        masks::{Mask, MaskOwner, MaskSettings, MaskState, MasksMade},
        organisation::SelfService,
        tenant::Status,
    },
    view::View,
};

use super::{find, id, of_account, record_name, site_host};
use crate::{account_lookup::FoundAccount, argument, current_snapshot};

/// The most masked addresses that an account may have if its tier sets no limit.
const DEFAULT_MAX_MASKS: u32 = 1000;
/// The most masked addresses that an account may ever create, including deleted ones. Each leaves a permanent record, so the total
/// must be bounded.
const MAX_MASKS_EVER: u32 = 100_000;
/// The longest prefix that a request may give for a masked address. Fastmail has the same limit.
const MAX_PREFIX_BYTES: usize = 64;
/// The prefix of a new masked address is cut to this many bytes, so that the local part stays within 64 bytes with its random code
/// and a `+tag`.
const TRUNCATED_PREFIX_BYTES: usize = 32;
/// The most bytes in each of the site, the description and the URL of a masked address.
pub const MAX_TEXT_BYTES: usize = 500;
/// The most attempts to commit a change of masked addresses. An attempt fails only because a concurrent change has succeeded.
const MAX_COMMIT_ATTEMPTS: usize = 100;

/// The field name that a [`Problem`] carries when an account has reached its limit of masked addresses.
pub const OVER_LIMIT: &str = "limit";

/// A change of some settings of a masked address. A field that is `None` stays as it is.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct MaskPatch {
    /// Whether the masked address accepts mail.
    pub state: Option<MaskState>,
    /// The web site that was given the masked address.
    pub site: Option<String>,
    /// The owner's note on what the masked address is for.
    pub description: Option<String>,
    /// A link to the masked address's entry in a password manager.
    pub url: Option<String>,
}

impl MaskPatch {
    fn applied_to(&self, old: &MaskSettings) -> Result<MaskSettings, Problem> {
        Ok(MaskSettings {
            state: self.state.unwrap_or(old.state),
            site: validate_text("for", shortened_url(self.site.as_ref().unwrap_or(&old.site)))?,
            description: validate_text(
                "description",
                self.description.as_ref().unwrap_or(&old.description),
            )?,
            url: validate_text("url", self.url.as_ref().unwrap_or(&old.url))?,
        })
    }
}

/// Removes the query and fragment from a URL. On a login page these are often long, and may contain a token. The path is removed
/// too if the URL would exceed [`MAX_TEXT_BYTES`]. Text that is not a URL is returned unchanged.
#[must_use]
pub fn shortened_url(text: &str) -> &str {
    let url = text
        .split(['?', '#'])
        .next()
        .expect_or(text, "a split has a first piece");
    let host_start = match url.find("://") {
        Some(scheme_end) => scheme_end + "://".len(),
        None if site_host(url).is_some() => 0,
        None => return text,
    };
    if url.len() <= MAX_TEXT_BYTES {
        return url;
    }

    let path_start = url.match_indices('/').find(|(at, _)| *at >= host_start);
    path_start.and_then(|(at, _)| url.get(..at)).unwrap_or(url)
}

fn validate_text(field: &str, text: &str) -> Result<String, Problem> {
    if text.len() > MAX_TEXT_BYTES || text.contains(is_unfit) {
        let error = format!("the text must be one line of at most {MAX_TEXT_BYTES} bytes");
        return Err(Problem::usage(error).in_field(field));
    }
    Ok(text.trim().to_owned())
}

/// Creates a masked address, in the account's domain unless another domain is given.
pub async fn add(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
    patch: &MaskPatch,
    prefix: Option<&str>,
    domain: Option<&DomainName>,
) -> Result<Changed<Mask>, Problem> {
    let &FoundAccount {
        tenant, id: owner, ..
    } = account;
    // All nodes must support masked addresses, because an older node would deliver their mail to the domain's catch-all.
    crate::require_level(context, crate::SELF_SERVICE_FORMAT_LEVEL).await?;
    let directory = current_snapshot(context).await?;
    directory.require_allowed(tenant, SelfService::Masks)?;
    if directory.status(tenant) != Status::Active {
        return Err(Problem::not_allowed(
            "nothing can be added while the organisation is restricted",
        ));
    }
    if directory.group(owner).is_some() {
        return Err(Problem::failed("a group cannot have masked addresses"));
    }
    let domain = domain.or(account.record.address.domain().name());
    let Some(domain) = domain.filter(|domain| directory.tenant_of_domain(domain) == Some(tenant)) else {
        return Err(Problem::not_found("the account's tenant has no such domain").in_field("domain"));
    };

    let settings = patch.applied_to(&MaskSettings::default())?;
    let mut prefix = choose_prefix(prefix, &settings.site)?;
    prefix.truncate(TRUNCATED_PREFIX_BYTES);
    let mask = Mask {
        address: message::mask::address(&prefix, rand::random(), domain)?,
        settings,
        created: context.clock.timestamp(),
        created_by: call.caller.name.clone(),
        messages: 0,
        senders: Vec::new(),
    };

    let config = context.config();
    let tier = config.tier_of(directory.plan(tenant).and_then(|plan| plan.tier.as_deref()));
    let limit = tier
        .map(|tier| tier.masks)
        .filter(|limit| *limit > 0)
        .unwrap_or(DEFAULT_MAX_MASKS);
    // Check the account's limit of masked addresses now, although the commit checks it again, so that a dry run reports the error,
    // too.
    context
        .read(move |store| check_mask_limit(&store.snapshot(), tenant, owner, limit))
        .await?;

    let change = call
        .change(format!(
            "add the masked address {} for {}",
            mask.address, account.record.address
        ))
        .with("mask", mask.address.to_string())
        .undone_by(command_line("block", account, &mask.address));
    let node = context.node.clone();
    let work = async move {
        let new = mask.clone();
        commit_with_retries(&node, move |view| {
            prepare_creation(view, tenant, owner, &new, limit)
        })
        .await?;
        Ok(mask)
    };
    change.make(context, work).await
}

/// The prefix of a new masked address: the given prefix, or else the name of the site, or else `mail`.
fn choose_prefix(given: Option<&str>, site: &str) -> Result<String, Problem> {
    if let Some(given) = given.filter(|given| !given.is_empty()) {
        if !is_valid_prefix(given) {
            let error = format!("a prefix has at most {MAX_PREFIX_BYTES} of the characters a-z, 0-9 and _");
            return Err(Problem::usage(error).in_field("prefix"));
        }
        return Ok(given.to_ascii_lowercase());
    }

    let name = site_host(site).and_then(|host| plain_site_name(&host));
    Ok(name
        .filter(|name| is_valid_prefix(name))
        .unwrap_or_else(|| "mail".to_owned()))
}

/// The name of a site without accents and hyphens: `bucher` for `www.bücher.example`.
fn plain_site_name(host: &DomainName) -> Option<String> {
    let label = DomainName::parse(spam_signals::site_label(host.as_str()).as_bytes()).ok()?;
    let name = label.shown().to_string();
    // The site's name is still in Punycode if its Unicode form could be mistaken for another name. Punycode would make an unreadable
    // prefix for the new address.
    if name.starts_with("xn--") {
        return None;
    }

    let folded = search::fold(&name);
    Some(search::without_accents(&folded).to_lowercase().replace('-', ""))
}

fn is_valid_prefix(text: &str) -> bool {
    (1..=MAX_PREFIX_BYTES).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

fn check_mask_limit(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    limit: u32,
) -> Result<Option<MasksMade>, Problem> {
    let record = saved(view, &MASKS_MADE, tenant, &account.to_string())?;
    let made = record.as_ref().map_or(0, |made| made.0);
    if made >= MAX_MASKS_EVER {
        let error = format!("an account can make {MAX_MASKS_EVER} masked addresses, deleted ones included");
        return Err(Problem::failed(error).in_field(OVER_LIMIT));
    }
    if made >= limit && of_account(view, tenant, account)?.len() >= limit as usize {
        let error = format!("this account may have {limit} masked addresses: delete one first");
        return Err(Problem::failed(error).in_field(OVER_LIMIT));
    }
    Ok(record)
}

fn prepare_creation(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    mask: &Mask,
    limit: u32,
) -> Result<Vec<Save>, Problem> {
    let before = check_mask_limit(view, tenant, account, limit)?;
    let made = MasksMade(before.as_ref().map_or(0, |made| made.0) + 1);
    let id = id(&mask.address);
    Ok(vec![
        // The account's count of masked addresses is written only if it is unchanged since it was read. So if two concurrent
        // requests have both passed the limit check, only one succeeds.
        Save::new(&MASKS_MADE, tenant, &account.to_string(), &made)?.replacing(before.as_ref())?,
        Save::new(&MASK_OWNERS, tenant, &id, &MaskOwner(account))?.replacing::<MaskOwner>(None)?,
        Save::new(&MASKS, tenant, &record_name(account, &id), mask)?,
    ])
}

/// Reads one masked address of an account by its [`id`], and fails if there is no such masked address.
pub async fn require(context: &AdminContext, account: &FoundAccount, id: &str) -> Result<Mask, Problem> {
    let &FoundAccount {
        tenant, id: owner, ..
    } = account;
    let id = id.to_owned();
    let found = context.read(move |store| find(&store.snapshot(), tenant, owner, &id));
    found.await?.ok_or_else(not_found)
}

fn not_found() -> Problem {
    Problem::not_found("the account has no such masked address")
}

/// Changes the settings of a masked address.
pub async fn update(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
    id: &str,
    patch: MaskPatch,
) -> Result<Changed, Problem> {
    let &FoundAccount {
        tenant, id: owner, ..
    } = account;
    let Mask {
        address,
        settings: old,
        ..
    } = require(context, account, id).await?;
    let new = patch.applied_to(&old)?;
    if new == old {
        return Ok(Changed {
            receipt: None,
            answer: Some(Notes::default()),
        });
    }

    let change = if new.state.is_blocked() == old.state.is_blocked() {
        let set = command_line("set", account, &address);
        let undo = format!(
            "{set} --for {} --description {}",
            argument(&old.site),
            argument(&old.description)
        );
        call.change(format!("change the masked address {address}"))
            .undone_by(undo)
    } else if new.state.is_blocked() {
        call.change(format!("block the masked address {address}"))
            .undone_by(command_line("unblock", account, &address))
    } else {
        call.change(format!("unblock the masked address {address}"))
            .undone_by(command_line("block", account, &address))
    };

    let node = context.node.clone();
    let id = id.to_owned();
    let work = async move {
        commit_with_retries(&node, move |view| {
            let old = find(view, tenant, owner, &id)?.ok_or_else(not_found)?;
            let new = Mask {
                settings: patch.applied_to(&old.settings)?,
                ..old.clone()
            };
            Ok(vec![
                Save::new(&MASKS, tenant, &record_name(owner, &id), &new)?.replacing(Some(&old))?,
            ])
        })
        .await?;
        Ok(Notes::default())
    };
    change.make(context, work).await
}

/// Deletes a masked address permanently. Its address is never given out again.
pub async fn delete(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
    id: &str,
) -> Result<Changed, Problem> {
    let mask = require(context, account, id).await?;
    let change = call.change(format!("delete the masked address {}", mask.address));
    let delete = Save::delete(&MASKS, account.tenant, &record_name(account.id, id));
    crate::make(change, context, Command::Save(delete)).await
}

fn command_line(verb: &str, account: &FoundAccount, mask: &EmailAddress) -> String {
    format!(
        "mask {verb} {} {}",
        argument(&account.record.address),
        argument(mask)
    )
}

/// Commits the writes that `prepare` returns, in one batch. If a record was changed meanwhile, calls `prepare` again and retries.
pub(super) async fn commit_with_retries(
    node: &Node,
    prepare: impl Fn(&View) -> Result<Vec<Save>, Problem> + Clone + Send + Sync + 'static,
) -> Result<(), Problem> {
    for _ in 0..MAX_COMMIT_ATTEMPTS {
        let prepare = prepare.clone();
        let saves = node.try_read(move |store| prepare(&store.snapshot())).await?;
        if saves.is_empty() {
            return Ok(());
        }

        let batch = Batch(saves.into_iter().map(Command::Save).collect());
        match node.propose(Command::Batch(batch)).await {
            Ok(_) => return Ok(()),
            Err(ProposeError::Rejected(Rejected::Stale(_))) => node.catch_up().await?,
            Err(error) => return Err(error.into()),
        }
    }
    Err(Problem::unavailable(
        "the masked address is being changed by others",
    ))
}
