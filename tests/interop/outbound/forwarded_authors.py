#!/usr/bin/env python3
"""From of forwarded mail, as dkimpy, OpenDKIM and Mail::DMARC judge it at the next server: forwarded_authors.py PROGRAM"""

import base64
import email
import email.policy
import json
import pathlib
import re
import smtplib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import dkim
from lib.scripted_server import ScriptedServer
from nameserver import TXT, serve_dns, strings
from server import PASSWORD, Server, run_checks, until

ANN, EDITOR, SALES, LIST = "ann@example.org", "editor@example.org", "sales@example.org", "talk@example.org"
# These lead to ses.example.net, whose route has rewrite_from.
VIA_SES, SES_USER, SES_LIST = "ses@example.org", "sue@example.org", "news@example.org"
PATHS = [SALES, "any@moved.example.com", ANN, LIST]
AUTHORIZED = "192.0.2.1"

KEY = subprocess.check_output(["openssl", "genrsa", "-traditional", "2048"])
PUBLIC = subprocess.check_output(["openssl", "rsa", "-pubout", "-outform", "DER"], input=KEY, stderr=subprocess.DEVNULL)
POLICIES = {
    "_dmarc.bank.com": "v=DMARC1; p=reject",
    "_dmarc.shop.com": "v=DMARC1; p=quarantine",
    "_dmarc.friend.com": "v=DMARC1; p=none",
    "_dmarc.strict.com": "v=DMARC1; p=reject; adkim=s",
    "_dmarc.example.org": "v=DMARC1; p=reject",
    "_dmarc.moved.example.com": "v=DMARC1; p=reject",
}
RECORDS = dict(POLICIES)
# These policies can be looked up only once.
FLAKY = {f"_dmarc.flaky{number}.com": iter([[strings("v=DMARC1; p=reject")]]) for number in (1, 2)}
for name in "example.org", *(f"{it}.com" for it in "bank shop friend strict mail.strict plain mailer flaky1 flaky2".split()):
    RECORDS[name] = f"v=spf1 ip4:{AUTHORIZED} -all"
    RECORDS[f"s._domainkey.{name}"] = "v=DKIM1; p=" + base64.b64encode(PUBLIC).decode()
RECORDS["parked.com"] = "v=spf1 -all"


def answer(name, kind):
    if name in FLAKY:
        return next(FLAKY[name], None)
    record = RECORDS.get(name) if kind == TXT else None
    return [strings(record[:255], record[255:])] if record else []


def key_record(name, timeout=None):
    return RECORDS[name.decode().rstrip(".")].encode()


def letter(author, fields="", body=b"Hello\r\n"):
    header = f"From: {author}\r\nTo: a@example.org\r\nSubject: Statement\r\nMIME-Version: 1.0\r\n{fields}"
    return header.encode() + b"Content-Type: text/plain; charset=utf-8\r\n\r\n" + body


def signed(text, domain, *further):
    return dkim.sign(text, b"s", domain.encode(), KEY, include_headers=[b"from", b"subject", *further]) + text


def parsed(text):
    return email.message_from_bytes(text, policy=email.policy.SMTP)


def addresses(text, name):
    return [address.addr_spec for field in parsed(text).get_all(name, []) for address in field.addresses]


class Site:
    """The server, the next hop of its mail, and the verifiers of that hop."""

    def __init__(self, server, next_hop, directory, dmarc):
        self.next_hop = next_hop
        self.server, self.directory, self.dmarc = server, pathlib.Path(directory), dmarc
        self.mask = server.shell("mask", "add", ANN)["mask"]
        for domain in "example.org", "moved.example.com":
            lines = [it for it in server.shell("domain", "dns", domain) if "_domainkey" in it]
            RECORDS.update({it.split()[0].rstrip("."): "".join(re.findall('"([^"]*)"', it)) for it in lines})
        (self.directory / "keys").write_text("".join(f"{name} {text}\n" for name, text in RECORDS.items() if "_domainkey" in name))
        (self.directory / "opendkim.conf").write_text(f"Mode v\nMaximumHeaders 0\nTestPublicKeys {self.directory}/keys\n")

    def forward(self, to, text, sender="bounces@bank.com", options=()):
        with smtplib.SMTP("localhost", self.server.ports["mx"]) as smtp:
            smtp.ehlo(), smtp.docmd(f"XCLIENT ADDR={AUTHORIZED}"), smtp.ehlo("mail.mailer.com")
            smtp.sendmail(sender, to, text, options)
        self.recipients, copy = self.next_sent()
        return copy

    def next_sent(self):
        """The recipients and the text of the next message that leaves, without the dot-stuffing of SMTP."""
        until("a message leaves", lambda: self.next_hop.taken)
        message = self.next_hop.taken.pop(0)
        return message.recipients, re.sub(rb"(?m)^\.", b"", message.text)

    def verdict(self, text):
        """Without SPF, so that only a signature can make DMARC pass."""
        signers = []
        for index in range(len(parsed(text).get_all("DKIM-Signature", []))):
            verifier = dkim.DKIM(text)
            try:
                if verifier.verify(index, key_record):
                    signers.append(verifier.domain.decode())
            except dkim.ValidationError:
                pass
        author = addresses(text, "From")[0].split("@")[1]
        print(json.dumps(dict(author=author, signers=signers, policies=POLICIES)), file=self.dmarc.stdin, flush=True)
        return self.dmarc.stdout.readline().strip()

    def expect_rewritten(self, copy, forwarder, reply_to):
        assert addresses(copy, "From") == [forwarder], copy[:5000]
        assert addresses(copy, "Reply-To") == reply_to, copy[:5000]
        assert self.verdict(copy) == "pass none", copy[:5000]

        (self.directory / "copy").write_bytes(copy)
        command = ["opendkim", "-x", self.directory / "opendkim.conf", "-t", self.directory / "copy"]
        said = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout
        assert f"d={forwarder.split('@')[1]}," in said and "succeeded" in said, said


