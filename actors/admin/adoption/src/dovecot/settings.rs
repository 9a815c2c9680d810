//! The ports, certificates, namespaces and other settings of Dovecot.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};

use super::{Dovecot, User, configuration::Written};
use crate::{
    containers::UNPUBLISHED,
    host::Host,
    known::{Handling::*, Known, plan_known},
    plan::{Plan, Verdict},
    settings::{Listener, SettingValue},
};

/// The protocols of Dovecot, their services, and the protocols of listeners.
pub(super) const PROTOCOLS: [(&str, &str, &str); 4] = [
    ("imap", "imap", "imap"),
    ("pop3", "pop3", "pop3"),
    ("sieve", "managesieve", "managesieve"),
    ("submission", "submission", "submission"),
];

const SETTINGS: &[Known] = &[
    (
        "listen protocols ssl ssl_cert ssl_key disable_plaintext_auth auth_allow_cleartext",
        Elsewhere,
        "see the ports and the certificate",
    ),
    ("auth_default_realm", Kept, "auth.default_domain"),
    (
        "recipient_delimiter",
        Kept,
        "smtp.tag_separators, as Postfix has it",
    ),
    ("mail_shared_explicit_inbox", Kept, "imap.shared_inbox_level"),
    (
        "pop3_uidl_format pop3_reuse_xuidl pop3_save_uidl pop3_uidl_duplicates",
        Kept,
        "each message keeps its UIDL",
    ),
    (
        "mail_driver mail_path mail_inbox_path mail_index_* mailbox_list_layout mail_compress_* \
         mail_location mail_home mail_attachment_* maildir_* mdbox_* mbox_* zlib_save*",
        Kept,
        "Dovecot reads the mail there for the copy",
    ),
    (
        "quota quota_rule quota_storage_size quota_message_count",
        Kept,
        "the limit of each account",
    ),
    (
        "acl acl_anyone acl_shared_dict acl_driver acl_user master_user",
        Kept,
        "the rights in each folder",
    ),
    (
        "sieve sieve_dir sieve_before* sieve_after* sieve_global* sieve_default* sieve_extensions managesieve_*",
        Elsewhere,
        "see the scripts",
    ),
    (
        "auth_username_format auth_username_chars",
        Changed,
        "a login is an address, its local part in auth.default_domain, or a name of account login-name list",
    ),
    ("auth_master_user_separator", Changed, "there are no master users"),
    (
        "quota_* *_quota",
        Changed,
        "one quota for all folders of an account, with warnings at 80 and 95 %",
    ),
    (
        "sieve_pipe* sieve_execute* sieve_filter* imapsieve_* sieve_plugins antispam_*",
        Changed,
        "scripts run no programs; the spam filter learns from moves by itself",
    ),
    ("sieve_*", Changed, "Sieve has fixed limits and defaults"),
    (
        "lda_mailbox_auto*",
        Changed,
        "a script creates a folder only with fileinto :create",
    ),
    (
        "mailbox_alias_*",
        Changed,
        "a folder has one name; one that had two becomes two folders",
    ),
    (
        "ssl_* verbose_ssl",
        Changed,
        "TLS is 1.2 or 1.3, with fixed ciphers; see tls.min_version",
    ),
    (
        "mail_crypt_* crypt_*",
        Changed,
        "the copy is decrypted; encryption enable encrypts the store",
    ),
    (
        "fts* language*",
        Changed,
        "there is an index for searching, which needs no settings",
    ),
    (
        "log_* *_log_path syslog_facility auth_verbose* auth_debug* mail_debug mail_log_* *_log_format *_log_format_elements *_logout_format",
        Changed,
        "see the section log",
    ),
    (
        "mail_max_userip_connections default_*_limit auth_failure_delay auth_cache_* login_greeting",
        Changed,
        "see the sections limits and auth",
    ),
    (
        "imap_* pop3_client_workarounds pop3_lock_session pop3_no_flag_updates pop3_fast_size_lookups mail_attribute_dict",
        Changed,
        "see the sections imap and pop3",
    ),
    (
        "postmaster_address submission_host sendmail_path hostname lmtp_* lda_* rejection_*",
        NotNeeded,
        "one server delivers and sends",
    ),
    (
        "base_dir state_dir instance_name first_valid_* last_valid_* mail_uid mail_gid mail_privileged_group mail_access_groups default_*_user \
         default_*_group mail_fsync mail_nfs_* mmap_disable lock_method mailbox_list_index* mail_prefetch_count mail_cache_* auth_socket_path \
         stats_* doveadm_* default_vsz_limit default_process_limit default_client_limit default_login_user default_internal_user \
         default_internal_group dovecot_* verbose_proctitle listescape_char replication_* last_login_* sql_driver sqlite_* mysql_* pgsql_* ldap_* passwd_file_path passdb_* userdb_* auth_allow_weak_schemes",
        NotNeeded,
        "it is about Dovecot's own processes and files",
    ),
];

