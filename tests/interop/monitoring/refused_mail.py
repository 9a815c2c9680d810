#!/usr/bin/env python3
"""Refusals for SPF, DKIM, DMARC and the reverse name reach the operator: tests/interop/monitoring/refused_mail.py PROGRAM

It needs root, because it runs in a network namespace of its own, where the server has an IPv4 and an IPv6 address.
"""

import http.server
import ipaddress
import json
import os
import pathlib
import subprocess
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.organisation import at
from lib.outside import arrives, run_each_on_a_new_server
from lib.scripted_server import HANG_UP, ScriptedServer, answers
from nameserver import AAAA, MX, PTR, A, domain
from server import until

OWN = {A: "192.0.2.1", AAAA: "2001:db8::1"}
THEIRS = {A: "192.0.2.25", AAAA: "2001:db8::25"}
SOURCES = f"outbound.sources = ['mail.example.org {OWN[A]} {OWN[AAAA]}']"

SPF = "550 5.7.27 Your email has been blocked because SPF authentication didn't pass. - gsmtp"
DKIM = "550 5.7.30 Your email has been blocked because DKIM authentication didn't pass. - gsmtp"
BOTH = "550 5.7.515 Access denied, sending domain example.org does not meet the required authentication level."
DMARC = "550 5.7.26 Unauthenticated email from example.org is not accepted due to domain's DMARC policy. - gsmtp"
NO_PTR = "550 5.7.25 The IP address sending this message does not have a PTR record setup. - gsmtp"


def problems(site):
    return [it for it in site.run("today")["problems"] if it["kind"] == "authentication"]


def is_refused(site, to, subject, name="alice"):
    site.trail_says(site.send(to, subject, name, name), "Could not be delivered")


def is_delivered(site, to, subject, name="alice"):
    site.trail_says(site.send(to, subject, name, name), "Delivered to")


def host_at_google(site, name):
    site.records[name, MX] = [b"\0\0" + domain("mx.l.google.com")]


def receive_alerts(site):
    """Returns the list into which a webhook puts its alerts, and the settings for that webhook."""
    received = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            received.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_):
            pass

    web = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=web.serve_forever, daemon=True).start()
    site.stack.callback(web.shutdown)
    (site.directory / "url").write_text(f"http://127.0.0.1:{web.server_port}/")
    receiver = f"notify.hook = {{ kind = 'webhook', url = 'file:{site.directory}/url', events = ['authentication'] }}"
    return received, [receiver, "alerts.interval = '200ms'", "alerts.resolve_after = '500ms'"]


def listen_on_both_versions(site, *hosts):
    """Gives the hosts an IPv4 and an IPv6 address, and returns the servers at those."""
    servers = []
    for kind, address in THEIRS.items():
        for host in hosts:
            site.records[host, kind] = [ipaddress.ip_address(address).packed]
        servers.append(ScriptedServer(address=(address, site.mx.port)))
        site.stack.callback(servers[-1].end)
    return servers


def publish_reverse_names(site, *kinds):
    for kind, text in OWN.items():
        address = ipaddress.ip_address(text)
        site.records["mail.example.org", kind] = [address.packed]
        site.records[address.reverse_pointer, PTR] = [domain("mail.example.org")] if kind in kinds else []


def each_cause_names_its_record(site):
    records = {SPF: "SPF record (TXT of example.org)", DKIM: "_domainkey.example.org", BOTH: ") and the DKIM", DMARC: "_dmarc.example.org"}
    for number, (reply, record) in enumerate(records.items()):
        site.mx.rules = [answers("text", reply)]
        is_refused(site, "a@far.example", f"refused-{number}")
        [problem] = problems(site)
        assert record in problem["why"] and reply in problem["why"], problem
        assert (problem["object"], problem["level"], problem["command"]) == ("example.org", "warning", "domain check example.org")

        site.mx.rules = []
        is_delivered(site, "a@far.example", f"taken-{number}")
        assert problems(site) == []


def the_alert_survives_a_restart_and_ends_only_with_such_mail(site):
    received, settings = receive_alerts(site)
    site.configure(*settings)
    site.add("carol@other.example")
    host_at_google(site, "gmail.example")
    site.mx.rules = [answers("text", DKIM)]
    is_refused(site, "a@gmail.example", "refused")
    alert = until("the alert", lambda: received)[0]
    assert (alert["type"], alert["level"]) == ("alert.firing", "error")
    assert "google.com" in alert["what"] and "_domainkey.example.org" in alert["why"]

    site.end()
    site.serve()
    site.mx.rules = []
    is_delivered(site, "a@far.example", "other-site")
    is_delivered(site, "a@gmail.example", "other-domain", "carol@other.example")
    site.run(f"alias add {at('moved')} home@gmail.example")
    site.deliver("moved", "forwarded")
    arrives(site.mx, "forwarded")
    until("the end of the delivery", lambda: "home@gmail.example" not in str(site.run("queue list")))
    assert len(problems(site)) == 1

    is_delivered(site, "a@gmail.example", "mended")
    until("the end of the alert", lambda: received[-1]["type"] == "alert.resolved")
    assert {it["key"] for it in received} == {alert["key"]}


