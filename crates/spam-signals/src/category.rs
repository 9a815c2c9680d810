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
use search::decode::header_value;

/// Names in an address that no person writes from. See [`Header::author_has_name`].
const ROBOT_NAMES: &[&str] = &[
    "noreply",
    "donotreply",
    "notreply",
    "dontreply",
    "autoreply",
    "autoconfirm",
    "nepasrepondre",
    "noresponder",
    "naoresponda",
    "keineantwort",
];
/// Names in an address that sends notifications. Clerks of courts and offices also write from such addresses.
const NOTIFYING_NAMES: &[&str] = &[
    "notification",
    "notifications",
    "notifica",
    "notifiche",
    "notificacion",
    "notificaciones",
    "notificacao",
    "notificacoes",
    "notificatie",
    "notificaties",
    "benachrichtigung",
    "benachrichtigungen",
    "powiadomienie",
    "powiadomienia",
    "alerts",
    "trackingupdate",
    "trackingupdates",
    "shipmenttracking",
    "orderupdate",
    "orderupdates",
    "orderconfirm",
    "orderconfirmation",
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
/// Beginnings of the names of fields from services that send one text to many subscribers.
const CAMPAIGN_FIELDS: [&str; 6] = [
    "list-unsubscribe-post",
    "x-campaign",
    "x-mc-user",
    "x-marketoid",
    "x-msfbl",
    "x-csa-complaints",
];
/// Beginnings of the names of fields from services through which programs send any mail. Feedback-ID is not among them, because
/// providers also add it to the mail of people.
const RELAY_FIELDS: [&str; 5] = [
    "x-sg-eid",
    "x-ses-outgoing",
    "x-mailgun-",
    "x-pm-message-id",
    "x-mandrill-user",
];
/// Beginnings of the names of fields from discussion lists that have no List-Post.
const DISCUSSION_FIELDS: [&str; 3] = ["mailing-list", "x-mailing-list", "x-beenthere"];
/// Beginnings of the names of fields from services that forward the mail of an alias. They add List-Unsubscribe to every message.
const ALIAS_FIELDS: [&str; 2] = ["x-simplelogin-", "x-anonaddy-"];

/// The name prefixes, in User-Agent or X-Mailer, of mail clients in which people write by hand.
const MAIL_PROGRAMS: &[&str] = &[
    "thunderbird",
    "mozilla",
    "apple mail",
    "iphone mail",
    "ipad mail",
    "microsoft outlook",
    "microsoft office outlook",
    "microsoft-macoutlook",
    "evolution",
    "mutt",
    "neomutt",
    "roundcube",
    "k-9 mail",
    "git-send-email",
    "ymail",
    "yahoomail",
    "sogo",
    "em client",
    "em_client",
    "the bat!",
    "claws mail",
    "sylpheed",
    "kmail",
    "geary",
    "mailmate",
    "mailbird",
    "mailspring",
    "airmail",
    "bluemail",
    "fairemail",
    "snappymail",
    "rainloop",
    "open-xchange mailer",
    "zimbra",
    "zoho mail",
    "messagingengine.com webmail",
];
/// Parts of the Message-ID of mail that a person has written. The rest of that field often has the name of any firm.
const PERSONAL_MESSAGE_IDS: [&str; 3] = ["@mail.gmail.com>", "@mail.yahoo.com>", "-git-send-email-"];
/// What mail programs put before a colon in the subject of a reply or a forward, in their languages.
const SUBJECT_PREFIXES: &str = "re,fw,fwd,aw,wg,sv,vs,vb,vl,antw,doorst,r,i,rif,tr,rv,res,enc,odp,pd,vá,ynt,atb,απ,σχετ,πρθ,отв,ответ,\
    відп,השב,رد,回复,回覆,答复,转发,轉寄,返信,転送,답장,회신,전달";

/// A category of the inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Category {
    /// Mail from people. It includes automatic answers to the user's mail, such as bounces, and all mail that is in doubt.
    People,
    /// Mail that sends one text to many subscribers.
    Newsletters,
    /// Mail that a program has written for one recipient.
    Notifications,
}

/// What the recipient of a message has to do with its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Relation {
    /// The server knows of no relation between them.
    Stranger,
    /// The sender is a colleague, has been written to, or answers a message of the recipient.
    Correspondent,
    /// The recipient has chosen a category for the sender.
    Corrected(Category),
}

