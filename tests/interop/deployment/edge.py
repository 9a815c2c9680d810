#!/usr/bin/env python3
"""A server at home behind edges, in a private internet: from `setup` to mail both ways, what an edge may not do, and outages.

    tests/interop/deployment/edge.py target/debug/angarium [CHECK...]
"""

import contextlib
import http.client
import imaplib
import json
import pathlib
import re
import shutil
import signal
import smtplib
import socket
import ssl
import subprocess
import sys
import tarfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import eas
from home_line import HOME, ROUTER, Edge, HomeLine
from installation import await_certificates, publish, use_the_web
from internet import CAROL, GATEWAY, MACHINE, NAME_SERVER, PEER, run
from machine import ALICE, CONFIG, HOST, PROGRAM, angarium, empty_machine, main, not_working, receive_mail, send_mail, setup
from publishing import AT_BIND
from server import PASSWORD, until
from terminal import Terminal

UNVERIFIED = ssl.create_default_context()
UNVERIFIED.check_hostname, UNVERIFIED.verify_mode = False, ssl.CERT_NONE
METRICS = "127.0.0.1:9090"
STORED = pathlib.Path(__file__).resolve().parents[2] / "stored/format-5/edge.tar.gz"


def trusted() -> ssl.SSLContext:
    return ssl.create_default_context(cafile="roots.pem")


def greeting(address: str, port: int = 25) -> str:
    """The first line that the server sends, unparsed, or "refused". `smtplib` would raise an error unless the code is 220."""
    try:
        with socket.create_connection((address, port), 30) as stream:
            return stream.makefile().readline()
    except ConnectionRefusedError:
        return "refused"


def greeting_from_outside(world: HomeLine, edge: Edge, port: int = 25) -> str:
    with world.network.entered():
        return greeting(edge.address, port)


def problems() -> list[dict]:
    return [problem for problem in json.loads(angarium("today --json"))["problems"] if problem["kind"] == "edge"]


def fails(check: str, reason: str) -> bool:
    """Whether `domain check` says so."""
    return any(row[:2] == (check, "fails") and reason in row[2] for row in not_working(1))


def metric(name: str) -> int:
    return int(re.search(rf"^angarium_{name} (\d+)", run(f"curl -fsS http://{METRICS}/metrics"), re.MULTILINE)[1])


@contextlib.contextmanager
def behind(world: HomeLine, *edges: Edge, sections: str = "", **settings: str):
    """A home whose edges have joined and are in DNS."""
    with empty_machine(world):
        setup()
        CONFIG.write_text(CONFIG.read_text() + sections)
        with world.running(HTTP__BIND=METRICS, **settings):
            for edge in edges:
                edge.join(edge.invite())
            publish(world)
            yield


def order_certificates(world: HomeLine) -> None:
    world.expire_caches()
    for name in HOST, "autoconfig.example.org", "autodiscover.example.org", "mta-sts.example.org":
        angarium(f"certificate renew {name}")
    await_certificates(world)
    world.expire_caches()


def submit(subject: str) -> None:
    """From the network at home, which needs no edge."""
    with smtplib.SMTP_SSL(HOME, context=UNVERIFIED) as client:
        client.login(ALICE, PASSWORD)
        client.sendmail(ALICE, CAROL, f"From: {ALICE}\r\nTo: {CAROL}\r\nSubject: {subject}\r\n\r\nHello\r\n")


def arrival(world: HomeLine) -> str:
    """The message that Carol gets next. The queue would not try again within the time by itself."""
    [message] = until("Carol has mail", lambda: list(world.peer.inbox.glob("*")), 45)
    until("the queue is empty", lambda: not angarium("queue list").strip())
    text = message.read_text()
    message.unlink()
    return text


