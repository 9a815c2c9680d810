#!/usr/bin/env python3
"""Adopts sites with SQL, LDAP, users of the machine and filters, and asks the same of each before and after.

Usage, as root: adoption_sites.py PROGRAM [CHECK...]
"""

import contextlib
import os
import pathlib
import re
import shutil
import sqlite3
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib import ldap_servers, old_site
from lib.old_site import FRIEND, count, deliver, imap, impossible, letter, run
from server import run_checks, until
from small_site import SmallSite, bare_hash, is_2_4, logs_in

ALICE, BOB, CAROL = "alice@example.org", "bob@example.org", "carol@example.net"
BARRED, CLOSED = "barred@example.org", "closed@example.org"

# Aliases have a row for each target, and their addresses are stored in two parts. Level 1 gets mail, and 2 also logs in.
TABLES = f"""
create table hosted(zone text, twin text);
insert into hosted values ('example.org', null), ('example.net', null), ('example.com', 'example.org');
create table boxes(address text, secret text, level int);
create table leads(name text, zone text, target text);
insert into leads values ('sales', 'example.org', '{ALICE}'), ('sales', 'example.org', '{CAROL}'), ('*', 'example.net', '{CAROL}'),
    ('bob', 'example.org', '{BOB},\n{FRIEND}'), ('zed', 'example.org', '{CAROL}\n{ALICE}\t{FRIEND}');
"""
MAPS = {
    "domains": "select 1 from hosted where zone = '%s'",
    "boxes": "select address from boxes where address = '%s' and level > 0",
    "leads": "select target from leads\n  where name = '%u' and zone = '%d'",
    "twins": "select address from boxes, hosted where zone = '%d' and address = JOINED and level > 0",
    "rest": "select target from leads where name = '*' and zone = '%d'",
}
FILE_USERS = "passdb {\ndriver = passwd-file\nargs = HERE/users\n}\nuserdb {\ndriver = passwd-file\nargs = HERE/users\n}\n"
VIRTUAL = "mydestination =\nvirtual_mailbox_domains = example.org\n"


def tables():
    levels = {ALICE: 2, BOB: 2, CAROL: 2, BARRED: 1, CLOSED: 0}
    return TABLES + "".join(f"insert into boxes values ('{who}', '{bare_hash(who, 'SHA256')}', {level});" for who, level in levels.items())


