//! The table of all signals. `tests/filter/signals.py fit` computes the points, except those of warnings.

use crate::Points;

macro_rules! signals {
    ($($signal:ident, $name:literal, $tenths:literal, $sentence:literal;)+) => {
        /// A sign of spam.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Signal {$(
            #[doc = $sentence]
            $signal,
        )+}

        impl Signal {
            /// All signals.
            pub const ALL: &[Self] = &[$(Self::$signal),+];

            const fn row(self) -> (&'static str, Points, &'static str) {
                match self {
                    $(Self::$signal => ($name, Points::tenths($tenths), $sentence),)+
                }
            }
        }
    };
}

// The name, tenths of a point, and what users are told. Names are stored with messages, and must not change.
signals! {
    // Signals about the client that has sent the message.
    NoReverseName, "no-reverse-name", 30, "The server that sent it has no name.";
    DialUpName, "dial-up-name", 30, "The server that sent it is named after its address, as home connections are.";
    BadGreeting, "bad-greeting", 17, "The server that sent it did not introduce itself with a host name.";
    NoProof, "no-proof", 15, "No domain vouches for it, neither with SPF nor with a signature.";
    SpfFailure, "spf-failure", 11, "The domain of the sender does not list the server that sent it.";

    // Signals about the form of the message.
    NoAuthor, "no-author", 10, "It has no sender address that could be answered.";
    BadDate, "bad-date", 10, "Its date is missing or far off.";

    // Signals about the sender.
    HiddenRecipients, "hidden-recipients", 20, "It does not show to whom it was sent.";
    ForeignFreeMail, "foreign-free-mail", 29, "It claims to be from a free mailbox, but did not come from that provider.";
    ReplyElsewhere, "reply-elsewhere", 20, "Replies would go to another domain than that of the sender.";
    ReplyToFreeMail, "reply-to-free-mail", 30, "Replies would go to a free mailbox that is not the sender's address.";
    BorrowedBrand, "borrowed-brand", 30, "It has the name of a well-known company, but is not proven to come from there.";
    ForgedBrand, "forged-brand", 17, "It has the address of a well-known company, without the proof that its mail always has.";
    CheapDomain, "cheap-domain", 30, "The sender's domain has an ending that is mostly used for throw-away sites.";
    NamelessFreeMail, "nameless-free-mail", 15, "It comes from a free mailbox, and its sender gives no name.";
    NameInCapitals, "name-in-capitals", 15, "The sender's name is in capitals.";
    TitleInName, "title-in-name", 7, "The sender's name begins with a title such as Mrs or Barrister.";
    AddressInName, "address-in-name", 20, "The sender's name shows another address or domain than the real one.";
    ObsoleteProgram, "obsolete-program", 30, "It names a mail program that nobody has used for many years.";
    HighPriority, "high-priority", 15, "It marks itself as most important.";

    // Signals in the subject.
    NoSubject, "no-subject", 19, "It has no subject.";
    FalseReply, "false-reply", 10, "It looks like a reply, but answers no message.";
    SubjectInCapitals, "subject-in-capitals", 24, "Its subject is in capitals.";
    SubjectShouts, "subject-shouts", 21, "Its subject has several exclamation marks, or is padded with spaces or a code.";
    SubjectGreets, "subject-greets", 19, "Its subject is only a greeting.";
    SubjectUrges, "subject-urges", 30, "Its subject urges you to act or to answer.";
    SubjectOfTrade, "subject-of-trade", 20, "Its subject is that of a fake order, payment or business offer.";
    SubjectOfPayment, "subject-of-payment", 19, "Its subject is about an invoice or a payment, and its sender is not proven.";
    NameAsSubject, "name-as-subject", 21, "Its subject only repeats the sender's name.";
    RecipientInSubject, "recipient-in-subject", 30, "A program has put your address into its subject or into the sender's name.";

    // Signals in the text.
    GreetsNobody, "greets-nobody", 19, "It greets nobody in particular.";
    Millions, "millions", 24, "It speaks of millions of money.";
    ShortHtml, "short-html", 19, "It has only a few words, and no plain text.";
    OtherFreeMailbox, "other-free-mailbox", 30, "It names a free mailbox that is not the sender's address.";
    Messenger, "messenger", 14, "It asks you to get in touch by a messenger.";
    Fortune, "fortune", 29, "It tells of an inheritance, or of money that waits to be transferred.";
    Plea, "plea", 27, "It pleads for an answer or for your trust.";
    Deal, "deal", 22, "It offers a partnership, an investment or a loan.";
    Order, "order", 15, "It reads like a fake order or advice of payment.";
    Prize, "prize", 28, "It says that you have won something.";
    AccountThreat, "account-threat", 15, "It says that your mailbox or account is in danger unless you act.";
    Extortion, "extortion", 15, "It claims that you were hacked, and demands money.";
    Drugs, "drugs", 25, "It offers drugs or forged papers.";
    Leads, "leads", 30, "It offers address lists, search rankings or visitors.";
    Dating, "dating", 18, "A stranger looks for a date or sex.";
    PersonalData, "personal-data", 23, "It asks for personal data.";
    ManyPhrases, "many-phrases", 11, "It has many phrases that are usual in fraud.";

    // Signals in links.
    RecipientInLink, "recipient-in-link", 15, "A link tells its site your address.";
    MisleadingLink, "misleading-link", 22, "A link leads to another site than it shows.";
    LinkToAddress, "link-to-address", 15, "A link leads to a bare IP address.";
    AnonymousLink, "anonymous-link", 30, "A link is shortened, or leads to free hosting or a throw-away domain.";

    // Signals in attachments.
    ArchiveWithFewWords, "archive-with-few-words", 15, "It has an archive as attachment, and hardly any text.";

    // Warnings, which users see also in the inbox
    DangerousFile, "dangerous-file", 30, "An attachment can run as a program, or hides what it is. Do not open it unless you expect it.";
    ColleaguesName, "colleagues-name", 30, "The sender has the name of a colleague, but writes from an address outside.";
    LookAlikeDomain, "look-alike-domain", 30, "The sender's domain looks like yours, but is another one.";
    ForgedOwnDomain, "forged-own-domain", 30, "It claims to come from your own domain, but came from outside without proof of that.";
}

impl Signal {
    /// The signal's name in the header.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.row().0
    }

    /// The points that the signal adds to a message's score.
    #[must_use]
    pub const fn points(self) -> Points {
        self.row().1
    }

    /// A sentence that explains the signal to users, in ASCII without parentheses and semicolons.
    #[must_use]
    pub const fn sentence(self) -> &'static str {
        self.row().2
    }

    /// Whether users are told of the signal even if the message is not junk.
    #[must_use]
    pub fn is_warning(self) -> bool {
        self >= Self::DangerousFile
    }

    /// Whether the signal is only about the client or the message's form, which good mail of printers and scripts often gets wrong,
    /// too.
    pub(crate) fn is_formal(self) -> bool {
        self <= Self::BadDate
    }
}
