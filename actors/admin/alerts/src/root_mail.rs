//! Reports mail for root that waits because nobody is named to get it.

use directory::{Directory, argument};
use message::EmailAddress;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{read::directory::find_address, record::directory::AddressOwner};

use super::{Attention, AttentionKind, counted};

/// The remedy that needs no local domain.
const NAME_AN_OPERATOR: &str = "role set ADDRESS operator";

/// The problem that `today` shows when this many messages for root are waiting. [`remedy`] may have a better command for it.
pub(crate) fn problem(messages: usize) -> Attention {
    let waiting = counted(messages, "message waits", "messages wait");
    AttentionKind::RootMail.problem(
        format!("{waiting} for root, and nobody is named to get such mail"),
        "Set a recipient for the mail of root with this command or in server.root_mail. The next attempt then delivers the mail (at once: `queue retry --why no-such-address`).",
        NAME_AN_OPERATOR,
    )
}

/// The command that names somebody for root: an alias, if the default domain or the host name is a local domain. Blocks.
pub(crate) fn remedy(context: &AdminContext) -> Result<String, Problem> {
    let config = context.config();
    let directory = context.service::<Directory>()?.snapshot();
    let mut domains = config.auth.default_domain.iter().chain([&config.server.hostname]);
    let Some(domain) = domains.find(|domain| directory.tenant_of_domain(domain).is_some()) else {
        return Ok(NAME_AN_OPERATOR.to_owned());
    };

    let root = EmailAddress::parse_utf8(&format!("root@{domain}"))?;
    let found = find_address(&context.store.snapshot(), &root)?;
    Ok(match found.map(|(_, address)| address.owner) {
        None => format!("alias add {} ADDRESS", argument(&root)),
        Some(AddressOwner::Alias(_)) => format!("alias set {} ADDRESS", argument(&root)),
        Some(AddressOwner::Account(_) | AddressOwner::List(_)) => NAME_AN_OPERATOR.to_owned(),
    })
}
