use std::time::{Duration, Instant};

use jiff::civil::date;

use super::{
    collector::{Collector, SiteFacts},
    places::read_lines,
    *,
};

/// Reads a log that was last written on 2 January 2027.
fn read(log: &str) -> History {
    let mut collector = Collector::new(SiteFacts {
        domains: ["example.org".to_owned()].into(),
        origin: "example.org".to_owned(),
        ports: [
            ("postfix".to_owned(), vec![25]),
            ("postfix/submission".to_owned(), vec![587]),
        ]
        .into(),
        users: [(0, "root".to_owned())].into(),
        trial_login: Some("tried".to_owned()),
    });
    let period = (date(2026, 12, 1), date(2027, 1, 2));
    let deadline = Instant::now() + Duration::from_secs(60);

    read_lines(log.as_bytes(), period, &mut collector, deadline).unwrap();
    collector.history
}

fn things(log: &str) -> Vec<String> {
    let history = read(log);
    let mut things = Vec::new();
    for (login, clients) in &history.logins {
        things.push(format!(
            "{} {} {:?} {clients:?}",
            login.service.name(),
            login.name,
            login.ports
        ));
    }
    things.extend(
        history
            .senders
            .iter()
            .map(|(login, from)| format!("{login} as {from}")),
    );
    things.extend(history.recipients.keys().map(|to| format!("to {to}")));
    for LocalMail { user, from, to } in &history.local_mail {
        things.push(format!("{user} as {from} to {to}"));
    }
    things
}

#[test]
fn logins_of_dovecot_are_read_in_each_format() {
    let log = "\
Dec 30 08:00:00 imap-login: Info: Login: user=<a>, method=PLAIN, rip=192.0.2.1, lip=192.0.2.9, mpid=1, TLS, session=<x>
Jan  1 08:00:00 mail dovecot[7]: pop3-login: Logged in: user=<B@example.org>, method=PLAIN, rip=2001:db8::1, lport=995
2027-01-01T08:00:00.123456+01:00 mail dovecot: managesieve-login: Login: user=<c>, orig_user=<web7_c>, rip=192.0.2.3
2027-01-01 08:00:00 submission-login: Info: Login: user=<d>, rip=::ffff:192.0.2.4
Jan  1 08:00:00 box mail.info dovecot: imap-login: Login: user=<e>
Jan  1 08:00:00 imap-login: Info: Disconnected (auth failed, 1 attempts in 2 secs): user=<guess>, rip=192.0.2.5
Jan  1 08:00:00 imap-login: Info: Login aborted: Connection closed (auth failed) (auth_failed): user=<guess>, rip=192.0.2.5
Jan  1 08:00:00 imap-login: Info: Login: user=<tried>, method=PLAIN, rip=127.0.0.1
";
    let expected = [
        "IMAP a [] {192.0.2.1}",
        "POP3 b@example.org [995] {2001:db8::1}",
        "SMTP d [] {192.0.2.4}",
        "IMAP e [] {}",
        "ManageSieve web7_c [] {192.0.2.3}",
    ];
    assert_eq!(things(log), expected);
}

#[test]
fn a_date_without_a_year_lies_before_the_end_of_its_log() {
    let since = |stamp: &str| read(&format!("{stamp} 08:00:00 imap-login: Info: Login: user=<a>\n")).since;

    assert_eq!(since("Dec 09"), Some(date(2026, 12, 9)));
    assert_eq!(since("Jan  3"), Some(date(2027, 1, 3)));
    for too_old in ["Jan  4", "Nov 30", "Feb 29", "2025-12-24"] {
        assert_eq!(since(too_old), None, "{too_old}");
    }
}

#[test]
fn the_lines_of_a_message_of_postfix_are_joined() {
    let log = "\
Jan 01 08:00:00 mail postfix/postscreen[1]: PASS OLD [192.0.2.1]:45916
Jan 01 08:00:00 mail postfix/submission/smtpd[2]: 4JhJXC248TzgB0: client=a.example[192.0.2.1]:5, sasl_method=LOGIN, sasl_username=ann
Jan 01 08:00:00 mail postfix/smtpd[3]: 08B84: client=unknown[192.0.2.2], sasl_method=PLAIN, sasl_username=bob, sasl_sender=x
Jan 01 08:00:00 mail postfix/qmgr[4]: 4JhJXC248TzgB0: from=<Sales@example.org>, size=302, nrcpt=3 (queue active)
Jan 01 08:00:00 mail postfix/lmtp[5]: 4JhJXC248TzgB0: to=<far@away.example>, relay=127.0.0.1[127.0.0.1]:10024, dsn=2.0.0, status=sent (250 Ok)
Jan 01 08:00:00 mail postfix/lmtp[5]: 4JhJXC248TzgB0: to=<x@unlisted.example>, relay=m[private/lmtp], dsn=2.0.0, status=sent (250 <x> A Saved)
Jan 01 08:00:00 mail postfix/smtp[6]: 4JhJXC248TzgB0: to=<far@away.example>, orig_to=<team@example.org>, relay=m, dsn=2.0.0, status=sent (250)
Jan 01 08:00:00 mail postfix/lmtp[5]: 08B84: to=<typo@example.org>, relay=m, dsn=5.1.1, status=bounced (550, status=sent (x))
Jan 01 08:00:00 mail postfix/lmtp[5]: 08B84: to=<probed@example.org>, relay=m, dsn=2.1.5, status=deliverable (250 OK)
Jan 01 08:00:00 mail postfix/qmgr[4]: 08B84: removed
Jan 01 08:00:00 mail postfix/qmgr[4]: 08B84: from=<stranger@away.example>, size=302, nrcpt=1 (queue active)
Jan 01 08:00:00 mail postfix/pickup[7]: 63C47: uid=0 from=<root>
Jan 01 08:00:00 mail postfix/cleanup[8]: 63C47: message-id=<1@example.org>
Jan 01 08:00:00 mail postfix/qmgr[4]: 63C47: from=<root@example.org>, size=272, nrcpt=1 (queue active)
Jan 01 08:00:00 mail postfix/local[9]: 63C47: to=<root@example.org>, orig_to=<root>, relay=local, dsn=2.0.0, status=sent (delivered to mailbox)
Jan 01 08:00:00 mail postfix/pickup[7]: 7431B: uid=5001 from=<root@example.org>
Jan 01 08:00:00 mail postfix/cleanup[8]: 7431B: message-id=<1@example.org>
Jan 01 08:00:00 mail postfix/qmgr[4]: 7431B: from=<root@example.org>, size=272, nrcpt=1 (queue active)
Jan 01 08:00:00 mail postfix/smtp[6]: 7431B: to=<far@away.example>, relay=m, dsn=2.0.0, status=sent (250 Ok)
Jan 01 08:00:00 mail angarium-rehearsal/smtpd[2]: 2BF18: client=angarium.invalid[203.0.113.86], sasl_method=XCLIENT, sasl_username=carol
";
    let expected = [
        "SMTP ann [587] {192.0.2.1}",
        "SMTP bob [25] {192.0.2.2}",
        "ann as sales@example.org",
        "to root@example.org",
        "to team@example.org",
        "to x@unlisted.example",
        "root as root@example.org to root@example.org",
    ];
    assert_eq!(things(log), expected);
}

