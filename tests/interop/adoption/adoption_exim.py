#!/usr/bin/env python3
"""Adopts Exim and Dovecot with the files of two hosting panels, and asks the same of the site before and after.

Usage, as root: adoption_exim.py PROGRAM
dkimpy is found by PYTHONPATH, Exim by EXIM.
"""

import contextlib
import email.policy
import pathlib
import re
import signal
import smtplib
import socket
import ssl
import subprocess
import sys
import threading
import tomllib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import dkim
from exim_site import ALICE, BOB, CAROL, DAVE, ERIN, FRANK, PRINTER, EximSite
from lib import ldap_servers
from lib.old_site import FRIEND, OUTSIDE, TLS, NextHop, count, deliver, imap, impossible, letter, password_of, run, submit
from server import run_checks, until

LOSSES = ["alias:tickets@shop.example", f"exim:filter:{FRANK}"]
WAIVERS = [f"--waive={name}" for name in LOSSES]

ROUTES = {
    "sales@example.org": [ALICE, CAROL],
    BOB: [BOB, "bob@outside.example"],
    "staff@example.org": [BOB, "bob@outside.example"],
    DAVE: ["dave@outside.example"],
    "alice+tag@example.org": [ALICE],
    "anybody@example.net": [CAROL],
    "orders@shop.example": [ERIN, FRANK],
    "orders@store.example": [ERIN, FRANK],
    "frank@store.example": [FRANK],
    "postmaster@mail.example.org": [FRANK],
    "nobody@example.org": [],
    "nobody@shop.example": [],
    "nobody@store.example": [],
    FRIEND: [],
}


@contextlib.contextmanager
def changed(site, name, text):
    """A file of the site has this text for a while."""
    path = site.directory / name
    before = path.read_text() if path.exists() else None
    site.write(name, text)
    try:
        yield
    finally:
        path.unlink() if before is None else path.write_text(before)


def greeting():
    with smtplib.SMTP() as client:
        return client.connect("127.0.0.1", 25)[1].decode()


def is_refused(send, *arguments, **options):
    try:
        send(*arguments, **options)
    except (smtplib.SMTPRecipientsRefused, smtplib.SMTPSenderRefused):
        return True
    return False


def replies_to(site, sender):
    texts = [message.text for message in site.hop.taken if message.recipients == [sender]]
    return [email.message_from_bytes(text, policy=email.policy.default).get_body(["plain"]).get_content() for text in texts]


def is_signed(site, domain, text):
    public = run("openssl", "pkey", "-in", site.directory / "keys" / domain, "-pubout")
    record = f"v=DKIM1; p={''.join(public.splitlines()[1:-1])}".encode()
    return dkim.verify(text, dnsfunc=lambda name, timeout: record if name == f"mail._domainkey.{domain}.".encode() else None)


def mail_goes_where_it_should(site):
    site.expect_mail(ROUTES)
    deliver("noreply@example.org", "is discarded")
    assert count(DAVE, "letter") == 0

    sender = f"{site.subject()}@outside.example"
    # Angarium answers no stranger whom neither SPF nor DKIM proves, so this comes from a trusted client.
    deliver(ALICE, "is answered", sender, source="127.0.0.1", header=f"To: {ALICE}\r\n")
    assert "Back on Monday." in until("the automatic reply", lambda: replies_to(site, sender))[0]


def users_and_printers_send_as_they_may(site):
    for address in ALICE, ERIN:
        subject = site.subject()
        submit(address, address, FRIEND, subject)
        assert is_signed(site, address.split("@")[1], site.hop.gets(subject)[1]), address
    assert is_refused(submit, ALICE, ERIN, FRIEND, "is forged")
    assert is_refused(deliver, BOB, "is of a stranger", ALICE)
    # Only Exim's authenticator knows that Dave is disabled.
    with contextlib.suppress(smtplib.SMTPAuthenticationError):
        assert is_refused(submit, DAVE, DAVE, FRIEND, "is of a disabled user")

    with smtplib.SMTP("127.0.0.1", 587, "webmail.example.org") as webmail:
        webmail.login(ALICE, password_of(ALICE))

    subject = site.subject()
    deliver(FRIEND, subject, "scanner@example.org", source=PRINTER)
    site.hop.gets(subject)
    assert is_refused(deliver, FRIEND, "is of a partner", source="127.0.6.7")

    for host, name in ("mail.example.org", "main"), ("mail.shop.example", "shop"):
        with TLS.wrap_socket(socket.create_connection(("127.0.0.1", 465)), server_hostname=host) as connection:
            assert ssl.DER_cert_to_PEM_cert(connection.getpeercert(True)) in (site.directory / f"tls/{name}.pem").read_text(), host


