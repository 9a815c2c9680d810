//! The rule that sorts good mail into the categories of the inbox (docs/use/categories.md).
//!
//! Only mail from people notifies, so a person in another category is the costly mistake. Mail is therefore from a person unless its
//! header shows otherwise, and a sign of a person counts more than a sign of a machine. `tests/filter/categories.py` measures it.

use message::{
    EmailAddress,
    field::{split_field, split_header},
    list::PostHeader,
    mailbox::Flags,
    submission::authors,
};

/// Parts of an address, without its punctuation, that no person writes from.
const ROBOT_NAMES: [&str; 9] = [
    "noreply",
    "notreply",
    "dontreply",
    "autoreply",
    "autoconfirm",
    "nepasrepondre",
    "noresponder",
    "naoresponda",
    "keineantwort",
];
/// Substrings that mark a sender of notifications. They are matched against the address without its punctuation.
const NOTIFYING_NAMES: [&str; 9] = [
    "notifica",
    "benachrichtigung",
    "powiadomieni",
    "alerts",
    "trackingupdate",
    "shipmenttracking",
    "orderupdate",
    "orderconfirm",
    "versandbestaetigung",
];
/// Words of an address that sends notifications, but from which the people of a firm also write.
const DEPARTMENTS: [&str; 16] = [
    "account", "accounts", "alert", "billing", "booking", "invoice", "invoices", "notify", "order", "orders",
    "receipt", "receipts", "security", "shipping", "tracking", "verify",
];

/// Beginnings of the names of fields that only programs and services add to their notifications.
const SERVICE_FIELDS: [&str; 10] = [
    "x-cron-env",
    "x-github-reason",
    "x-gitlab-",
    "x-gitea-",
    "x-jira-fingerprint",
    "x-bugzilla-",
    "x-jenkins-",
    "x-notifications",
    "x-facebook-notify",
    "x-linkedin-class",
];
/// The same for services that send one text to many subscribers.
const CAMPAIGN_FIELDS: [&str; 6] = [
    "list-unsubscribe-post",
    "x-campaign",
    "x-mc-user",
    "x-marketoid",
    "x-msfbl",
    "x-csa-complaints",
];
/// The same for services through which programs send any mail. Not Feedback-ID, which providers also add to the mail of people.
const RELAY_FIELDS: [&str; 5] = [
    "x-sg-eid",
    "x-ses-outgoing",
    "x-mailgun-",
    "x-pm-message-id",
    "x-mandrill-user",
];
/// The same for discussion lists that have no List-Post.
const DISCUSSION_FIELDS: [&str; 3] = ["mailing-list", "x-mailing-list", "x-beenthere"];

/// Parts of User-Agent, X-Mailer, Message-ID or Feedback-ID that name a program in which people write.
const MAIL_PROGRAMS: [&str; 14] = [
    "thunderbird",
    "mozilla",
    "apple mail",
    "iphone mail",
    "ipad mail",
    "microsoft outlook",
    "evolution",
    "mutt",
    "roundcube",
    "k-9 mail",
    "git-send-email",
    "ymail",
    ":user:proton",
    "@mail.gmail.com",
];
/// What mail programs put before the subject of a reply or a forward.
const SUBJECT_PREFIXES: [&str; 9] = ["re:", "aw:", "sv:", "antw:", "r:", "fwd:", "fw:", "wg:", "tr:"];

/// A category of the inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Category {
    /// Also what answers the user's mail, such as a bounce, and all that is in doubt.
    People,
    /// One text for many subscribers.
    Newsletters,
    /// What a program has written for one recipient.
    Notifications,
}

/// What the recipient of a message has to do with its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Relation {
    /// Nothing that the server knows of.
    Stranger,
    /// The sender is a colleague, has been written to, or answers a message of the recipient.
    Correspondent,
    /// The recipient has chosen a category for the sender.
    Corrected(Category),
}

impl Category {
    /// In the order of the tabs.
    pub const ALL: [Self; 3] = [Self::People, Self::Newsletters, Self::Notifications];