const PLUGINS: &[Known] = &[
    (
        "acl imap_acl quota imap_quota sieve zlib imap_zlib mail_compress",
        Kept,
        "built in",
    ),
    (
        "fts* notify mail_log stats old_stats imap_old_stats last_login quota_clone listescape trash lazy_expunge",
        Changed,
        "built in, with other settings",
    ),
    (
        "imap_sieve antispam",
        Changed,
        "the spam filter learns from moves by itself",
    ),
    (
        "mail_crypt mail_crypt_acl",
        Changed,
        "the copy is decrypted; encryption enable encrypts the store",
    ),
    (
        "mailbox_alias",
        Changed,
        "a folder has one name; one that had two becomes two folders",
    ),
    (
        "push_notification*",
        Changed,
        "webhooks and JMAP push tell of new mail",
    ),
    ("virtual", Changed, "virtual folders are not copied"),
    ("replication", NotPossible, "use a cluster: see cluster init"),
];

impl Dovecot {
    pub(crate) fn plan_settings(&self, plan: &mut Plan, users: &[User]) -> anyhow::Result<()> {
        self.plan_ports(plan);
        self.plan_separator(plan, users);
        self.plan_namespaces(plan);
        if self.get("ssl") != "no" {
            plan_certificate(
                plan,
                &self.host,
                "certificate:dovecot".to_owned(),
                &["tls"],
                &self.path_of_file(self.get("ssl_cert")),
                &self.path_of_file(self.get("ssl_key")),
            );
        }

        let written = Vec::from_iter(self.written.iter().filter(|written| !written.is_section));
        for Written {
            section, name, value, ..
        } in &written
        {
            match (section.split(' ').next().unwrap_or_default(), name.as_str()) {
                (
                    "namespace" | "passdb" | "userdb" | "dict" | "metric" | "mysql" | "pgsql"
                    | "sieve_script",
                    _,
                ) => {}
                ("mailbox", "special_use" | "auto") => {}
                ("mailbox" | "imapsieve_from", "type" | "cause" | "path") => {
                    plan_known(plan, "dovecot:imapsieve".to_owned(), "imapsieve_", SETTINGS)
                }
                (kind @ ("quota" | "fts" | "language"), _) => {
                    plan_known(plan, format!("dovecot:{kind}"), kind, SETTINGS)
                }
                ("service", "executable") if value.contains("script") && !section.contains("quota") => {
                    plan.impossible(
                        format!("dovecot:{section}"),
                        "no script is run after a login; webhooks tell of logins",
                    );
                }
                ("service", _) => {}
                ("local_name" | "local", "ssl_cert") => {
                    let key = written
                        .iter()
                        .find(|other| other.section == *section && other.name == "ssl_key");
                    let table = format!(
                        "dovecot-{:.8}",
                        blake3::hash(section.as_bytes()).to_hex().as_str()
                    );
                    plan_certificate(
                        plan,
                        &self.host,
                        format!("certificate:{section}"),
                        &["certificates", &table],
                        &self.path_of_file(value),
                        &self.path_of_file(key.map_or("", |key| &key.value)),
                    );
                }
                (_, "mail_plugins") => {}
                (_, "lmtp_save_to_detail_mailbox") if value == "yes" => {
                    self.plan_tag_folders(plan, "dovecot:lmtp_save_to_detail_mailbox")
                }
                (_, "auth_mechanisms") => self.plan_mechanisms(plan),
                _ => plan_known(plan, format!("dovecot:{name}"), name, SETTINGS),
            }
        }

        let mut plugins = self.plugins()?;
        if self.get("plugin/mail_replica").is_empty() {
            // Without a replica, the replication plugin does nothing. A replica of a single user has its own item in the plan.
            plugins.retain(|plugin| plugin != "replication");
        }
        for plugin in plugins {
            plan_known(plan, format!("plugin:{plugin}"), &plugin, PLUGINS);
        }
        Ok(())
    }

