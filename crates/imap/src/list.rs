//! The options of LIST, and the names and attributes that it returns. RFC 9051 §6.3.9, RFC 5258, RFC 6154

use std::{collections::BTreeMap, sync::Arc};

use message::mailbox::Rights;

use crate::{
    failure::{Result, bad, no},
    namespace::{Namespace, VisibleMailbox, parents},
    parser::Parser,
    pattern::Pattern,
    status::{self, StatusItem},
};

/// The most patterns in one LIST command.
const MAX_PATTERNS: usize = 64;
/// The most bytes in all patterns of one LIST command together.
const MAX_PATTERN_BYTES: usize = 8192;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ListCommand {
    #[default]
    List,
    Lsub,
    /// Google's predecessor of SPECIAL-USE, which Outlook needs.
    Xlist,
}

#[derive(Debug, Default)]
pub(crate) struct ListRequest {
    command: ListCommand,
    /// The patterns, each with the command's reference name prepended.
    pub(crate) patterns: Vec<String>,
    /// Whether the command uses the extended syntax of RFC 5258.
    pub(crate) is_extended: bool,
    only_subscribed: bool,
    only_special: bool,
    is_recursive: bool,
    returns_subscribed: bool,
    pub(crate) status: Vec<(&'static str, StatusItem)>,
}

/// A name in the mailbox hierarchy: a mailbox, a subscription, or a parent of either.
#[derive(Debug, Default)]
pub(crate) struct ListEntry {
    /// The entry's name is the first `length` bytes of `path`. So the entries for a mailbox and for all its parents can share one
    /// string.
    path: Arc<str>,
    length: usize,
    mailbox: Option<Arc<VisibleMailbox>>,
    is_subscribed: bool,
    has_children: bool,
    has_subscribed_children: bool,
    /// Whether this name has a subscribed descendant that the LIST reply leaves out.
    has_unlisted_children: bool,
}

/// The replies to a LIST command. There may be so many that they are written in several batches.
#[derive(Debug)]
pub(crate) struct ListReplies {
    pub(crate) request: ListRequest,
    patterns: Vec<Pattern>,
    pub(crate) entries: Vec<ListEntry>,
}

/// Builds one entry for each mailbox, each subscription and each of their parents, sorted by name with INBOX first. The names are
/// in the form that is shown to clients.
fn build_hierarchy(
    mailboxes: &[(String, Arc<VisibleMailbox>)],
    subscriptions: &[String],
    is_listed: impl Fn(&str) -> bool,
) -> Vec<ListEntry> {
    let existing = mailboxes
        .iter()
        .map(|(name, mailbox)| (name.as_str(), Some(mailbox)));
    let subscribed = subscriptions.iter().map(|name| (name.as_str(), None));

    let mut entries = BTreeMap::new();
    for (whole, mailbox) in existing.chain(subscribed) {
        let path = Arc::from(whole);
        let is_unlisted = mailbox.is_none() && whole.contains('/') && !is_listed(whole);
        for name in parents(whole).chain([whole]) {
            let entry = entries.entry(name).or_insert_with(|| ListEntry {
                path: Arc::clone(&path),
                length: name.len(),
                ..ListEntry::default()
            });
            match mailbox {
                Some(_) if name == whole => entry.mailbox = mailbox.cloned(),
                Some(_) => entry.has_children = true,
                None if name == whole => entry.is_subscribed = true,
                None => {
                    entry.has_subscribed_children = true;
                    entry.has_unlisted_children |= is_unlisted;
                }
            }
        }
    }

    let inbox = entries.remove("INBOX");
    inbox.into_iter().chain(entries.into_values()).collect()
}

impl ListReplies {
    pub(crate) fn new(request: ListRequest, namespace: &Namespace<'_>) -> Result<Self> {
        // A pattern that is not valid modified UTF-7 is no error, and is used undecoded.
        let compile = |given: &String| Pattern::new(namespace.decode(given).as_ref().unwrap_or(given));
        let patterns: Vec<Pattern> = request.patterns.iter().map(compile).collect();

        // RECURSIVEMATCH names a parent only for children that the client would not see otherwise. RFC 5258 §3.5
        let is_listed = |name: &str| {
            request.is_extended
                && request.is_recursive
                && patterns.iter().any(|pattern| pattern.matches(name))
        };

        let with_name = |mailbox: VisibleMailbox| (namespace.to_shown_name(&mailbox.name), Arc::new(mailbox));
        let mailboxes = Vec::from_iter(namespace.list()?.into_iter().map(with_name));
        let subscriptions = namespace.subscriptions()?;
        let subscriptions = Vec::from_iter(
            subscriptions
                .iter()
                .map(|name| namespace.to_shown_name(name.as_str())),
        );

        let mut entries = build_hierarchy(&mailboxes, &subscriptions, is_listed);
        entries.retain(|entry| request.selects(entry));
        Ok(Self {
            request,
            patterns,
            entries,
        })
    }

    /// The LIST reply for an entry whose name matches a pattern, and the mailbox whose STATUS reply must follow, if any.
    pub(crate) fn reply<'e>(
        &self,
        namespace: &Namespace<'_>,
        entry: &'e ListEntry,
    ) -> Option<(String, Option<&'e VisibleMailbox>)> {
        let (name, _) = entry.path.split_at(entry.length);
        let is_wanted = self.patterns.iter().any(|pattern| pattern.matches(name));
        if !is_wanted {
            return None;
        }
        Some(self.request.reply(namespace, name, entry))
    }
}

