//! The words of other mail servers that the command line knows, and what it answers to them.

/// Verbs that stand for one of our verbs in every command. They are not clap aliases, because clap would also accept their
/// abbreviations: `token r` would delete a token, and `fetch re` would no longer mean `fetch resume`.
pub(super) const VERBS: [(&str, &str); 9] = [
    ("remove", "delete"),
    ("delete", "remove"),
    ("rm", "delete"),
    ("display", "show"),
    ("create", "add"),
    ("ls", "list"),
    ("get", "show"),
    ("info", "show"),
    ("passwd", "password"),
];

/// Words that are meant as verbs after `backup`, although that command would take them for the name of a directory.
pub(super) const BACKUP_VERBS: [&str; 8] = ["add", "create", "delete", "ls", "prune", "remove", "rm", "show"];

/// Programs of other mail servers. The words after such a name can only produce a tip; they are never run.
pub(super) const FOREIGN_PROGRAMS: [&str; 3] = ["doveadm", "mox", "stalwart-cli"];

/// First words of a command line, separated by `|`, and our words that replace them.
pub(super) const SYNONYMS: &[(&str, &str)] = &[
    ("user|users|accounts|config account", "account"),
    ("domains|config domain", "domain"),
    ("aliases|config alias", "alias"),
    ("groups", "group"),
    ("mailing-lists|mailinglist", "mailing-list"),
    ("dkim|domain dkim", "domain key"),
    ("dns|dns records|dnsrecords|config dnsrecords", "domain dns"),
    ("dns check|dnscheck|config dnscheck", "domain check"),
    ("spam|junk", "filter"),
    ("config|settings", "setting"),
    ("cert|certs|certificates", "certificate"),
    ("mailq", "queue list"),
];