    /// The category of a message with this header section, which begins with the Return-Path of its delivery.
    #[must_use]
    pub fn of(header: &[u8], relation: Relation) -> Self {
        match relation {
            Relation::Corrected(category) => return category,
            Relation::Correspondent => return Self::People,
            Relation::Stranger => {}
        }

        let header = Header::read(header);
        if header.is_answer_of_server() {
            return Self::People;
        }
        if header.has_any(&SERVICE_FIELDS) || header.author_contains(&NOTIFYING_NAMES) {
            return Self::Notifications;
        }

        let is_robot = header.author_contains(&ROBOT_NAMES);
        let is_discussion = header.is_of_discussion_list();
        if !is_robot && (is_discussion || header.is_written_by_hand()) {
            return Self::People;
        }

        let is_bulk = header.is_bulk();
        let is_of_department = header.author_has_word(&DEPARTMENTS);
        if header.is_automatic() || (is_of_department && (is_bulk || header.has_any(&RELAY_FIELDS))) {
            Self::Notifications
        } else if is_bulk && !is_discussion {
            Self::Newsletters
        } else if is_robot {
            Self::Notifications
        } else {
            Self::People
        }
    }

    /// Its name in the preferences and in JMAP.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::People => "people",
            Self::Newsletters => "newsletters",
            Self::Notifications => "notifications",
        }
    }

    /// The keyword that its messages have. Those of people have none.
    #[must_use]
    pub const fn keyword(self) -> Option<&'static str> {
        match self {
            Self::People => None,
            Self::Newsletters => Some("$newsletter"),
            Self::Notifications => Some("$notification"),
        }
    }

    /// The category of a stored message, by its keywords.
    #[must_use]
    pub fn of_flags(flags: &Flags) -> Self {
        let has = |name: &str| {
            flags
                .keywords()
                .iter()
                .any(|it| it.as_str().eq_ignore_ascii_case(name))
        };
        let mut all = Self::ALL.into_iter();
        all.find(|category| category.keyword().is_some_and(has))
            .unwrap_or(Self::People)
    }
}

struct Header {
    /// Names and values, in lower case.
    fields: Vec<(Vec<u8>, String)>,
    author: Option<EmailAddress>,
    /// The local part of `author` in lower case; empty without one.
    author_name: String,
}

impl Header {
    fn read(header: &[u8]) -> Self {
        let fields = split_header(header).filter_map(split_field);
        let fields = fields.map(|(name, value)| (name, String::from_utf8_lossy(value).trim().to_lowercase()));
        let author = PostHeader(header).author();
        Self {
            fields: fields.collect(),
            author_name: author.as_ref().map(|it| it.local().folded()).unwrap_or_default(),
            author,
        }
    }

    /// The value of the first field with this name; empty without one.
    fn value(&self, name: &str) -> &str {
        let field = self.fields.iter().find(|(found, _)| found == name.as_bytes());
        field.map_or("", |(_, value)| value.as_str())
    }

    fn has(&self, name: &str) -> bool {
        !self.value(name).is_empty()
    }

    fn has_any(&self, beginnings: &[&str]) -> bool {
        let mut names = self.fields.iter().map(|(name, _)| name);
        names.any(|name| beginnings.iter().any(|it| name.starts_with(it.as_bytes())))
    }

    fn author_contains(&self, parts: &[&str]) -> bool {
        let letters = self.author_name.replace(['-', '_', '.'], "");
        parts.iter().any(|part| letters.contains(part))
    }

    fn author_has_word(&self, words: &[&str]) -> bool {
        let mut own = self.author_name.split(|it: char| !it.is_alphabetic());
        own.any(|word| words.contains(&word))
    }

    /// RFC 3834 §5
    fn is_automatic(&self) -> bool {
        self.value("auto-submitted").starts_with("auto-")
    }

    /// A bounce, an out-of-office reply, or a notice of this server, such as a reminder. The user must not miss these.
    fn is_answer_of_server(&self) -> bool {
        self.value("auto-submitted").starts_with("auto-replied")
            || self.value("content-type").starts_with("multipart/report")
            || (self.value("return-path") == "<>" && self.is_automatic())
    }

    /// Whether Sender says that another address has sent the message for its author. RFC 5322 §3.6.2
    fn has_other_sender(&self) -> bool {
        let senders = authors::read(self.value("sender").as_bytes()).unwrap_or_default();
        let author = self.author.as_ref().map(EmailAddress::lookup_key);
        senders.iter().any(|sender| Some(sender.lookup_key()) != author)
    }

    /// Newsletters have List-Id and List-Unsubscribe too, but no address to post to. RFC 2369 §3.4
    fn is_of_discussion_list(&self) -> bool {
        self.value("list-post").contains("mailto:") || self.has_any(&DISCUSSION_FIELDS)
    }

