#!/usr/bin/env python3
"""Adopts sites whose tables mislead, so that only the answers of Postfix itself give the right aliases.

Usage, as root: adoption_routing.py PROGRAM [CHECK...]
"""

import contextlib
import os
import pathlib
import signal
import smtplib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from adoption_rehearsal import verdicts, write_users
from adoption_sites import ALICE, BARRED, BOB, FILE_USERS, VIRTUAL
from lib import ldap_servers
from lib.old_site import FRIEND, OUTSIDE, count, deliver, imap, impossible, letter, password_of, run
from server import run_checks, until
from small_site import SmallSite

TEAM = "team@example.org"


def mail_root(site, name="root"):
    subject = site.subject()
    environment = {**os.environ, "ANGARIUM__SERVER__SENDMAIL": f"{site.directory}/sendmail.sock"}
    run(site.new.program, "sendmail", name, text=f"Subject: {subject}\n\nThe backup has failed.\n", env=environment)
    return subject


def the_answers_of_postfix_decide_and_deliver_nothing(program):
    with SmallSite(program) as site:
        write_users(site)
        site.write("virtual", f"sales@example.org {ALICE}\nold@example.org {ALICE}\nlist@example.org list@mail.example.org\n")
        site.write("canonical", f"old@example.org {BOB}\nformer@example.org {BOB}\n")
        site.write("aliases", f"list Alice Doe <{ALICE}>, {FRIEND} (at home, or not)\nowner-list {ALICE}\n")
        main = "mydestination = mail.example.org\nvirtual_mailbox_domains = example.org\nalias_maps = texthash:HERE/aliases\n"
        main += f"virtual_mailbox_maps = inline:{{ {ALICE}=1, {BOB}=1, {BARRED}=1 }}\n"
        site.start(main + "virtual_alias_maps = texthash:HERE/virtual\nrecipient_canonical_maps = texthash:HERE/canonical\n", FILE_USERS)

        plan = site.plan()
        assert not site.hop.messages("") and not count(ALICE, "") and not count(BOB, "")
        assert not [name for name in impossible(plan) if name.startswith(("routing", "aliases"))], plan
        assert verdicts(plan)["postfix:recipient_canonical_maps"] == verdicts(plan)["forwarding:srs"] == "changed"
        assert verdicts(plan)["inbound:junk"] == verdicts(plan)["pop3:sessions"] == "changed"
        assert not {"replies", "quota:full", "dkim:twice"} & set(verdicts(plan))
        assert verdicts(plan)["virtual:sales@example.org"] == "kept"

        routes = {"sales@example.org": [ALICE], "old@example.org": [BOB], "list@example.org": [ALICE, FRIEND], "x@example.org": []}
        routes["former@example.org"] = [BOB]
        site.expect_mail(routes)
        site.switch(*impossible(plan))
        site.expect_mail(routes)


def mail_of_users_is_compared_too(program):
    with SmallSite(program) as site:
        write_users(site)
        main = f"virtual_alias_maps = inline:{{ {TEAM}={BOB} }}\n"
        main += f"sender_dependent_default_transport_maps = inline:{{ {BOB}=smtp:[127.0.0.1]:2599 }}\n"
        main += f"smtpd_recipient_restrictions = permit_sasl_authenticated, check_recipient_access inline:{{ {TEAM}=REJECT }}\n"
        main += f"smtpd_sender_login_maps = inline:{{ {ALICE}={ALICE} }}\n"
        main += "smtpd_sender_restrictions = reject_unauthenticated_sender_login_mismatch\n"
        # Only the command of this transport matters, so no mail goes through it.
        main += "mailbox_transport = lda\n"
        lda = "lda unix - n n - - pipe user=nobody argv=/usr/lib/dovecot/deliver -d ${user} -m ${extension}\n"
        site.start(VIRTUAL + main, FILE_USERS, lda)
        with imap(BOB) as client:
            client.create("bills")

        losses = {item["name"]: item["detail"] for item in site.plan()["items"] if item["verdict"] == "not-possible"}
        assert BOB in losses["routing:outgoing"] and "2599" in losses["routing:outgoing"] and ALICE not in losses["routing:outgoing"]
        assert "only users could write" in losses[f"routing:{TEAM}"]
        assert ALICE in losses["mynetworks:senders"] and BOB not in losses["mynetworks:senders"]

        site.switch(*losses)
        deliver("bob+bills@example.org", "is a bill")
        with imap(BOB) as client:
            until("the tag chooses the folder", lambda: client.select("bills")[1] == [b"1"])
        with smtplib.SMTP("127.0.0.1", 587, source_address=(OUTSIDE, 0)) as client:
            client.login(ALICE, password_of(ALICE))
            client.sendmail(ALICE, TEAM, letter("internal", ALICE))
        until("the alias reaches Bob", lambda: count(BOB, "internal"))


