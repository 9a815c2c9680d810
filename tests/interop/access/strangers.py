#!/usr/bin/env python3
"""Nobody passes as another, and the server lends its trust to no stranger: tests/interop/access/strangers.py PROGRAM"""

import pathlib
import smtplib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from lib.organisation import at, run_in_organisation
from lib.scripted_server import ScriptedServer
from nameserver import serve_dns, strings
from server import until

TXT = 16
RECORDS = {
    "_dmarc.bank.example": "v=DMARC1; p=reject",
    "_dmarc.shop.example": "v=DMARC1; p=quarantine",
    "_dmarc.example.org": "v=DMARC1; p=none",
    "_dmarc.honest.example": "v=DMARC1; p=reject",
    "honest.example": "v=spf1 ip4:127.0.0.1 -all",
    "em.plain.example": "v=spf1 ip4:127.0.0.1 -all",
}
HONEST = "x@honest.example"


def send(site, author, subject, to="admin", sender=HONEST):
    """The code of the reply to the text."""
    with smtplib.SMTP("127.0.0.1", site.ports["mx"], "mx.honest.example") as client:
        client.ehlo()
        client.mail(sender)
        assert client.rcpt(at(to))[0] == 250
        return client.data(f"From: {author}\r\nSubject: {subject}\r\n\r\nHello\r\n".encode())[0]


def return_path(site, subject):
    return until(subject, lambda: site.sink.with_text(f"Subject: {subject}\r"), 60)[0].sender


def email(site, subject):
    site.gets("admin", subject)
    found = Jmap(site.ports["web"], at("admin")).call("Email/get", properties=["subject", "from", "authorProof"])["list"]
    return next(it for it in found if it["subject"] == subject)


def a_gap_in_from_does_not_escape_the_policy(site):
    decoys = "(a@b.example a@c.example a@d.example a@e.example) "
    for address in "<ceo@ba nk.example>", "<ceo@ba(x)nk.example>", "<ceo@ba\r\n nk.example>", decoys + "<ceo@bank.ex ample>":
        assert send(site, "The Bank " + address, "Forged") == 550, address


def an_irregular_author_is_shown_as_it_was_proven(site):
    for number, author in enumerate([f"Shop, Inc. <{HONEST}>", f'"Shop <{HONEST}>', f"<<{HONEST}>>", f"Shop <Orders> <{HONEST}>"]):
        assert send(site, author, f"Irregular {number}") == 250
        shown = email(site, f"Irregular {number}")
        assert [it["email"] for it in shown["from"]] == [HONEST], shown
        assert shown["authorProof"] == {"by": "dmarc", "domain": "honest.example"}, shown


def only_a_delivery_records_a_proof(site):
    site.submit("admin", "admin", "admin", "Submitted")
    assert email(site, "Submitted")["authorProof"] == {"by": "login"}

    client = site.imap("admin")
    client.select()
    text = client.fetch("*", "BODY.PEEK[]")[1][0][1]
    client.append("INBOX", None, None, text.replace(b"Submitted", b"Copied"))
    assert email(site, "Copied")["authorProof"] is None

    site.run(f"sieve put {at('admin')} main --activate", 'require "editheader"; deleteheader "From"; addheader "From" "ceo@bank.example";')
    site.submit("admin", "admin", "admin", "Edited")
    assert email(site, "Edited")["authorProof"] is None
    site.run(f"sieve deactivate {at('admin')}")


def a_backup_mx_passes_no_route_on(site):
    assert site.refusal("dave@backup.example") == 250
    for local in "dave%remote.example", '"dave@remote.example"', "remote.example!dave":
        assert site.refusal(f"{local}@backup.example") >= 500, local
    assert send(site, at("admin"), "Through the gateway", "dave@backup.example", at("admin")) == 550


def forwarding_does_not_vouch_for_a_forged_author(site):
    site.add("bob")
    site.run(f"alias add {at('sales')} dave@remote.example")
    site.run(f"group add {at('team')} dave@remote.example {at('admin')}")
    site.run(f"sieve put {at('bob')} main --activate", 'redirect "dave@remote.example";')

    for to in "sales", "team", "bob":
        send(site, HONEST, f"Honest {to}", to)
        assert return_path(site, f"Honest {to}").startswith("SRS0=")
        for author in at("admin"), "admin@office.example.org":
            send(site, author, f"{author} {to}", to)
            assert return_path(site, f"{author} {to}") == HONEST

    # With a forged return path too, none is harmless.
    assert send(site, at("admin"), "Stopped", "sales", at("admin")) == 550
    for to, reader in ("team", "admin"), ("bob", "bob"):
        assert send(site, at("admin"), "Stopped", to, at("admin")) == 250
        site.gets(reader, "Stopped")
    assert "would pass DMARC" in str(site.run("queue list --held"))
    assert not site.sink.with_text("Stopped")


