#!/usr/bin/env python3
"""Adopts sites whose scripts, login names and restrictions only the running Dovecot knows. Dovecot may be 2.3 or 2.4.

Usage, as root: adoption_dovecot.py PROGRAM [CHECK...]
"""

import contextlib
import os
import pathlib
import smtplib
import sqlite3
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from adoption_sites import ALICE, BOB, CAROL, FILE_USERS
from lib import ldap_servers
from lib.old_site import FRIEND, OUTSIDE, count, deliver, folders, imap, impossible, password_of, run, unique_ids
from server import run_checks, until
from small_site import SmallSite, bare_hash, is_2_4, logs_in

DAVE, ERIN, FRANK = "dave@example.org", "erin@example.org", "frank@example.org"
TWO_DOMAINS = "myorigin = example.org\nmydestination =\nvirtual_mailbox_domains = example.org example.net\n"
PREFIX = "namespace inbox {\ninbox = yes\nseparator = .\nprefix = INBOX.\n}\n"

SCRIPTS_OF_2_3 = """protocol lmtp {\nmail_plugins = sieve\n}
passdb {\ndriver = passwd-file\nargs = scheme=MD5-CRYPT username_format=%n HERE/domains/%d/passwd\n}
userdb {\ndriver = passwd-file\nargs = username_format=%n HERE/domains/%d/passwd\n}
plugin {
sieve = file:~/sieve;active=~/.dovecot.sieve
sieve_default = HERE/mail/default.sieve
sieve_before = HERE/mail/%n/.panel.sieve
sieve_before2 = HERE/mail/everybody.sieve
sieve_after = dict:file:HERE/mail/%n/dictionary;name=last
}
"""
SCRIPTS_OF_2_4 = """protocol lmtp {\nmail_plugins {\nsieve = yes\n}\n}
passwd_file_path = HERE/domains/%{user | domain}/passwd
passdb passwd-file {\ndefault_password_scheme = MD5-CRYPT\nauth_username_format = %{user | username}\n}
userdb passwd-file {\nauth_username_format = %{user | username}\n}
sieve_script personal {\npath = ~/sieve\nactive_path = ~/.dovecot.sieve\n}
sieve_script usual {\ntype = default\nname = usual\npath = HERE/mail/default.sieve\n}
sieve_script panel {\ntype = before\npath = HERE/mail/%{user | username}/.panel.sieve\n}
sieve_script everybody {\ntype = before\npath = HERE/mail/everybody.sieve\n}
sieve_script last {\ntype = after\ndriver = dict\nname = last\ndict file {\npath = HERE/mail/%{user | username}/dictionary\n}\n}
"""


def rules(**actions):
    """A script of one line, with an action for each word in a subject. An action in title case is the name of a folder."""
    script = 'require ["fileinto", "mailbox"];'
    for word, action in actions.items():
        command = f'fileinto :create "INBOX.{action}"' if action.istitle() else action
        script += f' if header :contains "subject" "{word}" {{ {command}; }}'
    return script


def expect_folders(site, expected):
    """Each row has a user, the words of a subject, and the only folder that gets such a message."""
    subjects = [f"{words} {site.subject()}" for _, words, _ in expected]
    for (user, _, _), subject in zip(expected, subjects, strict=True):
        deliver(user, subject)

    def places(user, subject):
        with imap(user) as client:
            return [folder for folder in folders(client) if count(user, subject, folder)]

    for (user, _, folder), subject in zip(expected, subjects, strict=True):
        until(f"{subject} reaches {user}", lambda user=user, subject=subject: places(user, subject), 60)
        assert places(user, subject) == [folder], (user, subject, places(user, subject))