/// First words of a command line, separated by `|`, and the tip that answers them. Backticks enclose our commands and nothing else:
/// a test checks that these commands exist.
pub(super) const TIPS: &[(&str, &str)] = &[
    // The queue. Some people say "flush" for sending all mail and others for deleting it, so `queue flush` runs neither.
    (
        "queue flush|queue run|queue kick|queue schedule|queue requeue|flush|postfix flush|postqueue -f|postqueue -i|postqueue -s|\
         postsuper -r|runq|exim -q|exim -qf|exim -qff|exim -M",
        "`queue retry --older-than 0s` tries to deliver all waiting mail now; `queue retry` also takes ids and other filters",
    ),
    (
        "postqueue|qshape|showq|queue status|exim -bp|exim -bpc|exiqgrep|exiqsumm",
        "`queue list` shows the queue, `queue why` explains why mail waits, and `queue retry` tries to deliver it now",
    ),
    (
        "postsuper|queue drop|queue cancel|queue purge|queue clear|queue fail|queue unhold|queue freeze|queue thaw|\
         exim -Mrm|exim -Mg|exim -Mf|exim -Mt",
        "`queue delete` deletes waiting mail, `queue bounce` returns it to its senders, `queue hold` holds it, \
         and `queue release` ends the hold",
    ),
    (
        "postcat|queue dump|queue cat|exim -Mvh|exim -Mvb|exim -Mvc",
        "`queue show` shows the envelope of a message in the queue, but not its text; `quarantine show` previews mail in quarantine",
    ),
    (
        "exim -bt|exim -bv|exim -bh",
        "`whatif` shows what the server would do with a message",
    ),
    (
        "queue suppress",
        "`suppression list` lists the addresses to which users cannot write",
    ),
    // Configuration and the service.
    (
        "postconf|doveconf|setting show|setting get|setting dump|config describe-static|server list-config",
        "`check config --explain` lists all settings (run it outside the admin shell), and `setting set` changes one",
    ),
    (
        "setting test|setting check|configtest|postfix check",
        "`check config` checks the configuration (run it outside the admin shell)",
    ),
    (
        "setting reload|postfix reload|doveadm reload|server reload-config",
        "`reload` applies the changed configuration",
    ),
    (
        "start|stop|restart|postfix|dovecot|localserve",
        "systemd starts and stops the server (systemctl restart angarium); `serve` runs it in the foreground, \
         and `status` shows whether it runs",
    ),
    ("quickstart|init|install", "`setup` sets up a new server"),
    (
        "verifydata",
        "`check store` checks the stored data, and `backup verify` checks a backup",
    ),
    (
        "loglevels",
        "`log list` shows the log levels, and `log level` changes them",
    ),
    (
        "logs|maillog|exigrep|exim -Mvl|log show|log tail|log find|log errors",
        "the log is in the journal (journalctl -u angarium); `find` searches for a message, `trail` shows what happened to it, \
         and `log level` changes how much is logged",
    ),
    (
        "stats|metrics|exiwhat|pflogsumm",
        "`status` shows the state of the server, `top` its load, `who` its sessions, and `today` a summary of the day",
    ),
    // Accounts and addresses.
    (
        "quota|account quota",
        "`account show` shows the quota of an account, and `account limit --size` changes it",
    ),
    (
        "passwd|password|pw|setaccountpassword|setadminpassword",
        "`account password` sets the password of an account",
    ),
    ("adduser|useradd", "`account add` adds an account"),
    ("deluser|userdel", "`account delete` deletes an account"),
    (
        "account disable|account enable|account lock|account unlock",
        "`account suspend` disables an account, and `account resume` enables it again",
    ),
    (
        "doveadm user",
        "`account show` shows an account, and `account list` lists all accounts",
    ),
    (
        "auth",
        "no command tries a password; `account history` shows the logins of an account, and `account show` its state",
    ),
    (
        "account update|account modify|account edit",
        "`account name`, `account password`, `account limit`, `account rename` and `account set` change an account",
    ),
    (
        "alias addaddr|alias rmaddr",
        "`alias member add` and `alias member remove` change the targets of an alias",
    ),
    (
        "group add-members|group remove-members",
        "`group member add` and `group member remove` change the members of a group",
    ),
    (
        "account totp delete|account totp remove",
        "`account totp reset` removes the second factor of an account",
    ),
    (
        "list|lists",
        "`mailing-list` has the commands for mailing lists; `account list`, `domain list` and `queue list` list other things",
    ),
    (
        "address|config address|account add-email|account remove-email|postalias|postmap|newaliases|virtual",
        "`alias add` adds an address and `alias list` lists the aliases; there are no lookup tables to rebuild",
    ),
    (
        "catchall|catch-all",
        "`domain catch-all` sets the catch-all account of a domain",
    ),
    (
        "forward|forwarding delete|forwarding remove",
        "`forwarding set` forwards the mail of an account, and `forwarding off` ends the forwarding",
    ),
    (
        "autoreply|out-of-office|vacation delete|vacation remove",
        "`vacation set` turns on an out-of-office reply, and `vacation off` turns it off",
    ),
    (
        "session delete|session remove",
        "`session end` ends a session of a web browser",
    ),
    ("hold delete|hold remove", "`hold release` ends a legal hold"),
    (
        "role delete|role remove",
        "`role set` changes the role of an account",
    ),
    (
        "setting delete|setting remove|setting unset",
        "`setting reset` removes a value that `setting set` has set",
    ),
    // DNS and certificates.
    (
        "mox config dnscheck|mox config dnsrecords|spf|mx|ptr|rdns|mta-sts|mtasts|dane|dns publish",
        "`domain dns` shows the DNS records of a domain, `domain check` tests them, and `domain publish` writes them \
         to your DNS provider",
    ),
    (
        "domain key delete|domain key remove|domain key gen|domain key genrsa|opendkim-genkey|stalwart-cli dkim|domain key gened25519|domain key lookup|domain key generate|domain key rotate|domain key show|domain key txt",
        "`domain key add` makes DKIM keys, `domain dns` shows their DNS records, and `domain key retire` deletes keys",
    ),
    (
        "report|reports",
        "`dmarc reports` summarises the DMARC reports of other servers",
    ),
    (
        "ssl|acme|certbot|letsencrypt",
        "`certificate list` shows the TLS certificates, and `certificate renew` renews one",
    ),
    // Spam and abuse.
    (
        "sa-learn|spamc|rspamc|rspamadm|filter list|filter status|filter check|filter test",
        "`filter learn` trains the spam filter, `filter explain` explains a verdict, and `quarantine list` shows the held mail",
    ),
    (
        "whitelist|allowlist|blacklist|blocklist|denylist",
        "`sender allow` and `sender deny` apply to senders, and `ban add` blocks an IP address",
    ),
    (
        "quarantine delete|quarantine remove|quarantine release",
        "`queue delete` deletes a message in quarantine, and `queue release` delivers it",
    ),
    (
        "dnsbl|rbl",
        "each DNS blocklist is a section [dns_lists.NAME] of the configuration, which `setting set` can change",
    ),
    (
        "unban|fail2ban|penalty",
        "`ban list` shows the banned IP addresses, and `ban remove` lifts a ban",
    ),
    // Mailboxes.
    ("doveadm who", "`who` lists the open sessions"),
    ("doveadm kick", "`kick` ends sessions"),
    (
        "search|doveadm fetch",
        "`mail search` searches the mail of an account, `mail show` shows a message, and `find` searches the delivery history",
    ),
    (
        "expunge|mail expunge|doveadm purge",
        "`mail delete` deletes a message, and `retention set` limits how long mail stays in a folder",
    ),
    ("doveadm move", "`mail move` moves a message to another folder"),
    (
        "force-resync|index|reindex|fts",
        "`mailbox check` checks the mailboxes of an account, and `mailbox reindex` rebuilds their search index",
    ),
    (
        "acl|folder|doveadm mailbox|mailbox status",
        "`mailbox list` lists the folders of an account, `mailbox rights` shows who may use them, and `mailbox share` shares them",
    ),
    (
        "mailbox add|mailbox delete|mailbox remove|mailbox rename",
        "users manage their folders in the app or a mail client; `account add` and `account delete` are for whole accounts",
    ),
    (
        "doveadm sieve",
        "`sieve list` lists the Sieve scripts of an account, and `sieve put` uploads one",
    ),
    (
        "sync|dsync|imapsync|doveadm import",
        "`mailbox import imap` copies mail from another server, and `import` copies it from files",
    ),
    (
        "export|doveadm backup|mox backup",
        "`mailbox export` exports the mail of an account, and `backup` backs up the whole server",
    ),
    (
        "doveadm|mox|stalwart-cli|exim|exim4",
        "`account`, `domain`, `mailbox` and `queue` have the usual tasks, and `help` lists all commands",
    ),
];
