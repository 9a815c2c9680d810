#!/usr/bin/env python3
"""Breaks each thing that the rehearsal of angarium adopt asks about, and sees it named. Also adopts a site in a container.

Usage, as root: adoption_rehearsal.py PROGRAM [CHECK...]
"""

import contextlib
import imaplib
import os
import pathlib
import re
import smtplib
import socket
import socketserver
import subprocess
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from adoption_sites import ALICE, BARRED, BOB, FILE_USERS, RSPAMD, VIRTUAL, start_rspamd
from lib import ldap_servers, old_site
from lib.old_site import FRIEND, OUTSIDE, count, deliver, imap, impossible, password_of, run
from server import run_checks, until
from small_site import SmallSite, bare_hash, logs_in

INFO = "info@example.org"
ALIASES = f"virtual_alias_maps = inline:{{ {{ {INFO} = {ALICE}, {BOB} }} }}\n"


def write_users(site):
    fields = {ALICE: "", BOB: "", BARRED: "nologin"}
    site.write("users", "".join(f"{who}:{{SHA}}{bare_hash(who, 'SHA')}::::::{field}\n" for who, field in fields.items()))


def verdicts(plan):
    return {item["name"]: item["verdict"] for item in plan["items"]}


def is_old_site():
    with contextlib.suppress(OSError, imaplib.IMAP4.error), imaplib.IMAP4("127.0.0.1", timeout=30) as client:
        with smtplib.SMTP(timeout=30) as server:
            return b"Dovecot" in client.welcome and b"Postfix" in server.connect("127.0.0.1", 25)[1]
    return False


class SenderPolicy(socketserver.StreamRequestHandler):
    """Users send from their own address, and Alice also from an alias."""

    def handle(self):
        request = {}
        for line in self.rfile:
            name, _, request[name] = line.decode().strip().partition("=")
            if not name:
                login, sender = request["sasl_username"], request["sender"]
                is_allowed = login in ("", sender) or (login, sender) == (ALICE, INFO)
                self.wfile.write(b"action=DUNNO\n\n" if is_allowed else b"action=REJECT\n\n")


def start_with_filters(site):
    """rspamd signs with a key in Redis, and only a policy service knows who may send as whom."""
    write_users(site)
    site.daemon(6379, "redis-server", "--bind", "127.0.0.1", "--save", "", "--requirepass", "secret")
    run("redis-cli", "-a", "secret", "-x", "hset", "KEYS", "own.example.org", text=run("openssl", "genrsa", "-traditional", "2048"))
    run("redis-cli", "-a", "secret", "hset", "SELECTORS", "example.org", "own")

    settings = "".join(line for line in RSPAMD.splitlines(True) if not line.startswith("dkim_signing"))
    settings += 'options { filters = "dkim"; }\nmodules { path = "$PLUGINSDIR/dkim_signing.lua"; }\ndkim { }\n'
    settings += 'redis { servers = "127.0.0.1"; password = "secret"; }\n'
    settings += 'dkim_signing { use_redis = true; key_prefix = "KEYS"; selector_prefix = "SELECTORS"; }\n'
    start_rspamd(site, settings)

    policy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), SenderPolicy)
    policy.daemon_threads = True
    threading.Thread(target=policy.serve_forever, daemon=True).start()
    site.callback(policy.shutdown)

    main = "smtpd_milters = inet:127.0.0.1:7002\n"
    main += f"smtpd_sender_restrictions = check_policy_service inet:127.0.0.1:{policy.server_address[1]}\n"
    site.start(VIRTUAL + ALIASES + main, FILE_USERS)
    site.options += ["--waive=restriction:check_policy_service"]


def only_what_was_observed_is_kept(program):
    with SmallSite(program) as site:
        start_with_filters(site)
        plan = verdicts(site.plan())

        observed = [f"user:{ALICE}", f"user:{BARRED}", f"virtual:{INFO}", f"sender_login:{INFO}", "port:143", "filter:25"]
        for name in [*observed, "dkim:own._domainkey.example.org"]:
            assert plan.get(name) == "kept", (name, plan)
        assert plan["password"] == plan["postfix:message_size_limit"] == "not-checked"
        assert site.run_postfix("postqueue", "-j") == "" and not site.hop.taken and count(ALICE, "Rehearsal") == 0

        for password, verdict in (password_of(ALICE), "kept"), ("wrong", "not-possible"):
            assert verdicts(site.new.ask("adopt", *site.options, "--try-login", ALICE, text=password))["password"] == verdict

        site.run_postfix("postfix", "stop")
        plan = verdicts(site.plan())
        assert plan["port:587"] == plan["dkim:own._domainkey.example.org"] == "not-checked"