impl Category {
    /// All categories, in the order of the inbox's tabs.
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
        let is_notifier = header.author_has_name(NOTIFYING_NAMES) && !header.names_mail_program();
        if header.has_any(&SERVICE_FIELDS) || is_notifier {
            return Self::Notifications;
        }

        let is_robot = header.author_has_name(ROBOT_NAMES);
        let is_discussion = header.is_of_discussion_list();
        if !is_robot && (is_discussion || header.is_written_by_hand()) {
            return Self::People;
        }

        let is_bulk = header.is_bulk();
        let is_of_department = header.author_has_name(&DEPARTMENTS);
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

    /// The category's name in the preferences and in JMAP.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::People => "people",
            Self::Newsletters => "newsletters",
            Self::Notifications => "notifications",
        }
    }

    /// The IMAP keyword that marks the messages of this category. Mail from people has none.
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
    /// The names and values of the header fields, in lower case.
    fields: Vec<(Vec<u8>, String)>,
    /// The subject, decoded and in lower case.
    subject: String,
    author: Option<EmailAddress>,
    /// The local part of `author` in lower case; empty without one.
    author_name: String,
}

impl Header {
    fn read(header: &[u8]) -> Self {
        let fields = split_header(header).filter_map(split_field);
        let fields = fields.map(|(name, value)| (name, String::from_utf8_lossy(value).trim().to_lowercase()));
        let subject = split_header(header)
            .filter_map(split_field)
            .find(|(name, _)| name == b"subject");
        let author = PostHeader(header).author();
        let mut header = Self {
            fields: fields.collect(),
            subject: subject
                .map(|(_, value)| header_value(value))
                .unwrap_or_default()
                .to_lowercase(),
            author_name: author.as_ref().map(|it| it.local().folded()).unwrap_or_default(),
            author,
        };

        if header.has_any(&ALIAS_FIELDS) {
            header
                .fields
                .retain(|(name, _)| !name.starts_with(b"list-unsubscribe"));
        }
        header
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

    /// Whether one or several whole words of the author's local part spell one of the names: `no-reply` spells "noreply", and
    /// `bruno.reply` does not.
    fn author_has_name(&self, names: &[&str]) -> bool {
        let words = self.author_name.split(|it: char| !it.is_alphabetic());
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));

        let mut endings = (0..words.len()).filter_map(|first| words.get(first..));
        endings.any(|words| names.iter().any(|name| first_words_spell(words, name)))
    }

    /// Whether Auto-Submitted marks the message as automatic. RFC 3834 §5
    fn is_automatic(&self) -> bool {
        self.value("auto-submitted").starts_with("auto-")
    }

    /// Whether the message is a bounce, an out-of-office reply, or a notice of this server, such as a reminder. The user must not
    /// miss these.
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

    /// Whether the message comes from a discussion list. Newsletters have List-Id and List-Unsubscribe too, but no address to post
    /// to. RFC 2369 §3.4
    fn is_of_discussion_list(&self) -> bool {
        self.value("list-post").contains("mailto:") || self.has_any(&DISCUSSION_FIELDS)
    }

    /// Whether a person has written the message, whatever a relay or a list has added to it.
    fn is_written_by_hand(&self) -> bool {
        // Calendars send a person's invitations with another address in Sender, and so do older lists with their posts.
        let is_passed_on = self.has_other_sender() && !self.has_any(&CAMPAIGN_FIELDS);

        // Programs that send in bulk name themselves in X-Mailer, so User-Agent also marks a mail program that is not listed.
        let has_user_agent = self.has("user-agent") && !self.has_any(&CAMPAIGN_FIELDS);

        self.is_reply() || self.names_mail_program() || has_user_agent || is_passed_on
    }

    /// Whether the message is a reply or a forward. In-Reply-To alone is no sign: some newsletters have it, to keep their issues apart.
    fn is_reply(&self) -> bool {
        // Gateways put a tag such as "[External]" first.
        let mut subject = self.subject.trim_start();
        while let Some((_, rest)) = subject.strip_prefix('[').and_then(|it| it.split_once(']')) {
            subject = rest.trim_start();
        }
        let Some((prefix, _)) = subject.split_once([':', '：']) else {
            return false;
        };

        // Some programs write "Re[2]:" or "RE :".
        let prefix = prefix.trim_end_matches(|it: char| !it.is_alphabetic());
        self.has("in-reply-to") && SUBJECT_PREFIXES.split(',').any(|known| known == prefix)
    }

    /// Whether the header shows a known program in which people write.
    fn names_mail_program(&self) -> bool {
        let is_program = |value| MAIL_PROGRAMS.iter().any(|name| has_word_beginning(value, name));
        let message_id = self.value("message-id");

        is_program(self.value("user-agent"))
            || is_program(self.value("x-mailer"))
            || PERSONAL_MESSAGE_IDS.iter().any(|part| message_id.contains(part))
            || self.value("feedback-id").contains(":user:proton")
            // Mail that Outlook sends through Exchange has no X-Mailer field.
            || self.has_any(&["x-ms-has-attach"])
    }

    fn is_bulk(&self) -> bool {
        self.has("list-unsubscribe")
            || self.has("list-id")
            || self.value("precedence") == "bulk"
            || self.has_any(&CAMPAIGN_FIELDS)
            || self
                .author_name
                .replace(['-', '_', '.'], "")
                .contains("newsletter")
    }
}