def adopt_panel(site, kind, of_postfix, of_dovecot):
    joined = "'%u@' || twin" if kind == "sqlite" else "concat('%u@', twin)"
    for name, query in MAPS.items():
        site.write(f"{name}.cf", f"{of_postfix}\nquery = {query.replace('JOINED', joined)}\n")
    main = f"sql = proxy:{kind}:HERE/\nmydestination =\nvirtual_mailbox_domains = ${{sql}}domains.cf\n"
    main += "virtual_mailbox_maps = ${sql}boxes.cf\nvirtual_alias_maps = ${sql}leads.cf ${sql}boxes.cf ${sql}twins.cf ${sql}rest.cf\n"

    password = "select secret as password from boxes \\\n where address = '%{user}' and level = 2;"
    if not is_2_4():
        # Only the database knows that this has no column such as nologin.
        password = f"select * from ({password.rstrip(';')}) as found;"
    user = "select 65534 as uid from boxes where address = '%{user}' and level > 0"
    user += "\niterate_query = select address as user from boxes where level > 0"
    if is_2_4():
        dovecot = f"sql_driver = {kind}\n{of_dovecot}\npassdb sql {{\ndefault_password_scheme = SHA256\nquery = {password}\n}}\n"
        dovecot += f"userdb sql {{\nquery = {user}\n}}\n"
    else:
        queries = f"default_pass_scheme = SHA256\npassword_query = {password}\nuser_query = {user}\n"
        site.write("sql.conf", f"driver = {kind}\nconnect = {of_dovecot}\n{queries}")
        dovecot = "".join(f"{role} {{\ndriver = sql\nargs = HERE/sql.conf\n}}\n" for role in ("passdb", "userdb"))
        dovecot += "mail_plugins = $mail_plugins quota\n"
    site.start(main, dovecot)

    def ask():
        assert [logs_in(login) for login in (ALICE, BARRED, CLOSED)] == [True, False, False]
        assert not logs_in(ALICE, bare_hash(ALICE, "SHA256"))
        site.expect_mail({"sales@example.org": [ALICE, CAROL], BOB: [BOB, FRIEND], "alice@example.com": [ALICE], "x@example.net": [CAROL]})
        site.expect_mail({CLOSED: [], "x@example.org": [], "x@example.com": []})
        site.submit(ALICE)

    ask()
    right = (site.directory / "rest.cf").read_text()
    site.write("rest.cf", right.replace("select target", "select missing"))
    broken = site.plan()
    assert "routing" in impossible(broken) and any("missing" in item["detail"] for item in broken["items"]), broken
    site.write("rest.cf", right)
    one_for_all = site.plan("--password-query", "select 'same' as password from boxes limit 1")
    assert any(name.startswith("passdb:") for name in impossible(one_for_all))

    stale = site.write("export", f"sales@example.org {ALICE}\n")
    corrected = site.plan("--map", f"{kind}:{site.directory}/leads.cf=texthash:{stale}")["items"]
    assert any(item["name"] == "virtual:sales@example.org" and CAROL in item["detail"] for item in corrected), corrected
    plan = site.switch()
    ask()
    assert "stays on the old disk" in plan[f"user:{CLOSED}"] and "no logins" in plan["port:25"]


def with_sqlite(program):
    with SmallSite(program) as site:
        with contextlib.closing(sqlite3.connect(site.directory / "db")) as database:
            database.executescript(tables())
        adopt_panel(site, "sqlite", "dbpath = HERE/db", "sqlite_path = HERE/db\nsqlite_journal_mode = delete" if is_2_4() else "HERE/db")


def with_mariadb(program):
    with SmallSite(program) as site:
        options = ["--no-defaults", f"--datadir={site.directory}/db", "--user=root"]
        run("mariadb-install-db", *options, "--skip-test-db")
        site.daemon(3306, "mariadbd", *options, f"--socket={site.directory}/db.sock", "--skip-name-resolve")
        start = "create database mail; use mail; grant select on mail.* to reader identified by 'secret';"
        run("mariadb", "--no-defaults", f"--socket={site.directory}/db.sock", text=start + tables())

        login = "user=reader\npassword=secret\ndbname=mail"
        of_dovecot = f"mysql 127.0.0.1 {{\n{login}\n}}" if is_2_4() else " ".join(["host=127.0.0.1", *login.split()])
        adopt_panel(site, "mysql", f"hosts = 127.0.0.1\n{login}", of_dovecot)


def with_postgresql(program):
    with SmallSite(program) as site:
        programs = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"))
        as_owner = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
        data = site.directory / "mail/db"
        run(*as_owner, programs / "initdb", "--username=reader", "--no-sync", "--no-locale", "-D", data)
        site.daemon(5432, *as_owner, programs / "postgres", "-D", data, "-k", "")
        until("it is ready", lambda: "ready to accept" in (site.directory / "5432.log").read_text())
        run("psql", "host=127.0.0.1 user=reader dbname=postgres", text=tables())

        adopt_panel(site, "pgsql", "hosts = 127.0.0.1\nuser = reader\ndbname = postgres", "host=127.0.0.1 user=reader dbname=postgres")