def questions_about_envelopes_begin_no_message(program):
    """Postfix delays all mail when more messages begin than are delivered."""
    with SmallSite(program) as site:
        write_users(site)
        site.write("aliases", "".join(f"alias{number}@example.org {ALICE}\n" for number in range(120)))
        site.start(VIRTUAL + "virtual_alias_maps = texthash:HERE/aliases\n", FILE_USERS)

        assert verdicts(site.plan())["senders"] == "kept"
        assert len(re.findall(r" [0-9A-F]+: client=", (site.directory / "postfix.log").read_text())) == 3


def each_difference_stops_the_switch(program):
    with SmallSite(program) as site:
        start_with_filters(site)
        site.new.start_for(site)
        assert impossible(site.plan("--copy")) == []

        def stops():
            outcome = site.new.ask("adopt", *site.options, "--switch", "--try-login", ALICE, text=password_of(ALICE), fails=True)
            assert is_old_site()
            return set(impossible(outcome))

        settings = site.new.config.read_text()
        for right, wrong, name in [
            ('protocol = "submission"', 'protocol = "smtp"', "offers:587"),
            ('protocol = "smtp"', 'protocol = "submission"', "accepts:25"),
            ('protocol = "pop3"', 'protocol = "imap"', "offers:110"),
            ("127.0.0.1:7002", "127.0.0.1:7009", "filter:25"),
            ("[smtp]", "[smtp]\ncheck_senders = false", f"sender:{ALICE}/{BOB}"),
        ]:
            site.new.config.write_text(settings.replace(right, wrong))
            assert name in (found := stops()), (name, found)
        site.new.config.write_text(settings)

        site.new.run(f"account resume {BARRED}")
        site.new.run(f"account password {ALICE}", "another long secret\n")
        site.new.run(f"alias set {INFO} {BOB}")
        site.new.run(f"account identity remove {ALICE} {INFO}")
        site.new.run("domain key retire example.org own --force")
        expected = {f"login:{BARRED}", "offers:143", f"routing:{INFO}", f"sender:{ALICE}/{INFO}", "signature:example.org"}
        assert expected <= (found := stops()), found