/// Whether `name` is the first of the words, or several of the first ones joined.
fn first_words_spell(words: &[&str], mut name: &str) -> bool {
    for word in words {
        match name.strip_prefix(word) {
            Some("") => return true,
            Some(rest) => name = rest,
            None => return false,
        }
    }
    false
}

/// Whether `beginning` stands in the text at the start of a word: "evolution" does not in "revolution".
fn has_word_beginning(text: &str, beginning: &str) -> bool {
    let mut found = text.match_indices(beginning);
    found.any(|(at, _)| !text.split_at(at).0.ends_with(char::is_alphabetic))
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
    fn the_name_of_a_robot_is_made_of_whole_words() {
        check(
            Category::People,
            &[("bruno.reply", &[]), ("al.ertsen", &[]), ("valerts", &[])],
        );
        check(
            Category::Notifications,
            &[
                ("shop-no.reply+12", &[]),
                ("donotreply", &[]),
                ("order-updates", &[]),
                ("notificaciones", &[]),
            ],
        );
    }

    #[test]
    fn a_mail_program_counts_more_than_an_address_or_a_relay() {
        check(
            Category::People,
            &[
                ("notificaciones", &["X-Mailer: Microsoft Outlook 16.0"]),
                ("ann", &[LEAVE, ONE_CLICK, "User-Agent: SOGoMail 5.10.0"]),
                ("ann", &[LEAVE, ONE_CLICK, "User-Agent: eM_Client/9.2"]),
                ("ann", &[LEAVE, "User-Agent: Unheard-of/1.0"]),
                ("ann", &[LEAVE, "Message-ID: <1@mail.gmail.com>"]),
            ],
        );
        check(
            Category::Newsletters,
            &[
                ("ann", &[LEAVE, "Message-ID: <1@dailymail.example>"]),
                ("ann", &[LEAVE, "Message-ID: <1@evolution.example>"]),
                ("ann", &[LEAVE, "Feedback-ID: muttertag:shop"]),
                ("ann", &[LEAVE, "X-Mailer: Revolution Mailer"]),
            ],
        );
    }

    #[test]
    fn the_way_to_unsubscribe_that_an_alias_service_adds_is_no_mark_of_bulk_mail() {
        const ALIAS: &str = "X-SimpleLogin-Type: Forward";
        check(Category::People, &[("ann", &[ALIAS, LEAVE, ONE_CLICK])]);
        check(
            Category::Newsletters,
            &[("ann", &[ALIAS, LEAVE, "List-Id: <news.x.example>"])],
        );
    }

    #[test]
    fn replies_are_known_in_any_language_and_encoding() {
        let category = |subject: &str| {
            let fields = [LEAVE, "In-Reply-To: <1@x>", &format!("Subject: {subject}")];
            Category::of(&header("ann", &fields), Relation::Stranger)
        };
        for subject in [
            "Odp: Oferta",
            "=?UTF-8?Q?Re:_Gr=C3=BC=C3=9Fe?=",
            "=?UTF-8?B?UmU6IE9haw==?=",
            "[External] RE : Oak",
            "Re[2]: Oak",
            "回复：Oak",
        ] {
            assert_eq!(category(subject), Category::People, "{subject}");
        }
        assert_eq!(category("Recipe: Oak"), Category::Newsletters);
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
