#!/usr/bin/env python3
"""Mail takes its route, and the fallback during a block: tests/interop/outbound/routes.py PROGRAM"""

import http.server
import pathlib
import socket
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.organisation import at
from lib.outside import arrives, certificate, route, run_each_on_a_new_server
from lib.scripted_server import HANG_UP, USER, ScriptedServer, answers
from nameserver import MX, TXT, A, domain, strings
from server import PASSWORD, own_loopback, until

DAVE = "dave@far.example"
BLOCK = "550 5.7.1 Messages from [127.0.0.1] weren't sent: their network is on our block list (S3150)."


def blocks(site, command="today"):
    return [it for it in site.run(command)["problems"] if it["kind"] == "blocked"]


def all_mail_of_an_account_takes_its_route(site):
    for name in ["from:example.org", "from:alice@example.org"]:
        relay = ScriptedServer()
        site.configure(route(name, relay))
        site.send(DAVE, "receipt", sender="")
        assert arrives(relay, "receipt").sender == ""

        for word, action, sender in [
            ("away", 'vacation :seconds 0 "text"', DAVE),
            ("refused", 'reject "text"', DAVE),
            ("notified", 'notify "mailto:phone@far.example"', DAVE),
            ("redirected", 'redirect "home@far.example"', DAVE),
            ("bounce", 'redirect "home@far.example"', "<>"),
        ]:
            site.run(f"sieve put {at('alice')} main --activate", f'require ["vacation-seconds", "reject", "enotify"]; {action};')
            site.deliver("alice", f"is-{word}", sender)
            arrives(relay, f"is-{word}")
    assert site.mx.taken == []

    site.send(DAVE, "of-bob", sender="", name="bob")
    arrives(site.mx, "of-bob")

    # As in Postfix, the address that the user has chosen decides.
    site.run(f"alias add {at('sales')} {at('alice')}")
    site.send(DAVE, "as-alias", sender="sales")
    arrives(site.mx, "as-alias")


def bounces_take_the_route_of_their_domain(site):
    relay = ScriptedServer()
    site.records["far.example", TXT] = [strings("v=spf1 +all")]
    site.configure(route("from:example.org", relay), "inbound.trusted = []")
    site.run(f"alias add {at('former')} typo-private@far.example")
    site.run(f"alias add {at('moved')} home@far.example")

    site.deliver("former", "undeliverable", DAVE)
    bounce = arrives(relay, "undeliverable")
    assert b"<former@example.org> is unknown" in bounce.text and b"typo-private" not in bounce.text

    site.configure(route("from:example.org", relay))
    site.deliver("moved", "passed-on", "<>")
    arrives(relay, "passed-on")


def a_route_matches_by_the_best_mx(site):
    relay = ScriptedServer()
    site.records["hosted.example", MX] = [b"\0\0" + domain("MX.eu.provider.example")]
    site.records["backed.example", MX] = [b"\0\0" + domain("mx.backed.example"), b"\0\x09" + domain("mx.provider.example")]
    site.configure(route("mx:*.provider.example", relay))

    site.send("a@hosted.example b@backed.example", "by-mx")
    assert arrives(relay, "by-mx").recipients == ["a@hosted.example"]
    assert arrives(site.mx, "by-mx").recipients == ["b@backed.example"]


def a_refusal_by_the_backup_mx_holds_no_other_mail(site):
    broken = ScriptedServer(answers("MAIL", HANG_UP), address=(own_loopback(), site.mx.port))
    site.records["far.example", MX] = [b"\0\0" + domain("broken.far.example"), b"\0\x09" + domain("mx.far.example")]
    site.records["broken.far.example", A] = [socket.inet_aton(broken.host)]
    site.configure('queue.retry = ["1h"]')

    site.trail_says(site.send("typo@far.example", "mistyped"), "broken.far.example")
    site.send(DAVE, "good")
    arrives(site.mx, "good")

    # Neither does a refusal by the first server hold the other recipients.
    broken.rules = [answers("DATA", HANG_UP)]
    site.send(f"typo-too@far.example {DAVE}", "mixed")
    assert arrives(site.mx, "mixed").recipients == [DAVE] and "typo-too" not in str(site.mx.commands)


def a_mechanism_that_fails_is_not_repeated_and_a_chosen_one_is_kept_to(site):
    (site.directory / "password").write_text(PASSWORD)
    login = f"tls = 'none', user = '{USER}', password = 'file:{site.directory}/password'"
    for number, (setting, expected) in enumerate([("", ["SCRAM-SHA-256", "PLAIN", "PLAIN"]), (", mechanism = 'LOGIN'", ["LOGIN"] * 2)]):
        relay = ScriptedServer(answers("text", "250 ok" + HANG_UP), mechanisms="LOGIN PLAIN SCRAM-SHA-256")
        site.configure(route("*", relay, login + setting))
        for subject in [f"first-{number}", f"second-{number}"]:
            site.trail_says(site.send(DAVE, subject), "Delivered to")
        assert [it.split()[1] for it in relay.commands if it.startswith("AUTH")] == expected

    relay.commands.clear()
    site.configure(route("*", relay, login + ", mechanism = 'scram-sha-256'"))
    site.trail_says(site.send(DAVE, "waits"), "535")
    assert not any("PLAIN" in it or "LOGIN" in it for it in relay.commands)