def lost_tls_and_another_certificate_stop_the_switch(program):
    with SmallSite(program) as site:
        write_users(site)
        for name in "old", "other":
            files = f"-keyout {site.directory}/{name}.key -out {site.directory}/{name}.pem"
            run(*f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=mail.example.org {files}".split())
        site.start(VIRTUAL, FILE_USERS + "ssl = yes\nssl_cert = <HERE/old.pem\nssl_key = <HERE/old.key\n")
        site.new.start_for(site)
        assert verdicts(site.plan("--copy"))["certificate:dovecot"] == "kept"

        settings = site.new.config.read_text()
        other = re.sub(r'(?m)^certificate = ".*"', f'certificate = "{site.directory}/other.pem"', settings)
        other = re.sub(r'(?m)^key = ".*"', f'key = "{site.directory}/other.key"', other)
        for wrong, cause in (other, "another certificate"), (settings.replace('"starttls"', '"none"'), "it had TLS"):
            site.new.config.write_text(wrong)
            outcome = site.new.ask("adopt", *site.options, "--switch", fails=True)
            assert "offers:143" in impossible(outcome) and cause in str(outcome) and is_old_site()


def a_failure_on_the_real_ports_puts_the_old_site_back(program):
    with SmallSite(program) as site:
        write_users(site)
        site.start(VIRTUAL, FILE_USERS)
        site.new.start_for(site)
        site.plan("--copy")

        settings = site.new.config.read_text()
        site.new.config.write_text(settings.replace('"127.0.0.1:143"', '"127.0.0.1:143", "127.0.0.9:143"'))
        with socket.create_server(("127.0.0.9", 143)):
            assert "opening the old site again" in run(*site.new.command("adopt", *site.options, "--switch"), fails=True)
        until("the old site", is_old_site)
        site.expect_mail({ALICE: [ALICE]})

        site.plan("--switch")
        assert not is_old_site() and count(ALICE, "letter1x") == 1 and "rehearsal" not in site.new.config.read_text()


def nobody_gains_a_right_without_a_word(program):
    with SmallSite(program) as site:
        write_users(site)
        site.append("users", "alice:{PLAIN}of-another-alice::::::\n")
        main = "smtpd_relay_restrictions = permit_sasl_authenticated reject_unauth_destination\n"
        main += f"smtpd_sender_login_maps = inline:{{ {ALICE}={ALICE} {BOB}={BOB} }}\n"
        strict = "2587 inet n - n - - smtpd -o smtpd_sender_restrictions=reject_sender_login_mismatch,permit_sasl_authenticated,reject\n"
        site.start(VIRTUAL + main, FILE_USERS.replace("passdb {", "passdb {\noverride_fields = allow_nets=local,127.0.0.0/8"), strict)

        site.switch("senders:ports", "user:alice")
        assert site.new.ask("account", "show", ALICE)["password_networks"] == ["127.0.0.0/8"]
        assert logs_in(ALICE) and not logs_in("alice", "of-another-alice")
        site.new.ask("whatif", "--client=127.0.0.1", f"--to={FRIEND}", fails=True)
        site.new.ask("whatif", f"--login={BOB}", f"--from={ALICE}", f"--to={FRIEND}", fails=True)

        again = site.new.command("adopt", "--copy", "--postfix", site.postfix, "--dovecot", site.postfix / "../dovecot.conf")
        assert "was switched" in run(*again, fails=True) and logs_in(ALICE)
        assert "another angarium adopt" in run("flock", site.new.directory / "data/adoption.lock", *again, fails=True)


class ContainedSite(SmallSite):
    """Its files, processes and ports can only be reached as those of a container can."""

    def container(self, *words):
        return " ".join(map(str, [pathlib.Path(__file__).resolve().with_name("container.sh"), self.directory, *words]))

    def start_dovecot(self):
        parts = [path for path in self.directory.iterdir() if path != self.new.directory]
        (self.directory / "volume").mkdir()
        run("mv", *parts, self.directory / "volume")

    def start_postfix(self):
        subprocess.run(self.container("start").split(), check=True)
        until("the container", is_old_site)

    def stop(self):
        run(*self.container("stop").split())


def a_container_is_adopted_and_comes_back_after_each_failure(program):
    with ContainedSite(program) as site:
        write_users(site)
        # The link must be followed inside the container.
        (site.directory / "users").rename(site.directory / "real-users")
        (site.directory / "users").symlink_to(site.directory / "real-users")
        site.start(VIRTUAL + ALIASES, FILE_USERS + "service imap-login {\ninet_listener imap {\nport = 1143\n}\n}\n")
        site.options += ["--exec", site.container("exec"), "--publish", "25,587,127.0.0.1:143:1143", "--start", site.container("start")]

        site.expect_mail({INFO: [ALICE, BOB]})
        # The container cannot reach the smart host.
        deliver(FRIEND, "waits", ALICE)
        with imap(ALICE) as client:
            before = old_site.content(client, "INBOX")

        def switch(stop, fails):
            return run(*site.new.command("adopt", *site.options, "--switch", "--stop", stop), fails=fails)

        assert "angarium serve" in switch("false", fails=True)
        site.new.start()

        resume = " ".join(map(str, site.new.command("account", "resume", BARRED)))
        for stop, cause in [
            ("false", "--stop"),
            ("true", "has not stopped"),
            (f"sh -c '{site.container('stop')}; {resume}'", f"login:{BARRED}"),
        ]:
            assert cause in (output := switch(stop, fails=True)), output
            until("the old site", is_old_site)
        site.new.run(f"account suspend {BARRED}")

        switch(f"sh -c '{site.container('stop')}; kill -9 $PPID'", fails=True)
        assert not site.hop.taken
        assert "took over 1 messages" in switch(site.container("stop"), fails=False)
        assert "took over 0 messages" in switch(site.container("stop"), fails=False)

        with imap(ALICE) as client:
            assert b"Dovecot" not in client.welcome and old_site.content(client, "INBOX") == before
        assert site.hop.gets("waits")[0] == [FRIEND] and not logs_in(BARRED) and not ldap_servers.is_open(110)
        site.expect_mail({INFO: [ALICE, BOB]})
        site.submit(ALICE)
        for source in "127.0.0.1", OUTSIDE:
            with smtplib.SMTP("127.0.0.1", 25, source_address=(source, 0)) as client:
                client.ehlo("client.example.org")
                assert client.mail("")[0] == 250 and client.rcpt(FRIEND)[0] >= 500


CHECKS = [
    only_what_was_observed_is_kept,
    questions_about_envelopes_begin_no_message,
    each_difference_stops_the_switch,
    lost_tls_and_another_certificate_stop_the_switch,
    a_failure_on_the_real_ports_puts_the_old_site_back,
    nobody_gains_a_right_without_a_word,
    a_container_is_adopted_and_comes_back_after_each_failure,
]

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], os.path.abspath(sys.argv[1])))