def root_keeps_its_readers_and_gains_none(program):
    for aliases, reader in (f"root {ALICE}", ALICE), ("postmaster root", None):
        with SmallSite(program) as site:
            write_users(site)
            site.write("aliases", aliases + "\n")
            main = "mydestination = mail.example.org\nvirtual_mailbox_domains = example.org\nalias_maps = texthash:HERE/aliases\n"
            site.start(main + f"virtual_alias_maps = inline:{{ @example.org={BOB}, {ALICE}={ALICE} }}\n", FILE_USERS)
            assert verdicts(site.plan())["root"] == "kept"

            site.new.start_for(site)
            site.plan("--copy")
            if reader:
                site.new.run(f"alias set root@mail.example.org {BOB}")
                assert "root" in impossible(site.plan("--copy"))
                site.new.run(f"alias set root@mail.example.org {reader}")
            site.plan("--switch")

            subject = mail_root(site)
            reader = reader or "root@mail.example.org"
            site.new.run(f"account password {reader}", password_of(reader) + "\n")
            until("root's mail arrives", lambda reader=reader, subject=subject: count(reader, subject))
            assert not count(BOB, subject)
        until("the ports are free", lambda: not ldap_servers.is_open(25) and not ldap_servers.is_open(143))


def no_customer_gets_the_mail_of_another_postmaster_or_the_alerts(program):
    with SmallSite(program) as site:
        write_users(site)
        # Bob is a customer with a catch-all. Without a smart host, mail for the host name would come back to Postfix.
        main = "mydestination = localhost, [::1]\nrelay_domains = $mydestination\nrelayhost =\n"
        # The hoster's own domain has its mail elsewhere.
        main += "mydomain = hoster.example\n"
        main += "virtual_mailbox_domains = example.org example.net\n"
        main += f"virtual_mailbox_maps = inline:{{ {ALICE}=1, {BOB}=1, {BARRED}=1 }}\n"
        site.start(main + f"virtual_alias_maps = inline:{{ @example.net={BOB}, sales@example.net={ALICE} }}\n", FILE_USERS)
        site.new.config.write_text(site.new.config.read_text().replace("postmaster = false", ""))
        site.expect_mail({"postmaster@example.org": [], "postmaster@example.net": [BOB], "sales+x@example.net": [BOB]})
        until("the deliveries are logged", lambda: (site.directory / "postfix.log").read_text().count("status=sent") == 2)

        plan = site.switch()
        assert "sales+x@example.net went to the catch-all" in plan["routing:logged@example.net"]
        assert "postmaster@example.org" in plan["postmaster"] and "example.net" not in plan["postmaster"], plan["postmaster"]
        assert "root" in plan["alerts"] and "routing:postmaster@example.org" not in plan
        assert "hoster.example" not in str(site.new.run("domain list"))

        site.new.run(f"role set {ALICE} operator")
        site.expect_mail({"postmaster@example.net": [BOB]})
        before = count(BOB, "")
        site.expect_mail({"postmaster@example.org": [ALICE], "postmaster@mail.example.org": [ALICE]})
        subject = mail_root(site, "postmaster")
        until("the mail of a program arrives", lambda: count(ALICE, subject))
        of_alice = count(ALICE, "")
        site.new.run("alert test root")
        until("the alert arrives", lambda: count(ALICE, "") > of_alice)
        assert count(BOB, "") == before and "postmaster = false" in site.new.config.read_text()


def a_postfix_that_cannot_be_asked_stops_the_switch(program):
    with SmallSite(program) as site:
        write_users(site)
        site.start(VIRTUAL + "sendmail_path = /bin/false\n", FILE_USERS)
        assert "routing" in impossible(site.plan())


def processes_in(directory):
    """The command lines that name a directory."""
    lines = []
    for file in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            lines.append(file.read_bytes())
    return [line for line in lines if bytes(directory) in line]


def an_interrupted_plan_leaves_no_postfix(program):
    with SmallSite(program) as site:
        write_users(site)
        # The first probe stands still, so the signal comes while the private instance runs.
        site.write("sendmail", "#!/bin/sh\ntouch HERE/asked\nexec sleep 600\n").chmod(0o755)
        site.start(VIRTUAL + "sendmail_path = HERE/sendmail\n", FILE_USERS)
        scratch, asked = site.directory / "scratch", site.directory / "asked"
        scratch.mkdir()

        for number in signal.SIGTERM, signal.SIGKILL:
            command = site.new.command("adopt", *site.options)
            with subprocess.Popen(command, env=os.environ | {"TMPDIR": str(scratch)}, process_group=0) as plan:
                try:
                    until("the first probe", asked.exists, 120)
                    [settings] = scratch.glob("*/master.cf")
                    assert processes_in(settings.parent)
                finally:
                    os.killpg(plan.pid, number)
            until("the end of the instance", lambda home=settings.parent: not home.exists() and not processes_in(home), 30)
            asked.unlink()


CHECKS = [
    the_answers_of_postfix_decide_and_deliver_nothing,
    mail_of_users_is_compared_too,
    root_keeps_its_readers_and_gains_none,
    no_customer_gets_the_mail_of_another_postmaster_or_the_alerts,
    a_postfix_that_cannot_be_asked_stops_the_switch,
    an_interrupted_plan_leaves_no_postfix,
]

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], os.path.abspath(sys.argv[1])))
