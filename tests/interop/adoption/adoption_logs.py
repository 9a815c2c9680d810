#!/usr/bin/env python3
"""Adopts sites whose logs the real programs have written, and watches what is refused after the switch.

Usage, as root: adoption_logs.py PROGRAM [CHECK...]
"""

import contextlib
import datetime
import gzip
import imaplib
import os
import pathlib
import poplib
import re
import signal
import smtplib
import socket
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from exim_site import EximSite
from lib import ldap_servers
from lib.old_site import FRIEND, OUTSIDE, TLS, deliver, imap, impossible, letter, password_of, run
from server import believe_next_clock, moved_clock, run_checks, until
from small_site import SmallSite, is_2_4

ALICE, BOB, CAROL = USERS = "alice@example.org", "bob@example.org", "carol@example.org"
GUESSER = "127.0.66.6"
MAIN = """mydestination =
myorigin = example.org
recipient_delimiter = +
virtual_mailbox_domains = example.org, example.net
virtual_alias_maps = texthash:HERE/virtual
"""
ALIASES = f"sales@example.org {ALICE}\nroot@example.org {ALICE}\n@example.net {BOB}\n"
FORMER_ALIAS = f"former@example.org {ALICE}\n"
PICKUP = "pickup unix n - n 60 1 pickup\n"
USERS_OF_2_3 = "passdb {\ndriver = passwd-file\nargs = HERE/users\n}\nuserdb {\ndriver = passwd-file\nargs = HERE/users\n}\n"
USERS_OF_2_3 += "disable_plaintext_auth = no\n"
USERS_OF_2_4 = "passdb passwd-file {\npasswd_file_path = HERE/users\n}\nuserdb passwd-file {\npasswd_file_path = HERE/users\n}\n"


class LoggingSite(SmallSite):
    def begin(self, main="", names_port_587=True):
        self.write("users", "".join(f"{user}:{{PLAIN}}{password_of(user)}::::::\n" for user in USERS))
        self.write("virtual", ALIASES + FORMER_ALIAS)
        self.start(MAIN + main, "recipient_delimiter = +\n" + (USERS_OF_2_4 if is_2_4() else USERS_OF_2_3), PICKUP)
        if names_port_587:
            self.run_postfix("postconf", "-P", "587/inet/syslog_name=postfix/submission")
            self.run_postfix("postfix", "reload")

    def log(self, name="postfix.log"):
        return (self.directory / name).read_text()

    def wait_for_deliveries(self, count):
        until("the deliveries are logged", lambda: self.log().count("status=sent") >= count, 60)

    def send(self, login, port, sender=None, source=OUTSIDE):
        with smtplib.SMTP("127.0.0.1", port, "client.example.org", source_address=(source, 0)) as client:
            client.login(login, password_of(login))
            client.sendmail(sender or login, FRIEND, letter(self.subject(), login))

    def sendmail(self, *arguments):
        subprocess.run(["sendmail", "-C", self.postfix, *arguments], input=b"Subject: report\n\nText\n", check=True)

    def findings(self):
        return {it["object"]: it["command"] for it in self.new.run("today")["problems"] if it["kind"] == "adoption"}


def lines(outcome, name):
    return [item["detail"] for item in outcome["items"] if item["name"] == name]


def counts(outcome):
    [sentence] = lines(outcome, "history")
    found = re.match(r"([\d,]+) of ([\d,]+) different things that happened since \d+ \w+( \d+)? would happen in the same way", sentence)
    assert found, sentence
    return found[1], found[2]


def logs_in(name, password, source="127.0.0.1"):
    class Client(imaplib.IMAP4):
        def _create_socket(self, timeout):
            return socket.create_connection(("127.0.0.1", 143), 60, (source, 0))

    with contextlib.suppress(imaplib.IMAP4.error), Client() as client:
        client.login(name, password)
        return True
    return False


def is_taken(address):
    with contextlib.suppress(smtplib.SMTPRecipientsRefused):
        deliver(address, "test")
        return True
    return False