def the_plan_names_each_loss_and_uses_up_no_rate_limit(site):
    site.run_exim("-odq", "-f", FRIEND, "nobody@mail.example.org", text=letter("has no route"))
    [frozen] = re.findall(r"(\S+) <.*\n +nobody@mail", site.run_exim("-bp"))
    site.run_exim("-Mf", frozen)
    hints = (site.directory / "queue/db/ratelimit").read_bytes()
    plan = site.plan()
    site.run_exim("-Mrm", frozen)
    assert (site.directory / "queue/db/ratelimit").read_bytes() == hints

    assert impossible(plan) == LOSSES, [item for item in plan["items"] if item["verdict"] == "not-possible"]
    verdicts = {item["name"]: item["verdict"] for item in plan["items"]}
    for name in "alias:team@example.org", "alias:info@example.net", "catch-all:example.net", "relay:branch.example", "port:465":
        assert verdicts[name] == "kept", (name, verdicts[name])
    assert verdicts["dkim:mail._domainkey.example.org"] == verdicts["signature:example.org"] == "not-checked"
    assert verdicts["queue:unroutable"] == verdicts["replies"] == verdicts["quota:full"] == "changed"
    assert verdicts["exim:router:blocked_subjects"] == verdicts["exim:logins"] == "changed"
    assert not any("relay-secret" in item["detail"] for item in plan["items"])


def what_cannot_be_taken_over_is_named(site):
    secret = site.write("secret", "Subject: x\n\nof root\n")
    link = site.directory / f"home/acme/.autorespond/{FRANK}"
    link.symlink_to(secret)
    aliases = (site.directory / "etc/valiases/shop.example").read_text()
    aliases += f'{FRANK}: {FRANK}, "|HERE/bin/autorespond {FRANK} HERE/home/acme/.autorespond"\nlater@shop.example: :defer: moving\n'

    configuration = site.configuration.read_text().replace("allow_fail", "allow_fail\n  allow_defer")
    configuration = configuration.replace("quota = $address_data", "quota = $r_quota")
    configuration = configuration.replace("dkim_selector = mail", "dkim_selector = ${readfile{HERE/missing}}")
    configuration = configuration.replace("host_lookup =", "host_lookup =\nsystem_filter = HERE/home/acme/etc/shop.example/frank/filter")
    by_subject = "by_subject:\n  driver = accept\n  condition = ${if eq{$h_subject:}{x}}\n  transport = nowhere\n"
    configuration = configuration.replace("  accept  hosts = +office\n", "  accept  hosts = +office\n  deny dnslists = list.example\n")
    configuration = configuration.replace("eq{$auth3}", "eq{${md5:$auth3}}")
    archive = "archive:\n  driver = accept\n  local_parts = carol\n  transport = maildir\n  unseen\n"
    configuration = configuration.replace("away:\n", by_subject + archive + "away:\n")

    with (
        changed(site, "exim.conf", configuration),
        changed(site, "etc/valiases/shop.example", aliases),
        changed(site, "etc/blocked", "spammer@outside.example\n"),
        changed(site, "domains/example.org/autoreply.sales.msg", "Thank you.\n"),
    ):
        found = impossible(site.plan())
    link.unlink()

    expected = [f"reply:{FRANK}", "reply:sales@example.org", "alias:later@shop.example", f"alias:{CAROL}", f"quota:{ERIN}"]
    expected += ["exim:dnslists", "exim:logins"]
    expected += ["dkim:example.org", "exim:system_filter", "exim:router:by_subject", f"exim:list:{site.directory}/etc/blocked"]
    assert set(expected) <= set(found), set(expected) - set(found)


def begin_switch(site, until_line):
    """Returns the running command when it has said this."""
    command = site.new.command("adopt", *site.options, "--switch", *WAIVERS)
    switch = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert any(until_line in line.decode() for line in switch.stderr), switch.stdout.read()
    return switch


def exim_serves_again_after_a_killed_switch(site):
    site.new.start_for(site)
    with begin_switch(site, "asking the questions again") as switch:
        switch.kill()

    site.plan("--copy")
    assert "Exim" in greeting()
    site.expect_mail({"sales@example.org": [ALICE, CAROL]})