def a_route_names_its_authority(site):
    certificate(site, "other", "IP:127.0.0.1")
    certificate(site, "ca", "DNS:ca.example")
    for name, names, issuer in [("issued", "IP:127.0.0.1", "ca"), ("alone", "IP:127.0.0.1", None), ("127.0.0.1", "DNS:a.example", None)]:
        relay = ScriptedServer(tls=certificate(site, name, names, issuer))
        site.configure(route("*", relay, f"ca_file = '{site.directory}/other.pem'"))
        site.trail_says(site.send(DAVE, name), "not trusted")
        site.configure(route("*", relay, f"ca_file = '{site.directory}/{issuer or name}.pem'"))
        arrives(relay, name)

    site.write_settings(route("*", relay, f"ca_file = '{site.directory}/ca.key'"))
    assert "has no certificate" in site.fails("reload")


def a_password_goes_to_no_impostor(site):
    (site.directory / "password").write_text(PASSWORD)
    login = f"user = '{USER}', password = 'file:{site.directory}/password'"
    certificate(site, "ca", "DNS:ca.example")
    certificate(site, "printer", "DNS:printer.example", "ca")
    relay = ScriptedServer(tls=certificate(site, "forged", "IP:127.0.0.1", "printer"), mechanisms="PLAIN")
    site.configure(route("*", relay, f"{login}, ca_file = '{site.directory}/printer.pem'"))
    site.trail_says(site.send(DAVE, "forged"), "not trusted")

    relay.rules = [answers("STARTTLS", HANG_UP)]
    site.configure(route("*", relay, f"{login}, tls = 'optional'"))
    site.trail_says(site.send("a@near.example", "broken"), "handshake failed")
    assert not any(it.startswith("AUTH") for it in relay.commands)


class Policy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        policy = b"version: STSv1\r\nmode: enforce\r\nmx: mx.good.example\r\nmax_age: 86400\r\n"
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s" % (len(policy), policy))


def mta_sts_works_with_a_private_authority(site):
    certificate(site, "ca", "DNS:ca.example")
    site.mx.tls = certificate(site, "all", "DNS:*.good.example,DNS:*.bad.example", "ca")
    web = http.server.ThreadingHTTPServer((site.mx.host, 443), Policy)
    web.socket = site.mx.tls.wrap_socket(web.socket, server_side=True)
    threading.Thread(target=web.serve_forever, daemon=True).start()
    for name in ["good.example", "bad.example"]:
        site.records[f"_mta-sts.{name}", TXT] = [strings("v=STSv1; id=1")]
        site.records[f"mta-sts.{name}", A] = [socket.inet_aton(site.mx.host)]

    site.configure(f"outbound.ca_file = '{site.directory}/ca.pem'")
    site.trail_says(site.send("a@good.example", "allowed"), "certificate of a trusted authority")
    site.trail_says(site.send("a@bad.example", "forbidden"), "does not allow this host")


def waiting_mail_takes_a_changed_route_at_once(site):
    relay, closing, deferring = ScriptedServer(), ScriptedServer(answers("greeting", HANG_UP)), ScriptedServer(answers("RCPT", "450 later"))
    silent = socket.create_server(("127.0.0.1", 0))
    unchanged = ["queue.retry = ['1h']", route("other.example", deferring)]
    hanging = f"routes.'silent.example' = {{ host = '127.0.0.1', port = {silent.getsockname()[1]} }}"
    site.configure(*unchanged, route("*", closing), route("late.example", deferring), hanging)

    site.send("a@silent.example", "connecting")
    site.trail_says(site.send(DAVE, "paused"), "connection lost")
    site.trail_says(site.send("a@late.example", "deferred"), "450")
    site.send(DAVE, "scheduled", options=["HOLDFOR=3600"])
    site.run("queue hold " + site.send(DAVE, "on-hold"))
    site.configure(*unchanged, route("*", relay))
    for subject in ["connecting", "paused", "deferred"]:
        arrives(relay, subject)

    site.trail_says(site.send("a@other.example", "restart"), "450")
    site.end()
    site.write_settings(route("*", relay))
    site.serve()
    arrives(relay, "restart")
    assert len(relay.taken) == 4