def what_has_succeeded_is_put_to_both_servers(program):
    with LoggingSite(program) as site:
        site.begin()
        [sentence] = lines(site.plan(), "history")
        assert "was not checked" in sentence and f"{site.directory}/postfix.log, {site.directory}/dovecot.log" in sentence, sentence

        # Four logins, three pairs of login and sender, four recipients, and one message of cron.
        imap(ALICE).logout()
        with contextlib.closing(poplib.POP3("127.0.0.1")) as client:
            client.user(BOB)
            client.pass_(password_of(BOB))
        site.send(ALICE, 587)
        site.send(ALICE, 587, "sales@example.org")
        site.send(CAROL, 25)
        deliver(["sales@example.org", "bob+news@example.org", "anything@example.net", "former@example.org"], "for four")
        site.sendmail("root")

        # These fail, or only pretend to be lines of the log.
        assert not logs_in("admin", "guess", GUESSER)
        deliver("nobody@example.org", "bounces")
        with smtplib.SMTP("127.0.0.1", 25, "mx.outside.example", source_address=(GUESSER, 0)) as client:
            client.ehlo()
            assert client.docmd("MAIL FROM:<> AUTH=x,+20sasl_method+3DPLAIN,+20sasl_username+3Dsmuggled")[0] == 250
            assert client.docmd('RCPT TO:<"x>, orig_to=<smuggled>, dsn=2.0.0, status=sent (a"@example.net>')[0] == 250
            client.data(letter("smuggled"))
        site.wait_for_deliveries(10)
        assert "orig_to=<smuggled>" in site.log()

        site.write("virtual", ALIASES)
        site.run_postfix("postfix", "reload")
        (site.directory / "postfix.log.2.gz").write_bytes(gzip.compress(site.log().encode()))
        (site.directory / "postfix.log").write_text("")

        plan = site.plan()
        assert counts(plan) == ("11", "12"), plan
        assert "1 more would no longer happen on the old site either" in lines(plan, "history")[0]
        assert impossible(plan) == ["port:25"], plan
        assert CAROL in lines(plan, "port:25")[0] and ALICE not in lines(plan, "port:25")[0]
        assert lines(plan, "history:different") == [f"would not be the same (see port:25): {CAROL} logging in on port 25"]
        assert not lines(plan, "routing:former@example.org") and "smuggled" not in str(plan)

        # The new server is really asked, and the rehearsal itself has added nothing to the history.
        site.new.start_for(site)
        assert counts(site.plan("--copy")) == ("11", "12")
        site.new.run("alias delete sales@example.org")
        site.new.run("domain catch-all example.net --none")
        site.new.run(f"account suspend {BOB}")
        text = run(*site.new.command("adopt", *site.options, "--copy"))
        assert "\n8 of 12 different things" in text, text
        for thing in "mail for sales@example.org", "mail for anything@example.net", f"{BOB} logging in to POP3":
            assert re.search(f"would not be the same.*{thing}", text), text


def thousands_of_recipients_share_their_lines(program):
    with LoggingSite(program) as site:
        # No listing shows which addresses such a table has.
        site.write("patterns", rf"/^(shop|store)[0-9]+x?@example\.org$/ {CAROL}" + "\n")
        site.begin("virtual_alias_maps = texthash:HERE/virtual regexp:HERE/patterns\n", names_port_587=False)
        deliver(["n0@example.net", "alice+n0@example.org", "shop0@example.org"], "for three")
        site.send(BOB, 587)
        site.wait_for_deliveries(4)
        before = site.plan()
        assert lines(before, "alias:shop0@example.org") and BOB in lines(before, "history:ports")[0], before
        assert counts(before) == ("4", "5") and "1 of the others could not be checked" in lines(before, "history")[0]

        real = [line for line in site.log().splitlines(keepends=True) if "status=sent" in line]
        repeated = [line.replace("n0@", f"n{number}@") for line in real if "n0@" in line for number in range(1, 501)]
        repeated += [line.replace("shop0@", f"shop{number}@") for line in real if "shop0@" in line for number in range(1, 110)]
        plan = site.plan("--log", site.write("other.log", "".join(repeated)))

        assert counts(plan) == ("1,103", "1,114"), lines(plan, "history")
        assert set(impossible(plan)) - set(impossible(before)) == {"routing:logged@example.org"}
        assert len(plan["items"]) < len(before["items"]) + 110
        assert "cannot read the log" in run(*site.new.command("adopt", *site.options, "--log", site.directory / "none"), fails=True)


