//! Rules that are a search with actions. They are stored as JSON in an annotation: a comment at the top of the script of the account's
//! other rules.

use message::mailbox::{Keyword, MAX_KEYWORDS, MailboxName};
use operation_schema::Problem;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use store::record::script::MailRules;

use crate::{annotation, rules::wrong, search_filter};

/// The most search rules of an account.
pub const MAX_SEARCH_RULES: usize = 200;
const MAX_NAME_BYTES: usize = 256;
const MAX_QUERY_BYTES: usize = 4096;

/// What happens to new mail that a search finds. It is stored and shown over JMAP with these names.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SearchRule {
    /// The rule's id, which is never reused.
    pub id: String,
    /// A title, which is only stored.
    pub name: Option<String>,
    /// The search as the user has typed it, which is only stored.
    pub query: String,
    /// A filter as in `Email/query`.
    pub filter: Value,
    /// The path of the mailbox into which the message goes.
    pub folder: Option<String>,
    /// The keywords that the message gets, as JMAP spells them.
    pub keywords: Vec<String>,
}

impl SearchRule {
    /// Validates the rule, and returns it with its folder name in the stored form.
    ///
    /// # Errors
    /// Fails with the property that is wrong, and the reason.
    pub fn checked(mut self) -> Result<Self, Problem> {
        if self.name.as_ref().is_some_and(|name| name.len() > MAX_NAME_BYTES) {
            return Err(wrong("name", format!("the name may have {MAX_NAME_BYTES} bytes")));
        }
        if self.query.len() > MAX_QUERY_BYTES {
            return Err(wrong(
                "query",
                format!("the query may have {MAX_QUERY_BYTES} bytes"),
            ));
        }
        search_filter::test(&self.filter)?;

        if self.folder.is_none() && self.keywords.is_empty() {
            return Err(wrong("folder", "a rule needs a folder or a keyword"));
        }
        if self.keywords.len() > MAX_KEYWORDS {
            return Err(wrong(
                "keywords",
                format!("a message may have {MAX_KEYWORDS} keywords"),
            ));
        }
        if let Some(invalid) = self.keywords.iter().find(|it| Keyword::new(it).is_err()) {
            return Err(wrong("keywords", format!("{invalid:?} is not a keyword")));
        }
        if let Some(folder) = &mut self.folder {
            let name = MailboxName::new(folder).map_err(|why| wrong("folder", why.to_string()))?;
            name.as_str().clone_into(folder);
        }
        Ok(self)
    }
}

/// The search rules in their order.
///
/// # Errors
/// Fails if the stored search rules cannot be decoded.
pub fn all(rules: &MailRules) -> Result<Vec<SearchRule>, Problem> {
    let Some(json) = annotation::get(rules, MailRules::SEARCH_RULES) else {
        return Ok(Vec::new());
    };
    Ok(serde_json::from_str(&json)?)
}

/// Replaces all search rules. The script is made anew when the rules are saved.
///
/// # Errors
/// Fails if the search rules cannot be encoded.
pub fn replace(rules: &mut MailRules, searches: &[SearchRule]) -> Result<(), Problem> {
    let json = serde_json::to_string(searches)?;
    let json = (!searches.is_empty()).then_some(json.as_str());
    annotation::set(rules, MailRules::SEARCH_RULES, json);
    Ok(())
}