def the_alert_ends_with_its_domain(site):
    carol = "carol@other.example"
    site.add(carol)
    site.mx.rules = [answers("text", DKIM)]
    is_refused(site, "a@far.example", "refused", carol)
    assert len(problems(site)) == 1

    site.run(f"account delete {carol}")
    site.run(f"account purge {carol}")
    site.run("domain delete other.example")
    assert problems(site) == []


def strangers_cannot_raise_many_alerts(site):
    site.configure("queue.retry = ['1h']")
    site.mx.rules = [answers("text", "421 4.7.27 Your email has been rate limited because SPF authentication didn't pass.")]
    site.run(f"alias add {at('moved')} home@near.example")
    site.deliver("moved", "forwarded")
    until("the advice", lambda: "records you cannot change" in str(site.run("queue why")))

    site.mx.rules = [answers("text", SPF)]
    site.trail_says(site.send("a@far.example", "automatic", sender=""), "Could not be delivered")
    assert problems(site) == []

    for number in range(4):
        site.add(f"user@own{number}.example")
        is_refused(site, f"a@host{number}.far.example", f"own-{number}", f"user@own{number}.example")
    assert [it["object"] for it in problems(site)] == ["own0.example", "own1.example"]

    for number in range(3):
        is_refused(site, f"a@far{number}.example", f"far-{number}", "user@own0.example")
    assert ["3 other sites" in it["what"] for it in problems(site)] == [True, False]


def a_refusal_for_the_reverse_name_moves_mail_to_the_other_version(site):
    publish_reverse_names(site, A, AAAA)
    host_at_google(site, "gmail.example")
    four, six = listen_on_both_versions(site, "mx.l.google.com", "mx.far.example")
    site.configure(SOURCES, "outbound.prefer = 'ipv6'", "queue.retry = ['1h']")
    six.rules = [answers("text", NO_PTR)]
    is_delivered(site, "a@gmail.example", "at-once")
    arrives(four, "at-once")
    [problem] = problems(site)
    assert problem["object"] == OWN[AAAA] and f"PTR record of {OWN[AAAA]}" in problem["why"]

    site.end()
    site.serve()
    six.rules = []
    is_delivered(site, "a@gmail.example", "remembered")
    arrives(four, "remembered")
    is_delivered(site, "a@far.example", "other-site")
    arrives(six, "other-site")
    assert len(problems(site)) == 1

    # The avoided version is still used when no other is left.
    site.end()
    site.serve()
    four.rules = [answers("greeting", HANG_UP)]
    is_delivered(site, "a@gmail.example", "last-way")
    arrives(six, "last-way")
    assert problems(site) == []


def mail_waits_if_each_version_is_refused(site):
    publish_reverse_names(site, A, AAAA)
    servers = listen_on_both_versions(site, "mx.text.example", "mx.greeting.example")
    site.configure(SOURCES, "queue.retry = ['1h']")
    for server in servers:
        server.rules = [answers("greeting", "554 Bad DNS PTR resource record" + HANG_UP)]
    site.send("a@greeting.example", "no-session")
    until("the advice", lambda: "reverse name (PTR)" in str(site.run("queue why")))
    assert [it["object"] for it in problems(site)] == [OWN[A]]

    for server in servers:
        server.rules = [answers("text", NO_PTR)]
    site.trail_says(site.send("a@text.example", "no-way"), "Will be tried again")
    assert [it["object"] for it in problems(site)] == [OWN[A], OWN[AAAA]]
    assert sum(server.commands.count("DATA") for server in servers) == 3


def an_address_without_a_name_in_dns_is_tried_last(site):
    four, six = listen_on_both_versions(site, "mx.far.example")
    for number, (preferred, named, expected) in enumerate([("ipv6", [A], four), ("ipv4", [AAAA], six), ("ipv4", [], four)]):
        publish_reverse_names(site, *named)
        site.write_settings(f"{SOURCES}\noutbound.prefer = '{preferred}'")
        site.end()
        site.serve()
        is_delivered(site, "a@far.example", f"direct-{number}")
        assert expected.with_text(f"direct-{number}"), (preferred, named)


CHECKS = [
    each_cause_names_its_record,
    the_alert_survives_a_restart_and_ends_only_with_such_mail,
    the_alert_ends_with_its_domain,
    strangers_cannot_raise_many_alerts,
    a_refusal_for_the_reverse_name_moves_mail_to_the_other_version,
    mail_waits_if_each_version_is_refused,
    an_address_without_a_name_in_dns_is_tried_last,
]


def main():
    if "ANGARIUM_TEST_INSIDE" not in os.environ:
        os.environ["ANGARIUM_TEST_INSIDE"] = "1"
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv])

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for address in [*OWN.values(), *THEIRS.values()]:
        subprocess.run(["ip", "address", "add", address, "dev", "lo", *(["nodad"] if ":" in address else [])], check=True)
    return run_each_on_a_new_server(CHECKS, sys.argv[1])


if __name__ == "__main__":
    sys.exit(main())