def syslog_and_the_journal_are_read(program):
    with LoggingSite(program) as site:
        site.begin()
        imap(ALICE).logout()
        site.send(BOB, 587)
        site.wait_for_deliveries(1)
        [login] = re.findall(r"imap-login: Info: (Log(?:in|ged in): .*)", site.log("dovecot.log"))
        of_postfix = re.findall(r"(?m)^.{15} mail (.*)", site.log())

        site.run_postfix("postconf", "maillog_file=")
        site.dovecot.write_text(site.dovecot.read_text() + "log_path = syslog\n")
        for directory in "/var/log", "/run":
            (site.directory / "own" / directory[1:]).mkdir(parents=True)
            site.mount(site.directory / "own" / directory[1:], directory)
        assert "/var/log/maillog" in lines(site.plan(), "history")[0] and "the journal" in lines(site.plan(), "history")[0]

        now = datetime.datetime.now(datetime.UTC)
        stale = f"{(now - datetime.timedelta(days=40)).isoformat()} mail dovecot: imap-login: {login.replace(ALICE, CAROL)}\n"
        site.write("own/var/log/mail.log.1", f"{stale}{now.isoformat()} mail dovecot: imap-login: {login}\n").touch()
        assert counts(site.plan()) == ("1", "1")

        site.write("own/run/systemd/journald.conf.d/test.conf", "[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n")
        site.mount(site.write("machine-id", "1" * 32 + "\n"), "/etc/machine-id")
        journal = site.enter_context(subprocess.Popen("/lib/systemd/systemd-journald", stderr=subprocess.DEVNULL))
        site.callback(journal.terminate)
        until("the journal listens", lambda: os.path.exists("/run/systemd/journal/dev-log"), 30)
        smuggled = f"postfix/smtpd[1]: warning: x\n{now.isoformat()} mail dovecot: imap-login: {login.replace(ALICE, CAROL)}"
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as client:
            for line in *of_postfix, smuggled:
                client.sendto(f"<22>{line}".encode(), "/run/systemd/journal/dev-log")
        until("the journal has the lines", lambda: "warning: x" in run("journalctl", "--quiet"), 30)
        assert counts(site.plan()) == ("3", "3")


def the_main_log_of_exim_is_read(program):
    with EximSite(program) as site:
        site.configuration.write_text("log_selector = +incoming_interface\n" + site.configuration.read_text())
        site.start()
        for login, port in (BOB, 587), ("carol@example.net", 25):
            with smtplib.SMTP("127.0.0.1", port, "client.example.org", source_address=(OUTSIDE, 0)) as client:
                client.starttls(context=TLS)
                client.login(login, password_of(login))
                client.sendmail(login, FRIEND, letter(site.subject(), login))
        deliver(["orders@store.example", "anything@example.net"], "for two")
        with smtplib.SMTP("127.0.0.1", 25, "mx.outside.example", source_address=(GUESSER, 0)) as client:
            client.ehlo()
            assert client.docmd('MAIL FROM:<"x P=esmtpa A=plain:smuggled S=1 "@outside.example>')[0] == 250
            assert client.docmd('RCPT TO:<"x <smuggled@example.net> R=a"@example.net>')[0] == 250
            client.data(letter("smuggled"))
        until("the deliveries are logged", lambda: (site.directory / "queue/mainlog").read_text().count("Completed") >= 3, 60)

        plan = site.plan()
        assert counts(plan)[1] == "6" and "smuggled" not in str(lines(plan, "history:different")), plan
        [port] = [it for it in plan["items"] if it["name"] == "port:25"]
        assert port["verdict"] == "not-possible" and "carol@example.net" in port["detail"] and BOB not in port["detail"], port


