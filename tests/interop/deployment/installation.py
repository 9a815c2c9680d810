#!/usr/bin/env python3
"""From an empty machine to mail both ways in a private internet, also behind each proxy; then each thing is broken in turn.

    tests/interop/deployment/installation.py target/debug/angarium [CHECK...]
"""

import base64
import contextlib
import http.server
import imaplib
import json
import os
import pathlib
import smtplib
import socket
import ssl
import sys
import threading
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from internet import AUTHORITY, DIRECTORY_URL, GATEWAY, MACHINE, PEER, SECONDARY, Internet, daemon, run
from lib.tls_reports import tls_report
from machine import (
    ALICE,
    CONFIG,
    HOST,
    angarium,
    check_rows,
    empty_machine,
    exchange_mail,
    main,
    not_working,
    proxy_command,
    serving,
    setup,
)
from server import PASSWORD, until

ADDRESS = f"add {HOST}. A {MACHINE}"
NO_SPF = "delete example.org. TXT"

# The check that must fail, a part of its reason, and the changes of the zone.
FAULTS = [
    ("incoming mail", "also goes to MX 0 mx.example.net", ["add example.org. MX 0 mx.example.net."]),
    ("incoming mail", "missing", ["delete example.org. MX"]),
    ("incoming mail", "has no address", [f"delete {HOST}. A"]),
    ("SPF", "only one", ['add example.org. TXT "v=spf1 include:example.net ~all"']),
    ("SPF", f"leaves from {MACHINE}", [NO_SPF, f'add example.org. TXT "v=spf1 -all a:{HOST}"']),
    ("SPF", f"leaves from {MACHINE}", [f"delete {HOST}. A", f"add {HOST}. A {PEER}"]),
    ("SPF", "invalid", [NO_SPF, f'add example.org. TXT "v=spf1 a:{HOST} include:gone.example.net -all"']),
    ("SPF", "everybody", [NO_SPF, f'add example.org. TXT "v=spf1 a:{HOST} +all"']),
    ("DMARC", "only one", ['add _dmarc.example.org. TXT "v=DMARC1; p=quarantine"']),
    ("DMARC", "ignore", ["delete _dmarc.example.org. TXT", 'add _dmarc.example.org. TXT "v=DMARC1; p=rejekt"']),
    ("TLS reports", "mailto:", ["delete _smtp._tls.example.org. TXT", 'add _smtp._tls.example.org. TXT "v=TLSRPTv1; rua=a@example.org"']),
    ("incoming mail", "another mail server", [f"delete {HOST}. A", f"add {HOST}. A {PEER}"]),
    ("incoming mail", f"does not answer at {SECONDARY}:25", [f"add {HOST}. A {SECONDARY}"]),
    ("MTA-STS", f"does not answer at {SECONDARY}:443", [f"add {HOST}. A {SECONDARY}"]),
    ("CAA", "allow no authority", ['add example.org. CAA 0 issue ";"']),
    ("DANE", "TLSA", [f"delete _25._tcp.{HOST}. TLSA", f"add _25._tcp.{HOST}. TLSA 3 1 1 {'ab' * 32}"]),
    ("MTA-STS", "does not lead", ["delete mta-sts.example.org. CNAME"]),
]


def expect_failure(check: str, reason: str) -> None:
    found = not_working(1)
    assert any(row[:2] == (check, "fails") and reason in row[2] for row in found), (check, reason, found)


def expect(check: str, result: str, reason: str) -> str:
    """The whole reason of the row that has this part in it."""
    rows = [row for row in check_rows(None) if row[0] == check]
    found = [row[2] for row in rows if row[1] == result and reason in row[2]]
    assert found, (result, reason, rows)
    return found[0]


def publish(internet: Internet) -> None:
    lines = angarium("domain dns example.org --ttl 300").splitlines()
    internet.update(*(f"add {line}" for line in lines if not line.startswith(";")))


def expected_state(name: str) -> str:
    """The Web Key Directory is optional, so `domain dns` does not list its record."""
    return "not in DNS" if name == "openpgpkey.example.org" else "valid"


def await_certificates(internet: Internet) -> None:
    def are_valid() -> bool:
        rows = json.loads(angarium("certificate list --json", None) or "null")
        assert "failed" not in str(rows), rows
        if not isinstance(rows, list) or {row["source"] for row in rows} != {"acme", "acme-rsa"}:
            return False
        return all(row["state"] == expected_state(row["name"]) for row in rows)

    until("the certificates are issued", are_valid, 60)
    publish(internet)