impl ListRequest {
    pub(crate) fn parse(args: &mut Parser<'_>, command: ListCommand) -> Result<Self> {
        let mut request = Self {
            command,
            is_extended: args.is_at(" ("),
            ..Self::default()
        };
        args.options(|option, _| {
            match option {
                "SUBSCRIBED" => {
                    request.only_subscribed = true;
                    request.returns_subscribed = true;
                }
                "SPECIAL-USE" => request.only_special = true,
                "RECURSIVEMATCH" => request.is_recursive = true,
                "REMOTE" => {}
                _ => return Err(bad("unknown selection option")),
            }
            Ok(())
        })?;

        let reference = args.space()?.pattern()?;
        request.is_extended |= args.is_at(" (");
        let patterns = args.space()?.one_or_list(Parser::pattern)?;
        if args.is_at(" RETURN (") {
            request.is_extended = true;
            args.require(" RETURN")?.options(|option, args| {
                match option {
                    "SUBSCRIBED" => request.returns_subscribed = true,
                    "STATUS" => request.status = status::parse_items(args)?,
                    // These attributes are always returned, because Apple Mail expects special uses without asking for them.
                    "CHILDREN" | "SPECIAL-USE" => {}
                    _ => return Err(bad("unknown return option")),
                }
                Ok(())
            })?;
        }
        args.end()?;
        if request.is_extended && command != ListCommand::List {
            return Err(bad("only LIST has options"));
        }
        if request.is_recursive && !request.only_subscribed {
            return Err(bad("RECURSIVEMATCH needs SUBSCRIBED"));
        }

        let pattern_bytes: usize = patterns
            .iter()
            .map(|pattern| reference.len() + pattern.len())
            .sum();
        if patterns.len() > MAX_PATTERNS || pattern_bytes > MAX_PATTERN_BYTES {
            return Err(no("[LIMIT] the patterns are too many or too long"));
        }

        let patterns = patterns.iter().filter(|pattern| !pattern.is_empty());
        request.patterns = patterns.map(|pattern| format!("{reference}{pattern}")).collect();
        if command == ListCommand::Lsub {
            // In LSUB, a pattern that ends in `%` also matches the parents of subscribed names. RFC 3501 §6.3.9
            request.only_subscribed = true;
            request.is_recursive = request.patterns.iter().any(|pattern| pattern.ends_with('%'));
        }
        Ok(request)
    }

    pub(crate) const fn name(&self) -> &'static str {
        match self.command {
            ListCommand::List => "LIST",
            ListCommand::Lsub => "LSUB",
            ListCommand::Xlist => "XLIST",
        }
    }

    /// Whether an entry meets the selection options of the command. The patterns are matched later.
    fn selects(&self, entry: &ListEntry) -> bool {
        if self.only_special
            && entry
                .mailbox
                .as_ref()
                .is_none_or(|mailbox| mailbox.special_use.is_none())
        {
            return false;
        }
        if self.only_subscribed {
            entry.is_subscribed || (self.is_recursive && entry.has_unlisted_children)
        } else {
            entry.mailbox.is_some() || entry.has_children
        }
    }

    /// The reply line for an entry, and the mailbox whose STATUS must follow that line, if any.
    fn reply<'e>(
        &self,
        namespace: &Namespace<'_>,
        name: &str,
        entry: &'e ListEntry,
    ) -> (String, Option<&'e VisibleMailbox>) {
        let is_only_parent = self.only_subscribed && !entry.is_subscribed;
        let readable = entry
            .mailbox
            .as_ref()
            .filter(|mailbox| mailbox.rights.has(Rights::READ));
        let existence = match readable {
            None if entry.mailbox.is_none() && self.is_extended && !entry.has_children => {
                Some("\\NonExistent")
            }
            None if entry.mailbox.is_none() && self.is_extended => Some("\\NonExistent \\Noselect"),
            None => Some("\\Noselect"),
            Some(_) => (is_only_parent && !self.is_extended).then_some("\\Noselect"),
        };
        let special_use = match (
            self.command,
            entry.mailbox.as_ref().and_then(|mailbox| mailbox.special_use),
        ) {
            (ListCommand::Xlist, Some("\\Junk")) => Some("\\Spam"),
            (ListCommand::Xlist, _) if name == "INBOX" => Some("\\Inbox"),
            (_, special_use) => special_use,
        };

        let subscribed = (self.returns_subscribed && entry.is_subscribed).then_some("\\Subscribed");
        let children = if entry.has_children {
            "\\HasChildren"
        } else {
            "\\HasNoChildren"
        };
        let attributes: Vec<&str> = [existence, subscribed, Some(children), special_use]
            .into_iter()
            .flatten()
            .collect();

        let name = namespace.encode_shown(name);
        let more = if self.is_extended && self.is_recursive && entry.has_subscribed_children {
            r#" ("CHILDINFO" ("SUBSCRIBED"))"#
        } else {
            ""
        };
        let attributes = attributes.join(" ");
        let line = format!(
            "{} ({attributes}) {} {name}{more}",
            self.name(),
            namespace.separator()
        );
        let with_status = readable.filter(|_| !self.status.is_empty() && !is_only_parent);
        (line, with_status.map(Arc::as_ref))
    }
}