    /// Whether a person has written the message, whatever a relay or a list has added to it.
    fn is_written_by_hand(&self) -> bool {
        // In-Reply-To is no sign: some newsletters have it, to keep their issues apart.
        let subject = self.value("subject");
        let is_reply = SUBJECT_PREFIXES.iter().any(|prefix| subject.starts_with(prefix));
        let programs = ["user-agent", "x-mailer", "message-id", "feedback-id"].map(|name| self.value(name));
        let names_program = |value: &&str| MAIL_PROGRAMS.iter().any(|program| value.contains(program));
        // Mail that Outlook sends through Exchange has no X-Mailer field.
        let is_of_outlook = self.has_any(&["x-ms-has-attach"]);
        // Calendars send a person's invitations so, and older lists their posts.
        let is_passed_on = self.has_other_sender() && !self.has_any(&CAMPAIGN_FIELDS);

        (is_reply && self.has("in-reply-to"))
            || programs.iter().any(names_program)
            || is_of_outlook
            || is_passed_on
    }

    fn is_bulk(&self) -> bool {
        self.has("list-unsubscribe")
            || self.has("list-id")
            || self.value("precedence") == "bulk"
            || self.has_any(&CAMPAIGN_FIELDS)
            || self.author_contains(&["newsletter"])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAVE: &str = "List-Unsubscribe: <https://x.example/u>";
    const ONE_CLICK: &str = "List-Unsubscribe-Post: List-Unsubscribe=One-Click";
    const POST: &str = "List-Post: <https://x.example/post>,\r\n <MAILTO:talk@x.example>";
    const AUTOMATIC: &str = "Auto-Submitted: auto-generated";

    fn header(author: &str, fields: &[&str]) -> Vec<u8> {
        format!("From: <{author}@x.example>\r\n{}\r\n", fields.join("\r\n")).into_bytes()
    }

    fn check(wanted: Category, cases: &[(&str, &[&str])]) {
        for (author, fields) in cases {
            let found = Category::of(&header(author, fields), Relation::Stranger);
            assert_eq!(found, wanted, "{author} {fields:?}");
        }
    }

    #[test]
    fn people_stay_people_through_lists_relays_and_calendars() {
        check(
            Category::People,
            &[
                ("ann", &["Feedback-ID: i1:provider"]),
                ("billing", &["Subject: Your question"]),
                ("billing", &["X-Pm-Message-ID: 1", "Feedback-ID: 1:user:proton"]),
                ("ann", &[LEAVE, "X-MS-Has-Attach:"]),
                ("ann", &[LEAVE, "X-Mailer: WebService/1.1 YMailNorrin"]),
                ("ann", &[POST, LEAVE, ONE_CLICK, "Precedence: bulk"]),
                ("ann", &["Sender: owner-talk@x.example", LEAVE]),
                ("ann", &[LEAVE, ONE_CLICK, "User-Agent: Mozilla Thunderbird"]),
                ("orders", &[LEAVE, "Subject: Re: Oak", "In-Reply-To: <1@x>"]),
                ("ann", &["Sender: <calendar@y.example>", AUTOMATIC]),
            ],
        );
        assert_eq!(Category::of(b"\xff", Relation::Stranger), Category::People);
    }

    #[test]
    fn bounces_and_notices_of_the_server_are_in_the_first_category() {
        check(
            Category::People,
            &[
                ("ann", &["Auto-Submitted: auto-replied", "Precedence: bulk"]),
                ("noreply", &["Content-Type: multipart/report; boundary=b"]),
                ("postmaster", &["Return-Path: <>", AUTOMATIC]),
            ],
        );
    }

    #[test]
    fn newsletters_have_subscribers_and_no_address_to_post_to() {
        check(
            Category::Newsletters,
            &[
                (
                    "ann",
                    &[LEAVE, "List-Post: <https://x.example/1>", "In-Reply-To: <1@x>"],
                ),
                ("no-reply", &[LEAVE, "List-Post: NO"]),
                ("ann", &["Sender: <mail@y.example>", "X-CampaignID: 1"]),
                ("newsletter", &["Return-Path: <>"]),
            ],
        );
    }

    #[test]
    fn programs_send_notifications() {
        check(
            Category::Notifications,
            &[
                ("Do_Not_Reply", &["Subject: Your code"]),
                (
                    "notifications",
                    &[POST, LEAVE, "Subject: Re: Bug", "In-Reply-To: <1@x>"],
                ),
                ("build", &[AUTOMATIC]),
                ("root", &["X-Cron-Env: <SHELL=/bin/sh>"]),
                ("billing", &["X-SG-EID: 1"]),
            ],
        );
    }

    #[test]
    fn the_relation_counts_more_than_the_header() {
        let newsletter = header("news", &[LEAVE]);
        assert_eq!(
            Category::of(&newsletter, Relation::Correspondent),
            Category::People
        );
        for category in Category::ALL {
            assert_eq!(Category::of(&newsletter, Relation::Corrected(category)), category);
        }
    }
}