def with_ldap(program):
    with SmallSite(program) as site:
        settings = "".join(f"include /etc/ldap/schema/{name}.schema\n" for name in ("core", "cosine", "inetorgperson"))
        settings += "modulepath /usr/lib/ldap\nmoduleload back_mdb\ndatabase mdb\nsuffix o=mail\ndirectory HERE/\n"
        settings = site.write("slapd.conf", settings + "rootdn cn=reader,o=mail\nrootpw secret\naccess to * by * auth\n")
        entries = "dn: o=mail\nobjectClass: organization\no: mail\n"
        for address, services in {ALICE: "imap pop3 smtp", BOB: "imap pop3", BARRED: ""}.items():
            entries += f"\ndn: mail={address},o=mail\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nmail: {address}\n"
            entries += f"description: to-{address}\nuserPassword: {{SSHA}}{bare_hash(address, 'SSHA')}\n"
            entries += "".join(f"title: {service}\n" for service in services.split())
        run("slapadd", "-f", settings, text=entries)
        site.daemon(389, "slapd", "-d0", "-f", settings, "-h", "ldap://127.0.0.1")

        connection = "server_host = 127.0.0.1\nversion = 3\nsearch_base = o=mail\nbind_dn = cn=reader,o=mail\nbind_pw = secret\n"
        for attribute in "mail", "description":
            site.write(f"{attribute}.cf", f"{connection}query_filter = ({attribute}=%s)\nresult_attribute = mail\n")
        connection = "uris = ldap://127.0.0.1\nbase = o=mail\ndn = cn=reader,o=mail\ndnpass = secret\n"
        filters = "pass_filter = (&(mail=%u)(title=%Ls))\nuser_filter = (mail=%u)\niterate_filter = (mail=*)\n"
        site.write("ldap.conf", connection + filters + "pass_attrs = userPassword=password\niterate_attrs = mail=user\n")
        dovecot = "".join(f"{role} {{\ndriver = ldap\nargs = HERE/ldap.conf\n}}\n" for role in ("passdb", "userdb"))
        if is_2_4():
            dovecot = LDAP_OF_2_4
        site.start(VIRTUAL + "virtual_mailbox_maps = ldap:HERE/mail.cf\nvirtual_alias_maps = ldap:HERE/description.cf\n", dovecot)

        def ask():
            assert [logs_in(login) for login in (ALICE, BOB, BARRED)] == [True, True, False]
            site.expect_mail({f"to-{BOB}": [BOB], CLOSED: []})
            site.submit(ALICE)

        ask()
        site.switch()
        ask()
        assert site.new.ask("account", "show", BOB)["sending"] == "banned"


LDAP_OF_2_4 = """ldap_uris = ldap://127.0.0.1
ldap_base = o=mail
ldap_auth_dn = cn=reader,o=mail
ldap_auth_dn_password = secret
passdb ldap {\nfilter = (&(mail=%{user})(title=%{protocol}))\nfields {\npassword = %{ldap:userPassword}\n}\n}
userdb ldap {\nfilter = (mail=%{user})\nfields {\nuid = 65534\n}\niterate_filter = (mail=*)\niterate_fields {\nuser = %{ldap:mail}\n}\n}
"""