def each_fault_is_named(internet: Internet) -> None:
    with empty_machine(internet, ADDRESS):
        assert "answers on port 25" in setup("--probe example.net")
        # The resolver now remembers that this record is missing.
        assert not run("dig +short _dmarc.example.org TXT")
        publish(internet)
        expect_failure("incoming mail", "start the server")

        with serving():
            await_certificates(internet)
            assert not_working(None) == [], not_working(None)
            exchange_mail(internet, MACHINE)
            a_closed_firewall_is_not_called_correct(internet)
            what_cannot_be_reached_from_here_is_not_checked(internet)

            for check, reason, changes in FAULTS:
                with internet.changed(*changes):
                    expect_failure(check, reason)
                    assert "problems with 1 of 1" in angarium("check routine")
            today_follows_the_check_of_a_domain(internet)
            key = next(line for line in internet.records() if line.startswith("rsa-"))
            with internet.changed(f"delete {key}", "add " + key.replace("k=rsa;", "k=rsa; h=sha1;").replace("p=", 'p=" "')):
                expect_failure("DKIM", "invalid")
            with internet.changed("add _imaps._tcp.example.org. SRV 0 9 993 mx.example.net."):
                expect_failure("mail programs", "also sent to")
            with internet.blocked_port_25():
                expect_failure("outgoing mail", "use a smart host")
            with internet.changed(NO_SPF, f'add example.org. TXT "v=spf1 ip4:{MACHINE} -all"'):
                assert not_working(0) == []
            assert "from the resolver" not in angarium("domain check example.org")
            with internet.blocked_name_server():
                assert "the records are from the resolver" in angarium("domain check example.org")

            with internet.lagging_secondary(), internet.changed("delete example.org. MX", "add example.org. MX 10 mx.example.net."):
                assert "wait" not in expect("incoming mail", "fails", "newest version of the zone is wrong")

            keys_wait_for_all_name_servers(internet)
            policies_are_enforced(internet)


def today_follows_the_check_of_a_domain(internet: Internet) -> None:
    def has_problem_after(options: str) -> bool:
        angarium(f"domain check example.org {options}", None)
        return "problems with 1 of 1" in angarium("today")

    assert not has_problem_after("")
    with internet.changed(NO_SPF):
        assert has_problem_after("")
    assert not has_problem_after("--probe example.net")


def a_closed_firewall_is_not_called_correct(internet: Internet) -> None:
    rule = "iifname uplink tcp dport { 25, 443 } reject"
    run("nft -f -", f"table ip own {{\nchain input {{\ntype filter hook input priority 0; {rule}\n}}\n}}\n")
    try:
        for check, port in ("incoming mail", 25), ("MTA-STS", 443):
            with internet.network.entered(), socket.socket() as outsider:
                assert outsider.connect_ex((MACHINE, port)) != 0
            expect(check, "not checked", f"nc -vz {MACHINE} {port} on another machine")
        assert "No check fails. Not checked: incoming mail," in angarium("domain check example.org")

        today = json.loads(angarium("check routine --json"))
        assert "Not checked: incoming mail, MTA-STS, outgoing mail" in today["summary"], today
        assert "outbound.probe" in str(today["not_checked"]) and "correct for" not in str(today), today
    finally:
        run("nft delete table ip own")


def what_cannot_be_reached_from_here_is_not_checked(internet: Internet) -> None:
    with internet.changed(f"add {HOST}. AAAA 2001:db8::10"):
        expect("incoming mail", "not checked", "has no IPv6")
        expect("MTA-STS", "not checked", "has no IPv6")
        expect("reverse name", "fails", "outbound.sources")
        assert "by their reports" in angarium("domain enforce example.org --only mta-sts", 1)

    # A load balancer whose port 25 this machine may not reach.
    with internet.network.entered():
        balancer = socket.create_server((SECONDARY, 993))
    with balancer, internet.changed(f"add {HOST}. A {SECONDARY}"), internet.blocked_port_25():
        expect("incoming mail", "not checked", "may block connections to port 25")