#[test]
fn the_lines_of_a_message_of_exim_are_joined() {
    let log = "\
2027-01-01 08:00:00 1xmHFc-00003A-1S <= sales@example.org H=([10.0.0.1]) [192.0.2.1] P=esmtpsa X=TLS1.3:x:256 A=dovecot_plain:ann S=301 id=1@x
2027-01-01 08:00:00 1xmHFc-00003A-1S => ann <team@example.net> R=mailbox T=maildir
2027-01-01 08:00:00 1xmHFc-00003A-1S -> far@away.example <Far@away.example> F=<sales@example.org> R=dns T=smtp H=mx [192.0.2.7] C=\"250 Ok\"
2027-01-01 08:00:00 1xmHFc-00003A-1S ** typo@example.org: Unrouteable address
2027-01-01 08:00:00.123 +0100 [77] 1xmHFd-000000003Qa-01Ab <= bob@example.org H=[192.0.2.2]:4 I=[192.0.2.9]:25 P=esmtpa A=login:bob S=1 T=\"a b\"
2027-01-01 08:00:00 1xmHFd-000000003Qa-01Ab => |/bin/ticket x (a@example.org) <help@example.org> R=aliases T=pipe
Jan  1 08:00:00 mail exim[5]: 2027-01-01 08:00:00 1xmHFd-00003c-0x <= www@example.org U=www-data P=local S=318
Jan  1 08:00:00 mail exim[5]: 2027-01-01 08:00:00 1xmHFd-00003c-0x => far@away.example R=dns T=smtp
";
    let expected = [
        "SMTP ann [] {192.0.2.1}",
        "SMTP bob [25] {192.0.2.2}",
        "ann as sales@example.org",
        "bob as bob@example.org",
        "to help@example.org",
        "to team@example.net",
        "www-data as www@example.org to rehearsal@angarium.invalid",
    ];
    assert_eq!(things(log), expected);
}

#[test]
fn a_line_within_a_line_is_not_read() {
    let login = "Jan  1 08:00:00 imap-login: Info: Login: user=<evil>, rip=192.0.2.6";
    let long = "x".repeat((16 << 10) - "Jan  1 08:00:00 ".len());
    let log = format!(
        "\
Jan  1 08:00:00 imap-login: Info: Disconnected (auth failed): user=<{login}>, rip=192.0.2.6
Jan  1 08:00:00 auth(x dovecot: imap-login: Login: user=<evil>, y,192.0.2.6): Info: unknown user
Jan  1 08:00:00 mail postfix/smtpd[1]: 3A690: client=unknown[192.0.2.6], sasl_sender=x, sasl_username=evil
Jan  1 08:00:00 mail postfix/smtpd[1]: 3A690: client=unknown[192.0.2.6], sasl_sender=x, sasl_method=PLAIN, sasl_username=evil
Jan  1 08:00:00 mail postfix/smtpd[1]: warning: x: 3A690: client=a[192.0.2.6], sasl_method=PLAIN, sasl_username=evil
Jan  1 08:00:00 mail postfix/smtp[2]: 3A690: to=<\"x>, orig_to=<evil@example.org>, dsn=2, status=sent (a\"@b.example>, status=bounced (x)
Jan  1 08:00:00 mail postfix/local[2]: 3A690: to=<-oQ@example.org>, relay=local, status=sent (x)
Jan  1 08:00:00 mail postfix/local[2]: 3A690: to=<*@example.org>, relay=local, status=sent (x)
2027-01-01 08:00:00 1xmHFd-00003Q-01 <= \"a P=esmtpa A=plain:evil S=1 \"@x.example H=(c) [192.0.2.6] P=esmtp S=346
2027-01-01 08:00:00 1xmHFd-00003Q-01 <= a@x.example H=(c) [192.0.2.6] P=esmtps SNI=x A=plain:evil S=346
2027-01-01 08:00:00 1xmHFd-00003Q-01 => carol <\"x <evil@example.org> R=a\"@example.org> R=mailbox T=maildir
Jan  1 08:00:00 {long}{login}
                {login}
{login}"
    );
    assert_eq!(things(&log), [""; 0]);
}