def send_until(is_over, acknowledged):
    """Sends to Frank as another server does: a message that was not acknowledged is sent again."""
    while not is_over.wait(0.05):
        with contextlib.suppress(OSError):
            deliver(FRANK, f"load{len(acknowledged)}x")
            acknowledged.append(True)


def the_switch_loses_and_doubles_nothing(site):
    # The branch is down. Alice and Carol get this message now, and only the branch's copy waits.
    deliver("team@example.org", "waits")
    until("a message that is served in part", lambda: "+D carol" in site.run_exim("-bpa") and count(ALICE, "waits"))

    is_over, acknowledged = threading.Event(), []
    load = threading.Thread(target=send_until, args=[is_over, acknowledged], daemon=True)
    load.start()
    idle = smtplib.SMTP("127.0.0.1", 25, source_address=(OUTSIDE, 0))

    with begin_switch(site, "asking the questions again") as switch:
        # After the last copy, cron still starts Exim, which writes into the old mailbox.
        switch.send_signal(signal.SIGSTOP)
        site.run_exim("-odi", "-f", FRIEND, CAROL, text=letter("comes from cron"))
        site.run_exim("-odq", "-f", FRIEND, BOB, text=letter("is frozen late"))
        site.run_exim("-Mf", re.findall(r"(\S+) <.*\n +bob@", site.run_exim("-bp"))[0])
        site.branch = site.enter_context(contextlib.closing(NextHop(2527)))
        switch.send_signal(signal.SIGCONT)
        output = b"".join(switch.communicate()).decode()

    assert switch.returncode == 1 and "took over 1 messages" in output and re.search("not possible +queue:hold", output), output
    site.run_exim("-Mt", re.findall(r"(\S+) <.*frozen", site.run_exim("-bp"))[0])
    site.plan("--switch", *WAIVERS)

    before = len(acknowledged)
    until("more mail", lambda: len(acknowledged) > before + 2)
    is_over.set()
    load.join()
    assert "Exim" not in greeting() and idle.sock.recv(100) == b""

    assert site.branch.gets("waits")[0] == ["office@branch.example"]
    until("an empty queue", lambda: not site.new.run("queue list")["items"])
    assert site.run_exim("-bpc").strip() == "0"
    assert [count(ALICE, "waits"), count(CAROL, "waits"), count(CAROL, "comes from cron"), count(BOB, "is frozen late")] == [1] * 4

    with imap(FRANK) as client:
        client.select("INBOX")
        numbers = re.findall(r"Subject: load(\d+)x", str(client.fetch("1:*", "(BODY.PEEK[HEADER.FIELDS (SUBJECT)])")))
    assert sorted(map(int, numbers)) == list(range(len(acknowledged))), numbers


def quotas_replies_and_the_smart_host_are_taken_over(site):
    limits = {address: site.new.run(f"account show {address}")["limit_size"] for address in (ALICE, BOB, CAROL, ERIN, FRANK)}
    assert limits == {ALICE: 100 << 20, BOB: None, CAROL: 7 << 20, ERIN: 5 << 20, FRANK: None}, limits

    assert site.new.run(f"vacation show {ALICE}")["lines"] == ["Back on Monday.", "Grüße, ${Alice}"]
    reply = site.new.run(f"vacation show {ERIN}")
    assert [reply["subject"], reply["lines"], reply["last_day"]] == ["Away", ["Ask Frank."], "2099-12-31"], reply

    route = tomllib.loads(site.new.config.read_text())["routes"]["from:example.net"]
    with open(route["password"].removeprefix("file:")) as password:
        assert [route["port"], route["user"], password.read()] == [2528, "customer", "relay-secret"]

    deliver("somebody@branch.example", "is relayed")
    site.branch.gets("is relayed")
    assert is_refused(deliver, "tickets@shop.example", "has no program")


BEFORE_AND_AFTER = [mail_goes_where_it_should, users_and_printers_send_as_they_may]
CHECKS = [
    *BEFORE_AND_AFTER,
    the_plan_names_each_loss_and_uses_up_no_rate_limit,
    what_cannot_be_taken_over_is_named,
    exim_serves_again_after_a_killed_switch,
    the_switch_loses_and_doubles_nothing,
    *BEFORE_AND_AFTER,
    quotas_replies_and_the_smart_host_are_taken_over,
]


def main(program):
    with EximSite(program) as site:
        site.start()
        return run_checks(CHECKS, site)


if __name__ == "__main__":
    ldap_servers.enter_namespace()
    sys.exit(main(*sys.argv[1:]))