@contextlib.contextmanager
def named_authority(internet: Internet):
    """Pebble's directory with a name for CAA records, which Pebble lacks. It answers once the event is set."""
    directory = json.loads(run(f"curl -fsS --cacert ca.pem {DIRECTORY_URL}")) | {"meta": {"caaIdentities": ["ca.example.net"]}}
    body, is_up = json.dumps(directory).encode(), threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if is_up.is_set():
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("pebble.pem", "pebble.key")
    with internet.network.entered():
        server = http.server.ThreadingHTTPServer((AUTHORITY, 443), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with server, unittest.mock.patch.dict(os.environ, ANGARIUM__ACME__DIRECTORY=f"https://{AUTHORITY}/dir"):
        try:
            yield is_up
        finally:
            server.shutdown()


def a_new_server_is_recognised_and_caa_is_followed(internet: Internet) -> None:
    allowed = 'CAA 0 issue "ca.example.net"'
    with empty_machine(internet, ADDRESS), named_authority(internet) as is_up:
        assert "Not checked yet" in setup()
        publish(internet)
        with serving():
            until("the order has failed", lambda: "failed" in angarium("certificate list", None), 60)
            assert "another mail server" not in expect("incoming mail", "not checked", "answers this machine")
            assert "CAA" not in [check for check, *_ in check_rows(None)]
            with internet.changed(f"add example.org. {allowed}"):
                expect("CAA", "not checked", "the name of your authority")

            is_up.set()
            angarium(f"certificate renew {HOST}")
            until("there is a certificate", lambda: f"{HOST}\tacme\tvalid" in angarium("certificate list"), 60)
            for result, reason, changes in [
                ("works", "allow ca.example.net", [f"add example.org. {allowed}"]),
                ("fails", f"add the record {allowed[4:]}", ['add example.org. CAA 0 issue "other.example"']),
                ("fails", "critical", [f"add example.org. {allowed}", 'add example.org. CAA 128 future "x"']),
                ("fails", "add tls-alpn-01", ['add example.org. CAA 0 issue "ca.example.net; validationmethods=dns-01"']),
                # The closest records count, and an alias has those of its target.
                ("works", "mta-sts.example.org", ['add example.org. CAA 0 issue ";"', f"add {HOST}. {allowed}"]),
                ("fails", "mta-sts.example.org", [f"add example.org. {allowed}", f'add {HOST}. CAA 0 issue ";"']),
            ]:
                with internet.changed(*changes):
                    expect("CAA", result, reason)

            with internet.changed('add example.org. CAA 0 issue "ca.example.net; accounturi=https://ca.example.net/1"'):
                account = expect("CAA", "fails", "set accounturi to https://").split()[-1]
            with internet.changed(f'add example.org. CAA 0 issue "ca.example.net; accounturi={account}"'):
                expect("CAA", "works", HOST)


def the_postmaster_hears_of_a_wrong_mx(internet: Internet) -> None:
    with empty_machine(internet, ADDRESS), unittest.mock.patch.dict(os.environ, ANGARIUM__ALERTS__INTERVAL="200ms"):
        setup()
        publish(internet)
        internet.update("delete example.org. MX", "add example.org. MX 10 mx.example.net.")
        with serving(), imaplib.IMAP4_SSL(MACHINE, ssl_context=ssl._create_unverified_context()) as reader:
            until("the server has started", lambda: "Alerts" in angarium("today", None))
            today = json.loads(angarium("check routine --json"))
            assert [it["level"] for it in today["problems"] if it["kind"] == "dns"] == ["error"], today
            assert "go to the postmaster" in str(today["checks"]), today

            reader.login(ALICE, PASSWORD)
            query = '(SUBJECT "Error on" BODY "mx.example.net")'
            until("Alice has the alert", lambda: reader.select() and reader.search(None, query)[1][0], 60)


def keys_wait_for_all_name_servers(internet: Internet) -> None:
    old = " ".join(key["selector"] for key in json.loads(angarium("domain key list example.org --json")))
    angarium("domain key add example.org")
    assert "is missing" in angarium(f"domain key retire example.org {old}", 1)

    with internet.lagging_secondary():
        publish(internet)
        assert "wait for ns2.example.net" in angarium(f"domain key retire example.org {old}", 1)

    angarium(f"domain key retire example.org {old}")


def policies_are_enforced(internet: Internet) -> None:
    assert "by their reports, on 0 of" in angarium("domain enforce example.org", 1)
    with smtplib.SMTP(PEER, 587) as client:
        for days_ago in range(1, 8):
            client.send_message(tls_report("clean", days_ago), to_addrs="postmaster@example.org")
    until("the reports are clean", lambda: "can enforce MTA-STS for example.org" in angarium("check routine"))

    assert "enforcing DMARC could cost mail" in angarium("domain enforce example.org", 1)
    angarium("domain enforce example.org --only mta-sts")
    angarium("domain enforce example.org --only dmarc --force")
    assert "mode: enforce" in run("curl -fsS --cacert roots.pem https://mta-sts.example.org/.well-known/mta-sts.txt")
    assert [check for check, *_ in not_working(1)] == ["DMARC", "MTA-STS"]

    internet.update("delete _dmarc.example.org. TXT", "delete _mta-sts.example.org. TXT")
    publish(internet)
    assert not_working(0) == []
    assert "p=reject" in str(internet.records())


def use_the_web(internet: Internet) -> None:
    curl = f"{internet.outside} curl -fsS --cacert roots.pem -u {ALICE}:{PASSWORD} -H X-Forwarded-For:127.0.0.1 -H X-Real-IP:127.0.0.1"
    session = json.loads(run(f"{curl} -L https://{HOST}/.well-known/jmap"))
    assert GATEWAY in angarium(f"account history {ALICE}")
    upload = session["uploadUrl"].format(accountId=next(iter(session["accounts"])))
    assert json.loads(run(f"{curl} --data-binary @- {upload}", "x" * 5_000_000))["size"] == 5_000_000

    upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: jmap\r\n"
    upgrade += f"Sec-WebSocket-Key: {'A' * 22}==\r\n"
    await_line(session["capabilities"]["urn:ietf:params:jmap:websocket"]["url"], upgrade, b"HTTP/1.1 101")
    await_line(session["eventSourceUrl"].format(types="*", closeafter="no", ping=1), "", b"event:")


def await_line(url: str, fields: str, beginning: bytes) -> None:
    """Reads a WebSocket or an event stream up to a line. `lib/web_client.py` has no TLS, and would wait for the end of the answer."""
    login = base64.b64encode(f"{ALICE}:{PASSWORD}".encode()).decode()
    tls = ssl.create_default_context(cafile="roots.pem")
    with tls.wrap_socket(socket.create_connection((HOST, 443), timeout=60), server_hostname=HOST) as stream:
        stream.sendall(f"GET {url.split(HOST)[1]} HTTP/1.1\r\nHost: {HOST}\r\nAuthorization: Basic {login}\r\n{fields}\r\n".encode())
        assert any(line.startswith(beginning) for line in stream.makefile("rb")), url


def behind(proxy: str):
    def check(internet: Internet) -> None:
        with empty_machine(internet, ADDRESS), internet.blocked_port_25():
            with socket.create_server(("", 443)):
                assert "--proxy" in setup(status=1) and not CONFIG.exists()
                assert "--smart-host" in setup(f"--proxy {proxy} --probe example.net", 1)
            with unittest.mock.patch.dict(os.environ, ANGARIUM__WEB__CLIENT_HEADER="X-Real-IP"):
                assert "could choose" in angarium(f"proxy config {proxy}", 1)
            assert "was not added" in setup("--smart-host mx.example.net:588", 1) and "routes" not in CONFIG.read_text()
            assert "the smart host mx.example.net" in setup("--smart-host mx.example.net")
            publish(internet)
            expect_failure("SPF", "does not allow the smart host")
            internet.update(NO_SPF, f'add example.org. TXT "v=spf1 a:{HOST} include:example.net -all"')

            with daemon(proxy_command(proxy), MACHINE, 443):
                until("the proxy has certificates", lambda: not any("https://" in reason for *_, reason in not_working(1)))
                with serving():
                    await_certificates(internet)
                    assert not_working(None) == [], not_working(None)
                    exchange_mail(internet, PEER)
                    use_the_web(internet)

    check.__name__ = f"behind_{proxy}"
    return check


CHECKS = [
    each_fault_is_named,
    a_new_server_is_recognised_and_caa_is_followed,
    the_postmaster_hears_of_a_wrong_mx,
    *map(behind, ["nginx", "caddy", "apache", "traefik"]),
]


if __name__ == "__main__":
    sys.exit(main(CHECKS))
