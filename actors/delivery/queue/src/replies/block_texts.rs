//! Recognises SMTP replies that block the sending IP address. Such replies have no status code of their own, so their wording
//! decides. Does no I/O.

/// A mail provider or a DNS blocklist that delists an IP address on request.
#[derive(Debug)]
pub struct Blocker {
    /// The name of the provider or blocklist, for display.
    pub name: &'static str,
    /// The web page or mail address at which to request delisting. It is never taken from a reply, because anybody can write a
    /// reply.
    pub page: &'static str,
    /// Lower-case phrases, any of which identifies this provider or blocklist in a reply.
    words: &'static [&'static str],
}

/// The known blocklists and providers. Blocklists come first, because a provider that cites a blocklist cannot delist the address
/// itself.
const BLOCKERS: &[Blocker] = &[
    Blocker {
        name: "Spamhaus",
        page: "https://check.spamhaus.org/",
        words: &["spamhaus"],
    },
    Blocker {
        name: "SpamCop",
        page: "https://www.spamcop.net/bl.shtml",
        words: &["spamcop"],
    },
    Blocker {
        name: "Barracuda",
        page: "https://www.barracudacentral.org/rbl/removal-request",
        words: &["barracuda"],
    },
    Blocker {
        name: "Proofpoint",
        page: "https://ipcheck.proofpoint.com/",
        words: &["proofpoint"],
    },
    Blocker {
        name: "Cloudmark",
        page: "https://csi.cloudmark.com/en/reset",
        words: &["cloudmark"],
    },
    Blocker {
        name: "Abusix",
        page: "https://lookup.abusix.com/",
        words: &["abusix"],
    },
    Blocker {
        name: "Cisco Talos",
        page: "https://talosintelligence.com/reputation_center/",
        words: &["talosintelligence", "senderbase", "mta's poor reputation"],
    },
    Blocker {
        name: "Trend Micro",
        page: "https://www.ers.trendmicro.com/",
        words: &["trend micro", "trendmicro", "mail-abuse.", "matches (ers)"],
    },
    Blocker {
        name: "UCEPROTECT",
        page: "https://www.uceprotect.net/en/rblcheck.php",
        words: &["uceprotect"],
    },
    Blocker {
        name: "Microsoft 365",
        page: "https://sender.office.com/",
        words: &[
            "banned sending ip",
            "traffic not accepted from this ip",
            "sender.office.com",
            "delist@",
        ],
    },
    Blocker {
        name: "Microsoft Outlook.com",
        page: "https://olcsupport.office.com/",
        words: &["(s3140)", "(s3150)", "mail.live.com"],
    },
    Blocker {
        name: "Google Gmail",
        page: "https://support.google.com/mail/contact/gmail_bulk_sender_escalation",
        words: &[
            "support.google.com",
            "gsmtp",
            "ip you're using",
            "low reputation of the sending ip",
            "unsolicited mail originating",
        ],
    },
    Blocker {
        name: "Yahoo",
        page: "https://senders.yahooinc.com/contact/",
        words: &["yahoo", "[tss", "[ts03]"],
    },
    Blocker {
        name: "Apple iCloud",
        page: "https://support.apple.com/102322",
        words: &["support.apple.com"],
    },
    Blocker {
        name: "GMX and WEB.DE",
        page: "https://postmaster.gmx.net/en/contact",
        words: &["gmx.", "postmaster.web.de", "nemesis esmtp"],
    },
    Blocker {
        name: "Telekom",
        page: "https://postmaster.t-online.de/",
        words: &["t-online.de"],
    },
    Blocker {
        name: "Comcast",
        page: "https://spa.xfinity.com/report",
        words: &["comcast"],
    },
    Blocker {
        name: "AT&T",
        page: "abuse_rbl@abuse-att.net",
        words: &["abuse-att.net"],
    },
];