def expect_unchanged(copy, text):
    assert copy.endswith(text), copy[:5000]


def an_author_with_only_spf_is_rewritten_on_every_path(site):
    for to in PATHS:
        copy = site.forward(to, letter("Bank <noreply@bank.com>"))
        site.expect_rewritten(copy, to, ["noreply@bank.com"])
        assert dkim.arc_verify(copy, dnsfunc=key_record)[0] == dkim.CV_Pass
        assert parsed(copy)["From"].addresses[0].display_name == f"Bank (noreply at bank.com) via {to.split('@')[1]}"


def a_signature_that_is_not_aligned_does_not_count(site):
    for author, signer in ("a@shop.com", "mailer.com"), ("a@strict.com", "mail.strict.com"):
        text = signed(letter(author), signer)
        assert site.verdict(text).startswith("fail")
        site.expect_rewritten(site.forward(SALES, text, author), SALES, [author])


def mail_that_survives_is_not_changed(site):
    for to in PATHS:
        text = signed(letter("a@bank.com"), "bank.com")
        copy = site.forward(to, text)
        expect_unchanged(copy, text)
        assert site.verdict(copy) == "pass none"

    # These domains do not ask for a refusal, and our own passes SPF with its new return path.
    for author in "a@friend.com", "a@plain.com", "boss@example.org":
        expect_unchanged(site.forward(SALES, letter(author), author), letter(author))


def a_signature_that_this_server_breaks_is_replaced(site):
    text = signed(letter("a@bank.com"), "bank.com")
    copy = site.forward(EDITOR, text)
    site.expect_rewritten(copy, EDITOR, ["a@bank.com"])
    assert parsed(copy)["Subject"] == "Edited"

    text = signed(letter("a@bank.com", "List-Unsubscribe: <mailto:u@bank.com>\r\n"), "bank.com", b"list-unsubscribe")
    site.expect_rewritten(site.forward(LIST, text), LIST, ["a@bank.com"])

    text = signed(letter("a@bank.com", body="Grüße\r\n".encode()), "bank.com")
    copy = site.forward(SALES, text, options=["BODY=8BITMIME"])
    site.expect_rewritten(copy, SALES, ["a@bank.com"])
    assert copy.isascii() and parsed(copy).get_content() == "Grüße\r\n"


def mail_does_not_wait_for_the_dns_of_its_author(site):
    """The resolver for sending has a cache of its own, and so asks a second time."""
    site.expect_rewritten(site.forward(SALES, letter("a@flaky1.com"), "a@flaky1.com"), SALES, ["a@flaky1.com"])
    text = signed(letter("a@flaky2.com"), "flaky2.com")
    expect_unchanged(site.forward(SALES, text, "a@flaky2.com"), text)


def names_and_replies_are_kept(site):
    for author, fields, reply_to, shown in [
        (r'"Bank, \"Inc\" <x@example.org>" <a@bank.com>', "", ["a@bank.com"], 'Bank, "Inc" <x at example.org>'),
        ("=?utf-8?q?J=C3=B6rg=0D=0ABcc:_x?= <a@bank.com>", "Reply-To: help@bank.com\r\n", ["help@bank.com"], "Jörg Bcc: x"),
        ("A <a@bank.com>, B <b@bank.com>", "Sender: a@bank.com\r\n", ["a@bank.com", "b@bank.com"], "A (a at bank.com) and others"),
    ]:
        copy = site.forward(SALES, letter(author, fields))
        site.expect_rewritten(copy, SALES, reply_to)
        assert parsed(copy)["From"].addresses[0].display_name.startswith(shown), copy
        assert "Bcc" not in parsed(copy) and "Sender" not in parsed(copy)


def a_large_header_and_body_arrive_whole(site):
    fields = "".join(f"X-Filler-{number}: {'x' * 900}\r\n" for number in range(300))
    body = b"".join(b".Line %d of a message with several chunks\r\n" % number for number in range(20000))
    copy = site.forward(SALES, letter("a@bank.com", fields, body))
    site.expect_rewritten(copy, SALES, ["a@bank.com"])
    assert fields.encode() in copy and copy.split(b"\r\n\r\n", 1)[1] == body