def each_user_keeps_the_scripts_that_ran(program):
    with SmallSite(program) as site:
        setting = "sieve_script/panel/sieve_script_path" if is_2_4() else "sieve_before"
        lines = {user: f"{user.split('@')[0]}:{bare_hash(user, 'MD5-CRYPT')}::::::" for user in (ALICE, BOB, CAROL)}
        site.write("domains/example.org/passwd", f"{lines[ALICE]}\n{lines[BOB]}\ndave:SUSPENDED::::::\n")
        site.write("domains/example.net/passwd", f"{lines[CAROL]}userdb_{setting}=HERE/mail/carol/rules\n")

        site.write("mail/default.sieve", rules(own="Default"))
        site.write("mail/everybody.sieve", rules(all="All"))
        site.write("mail/bob/.panel.sieve", rules(panel="Panel", kept="keep", stopped="stop"))
        site.write("mail/bob/.dovecot.sieve", rules(own="Plain", kept="keep"))
        # Dovecot 2.4.1 defers the mail of a user whom the dictionary lacks.
        for name, script in {"bob": rules(late="Late"), **dict.fromkeys(["alice", "carol"] if is_2_4() else [], "keep;")}.items():
            site.write(f"mail/{name}/dictionary", f"priv/sieve/name/last\n1\npriv/sieve/data/1\n{script}\n")
        site.write("mail/carol/rules/1.sieve", rules(panel="First"))
        site.write("mail/carol/rules/2.sieve", rules(panel="Second", other="Second"))
        site.write("mail/dave/sieve/a\x1b[2J.sieve", "keep;")
        run("chown", "-R", "65534", site.directory / "mail")
        secret = site.write("secret.sieve", "keep; # only for root")
        secret.chmod(0o600)
        (site.directory / "mail/dave/.dovecot.sieve").symlink_to(secret)

        site.start(TWO_DOMAINS, PREFIX + (SCRIPTS_OF_2_4 if is_2_4() else SCRIPTS_OF_2_3))
        site.doveadm("sieve", "put", "-u", ALICE, "-a", "mine", text=rules(own="Mine"))
        expected = [
            (ALICE, "panel own", "INBOX.Mine"),
            (ALICE, "late", "INBOX"),
            (BOB, "panel all own late", "INBOX.Panel"),
            (BOB, "stopped all own", "INBOX.All"),
            (BOB, "stopped own late", "INBOX.Plain"),
            (BOB, "kept late", "INBOX.Late"),
            (BOB, "kept", "INBOX"),
            (CAROL, "panel", "INBOX.First"),
            (CAROL, "other", "INBOX.Second"),
            (CAROL, "own", "INBOX.Default"),
        ]
        expect_folders(site, expected)

        plan = site.switch(f"sieve:{DAVE}/dovecot", strange := f"sieve:{DAVE}/a\x1b[2J")
        assert "name not valid: a [2J" in plan[strange], plan[strange]
        assert "Permission denied" in plan[f"sieve:{DAVE}/dovecot"]
        assert "dovecot" not in str(site.new.ask("sieve", "list", DAVE))
        expect_folders(site, expected)

        site.new.ask("sieve", "put", BOB, "new", "--activate", text=rules(own="New"))
        expect_folders(site, [(BOB, "panel own", "INBOX.Panel"), (BOB, "own", "INBOX.New"), (BOB, "late", "INBOX.Late")])


def the_user_database_decides_and_dormant_scripts_stay_so(program):
    """As in Froxlor: each home is a Maildir although the global format is mbox, and only ManageSieve knows Sieve."""
    with SmallSite(program) as site:
        site.write("users", f"{ALICE}:{{PLAIN}}{password_of(ALICE)}::::::userdb_mail=maildir:HERE/mail/alice\n")
        site.write("mail/alice/sieve/old.sieve", "discard;")
        (site.directory / "mail/alice/.dovecot.sieve").symlink_to("sieve/old.sieve")
        run("chown", "-hR", "65534", site.directory / "mail")
        settings = "mail_location = mbox:~/mail\nprotocols = imap lmtp sieve\nplugin {\nsieve = file:~/sieve;active=~/.dovecot.sieve\n}\n"
        site.start(TWO_DOMAINS, FILE_USERS + settings)

        def ask():
            site.expect_mail({ALICE: [ALICE]})
            with imap(ALICE) as client:
                assert b'"."' in client.list('""', '""')[1][0]

        ask()
        only_prefetch = site.dovecot.read_text().replace("userdb {\ndriver = passwd-file", "userdb {\ndriver = prefetch")
        prefetch = site.write("prefetch.conf", only_prefetch)
        assert "user_query" in run(*site.new.command("adopt", "--postfix", site.postfix, "--dovecot", prefetch), fails=True)
        assert "not active" in site.switch()[f"sieve:{ALICE}/old"]
        ask()