    /// The plugins of all protocols.
    pub(super) fn plugins(&self) -> anyhow::Result<BTreeSet<String>> {
        let mut plugins = BTreeSet::new();
        for written in self
            .written
            .iter()
            .filter(|written| written.name == "mail_plugins")
        {
            let list = if written.value.starts_with('<') {
                self.host.text(self.path_of_file(&written.value))?
            } else {
                written.value.clone()
            };
            plugins.extend(list.replace(',', " ").split_whitespace().map(str::to_owned));
        }
        Ok(plugins)
    }

    /// The path in a value such as `<cert.pem`. A relative one starts from the file with the setting, which `doveconf` does not name.
    fn path_of_file(&self, value: &str) -> String {
        let path = value.trim_start_matches('<').trim();
        if path.is_empty() {
            return String::new();
        }

        let main = self.file.with_file_name(path);
        let included = self.file.with_file_name("conf.d").join(path);
        let is_included = !self.host.exists(&main) && self.host.exists(&included);
        let file = if is_included { included } else { main };
        file.display().to_string()
    }

    fn plan_mechanisms(&self, plan: &mut Plan) {
        let others = Vec::from_iter(
            self.sections("auth_mechanisms")
                .filter(|name| !["plain", "login"].contains(&name.to_lowercase().as_str())),
        );
        if others.is_empty() {
            plan.kept("dovecot:auth_mechanisms", "PLAIN and LOGIN");
        } else {
            let remedy = format!(
                "a client that is set to {} must change to a normal password",
                others.join(" or ")
            );
            plan.impossible("dovecot:auth_mechanisms", remedy);
        }
    }

    fn plan_ports(&self, plan: &mut Plan) {
        let has_tls = self.get("ssl") != "no";
        for (_, service, protocol) in PROTOCOLS.into_iter().filter(|(name, ..)| self.has_protocol(name)) {
            let listeners = format!("service/{service}-login/inet_listener");
            for name in self.sections(&listeners) {
                let get = |key| self.get(&format!("{listeners}/{name}/{key}"));
                let port: u16 = get("port").parse().unwrap_or(0);
                let tls = match (get("ssl") == "yes", has_tls) {
                    _ if port == 0 => continue,
                    (true, false) => continue,
                    (true, true) => "implicit",
                    (false, true) => "starttls",
                    (false, false) => "none",
                };
                // Dovecot takes a connection on loopback for a secure one.
                let is_open = self.get("disable_plaintext_auth") == "no" && self.get("ssl") != "required";
                let plaintext_auth = if is_open { "always" } else { "loopback" };
                let hosts = if get("address").is_empty() {
                    self.get("listen")
                } else {
                    get("address")
                };

                let addresses = match &self.options.containers {
                    Some(containers) => containers.published(port),
                    None => addresses(hosts, port),
                };
                if addresses.is_empty() && self.host.is_container() {
                    plan.changed(format!("port:{port}"), UNPUBLISHED);
                    continue;
                }

                let listener = Listener {
                    protocol,
                    addresses,
                    tls,
                    plaintext_auth,
                    scanners: Vec::new(),
                };
                let item = listener.plan(plan, format!("port:{port}"));
                if get("haproxy") == "yes" {
                    plan.amend(
                        item,
                        Verdict::NotPossible,
                        "name the proxy in proxy_from of this listener, and waive this",
                    );
                }
            }
        }
    }

    /// Without a setting, the separator depends on the format of each user's mail. The global location only counts if no session
    /// can be asked.
    fn plan_separator(&self, plan: &mut Plan, users: &[User]) {
        let namespaces = self.namespaces();
        let own = namespaces.iter().find(|namespace| namespace.has_inbox);
        let setting = own.map_or("", |own| self.get(&format!("namespace/{}/separator", own.name)));
        let answered = if setting.is_empty() {
            self.ask_separator(plan, users)
        } else {
            None
        };

        let separator = match answered.as_deref().unwrap_or(setting) {
            "" if self.is_2_4 => {
                let has_dots = !self.is_written("mailbox_list_layout")
                    || self
                        .written
                        .iter()
                        .any(|written| written.value.eq_ignore_ascii_case("maildir++"));
                if has_dots && matches!(self.get("mail_driver"), "" | "auto" | "maildir") {
                    "."
                } else {
                    "/"
                }
            }
            "" if self.get("mail_location").starts_with("maildir:")
                && !self.get("mail_location").contains("LAYOUT=") =>
            {
                "."
            }
            // Without mail_location, Dovecot looks for a Maildir first.
            "" if self.get("mail_location").is_empty() => ".",
            "" => "/",
            given => given,
        };
        let item = plan.kept(
            "namespace:separator",
            format!("folders are written like Projects{separator}2025"),
        );
        plan.set(item, &["imap", "separator"], separator);
    }