def a_mask_hides_its_owner(site):
    copy = site.forward(site.mask, letter("a@bank.com"))
    site.expect_rewritten(copy, site.mask, ["a@bank.com"])
    assert ANN.encode() not in copy


def the_members_of_one_alias_do_not_learn_of_another(site):
    first = site.forward([SALES, "secret@example.org"], letter("a@bank.com"))
    authors = {tuple(recipients): addresses(copy, "From") for recipients, copy in [(site.recipients, first), site.next_sent()]}
    assert authors == {("bob@next.example.net",): [SALES], ("eve@next.example.net",): ["secret@example.org"]}, authors


def a_route_can_demand_it(site):
    for to in VIA_SES, SES_USER, SES_LIST:
        for domain in "bank.com", "friend.com", "plain.com":
            copy = site.forward(to, signed(letter(f"a@{domain}"), domain), f"a@{domain}")
            site.expect_rewritten(copy, to, [f"a@{domain}"])
            assert len(parsed(copy).get_all("DKIM-Signature")) == 1


def a_forged_author_is_never_rewritten(site):
    """The first has failed DMARC, and nothing proves the second."""
    for author in "a@friend.com", "a@plain.com":
        for to in SALES, EDITOR, VIA_SES, SES_USER, SES_LIST:
            copy = site.forward(to, letter(author), "a@mailer.com")
            assert addresses(copy, "From") == [author] and "Reply-To" not in parsed(copy), copy

    # The operator forwards it although it has failed under a strict policy.
    for to in SALES, EDITOR, VIA_SES, SES_USER:
        copy = site.forward(to, letter("a@bank.com"), "a@mailer.com")
        assert site.verdict(copy) == "fail reject", copy


def junk_is_never_signed(site):
    text = signed(letter("a@plain.com"), "plain.com")
    copy = site.forward(VIA_SES, text, "a@parked.com")
    assert "X-Angarium-Junk" in parsed(copy)
    expect_unchanged(copy, text)


def submitted_mail_keeps_its_author(site):
    with smtplib.SMTP("localhost", site.server.ports["submission"]) as smtp:
        smtp.starttls(context=site.server.tls)
        smtp.login(ANN, PASSWORD)
        for to in VIA_SES, "bob@ses.example.net":
            smtp.sendmail(ANN, to, letter(ANN))
            copy = site.next_sent()[1]
            assert addresses(copy, "From") == [ANN] and site.verdict(copy) == "pass none", copy


def set_up(server):
    server.shell("domain", "key", "add", "example.org")
    server.shell("domain", "add", "moved.example.com")
    server.shell("domain", "catch-all", "moved.example.com", "bob@next.example.net")
    for alias, target in (SALES, "bob@next"), ("secret@example.org", "eve@next"), (VIA_SES, "bob@ses"):
        server.shell("alias", "add", alias, f"{target}.example.net")

    edit = 'require "editheader"; deleteheader "Subject"; addheader "Subject" "Edited";'
    for account, before, host in (ANN, "", "next"), (EDITOR, edit, "next"), (SES_USER, "", "ses"):
        server.shell("sieve", "put", account, "main", "--activate", input=f'{before} redirect "bob@{host}.example.net";')
    for address, host in (LIST, "next"), (SES_LIST, "ses"):
        server.shell("mailing-list", "add", address, "--policy", "everybody")
        server.shell("mailing-list", "member", "add", address, f"bob@{host}.example.net")


def main():
    # The next hop offers no 8BITMIME, so that the server must convert 8-bit mail.
    next_hop = ScriptedServer(extensions=())

    settings = [f"outbound.dns={serve_dns(answer)}", "listeners.mx.xclient_from=127.0.0.0/8"]
    settings += ["inbound.dmarc_reject=note", "inbound.signals=false", "inbound.spf_fail=junk", "outbound.forward_junk=true"]
    for route in "*", "ses.example.net":
        settings += [f'routes."{route}".{it}' for it in ("host=127.0.0.1", f"port={next_hop.port}", "tls=none")]
    settings.append('routes."ses.example.net".rewrite_from=true')

    checks = [
        an_author_with_only_spf_is_rewritten_on_every_path,
        a_signature_that_is_not_aligned_does_not_count,
        mail_that_survives_is_not_changed,
        a_signature_that_this_server_breaks_is_replaced,
        mail_does_not_wait_for_the_dns_of_its_author,
        names_and_replies_are_kept,
        a_large_header_and_body_arrive_whole,
        a_mask_hides_its_owner,
        the_members_of_one_alias_do_not_learn_of_another,
        a_route_can_demand_it,
        a_forged_author_is_never_rewritten,
        junk_is_never_signed,
        submitted_mail_keeps_its_author,
    ]
    perl = ["perl", pathlib.Path(__file__).with_suffix(".pl")]
    dmarc = subprocess.Popen(perl, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    with tempfile.TemporaryDirectory() as directory, dmarc:
        server = Server(sys.argv[1], directory, [ANN, EDITOR, SES_USER], *settings)
        try:
            set_up(server)
            return run_checks(checks, Site(server, next_hop, directory, dmarc))
        finally:
            server.end()


if __name__ == "__main__":
    sys.exit(main())