/// Phrases that, on their own, show that a reply blocks our IP address.
const BLOCK_PHRASES: &[&str] = &[
    "(s3140)",
    "(s3150)",
    "network is on our block list",
    "banned sending ip",
    "banned sender[",
    "traffic not accepted from this ip",
    "ip you're using to send",
    "low reputation of the sending ip",
    "permanently deferred",
    "dnsbl-lookup",
    "dnsbl:",
    "spamhaus.org/query/bl",
    "spamhaus.org/query/ip",
    "bl.shtml",
    "comcast block",
    "host network not allowed",
    "none/bad reputation",
    "to clarify.)",
    "mta's poor reputation",
    // Phrases in the replies of GoDaddy.
    "blocked for attempting to",
    "blocked for the day",
    "exploits block list",
    "policy block list",
    "rbl reject",
    // Phrases in the replies of MXroute.
    "not allowed from this range",
    "your ip is generating",
    "your ip is sending excessive",
    "your ip address is flooding",
    // Phrases in the replies of Mimecast, WEB.DE and Titan.
    "ip reputation - (reject)",
    "restrictions (ip based)",
    "sender ip rejected",
    // Phrases in the replies that cite Proofpoint, Barracuda, Cloudmark and SpamCop.
    "blocked - see https://ipcheck.proofpoint.com",
    "barracudanetworks.com/reputation",
    "listed on cloudmark",
    "poor reputation on cloudmark",
    "bl.spamcop.net",
    // Phrases in the replies that cite Trend Micro and Sophos.
    "mail-abuse.com/cgi-bin/lookup",
    "rbl-plus.mail-abuse.",
    "matches (ers)",
    "xgemail_0004",
];

/// Phrases about blocklists. They show that our IP address is blocked only if the reply also mentions an IP address.
const BLOCKLIST_PHRASES: &[&str] = &[
    "blocked using",
    "blocked - see",
    "block list",
    "blocklist",
    "black list",
    "blacklist",
    "denylist",
    " listed in",
    " listed on",
    " listed at",
    " listed by",
    "dnsbl",
    " rbl ",
    "spamhaus",
    "host blocked",
    "ip blocked",
    "ip is blocked",
    "ip address is blocked",
    "ip address has been blocked",
    "ip has been blocked",
    "bad reputation",
    "poor reputation",
    "open proxy",
];

/// Phrases that show that a listing is not about our IP address. The reply then concerns a domain, the content, a recipient or a
/// rate limit, or a blocklist that has refused the receiver's query.
const NON_IP_CAUSE_PHRASES: &[&str] = &[
    "dbl",
    "uribl",
    "surbl",
    "rhsbl",
    "content",
    "contains",
    "a url",
    "attachment",
    "domain is",
    "domain listed",
    "sender domain",
    "sending domain",
    "sender address [",
    "helo command [",
    "by recipient",
    "by the recipient",
    "recipient's",
    "user's",
    "greylist",
    "graylist",
    "rate limit",
    " spf",
    "not listed",
];

/// Whether an SMTP refusal, given with its reply code, blocks this server's IP address.
pub(crate) fn is_ip_block(reply: &str) -> bool {
    // Ignore mail addresses: replies repeat the envelope addresses, into which a sender could write the typical wording of an IP
    // block.
    let text = normalise_reply(reply, |word| !word.contains('@'));
    if text.contains(" 5.1.1 ") {
        return false;
    }
    if has_any(&text, BLOCK_PHRASES) {
        return true;
    }
    // This phrase means a block only with the code 550. With a 4xx code it asks for a lower sending rate.
    if text.contains(" 550 ") && text.contains("originating from your ip") {
        return true;
    }

    let mut words = text.split(|it: char| !it.is_ascii_alphanumeric() && !matches!(it, '.' | ':'));
    let names_address = words.any(|word| {
        matches!(word, "ip" | "client")
            || word
                .trim_end_matches(['.', ':'])
                .parse::<std::net::IpAddr>()
                .is_ok()
    });
    names_address && has_any(&text, BLOCKLIST_PHRASES) && !has_any(&text, NON_IP_CAUSE_PHRASES)
}

impl Blocker {
    /// Finds the provider or blocklist that an SMTP refusal or the zone of a DNS blocklist names.
    pub fn named_in(text: &str) -> Option<&'static Self> {
        let text = normalise_reply(text, |_| true);
        BLOCKERS.iter().find(|blocker| has_any(&text, blocker.words))
    }
}

fn has_any(text: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| text.contains(phrase))
}