def setup_leads_to_mail_both_ways(world: HomeLine) -> None:
    edge = world.edges[0]
    with empty_machine(world):
        assert "--edge" in setup("--probe example.net", 1)
        with world.running():
            command = f"{PROGRAM} setup --no-start --domain example.org --account alice --probe example.net --edge {edge.address}"
            with subprocess.Popen(command.split(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
                try:
                    edge.join(next(line for line in process.stdout if "angarium edge join" in line).split()[-1])
                    printed = process.stdout.read()
                    assert process.wait() == 0, printed
                finally:
                    process.kill()
            assert "answers on port 25, through each edge" in printed and f"{HOST}. IN A {edge.address}" in printed, printed
            assert edge.row()["ports"] == [25, 443, 465, 587, 993]

            publish(world)
            order_certificates(world)
            assert not_working(None) == [], not_working(None)

            assert f"({HOST} [{edge.address}])".encode() in send_mail(world, edge.address)
            receive_mail(world)
            clients_are_told_of_new_mail(world)
            with world.network.entered():
                use_the_web(world)

            assert [path.name for path in edge.file.parent.iterdir()] == ["edge.json"]
            assert edge.file.stat().st_mode & 0o077 == 0
            assert edge.address in angarium("tree /edges") and "1 of 1 connected" in angarium("today")
            assert re.search(rf'; {HOST}. IN CAA 0 issue ".*; accounturi=https://', angarium("domain dns example.org"))
            wrong_addresses_are_named(world, edge)


def setup_asks_for_an_edge_and_publishes_its_address(world: HomeLine) -> None:
    edge = world.edges[0]
    command = f"{PROGRAM} setup --no-start --domain example.org --account alice --probe example.net {AT_BIND}"
    with empty_machine(world):
        setup()
        with world.running(), Terminal(command) as terminal:
            terminal.answer("HOST:PORT [none]: ", "")
            terminal.answer("as an edge [none]: ", "rented.example.net")
            terminal.read_until("is not an IP address")
            terminal.answer("as an edge [none]: ", edge.address)
            edge.join(re.search(r"edge join (\S{40,})", terminal.read_until("waiting for the edge"))[1])
            terminal.answer("Publish? [y/N] ", "y")
            terminal.finish()

            assert run(f"dig +short @{NAME_SERVER} {HOST} A").split() == [edge.address]
            world.expire_caches()
            assert not_working(None) == [], not_working(None)
            send_mail(world, edge.address)
            receive_mail(world)

            spare = world.edges[1]
            spare.join(spare.invite())
            angarium("domain publish example.org")
            assert set(run(f"dig +short @{NAME_SERVER} {HOST} A").split()) == {edge.address, spare.address}
            angarium(f"edge remove {edge.address}")
            angarium("domain publish example.org")
            assert run(f"dig +short @{NAME_SERVER} {HOST} A").split() == [spare.address]


def clients_are_told_of_new_mail(world: HomeLine) -> None:
    """By IDLE and by the Ping of ActiveSync, both from the internet."""
    with world.network.entered():
        reader = imaplib.IMAP4_SSL(HOST, ssl_context=trusted(), timeout=60)
        phone = eas.Phone(443, ALICE, PASSWORD, tls=trusted(), host=HOST)
        phone.provision()
        inbox = phone.folder(2)
        phone.sync(inbox)
        ping = phone.begin_ping([inbox], 600)

    reader.login(ALICE, PASSWORD)
    reader.select()
    reader.send(b"idle IDLE\r\n")
    assert reader.readline().startswith(b"+")
    assert GATEWAY in angarium("who"), angarium("who")

    receive_mail(world)
    assert b"EXISTS" in reader.readline()
    assert phone.finish(ping).findtext("Status") == "2"
    assert f"[{PEER}]".encode() in header_of_last()
    reader.shutdown()


def header_of_last() -> bytes:
    with imaplib.IMAP4_SSL(HOME, ssl_context=UNVERIFIED) as reader:
        reader.login(ALICE, PASSWORD)
        reader.select()
        return reader.fetch("*", "BODY.PEEK[HEADER]")[1][0][1]


def wrong_addresses_are_named(world: HomeLine, edge: Edge) -> None:
    for change, reason in (f"add {HOST}. A {MACHINE}", "is no edge"), (f"delete {HOST}. A", f"lacks the address {edge.address}"):
        with world.changed(change):
            assert fails("incoming mail", reason)


def may_relay(address: str) -> bool:
    with smtplib.SMTP(address, 25) as client:
        client.ehlo("printer.example.org")
        client.mail(ALICE)
        return client.rcpt(CAROL)[0] == 250


def may_name_clients(address: str) -> bool:
    with contextlib.closing(smtplib.SMTP(address, 587)) as client:
        client.ehlo("proxy.example.org")
        return client.docmd("XCLIENT", "ADDR=198.51.100.99")[0] == 220


def may_open_the_console(address: str, **fields: str) -> bool:
    """Has its own connection, because `lib/web_client.py` has no TLS."""
    browser = http.client.HTTPSConnection(address, context=UNVERIFIED)
    browser.request("GET", "/console", headers={"Host": HOST, **fields})
    return browser.getresponse().status == 200


def may_name_a_local_browser(address: str) -> bool:
    return may_open_the_console(address, **{"X-Forwarded-For": "127.0.0.1"})


def no_address_has_rights_through_an_edge(world: HomeLine) -> None:
    edge = world.edges[0]
    networks = json.dumps([ROUTER, GATEWAY, edge.address])
    as_clients = f'[relays.printers]\nnetworks = {networks}\naccount = "{ALICE}"\n[web]\nconsole = {networks}\n'
    as_proxies = {"LISTENERS__SUBMISSION__XCLIENT_FROM": networks, "WEB__PROXIES": networks}

    cases = [(as_clients, {}, [may_relay, may_open_the_console]), ("", as_proxies, [may_name_clients, may_name_a_local_browser])]
    for sections, settings, rights in cases:
        with behind(world, edge, sections=sections, **settings):
            for has_right in rights:
                with world.router.entered():
                    assert has_right(HOME), has_right
                for client in world.network, edge.network:
                    with client.entered():
                        assert not has_right(edge.address), has_right


def local_and_banned_clients_are_refused(world: HomeLine) -> None:
    edge = world.edges[0]
    with behind(world, edge):
        with edge.network.entered():
            assert greeting("127.0.0.1").startswith("421 ")
        assert metric("edge_connections_refused_total") == 1

        angarium(f"ban add {GATEWAY}")
        assert not greeting_from_outside(world, edge).startswith("220")
        with edge.network.entered():
            assert greeting(edge.address).startswith("220")


def tokens_end_and_edges_are_cut_off(world: HomeLine) -> None:
    edge = world.edges[0]
    with behind(world):
        token = edge.invite("--valid 1s")
        edge.until("expired")
        assert "has expired" in edge.angarium(f"join {token} --no-start", 1)
        assert "has not joined" in problems()[0]["what"]

        token = edge.invite()
        assert "has not joined yet" in problems()[0]["what"]
        submit("Early")
        until("the mail waits", lambda: "is not connected" in angarium("queue list --json"))
        assert "copy it again" in edge.angarium(f"join {token[:-5]} --no-start", 1)
        edge.join(token)
        assert "Subject: Early" in arrival(world)
        assert token not in angarium("audit list --json") + world.home.log.read_text()
        assert "is an edge already" in angarium(f"edge add {edge.address}", 1)
        assert "cannot use an edge" in angarium(f"cluster init --address {HOME}:2480", 1)

        with world.network.entered():
            session = socket.create_connection((edge.address, 25), 10)
        assert session.recv(1000).startswith(b"220")
        angarium(f"edge remove {edge.address}")
        assert session.recv(1000) == b""
        assert greeting_from_outside(world, edge).startswith("421 4.3.2 mail.example.org")
        until("the actor has ended", lambda: edge.address not in angarium("tree /edges"))

        token = edge.invite()
        until("the old key is refused", lambda: "another token" in str(edge.row()["error"]))
        edge.stop()
        assert "edge leave" in edge.angarium(f"join {token} --no-start", 1)
        edge.angarium("leave")
        edge.join(token)

        edge.stop()
        edge.angarium("leave")
        assert "has been used" in edge.angarium(f"join {token} --no-start", 1)


def a_port_in_use_is_reported_and_taken_later(world: HomeLine) -> None:
    edge = world.edges[0]
    with behind(world):
        with edge.network.entered():
            other = socket.create_server(("127.0.0.1", 25))
        assert "port 25 is not open" in edge.angarium(f"join {edge.invite()} --no-start", 1)
        edge.start()
        until("today names the port", lambda: any("port 25 is not open" in problem["why"] for problem in problems()))

        other.close()
        until("all is well", lambda: not problems())
        assert greeting_from_outside(world, edge).startswith("220")

        CONFIG.write_text(CONFIG.read_text() + '[listeners.sieve]\nprotocol = "managesieve"\nbind = "0.0.0.0:4190"\n')
        angarium("reload")
        until("the new listener is open", lambda: "IMPLEMENTATION" in greeting_from_outside(world, edge, 4190))


def a_lost_link_comes_back(world: HomeLine) -> None:
    edge = world.edges[0]
    # A resolved alert is listed until the postmaster is told, and the missing certificates use up the messages of that hour.
    with behind(world, edge, ALERTS__INTERVAL="500ms", ALERTS__RESOLVE_AFTER="0s", ALERTS__POSTMASTER="false"):
        with world.dropped(edge):
            edge.until("disconnected")
            assert problems()[0]["level"] == "error" and (metric("edge_links_wanted"), metric("edge_links_open")) == (1, 0)
            until("there is an alert", lambda: f"edge:{edge.address}" in angarium("alert list"))
            until("senders get 421", lambda: greeting_from_outside(world, edge).startswith("421 4.3.2"))
            assert greeting_from_outside(world, edge, 993) == "refused"

            submit("Waits")
            until("the mail waits", lambda: f"the edge {edge.address} is not connected" in angarium("queue list --json"))
        assert "Subject: Waits" in arrival(world)
        until("the alert has ended", lambda: f"edge:{edge.address}" not in angarium("alert list"))

        lost = metric("edge_links_lost_total")
        try:
            world.dial_in("192.0.2.11")
            until("there is a new link", lambda: metric("edge_links_lost_total") > lost and metric("edge_links_open") == 1)
            assert greeting_from_outside(world, edge).startswith("220")
        finally:
            world.dial_in(MACHINE)


def two_edges_cover_for_each_other(world: HomeLine) -> None:
    with behind(world, *world.edges):
        order_certificates(world)
        assert not_working(None) == [], not_working(None)

        for down, up in world.edges, reversed(world.edges):
            down.stop(signal.SIGKILL)
            down.until("disconnected")
            assert [problem["level"] for problem in problems()] == ["warning"]
            assert "incoming mail" in [check for check, *_ in not_working(1)]
            send_mail(world, up.address)
            receive_mail(world)
            down.start()
            down.until("connected")

        first, second = world.edges
        world.home.stop()
        world.home.start()
        until("both are connected", lambda: not problems())
        with second.blocking("output", 25):
            assert fails("outgoing mail", f"the edge {second.address} cannot reach port 25")
        with second.blocking("input", 443):
            assert fails("MTA-STS", "open port 443 in the firewall of that edge")
        with first.blocking("output", 25):
            send_mail(world, second.address)
            assert "may block port 25" in first.row()["error"]


def clients_with_ipv6_keep_their_address(world: HomeLine) -> None:
    edge = world.edges[1]
    world.network.ip(f"address add 2001:db8::1/64 dev {edge.cable} nodad")
    edge.network.ip("address add 2001:db8::140/64 dev uplink nodad", "route add default via 2001:db8::1")
    try:
        with behind(world, edge):
            assert f"{HOST}. IN AAAA 2001:db8::140" in angarium("domain dns example.org")
            with world.network.entered(), smtplib.SMTP("2001:db8::140"):
                assert "2001:db8::1" in angarium("who")

            # The line at home has no IPv6, which is no fault of the edge.
            order_certificates(world)
            policy = [row[1:] for row in not_working(None) if row[0] == "MTA-STS"]
            assert [result for result, _ in policy] == ["not checked"] and "has no IPv6" in policy[0][1], policy
            assert "by their reports" in angarium("domain enforce example.org --only mta-sts", 1)
    finally:
        edge.network.ip("route delete default via 2001:db8::1", "address delete 2001:db8::140/64 dev uplink")


def stored_keys_still_open_the_link(world: HomeLine) -> None:
    edge = world.edges[0]
    with empty_machine(world), tarfile.open(STORED) as stored:
        setup()
        shutil.rmtree("/var/lib/angarium")
        stored.extractall("stored")
        shutil.move("stored/data", "/var/lib/angarium")
        edge.file.parent.mkdir(exist_ok=True)
        shutil.move("stored/edge.json", edge.file)

        with world.running():
            edge.start()
            edge.until("connected")
            assert greeting_from_outside(world, edge).startswith("220")


CHECKS = [
    setup_leads_to_mail_both_ways,
    setup_asks_for_an_edge_and_publishes_its_address,
    no_address_has_rights_through_an_edge,
    local_and_banned_clients_are_refused,
    tokens_end_and_edges_are_cut_off,
    a_port_in_use_is_reported_and_taken_later,
    a_lost_link_comes_back,
    two_edges_cover_for_each_other,
    clients_with_ipv6_keep_their_address,
    stored_keys_still_open_the_link,
]

if __name__ == "__main__":
    sys.exit(main(CHECKS, HomeLine))