    fn plan_namespaces(&self, plan: &mut Plan) {
        let namespaces = self.namespaces();
        let mut kinds = Vec::new();
        for namespace in &namespaces {
            let item = plan.kept(
                format!("namespace:{}", namespace.name),
                format!(
                    "{} folders, with the prefix \"{}\"",
                    namespace.kind, namespace.prefix
                ),
            );
            let is_first = !kinds.contains(&namespace.kind);
            match namespace.kind {
                _ if namespace.has_inbox && namespace.prefix.is_empty() => {}
                _ if namespace.has_inbox => plan.set(item, &["imap", "personal_prefix"], namespace.prefix),
                _ if namespace.location.starts_with("virtual:") => plan.amend(
                    item,
                    Verdict::NotPossible,
                    "there are no virtual folders; clients can save searches",
                ),
                "private" if self.get(&format!("namespace/{}/list", namespace.name)) == "no" => {
                    plan.amend(
                        item,
                        Verdict::NotPossible,
                        "a hidden namespace is not copied; clients that use its prefix must drop it",
                    );
                }
                "private" => {}
                "shared" if is_first => {
                    let (prefix, owner) = namespace
                        .prefix
                        .split_at(namespace.prefix.find('%').unwrap_or(namespace.prefix.len()));
                    plan.set(item, &["imap", "shared_prefix"], prefix);
                    plan.set(
                        item,
                        &["imap", "short_owners"],
                        owner.contains("%n") || self.realm().is_none() && self.has_system_users(),
                    );
                    plan.set(
                        item,
                        &["imap", "shared_inbox_level"],
                        self.get("mail_shared_explicit_inbox") == "yes",
                    );
                    if owner.contains("%d") {
                        plan.amend(
                            item,
                            Verdict::Changed,
                            "the domain is no level of its own, so clients load these folders again",
                        );
                    }
                }
                "public" if is_first => plan.set(item, &["imap", "public_prefix"], namespace.prefix),
                _ => plan.amend(
                    item,
                    Verdict::Changed,
                    "its folders move below the first namespace of this type",
                ),
            }
            kinds.push(namespace.kind);

            for name in self.sections(&format!("namespace/{}/mailbox", namespace.name)) {
                let age = self.get(&format!(
                    "namespace/{}/mailbox/{name}/autoexpunge",
                    namespace.name
                ));
                if !matches!(age, "" | "0" | "0 secs") {
                    let detail = format!(
                        "Dovecot deleted each user's mail in {name} after {age}, and here it stays; use retention set, or imap.junk_retention and trash_retention"
                    );
                    plan.impossible(format!("namespace:{}/{name}", namespace.name), detail);
                }
            }
        }
    }

    /// Whether a mailbox has one POP3 session at a time.
    pub(crate) fn locks_pop3_sessions(&self) -> bool {
        self.written
            .iter()
            .any(|written| written.name == "pop3_lock_session" && written.value == "yes")
    }

    /// Whether Dovecot's users are the Unix users of the machine.
    pub(crate) fn has_system_users(&self) -> bool {
        self.sections("userdb")
            .any(|database| self.get(&format!("userdb/{database}/driver")) == "passwd")
    }
}

/// Adds a certificate to a table of the configuration. Dovecot writes `<` before the path of a file.
pub(crate) fn plan_certificate(
    plan: &mut Plan,
    host: &Host,
    name: String,
    table: &[&str],
    certificate: &str,
    key: &str,
) {
    let certificate = certificate.trim_start_matches('<');
    let key = if key.is_empty() {
        certificate
    } else {
        key.trim_start_matches('<')
    };
    let item = plan.kept(name, certificate);
    for (setting, file) in [("certificate", certificate), ("key", key)] {
        plan.set(
            item,
            &[table, &[setting]].concat(),
            SettingValue::File(host.clone(), file.into()),
        );
    }
}

/// The addresses of a list such as `*, ::`.
pub(crate) fn addresses(hosts: &str, port: u16) -> Vec<SocketAddr> {
    let mut addresses = Vec::new();
    for host in hosts
        .split([',', ' '])
        .filter(|host| !host.is_empty())
        .map(|host| host.trim_matches(['[', ']']))
    {
        match host {
            "*" => addresses.push((Ipv4Addr::UNSPECIFIED, port).into()),
            "::" => addresses.push((Ipv6Addr::UNSPECIFIED, port).into()),
            host => addresses.extend((host, port).to_socket_addrs().into_iter().flatten()),
        }
    }
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}