def start_panel(site):
    """A panel's table has a login name, a service that is turned off, and networks."""
    rows = [
        (ALICE, ALICE, "smtp", None),
        (BOB, "web7_bob", "pop3", None),
        (CAROL, CAROL, "", "127.0.0.1/24,local"),
        (DAVE, DAVE, "imap", None),
        (ERIN, ERIN, "doveadm", None),
        (FRANK, "web7_frank", "", None),
    ]
    with contextlib.closing(sqlite3.connect(site.directory / "db")) as database, database:
        database.execute("create table people(address, login, off, networks, secret)")
        database.executemany("insert into people values (?, ?, ?, ?, ?)", [(*row, "{PLAIN}" + password_of(row[0])) for row in rows])
        database.execute("insert into people values ('', 'admin', '', null, null)")

    service = "%{protocol}" if is_2_4() else "%Ls"
    found = f"from people where (login = '%{{user}}' or address = '%{{user}}') and address != '' and off != '{service}'"
    password = f"select address as user, secret as password, networks as allow_nets {found} and '%{{user}}' != '{FRANK}'"
    # Only the user database takes the name carol, so that is no login.
    found = found.replace("where (", f"where ('%{{user}}' = 'carol' and address = '{CAROL}' or ")
    user = f"select address as user, 65534 as uid, 'red' as colour {found}\niterate_query = select address as user from people"
    # Only Dovecot knows what these files mean.
    for name in "imap", "pop3", "smtp":
        site.write(f"deny.{name}", f"{ERIN}:\n" if name == "smtp" else "")
    if is_2_4():
        dovecot = "sql_driver = sqlite\nsqlite_path = HERE/db\nsqlite_journal_mode = delete\n"
        dovecot += f"passdb passwd-file {{\ndeny = yes\npasswd_file_path = HERE/deny.{service}\n}}\n"
        dovecot += f"passdb sql {{\nquery = {password}\n}}\nuserdb sql {{\nquery = {user}\n}}\n"
        dovecot += "ssl = yes\nssl_server_cert_file = cert.pem\nssl_server_key_file = key.pem\n"
    else:
        site.write("sql.conf", f"driver = sqlite\nconnect = HERE/db\npassword_query = {password}\nuser_query = {user}\n")
        dovecot = f"passdb {{\ndriver = passwd-file\ndeny = yes\nargs = HERE/deny.{service}\n}}\n"
        dovecot += "".join(f"{role} {{\ndriver = sql\nargs = HERE/sql.conf\n}}\n" for role in ("passdb", "userdb"))
        dovecot += "ssl = yes\nssl_cert = <cert.pem\nssl_key = <key.pem\ndisable_plaintext_auth = no\n"

    certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mail.example.org -keyout key.pem -out cert.pem"
    run("openssl", *certificate.split(), cwd=site.directory)
    site.start(TWO_DOMAINS, dovecot)


def can_send(address, source=OUTSIDE):
    with smtplib.SMTP("127.0.0.1", 587, "client.example.org", source_address=(source, 0)) as client:
        try:
            client.login(address, password_of(address))
        except smtplib.SMTPAuthenticationError:
            return False
        return client.mail(address)[0] == client.rcpt(FRIEND)[0] == 250