def with_users_of_the_machine(program):
    with SmallSite(program) as site:
        passwd = "".join(line for line in run("getent", "passwd").splitlines(True) if not 1000 <= int(line.split(":")[2]) < 60000)
        shadow = ""
        site.write("home/alice/.procmailrc", "# No rules yet.\n")
        site.write("home/bob/.forward", f"# Both.\r\n\\bob\r\n{FRIEND}\r\n")
        site.write("home/expired/.forward", ":include:/etc/shadow\n")
        for uid, (name, end) in enumerate({"alice": "", "bob": "", "expired": "1"}.items(), 7000):
            passwd += f"{name}:x:{uid}:65534::HERE/home/{name}:/bin/sh\n"
            shadow += f"{name}:{bare_hash(name, 'SHA512-CRYPT')}:20000:0:99999:7::{end}:\n"
            run("chown", "-R", str(uid), site.directory / "home" / name)
        passwd += "alice-twin:x:7000:65534::HERE/home/alice:/bin/false\n"
        site.mount(site.write("passwd", passwd), "/etc/passwd")
        site.mount(site.write("shadow", shadow), "/etc/shadow")
        main = "mydestination = example.org\nmyorigin = example.org\nmailbox_command = /usr/bin/procmail DEFAULT=$HOME/Maildir/\n"
        main += "alias_maps = texthash:HERE/aliases\n"
        site.write("aliases", "sales alice-twin, bob\n")
        site.start(main, "passdb {\ndriver = pam\n}\nuserdb {\ndriver = passwd\n}\nfirst_valid_uid = 7000\n")

        def ask():
            assert [logs_in(login) for login in ("alice", "expired")] == [True, False]
            site.expect_mail({ALICE: ["alice"], BOB: ["bob", FRIEND], "sales@example.org": ["alice", "bob", FRIEND]})

        ask()
        plan = site.switch("postfix:mailbox_command", "forward:expired/.forward")
        ask()
        assert "alice/.procmailrc" in plan["postfix:mailbox_command"] and "$6$" not in str(plan)

        socket = {"ANGARIUM__SERVER__SENDMAIL": f"{site.directory}/sendmail.sock"}
        run(program, "sendmail", FRIEND, text=letter("of a shop", ALICE), env=os.environ | socket)
        assert f"From: {ALICE}".encode() in site.hop.gets("of a shop")[1]


def with_filters(program):
    """Their ports say nothing about them."""
    with SmallSite(program) as site:
        for domain in "example.org", "example.net":
            site.write(f"{domain}.key", run("openssl", "genrsa", "-traditional", "2048"))
        site.write("users", "".join(f"{who}:{{SHA}}{bare_hash(who, 'SHA')}::::::\n" for who in (ALICE, CAROL)))

        site.daemon(7001, "opendmarc", "-c", site.write("opendmarc.conf", "Background no\nSocket inet:7001@127.0.0.1\n"))
        start_rspamd(site, RSPAMD)
        site.mount(site.write("amavis/conf.d/50-user", AMAVIS).parent, "/etc/amavis/conf.d")
        shutil.chown(site.directory / "amavis", "amavis")
        site.daemon(7003, "amavisd", "foreground")

        main = "mydestination =\nvirtual_mailbox_domains = example.org example.net\ncontent_filter = smtp:[127.0.0.1]:7003\n"
        main += "smtpd_milters = inet:localhost:7001 inet:127.0.0.1:7002\n"
        main += "smtpd_data_restrictions = check_policy_service inet:127.0.0.1:7004\n"
        quota = "service quota-status {\nexecutable = quota-status -p postfix\ninet_listener {\nport = 7004\n}\n}\n"
        site.start(main, FILE_USERS + quota, "127.0.0.1:7005 inet n - n - - smtpd -o content_filter= -o mynetworks=127.0.0.1\n")

        plan = site.switch("postfix:content_filter")
        assert "amavisd" in plan["postfix:content_filter"] and "DMARC is checked without it" in plan["milter:inet:localhost:7001"]
        assert b"s=of-rspamd" in site.submit(ALICE) and b"s=of-amavis" in site.submit(CAROL)
        assert not ldap_servers.is_open(7005)


def start_rspamd(site, settings):
    # On a new machine, rspamd would compile the whole public suffix list, which takes most of a minute of CPU time.
    site.write("suffixes", "org\nnet\ncom\n")
    site.mount(site.write("rspamd.conf", settings), "/etc/rspamd/rspamd.conf")
    site.daemon(7002, "rspamd", "--no-fork", "--insecure", f"--var=DBDIR={site.directory}")


RSPAMD = """options { tempdir = "HERE/"; url_tld = "HERE/suffixes"; disable_hyperscan = true; dns { nameserver = ["127.0.0.1"]; } }
logging { type = "console"; }
actions { reject = 15; }
dkim_signing { try_fallback = false; path = "HERE/$domain.key"; domain { example.org { selector = "of-rspamd"; } } }
worker "rspamd_proxy" { bind_socket = "127.0.0.1:7002"; count = 1; milter = yes; upstream "local" { default = yes; self_scan = yes; } }
"""