def a_reload_is_not_done_without_its_secrets(site):
    relay, path = ScriptedServer(mechanisms="PLAIN"), site.directory / "password"
    site.write_settings("queue.retry = ['1h']\n" + route("*", relay, f"tls = 'none', user = '{USER}', password = 'file:{path}'"))
    assert "refused" in site.fails("reload")
    site.send(DAVE, "as-before")
    arrives(site.mx, "as-before")

    path.write_text("wrong")
    site.run("reload")
    site.trail_says(site.send(DAVE, "corrected"), "535")
    path.write_text(PASSWORD)
    site.run("reload")
    arrives(relay, "corrected")

    path.unlink()
    assert "incomplete" in site.fails("reload")


def a_block_is_named_and_returns_no_mail(site):
    site.mx.rules = [answers("text", "550 5.7.1 [127.0.0.1] the message contains a URL on a block list")]
    site.trail_says(site.send(DAVE, "content"), "Could not be delivered")
    assert blocks(site) == []

    site.mx.rules = [answers("MAIL", BLOCK)]
    message = site.send(DAVE, "blocked")
    site.trail_says(message, "Will be tried again")
    site.end()
    site.serve()
    [problem] = blocks(site)
    assert "Outlook" in problem["what"] and "https://olcsupport.office.com/" in problem["why"]

    site.mx.rules = []
    site.run(f"queue retry {message}")
    arrives(site.mx, "blocked")
    until("the end of the block", lambda: blocks(site) == [])


def only_mail_of_users_in_good_standing_takes_the_fallback(site):
    relay = ScriptedServer()
    settings = [route("backup", relay), "outbound.fallback = 'backup'", "queue.retry = ['1h']"]
    site.configure(*settings)
    for phase in ["greeting", "EHLO", "MAIL", "RCPT", "text"]:
        site.mx.rules = [answers(phase, BLOCK + HANG_UP)]
        site.trail_says(site.send(f"a@{phase}.example", f"at-{phase}"), "the fallback")
        arrives(relay, f"at-{phase}")

    site.mx.commands.clear()
    site.trail_says(site.send("b@text.example", "known"), "the fallback")
    assert site.mx.commands == []

    site.run(f"alias add {at('moved')} forwarded@text.example")
    site.deliver("moved", "forwarded")
    site.send("a@text.example", "secure", options=["REQUIRETLS"])
    site.configure(*settings, "limits.new_recipients_per_account = 1")
    site.trail_says(site.send("c@text.example d@text.example", "stolen", "bob", "bob"), "S3150")
    until("the attempt for the alias", lambda: "S3150" in str(site.run("queue list --recipient forwarded@text.example")))
    assert len(relay.taken) == 6


def a_block_of_forwarded_mail_diverts_nothing_and_is_shown_for_large_providers(site):
    relay = ScriptedServer()
    site.configure(route("backup", relay), "outbound.fallback = 'backup'", "queue.retry = ['1h']")
    site.records["large.example", MX] = [b"\0\0" + domain("mx.l.google.com")]
    for name, alerts in [("small", 0), ("large", 1)]:
        site.mx.rules = [answers("text", BLOCK)]
        site.run(f"alias add {at(name)} home@{name}.example")
        site.deliver(name, "forwarded")
        until("the refusal", lambda name=name: "S3150" in str(site.run(f"queue list --recipient home@{name}.example")))
        assert len(blocks(site)) == alerts

        site.mx.rules = []
        site.send(f"a@{name}.example", f"own-{name}")
        arrives(site.mx, f"own-{name}")
    assert relay.taken == []


def block_lists_are_asked_about_our_address(site):
    def result():
        return next(it["result"] for it in site.run("check routine")["checks"] if it["name"] == "Block lists")

    site.configure("dns_lists.zen.zone = 'zen.spamhaus.example'")
    site.records["2.0.0.127.zen.spamhaus.example", A] = [socket.inet_aton("127.0.0.2")]
    assert result().startswith("not checked")
    site.records["mail.example.org", A] = [socket.inet_aton("192.0.2.1")]
    assert result() == "not listed"

    site.records["1.2.0.192.zen.spamhaus.example", A] = [socket.inet_aton("127.0.0.3")]
    [problem] = blocks(site, "check routine")
    assert "192.0.2.1" in problem["what"] and "check.spamhaus.org" in problem["why"]


CHECKS = [
    all_mail_of_an_account_takes_its_route,
    bounces_take_the_route_of_their_domain,
    a_route_matches_by_the_best_mx,
    a_refusal_by_the_backup_mx_holds_no_other_mail,
    a_mechanism_that_fails_is_not_repeated_and_a_chosen_one_is_kept_to,
    a_route_names_its_authority,
    a_password_goes_to_no_impostor,
    mta_sts_works_with_a_private_authority,
    waiting_mail_takes_a_changed_route_at_once,
    a_reload_is_not_done_without_its_secrets,
    a_block_is_named_and_returns_no_mail,
    only_mail_of_users_in_good_standing_takes_the_fallback,
    a_block_of_forwarded_mail_diverts_nothing_and_is_shown_for_large_providers,
    block_lists_are_asked_about_our_address,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_server(CHECKS, sys.argv[1]))