def honest_mail_is_forwarded_without_a_dmarc_record(site):
    site.run("domain add plain.example")
    site.run("alias add orders@plain.example dave@remote.example")
    assert send(site, "news@plain.example", "Aligned", "orders@plain.example", "b@em.plain.example") == 250
    assert return_path(site, "Aligned").startswith("SRS0=")
    assert send(site, "=?utf-8?q?Zustellsystem?= <MAILER-DAEMON>", "Bounce", "dave@backup.example", "") == 250
    assert return_path(site, "Bounce") == ""


def the_help_desk_sees_no_subject_in_the_quarantine(site):
    site.run("tenant policy set default quarantine")
    send(site, "ceo@shop.example", "Salaries")
    site.run("tenant policy set default default")
    site.run(f"mailing-list add {at('board')} --policy moderated --moderators {at('bob')}")
    site.submit("admin", "admin", "board", "Salaries")
    until("the post", lambda: site.run(f"mailing-list held {at('board')}"))

    for path in "quarantine", f"lists/{at('board')}/held":
        for role, subject in ("help-desk", ""), ("tenant-admin", "Salaries"):
            assert site.http("GET", f"/api/v1/{path}", None, site.bearer(f"--role {role}"))[1]["items"][0]["subject"] == subject


def a_script_puts_no_words_into_the_mouth_of_a_colleague(site):
    site.add("eve")
    script = 'require "editheader"; addheader "{}" "eve@remote.example"; redirect "dave@remote.example";'
    site.run(f"sieve put {at('eve')} main --activate", script.format("X-Seen-By"))
    site.submit("admin", "admin", "eve", "Marked")
    assert return_path(site, "Marked")

    site.run(f"sieve put {at('eve')} main --activate", script.format("Reply-To"))
    site.submit("admin", "admin", "eve", "Reworded")
    site.gets("eve", "Reworded")
    site.run(f"sieve put {at('eve')} main --activate", script.format("Reply-To").replace("dave@remote.example", at("bob")))
    site.submit("admin", "admin", "eve", "Reworded for the next script")
    site.gets("bob", "Reworded")
    assert not site.sink.with_text("Reworded")


def an_allowed_return_path_proves_no_other_author(site):
    site.run(f"account sender allow {at('admin')} honest.example")
    send(site, "ceo@shop.example", "By a customer of the service")
    site.gets("admin", "By a customer of the service", "Junk")


def sendmail_knows_every_form_of_an_owned_address(site):
    site.add("boss")
    site.run("domain add example.com")
    site.run("domain alias example.com example.org")
    site.run(f"alias add invoice.*@example.org {at('boss')}")
    site.run(f"account identity add {at('boss')} {at('ceo')}")

    site.run(f"alias add *@example.org {at('admin')}")
    environment = {"ANGARIUM__SERVER__SENDMAIL": site.sendmail}

    owned = [f"{local}@example.{end}" for local in ("boss", "boss-x", "Boss+x", "invoice.7", "ceo-x") for end in ("org", "com")]
    for author in [at("wordpress"), *owned]:
        command = [site.program, "sendmail", "-f", author, "dave@remote.example"]
        done = subprocess.run(command, input=f"From: {author}\n\nHello\n", text=True, capture_output=True, timeout=60, env=environment)
        assert (done.returncode != 0) == (author in owned), (author, done.stderr)


CHECKS = [
    a_gap_in_from_does_not_escape_the_policy,
    an_irregular_author_is_shown_as_it_was_proven,
    only_a_delivery_records_a_proof,
    a_backup_mx_passes_no_route_on,
    forwarding_does_not_vouch_for_a_forged_author,
    honest_mail_is_forwarded_without_a_dmarc_record,
    the_help_desk_sees_no_subject_in_the_quarantine,
    a_script_puts_no_words_into_the_mouth_of_a_colleague,
    an_allowed_return_path_proves_no_other_author,
    sendmail_knows_every_form_of_an_owned_address,
]

if __name__ == "__main__":
    sink = ScriptedServer(extensions=())
    dns = serve_dns(lambda name, kind: [strings(RECORDS[name])] if kind == TXT and name in RECORDS else [])
    settings = [f"outbound.dns={dns}", "inbound.trusted=[]", "inbound.signals=false", "smtp.tag_separators=+-"]
    for domain in "remote.example", "backup.example":
        settings += [f'routes."{domain}".{it}' for it in ("host=127.0.0.1", f"port={sink.port}", "tls=none")]
    with tempfile.TemporaryDirectory() as directory:
        sendmail = f"{directory}/sendmail.sock"
        settings += ['routes."backup.example".relay=true', f"server.sendmail={sendmail}"]
        sys.exit(run_in_organisation(CHECKS, sys.argv[1], *settings, sink=sink, sendmail=sendmail))