AMAVIS = """$myhostname = 'mail.example.org'; $MYHOME = $TEMPBASE = 'HERE/amavis'; $unix_socketname = undef; $enable_db = 0;
$pid_file = 'HERE/amavis/pid'; $lock_file = 'HERE/amavis/lock'; $inet_socket_port = 7003; $inet_socket_bind = '127.0.0.1';
@bypass_virus_checks_maps = @bypass_spam_checks_maps = (1); $enable_dkim_signing = 1;
dkim_key('example.net', 'of-amavis', 'HERE/example.net.key');
1;
"""


def with_the_settings_of_2_4(program):
    with SmallSite(program) as site:
        fields = {ALICE: "userdb_quota_storage_size=5G", BOB: "", BARRED: "nologin"}
        site.write("users", "".join(f"{who}:{bare_hash(who, 'SHA512-CRYPT')}::::::{field}\n" for who, field in fields.items()))
        site.write("mail/first.sieve", 'require ["fileinto", "mailbox"]; if header :is "subject" "pills" { fileinto :create "Ads.Old"; }')
        # doveconf -a leaves out the defaults of these.
        site.dovecot_base = re.sub(r"(?m)^(base_dir|listen) = .*", "", site.dovecot_base)
        os.makedirs("/run/dovecot", exist_ok=True)
        site.mount(site.write("run/.keep", "").parent, "/run/dovecot")
        site.start(VIRTUAL, SETTINGS_OF_2_4)
        site.doveadm("sieve", "put", "-u", BOB, "-a", "own", text=f'redirect "{FRIEND}"; keep;')

        def ask(times):
            assert [logs_in(login) for login in ("alice", BARRED)] == [True, False]
            site.expect_mail({ALICE: [ALICE], BOB: [BOB, FRIEND]})
            deliver(ALICE, "pills")
            until("the global script files it", lambda: count(ALICE, "pills", "Ads.Old") == times, 60)
            for address, kibibytes in (ALICE, 5 << 20), (BOB, 1 << 20):
                with imap(address) as client:
                    assert re.search(rf"STORAGE \d+ {kibibytes}\b", str(client.getquotaroot("INBOX"))), address

        def caches():
            with imap(ALICE) as client:
                return old_site.content(client, "INBOX"), old_site.content(client, "Ads.Old"), old_site.unique_ids(ALICE)

        ask(1)
        before = caches()
        site.switch()
        assert caches() == before
        ask(2)


SETTINGS_OF_2_4 = """auth_default_domain = example.org
submission_host = 127.0.0.1:25
mail_plugins {\nquota = yes\n}
protocol imap {\nmail_plugins {\nimap_quota = yes\n}\n}
protocol lmtp {\nmail_plugins {\nsieve = yes\n}\n}
quota_storage_size = 1G
quota "User quota" {\n}
sieve_script personal {\npath = ~/sieve\nactive_path = ~/.dovecot.sieve\n}
sieve_script first {\ntype = before\npath = HERE/mail/first.sieve\n}
namespace inbox {\ninbox = yes\nmailbox "Sent Messages" {\nspecial_use = \\Sent\n}\n}
passdb passwd-file {\ndefault_password_scheme = CRYPT\npasswd_file_path = HERE/users\n}
userdb passwd-file {\npasswd_file_path = HERE/users\n}
"""

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    checks = [with_sqlite, with_mariadb, with_ldap]
    checks += [with_the_settings_of_2_4] if is_2_4() else [with_postgresql, with_users_of_the_machine, with_filters]
    sys.exit(run_checks([check for check in checks if check.__name__ in sys.argv[2:] or not sys.argv[2:]], os.path.abspath(sys.argv[1])))