def names_and_restrictions_of_a_panel(program):
    with SmallSite(program) as site:
        start_panel(site)
        losses = [f"user:{BOB}/no-pop3", f"user:{DAVE}/no-imap"]
        site.expect_mail({BOB: [BOB], ERIN: [ERIN]})
        deliver(DAVE, "only by POP3")
        until("Dave has mail", lambda: unique_ids(DAVE))

        def ask():
            assert logs_in("web7_bob", password_of(BOB)) and not logs_in("web7_bob", password_of(ALICE))
            assert logs_in("web7_frank", password_of(FRANK))
            assert logs_in(ALICE) and [can_send(ALICE), can_send(BOB), can_send(ERIN)] == [False, True, False]
            assert [can_send(CAROL, "127.0.0.1"), can_send(CAROL)] == [True, False]
            return unique_ids(DAVE), unique_ids(ERIN)

        before = ask()
        site.new.start_for(site)
        plan = site.plan("--copy")
        verdicts = {item["name"]: item["verdict"] for item in plan["items"]}
        assert impossible(plan) == losses and verdicts["field:colour"] == "changed", plan
        assert verdicts["login:web7_bob"] == verdicts[f"user:{ALICE}/no-smtp"] == verdicts[f"user:{CAROL}/allow_nets"] == "kept"

        # The rehearsal notices what has been undone here.
        site.new.ask("account", "login-name", "remove", BOB, "web7_bob")
        site.new.ask("account", "set", CAROL, "--password-networks", "")
        assert set(impossible(site.plan("--copy"))) == {*losses, "login:web7_bob", f"login:{CAROL}"}
        site.new.ask("account", "login-name", "add", BOB, "web7_bob")
        site.new.ask("account", "set", CAROL, "--password-networks", "127.0.0.0/24")

        # A name that the old site takes back goes here too.
        for name in "web7_old", "web7_bob":
            with contextlib.closing(sqlite3.connect(site.directory / "db")) as database, database:
                database.execute("update people set login = ? where address = ?", (name, BOB))
            site.plan("--copy")
            assert {row["name"] for row in site.new.ask("account", "login-name", "list")} == {name, "web7_frank"}

        site.plan("--switch", *(f"--waive={name}" for name in losses))
        assert ask() == before
        assert count(BOB, "letter1x") == count(ERIN, "letter2x") == count(DAVE, "only by POP3") == 1


def short_logins_keep_their_addresses_from_ldap(program):
    with SmallSite(program) as site:
        settings = "".join(f"include /etc/ldap/schema/{name}.schema\n" for name in ("core", "cosine", "inetorgperson"))
        settings += "modulepath /usr/lib/ldap\nmoduleload back_mdb\ndatabase mdb\nsuffix o=mail\ndirectory HERE/\n"
        settings = site.write("slapd.conf", settings)
        entries = "dn: o=mail\nobjectClass: organization\no: mail\n"
        for name, address in {"alice": ALICE, "bob": "bob@outside.example", "carol": CAROL}.items():
            entries += f"\ndn: uid={name},o=mail\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nuid: {name}\nmail: {address}\n"
            entries += f"userPassword: {{SSHA}}{bare_hash(name, 'SSHA')}\n"
        run("slapadd", "-f", settings, text=entries)
        site.daemon(389, "slapd", "-d0", "-f", settings, "-h", "ldap://127.0.0.1")

        filters = "pass_filter = (uid=%n)\nuser_filter = (uid=%n)\niterate_filter = (uid=*)\n"
        attributes = "pass_attrs = uid=user,userPassword=password\nuser_attrs = =uid=65534\niterate_attrs = uid=user\n"
        site.write("ldap.conf", "uris = ldap://127.0.0.1\nbase = o=mail\n" + filters + attributes)
        dovecot = "".join(f"{role} {{\ndriver = ldap\nargs = HERE/ldap.conf\n}}\n" for role in ("passdb", "userdb"))
        site.start(TWO_DOMAINS + f"virtual_mailbox_maps = inline:{{ {ALICE}=1 {BOB}=1 {CAROL}=1 }}\n", dovecot)

        def ask():
            assert all(logs_in(name) for name in ("alice", "bob", "carol", ALICE, CAROL, "carol@example.org"))
            site.expect_mail({CAROL: ["carol"], BOB: ["bob"]})

        ask()
        site.switch()
        ask()
        accounts = str(site.new.ask("account", "list"))
        assert CAROL in accounts and "carol@example.org" not in accounts and "outside.example" not in accounts


if __name__ == "__main__":
    ldap_servers.enter_namespace()
    checks = [each_user_keeps_the_scripts_that_ran, names_and_restrictions_of_a_panel]
    checks += [] if is_2_4() else [short_logins_keep_their_addresses_from_ldap, the_user_database_decides_and_dormant_scripts_stay_so]
    sys.exit(run_checks([check for check in checks if check.__name__ in sys.argv[2:] or not sys.argv[2:]], os.path.abspath(sys.argv[1])))