def today_names_what_has_worked_and_is_refused(program):
    with LoggingSite(program) as site:
        site.begin()
        phone, scanner = "127.0.7.1", "127.0.7.2"
        assert logs_in(ALICE, password_of(ALICE), phone)
        site.send(CAROL, 25, source=scanner)
        deliver("anything@example.net", "by the catch-all")
        site.wait_for_deliveries(2)
        site.new.start_for(site)
        site.new.config.write_text(site.new.config.read_text().replace("[auth]\n", '[auth]\nfailure_delay = "0s"\nfree_failures = 100\n'))
        assert counts(site.plan("--switch", "--waive=port:25")) == ("3", "4")
        assert not site.findings()

        for line in "alias delete sales@example.org", "domain catch-all example.net --none", f"account rename {BOB} robert@example.org":
            site.new.run(line)
        site.new.run(f"account password {ALICE}", "another-secret\n")

        # Guessers, spam and attempts to relay.
        assert not any(logs_in(name, "guess", GUESSER) for name in (BOB, ALICE, "admin", "test", BOB))
        assert not is_taken("never@example.org") and not is_taken("never@example.net")
        with contextlib.suppress(smtplib.SMTPRecipientsRefused):
            deliver(FRIEND, "relayed", CAROL, GUESSER)
        assert not site.findings()

        assert not is_taken("sales+x@example.org") and not is_taken("anything@example.net")
        assert not logs_in(ALICE, password_of(ALICE), phone) and not logs_in(BOB, password_of(BOB))
        with smtplib.SMTP("127.0.0.1", 25, "scanner.example.org", source_address=(scanner, 0)) as client:
            client.ehlo()
            assert client.docmd("AUTH LOGIN")[0] >= 500
        expected = {
            "recipient/sales@example.org": f"alias add sales@example.org {ALICE}",
            "recipient/anything@example.net": "alias add anything@example.net robert@example.org",
            f"login/{ALICE}": f"account password {ALICE}",
            f"login/{BOB}": f"account login-name add robert@example.org {BOB}",
            f"port-25/{CAROL}": f"account history {CAROL}",
        }
        assert site.findings() == expected, site.findings()

        watch = site.new.directory / "data/adoption-watch"
        until("the refusals are saved", lambda: watch.read_text().count('"count"') == len(expected), 30)
        site.new.stop(signal.SIGKILL)
        site.new.start()
        assert site.findings() == expected, site.findings()

        site.new.run(expected["recipient/sales@example.org"])
        site.new.run(f"account password {ALICE}", password_of(ALICE) + "\n")
        site.new.run(expected[f"login/{BOB}"])
        site.send(CAROL, 587, source=scanner)
        assert list(site.findings()) == ["recipient/anything@example.net"], site.findings()
        assert is_taken("sales@example.org") and logs_in(BOB, password_of(BOB))

        site.new.run(f"account erase {CAROL}")
        until("the erased account has left the watch", lambda: CAROL not in watch.read_text() and scanner not in watch.read_text(), 30)

        # A clock that jumps does not end the watch. Two weeks do.
        for is_believed in False, True:
            site.new.stop()
            if is_believed:
                believe_next_clock(site.new.directory / "data")
            with moved_clock(FAKETIME="+15d"):
                site.new.start()
            assert bool(site.findings()) != is_believed
        site.new.run(f"account erase {ALICE}")
        assert not watch.exists()


if __name__ == "__main__":
    ldap_servers.enter_namespace()
    checks = [
        what_has_succeeded_is_put_to_both_servers,
        thousands_of_recipients_share_their_lines,
        syslog_and_the_journal_are_read,
        the_main_log_of_exim_is_read,
        today_names_what_has_worked_and_is_refused,
    ]
    sys.exit(run_checks([check for check in checks if check.__name__ in sys.argv[2:] or not sys.argv[2:]], os.path.abspath(sys.argv[1])))