/// Joins the lines of a reply into one lower-case string of the words that satisfy `is_wanted`. Line separators and repeated status
/// codes are dropped, because a line can end in the middle of a phrase.
fn normalise_reply(reply: &str, is_wanted: fn(&str) -> bool) -> String {
    let mut text = " ".to_owned();
    for line in reply.split(" / ") {
        let words = line
            .split_whitespace()
            .skip_while(|word| word.parse::<message::dsn::EnhancedCode>().is_ok());
        for word in words.filter(|word| is_wanted(word)) {
            text.extend([word, " "]);
        }
    }
    text.to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_names_who_can_lift_it() {
        for (reply, name) in [
            (
                "550 5.7.1 messages from [192.0.2.1] weren't sent, see our block list (S3150).",
                "Microsoft Outlook.com",
            ),
            (
                "550 5.7.606 Access denied, banned sending IP [192.0.2.1].",
                "Microsoft 365",
            ),
            (
                "550 5.7.1 due to the very low reputation of / 5.7.1 the sending IP address",
                "Google Gmail",
            ),
            (
                "553 5.7.2 [TSS09] All messages from 192.0.2.1 will be permanently deferred",
                "Yahoo",
            ),
            (
                "554 5.7.1 Client host [2001:db8::1] blocked using zen.spamhaus.org",
                "Spamhaus",
            ),
            (
                "554 gmx.net / No SMTP service / IP address is block listed.",
                "GMX and WEB.DE",
            ),
            (
                "554 Blocked - see https://ipcheck.proofpoint.com/?ip=192.0.2.1",
                "Proofpoint",
            ),
            (
                "554 https://www.barracudanetworks.com/reputation/?pr=1&ip=192.0.2.1",
                "Barracuda",
            ),
            (
                "554 rejected due to the sending MTA's poor reputation.",
                "Cisco Talos",
            ),
            (
                "550 Mail from 192.0.2.1 refused by rbl-plus.mail-abuse.org.",
                "Trend Micro",
            ),
            (
                "550 Permanent denial of connection (550) for RBL+ matches (ERS)",
                "Trend Micro",
            ),
            (
                "554 mail.example.org is listed on Cloudmark CSI-Global.",
                "Cloudmark",
            ),
            (
                "554 Client host [192.0.2.1] blocked using combined.mail.abusix.zone",
                "Abusix",
            ),
            ("550 5.7.1 Rejected - listed in bl.spamcop.net", "SpamCop"),
            ("550 5.7.1 XGEMAIL_0004 Command rejected", ""),
            ("550 192.0.2.1 is listed at bl.example", ""),
            (
                "554 192.0.2.1 has been temporarily blocked for attempting to send spam content. IB110",
                "",
            ),
            (
                "554 192.0.2.1 has been blocked for the day, for too many invalid recipients. IB113",
                "",
            ),
            ("554 RBL Reject -Please submit an unblock request", ""),
            ("550 Unauthenticated mail not allowed from this range", ""),
            ("554 Your IP is generating excessive authentication failures.", ""),
            ("554 Your IP is sending excessive rejected recipients.", ""),
            ("554 Your IP address is flooding our SMTP server", ""),
            ("550 Local CT IP Reputation - (reject)", ""),
            ("550 Reject due to policy restrictions (IP based)", ""),
            (
                "550 5.7.2 <192.0.2.1>: Sender IP rejected: spam rate exceeded",
                "",
            ),
        ] {
            assert!(is_ip_block(reply), "{reply}");
            assert_eq!(Blocker::named_in(reply).map_or("", |it| it.name), name);
        }
    }

    #[test]
    fn other_refusals_are_none() {
        for reply in [
            "550 5.7.1 [192.0.2.1] this message is likely unsolicited mail, and has been blocked",
            "550 5.7.1 [192.0.2.1] very low reputation of the sending domain",
            "554 5.7.1 Sender address [a@example.org] blocked using dbl.spamhaus.org; client 192.0.2.1",
            "550 5.7.1 IP address blacklisted by recipient",
            "550 5.7.1 the sender is on a block list",
            "550 192.0.2.1 is not listed in the SPF record",
            "451 4.7.1 192.0.2.1 is greylisted at this time",
            "550 <dnsbl-lookup@example.org> is unknown",
            "550 5.1.1 dnsbl: no such user",
            "421 Deferred - see https://ipcheck.proofpoint.com/?ip=192.0.2.1",
            "550 5.7.1 XGEMAIL_0005 Command rejected",
        ] {
            assert!(!is_ip_block(reply), "{reply}");
        }
    }
}
