#!/usr/bin/env python3
"""With a DNS provider: one command to proven mail, keys that rotate, and zones that are in use at BIND, Knot and PowerDNS.

tests/interop/deployment/publishing.py target/debug/angarium [CHECK...]
"""

import concurrent.futures
import contextlib
import http.server
import json
import os
import pathlib
import signal
import socket
import sqlite3
import ssl
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import dkim
from internet import MACHINE, NAME_SERVER, PEER, SECONDARY, Internet, certify, daemon, run, write
from machine import (
    CONFIG,
    HOST,
    PROGRAM,
    angarium,
    empty_machine,
    exchange_mail,
    main,
    not_working,
    proxy_command,
    receive_mail,
    send_mail,
    serving,
    setup,
)
from server import until

AT_BIND = f"--dns rfc2136 --dns-server {NAME_SERVER} --dns-secret tsig.key"
SETUP = f"setup --domain example.org --account alice {AT_BIND}"

# It stands in for systemd, which packages.py runs.
SYSTEMCTL = f"""#!/bin/sh
{PROGRAM} status >/dev/null 2>&1 && exit
[ "$2" = enable ] || exit 1
{PROGRAM} serve --config {CONFIG} </dev/null >>server.log 2>&1 &
echo $! >server.pid
until {PROGRAM} status >/dev/null 2>&1; do kill -0 $! || exit 1; sleep 0.2; done
"""

# A domain whose mail is elsewhere. Its SPF record is split in an unusual place.
USED_ZONE = f"""$TTL 300
@ SOA ns. admin. 1 300 300 300 300
@ NS ns.
@ MX 5 mx.example.net.
@ TXT "v=spf1 include:example" ".net ~all"
@ TXT "site-verification=" "a \\"b\\" c"
_dmarc TXT "v=DMARC1; p=quarantine; rua=mailto:reports@example.net"
other._domainkey TXT "v=DKIM1; p="
autodiscover CNAME mx.example.net.
autoconfig A {PEER}
* CNAME mx.example.net.
"""

SCRIPT = """#!/bin/sh
records="$(dirname "$0")/records"
case $1 in
list) sed -n "s/^$3 $4 //p" "$records" ;;
add) echo "$3 $4 $5" >>"$records" ;;
delete) grep -vxF "$3 $4 $5" "$records" >"$records.new"; mv "$records.new" "$records" ;;
esac
[ "$1" = list ] || kill -KILL $PPID
"""


def kill_server() -> None:
    pid = int(pathlib.Path("server.pid").read_text())
    os.kill(pid, signal.SIGKILL)
    until("it has ended", lambda: not run("ss -Hltn sport = 993") and not list(pathlib.Path(f"/proc/{pid}").glob("task/*/fd/*")))


@contextlib.contextmanager
def with_systemd():
    run("mount -t tmpfs none /run")
    run("mkdir -p /run/systemd/system /run/angarium /run/bin")
    write("/run/bin/systemctl", SYSTEMCTL).chmod(0o755)
    os.environ["PATH"] = "/run/bin:" + os.environ["PATH"]
    try:
        yield
    finally:
        kill_server()
        run("umount --lazy /run")


def configure(old: str, new: str) -> None:
    assert old in CONFIG.read_text()
    CONFIG.write_text(CONFIG.read_text().replace(old, new))
    angarium("reload")


def published(name: str, kind: str, server: str = NAME_SERVER) -> list[str]:
    return sorted(line.replace('" "', "").strip('"') for line in run(f"dig +short @{server} {name} {kind}").splitlines())


def certificate_of(name: str) -> dict:
    """Its row in the list, or one without values while the server does not answer."""
    rows = json.loads(angarium("certificate list --json", None) or "null")
    rows = rows if isinstance(rows, list) else []
    return next((row for row in rows if (row["name"], row["source"]) == (name, "acme")), {"state": None, "error": None})


def catch_up(internet: Internet) -> None:
    """Gives the lagging secondary the records of the primary."""
    wanted, present = internet.records(), internet.records(SECONDARY)
    changes = [*(f"delete {line}" for line in present - wanted), *(f"add {line}" for line in wanted - present)]
    run("nsupdate -v", "\n".join([f"server {SECONDARY}", "zone example.org", "check-names no", *changes, "send\n"]))


def selectors(*, signing: bool) -> set[str]:
    return {key["selector"] for key in json.loads(angarium("domain key list example.org --json")) if key["signs"] == signing}


def verify(message: bytes) -> None:
    for number in range(2):
        assert dkim.DKIM(message).verify(number, lambda name, **_: "".join(published(name.decode(), "TXT")).encode()), message


def one_command_and_then_nothing(internet: Internet) -> None:
    with empty_machine(internet), with_systemd():
        angarium(f"{SETUP} --probe example.net")
        assert not_working(0) == []
        exchange_mail(internet, MACHINE)
        until("the ECDSA and the RSA key are published", lambda: len(published(f"_25._tcp.{HOST}", "TLSA")) == 2, 60)

        angarium("domain enforce example.org --force")
        until("the strict policies work", lambda: not_working(None) == [], 60)
        assert "p=reject" in published("_dmarc.example.org", "TXT")[0]

        configure('kind = "rfc2136"', 'kind = "rfc2136"\ninterval = "1s"')
        before = internet.records()
        internet.update("delete example.org. MX", f"delete {HOST}. A", f"delete _25._tcp.{HOST}. TLSA", "delete _dmarc.example.org. TXT")
        until("the records are back", lambda: internet.records() == before, 60)

        certificate_key_rotates(internet)
        dkim_keys_rotate(internet)
        failure_is_reported(internet)


def one_command_waits_for_a_lagging_secondary(internet: Internet) -> None:
    names = [HOST, "mta-sts.example.org", "autoconfig.example.org", "autodiscover.example.org"]
    with empty_machine(internet), with_systemd(), internet.lagging_secondary(), concurrent.futures.ThreadPoolExecutor() as threads:
        running = threads.submit(angarium, f"{SETUP} --probe example.net")
        until("the records are published", lambda: running.done() or published("mta-sts.example.org", "CNAME"))
        for name in names:
            until(f"{name} waits", lambda name=name: running.done() or "waiting for ns2.example.net" in str(certificate_of(name)["error"]))
            assert certificate_of(name)["next_attempt"] is None, "an order was made"

        until("setup ends", lambda: catch_up(internet) or time.sleep(2) or running.done())
        running.result()
        assert [certificate_of(name)["state"] for name in names] == ["valid"] * 4
        assert "ACME failed" not in pathlib.Path("server.log").read_text()


def certificate_key_rotates(internet: Internet) -> None:
    name = f"_25._tcp.{HOST}"
    old = set(published(name, "TLSA"))
    assert len(old) == 2, old
    angarium(f"certificate roll-key {HOST}")
    until("the next keys are published, too", lambda: len(published(name, "TLSA")) == 4, 60)
    # The resolver still has only the old records.
    receive_mail(internet)

    internet.expire_caches()
    configure("[acme]\n", '[acme]\ntlsa_delay = "0s"\n')
    until("the old keys are gone", lambda: receive_mail(internet) or old.isdisjoint(published(name, "TLSA")), 60)
    internet.expire_caches()
    receive_mail(internet)


def dkim_keys_rotate(internet: Internet) -> None:
    """The server is killed after each step."""
    old = selectors(signing=True)
    messages = []

    def restart_and_send() -> None:
        kill_server()
        run("systemctl --quiet enable")
        messages.append(send_mail(internet, MACHINE))
        verify(messages[-1])

    with internet.lagging_secondary():
        configure("[acme]\n", '[dkim]\nrotate = "1s"\ndelay = "0s"\n[acme]\n')
        until("a successor is made", lambda: selectors(signing=False), 60)
        restart_and_send()
        until("both are published", lambda: str(internet.records()).count("._domainkey") == 4, 60)
        restart_and_send()
        # Several rounds, in which nothing may happen.
        time.sleep(6)
        assert selectors(signing=True) == old

    def successors_sign() -> bool:
        # An answer that was on its way during the last flush can leave the removed name server in the resolver's cache.
        internet.expire_caches()
        messages.append(send_mail(internet, MACHINE))
        return not old & selectors(signing=True)

    until("the successors sign", successors_sign, 60)
    configure('rotate = "1s"', 'rotate = "0s"')
    restart_and_send()
    for message in messages:
        verify(message)

    configure("[dkim]\n", '[dkim]\nkeep = "0s"\n')
    until("the old records are gone", lambda: not any(selector in str(internet.records()) for selector in old), 60)
    verify(send_mail(internet, MACHINE))


def failure_is_reported(internet: Internet) -> None:
    internet.update("delete example.org. MX", "add example.org. MX 5 mx.example.net.")
    write("wrong.key", run("tsig-keygen angarium"))
    configure("tsig.key", "wrong.key")
    until("today names it", lambda: "compare the key" in angarium("today --json", None), 60)
    configure("wrong.key", "tsig.key")
    until("that has ended", lambda: "compare the key" not in angarium("today --json", None), 60)
    assert published("example.org", "MX") == ["5 mx.example.net."]

    angarium("domain release example.org")
    assert "does not publish" in angarium("domain release example.org", None)


def one_command_behind_a_proxy_with_a_blocked_port(internet: Internet) -> None:
    command = f"{SETUP} --proxy caddy --smart-host mx.example.net --smart-host-spf include:example.net"
    with empty_machine(internet), with_systemd(), internet.blocked_port_25():
        with socket.create_server(("127.0.0.1", 443)):
            assert "The app and MTA-STS need caddy" in angarium(command, 1)
        # The other side shares our resolver, which has seen the zone without TLSA.
        internet.expire_caches()
        send_mail(internet, PEER)
        receive_mail(internet)
        assert "_acme-challenge" not in str(internet.records())

        with daemon(proxy_command("caddy"), MACHINE, 443):
            until("Caddy has its certificates", lambda: not_working(None) == [])
            angarium(command)
            exchange_mail(internet, PEER)


def records_that_would_cost_mail_are_left_out(internet: Internet) -> None:
    full_spf = "v=spf1 " + "include:example.net " * 5 + "-all"
    zone = [f"add {HOST}. A {PEER}", f'add example.org. TXT "{full_spf}"', 'add _dmarc.example.org. TXT "v=DMARC1; p=reject"']
    with empty_machine(internet, *zone, "add shop.example.org. MX 5 mx.example.net."):
        write("wrong.key", run("tsig-keygen angarium"))
        assert "compare the key" in setup(AT_BIND.replace("tsig", "wrong"), 1) and "dns_providers" not in CONFIG.read_text()
        assert "more than 10 lookups" in setup(AT_BIND)
        assert published("example.org", "TXT") == [full_spf] and published(HOST, "A") == [PEER]

        assert "--address" in angarium("domain publish example.org --mx", 1) and not published("example.org", "MX")
        with internet.changed(f"delete {HOST}.", f"add {HOST}. CNAME mx.example.net."):
            assert "another host name" in angarium("domain publish example.org --mx", 1)
        with internet.changed("add *.example.org. MX 5 mx.example.net."):
            angarium("domain add wild.example.org")
            assert "wildcard" in angarium("domain publish wild.example.org", 1)

        angarium("domain add shop.example.org")
        assert "would weaken the policy" in angarium("domain publish shop.example.org")
        assert not published("_dmarc.shop.example.org", "TXT") and not published("shop.example.org", "TXT")

        assert "_dmarc" not in angarium("domain dns shop.example.org")

        for option, records in ("--force", 1), ("--off", 0):
            angarium(f"domain enforce shop.example.org {option}")
            angarium("domain publish shop.example.org")
            assert len(published("_dmarc.shop.example.org", "TXT")) == records

        CONFIG.write_text(CONFIG.read_text().replace("[acme]\n", '[acme]\nchallenge = "dns-01"\n'))
        with serving():
            until("the other server is noticed", lambda: f"was not seen at {PEER}" in angarium("domain publish example.org", None), 60)
            assert not published(f"_25._tcp.{HOST}", "TLSA")


class OldPolicy(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        policy = b"version: STSv1\r\nmode: enforce\r\nmx: mx.example.net\r\nmax_age: 604800\r\n"
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s" % (len(policy), policy))


@contextlib.contextmanager
def serving_old_policy(internet: Internet, domain: str):
    certify("policy", f"DNS:mta-sts.{domain}")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("policy.pem", "policy.key")
    with internet.network.entered():
        server = http.server.ThreadingHTTPServer((PEER, 443), OldPolicy)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with server:
        try:
            yield
        finally:
            server.shutdown()


def a_move_says_what_it_does_to_spf_and_mta_sts(internet: Internet) -> None:
    def move(label: str, spf: str, status: int) -> str:
        internet.update(f"add {label}.example.org. MX 5 mx.example.net.", f'add {label}.example.org. TXT "{spf}"')
        angarium(f"domain add {label}.example.org")
        return angarium(f"domain publish {label}.example.org --mx", status)

    with empty_machine(internet):
        setup(AT_BIND)
        assert "SPF allowed mx.example.net" in move("by-mx", "v=spf1 mx -all", 0)
        # With a:mx.example.net, a sender with IPv6 would meet a third lookup that finds nothing.
        assert published("by-mx.example.org", "TXT") == [f"v=spf1 a:{HOST} mx ip4:{PEER} -all"]

        internet.update('add _spf.included.example.org. TXT "v=spf1 mx:included.example.org -all"')
        for label, term in ("included", "include:_spf.included.example.org"), ("macro", "mx:%{d}"):
            move(label, f"v=spf1 {term} -all", 0)
            assert published(f"{label}.example.org", "TXT") == [f"v=spf1 ip4:{PEER} a:{HOST} {term} -all"]

        # As senders, these hosts would make the record invalid.
        internet.update(*(f"add odd.example.org. MX 9 {host}." for host in (PEER, "localhost", "gone.example.net")))
        move("odd", "v=spf1 mx -all", 0)
        assert published("odd.example.org", "TXT") == [f"v=spf1 a:{HOST} mx ip4:{PEER} -all"]

        internet.update("add bare.example.org. MX 5 mx.example.net.")
        angarium("domain add bare.example.org")
        assert "refuses mail from mx.example.net" in angarium("domain publish bare.example.org --mx")

        invalid = f"v=spf1 ip4:{PEER} ~all;"
        assert "is invalid" in move("invalid", invalid, 1) and published("invalid.example.org", "TXT") == [invalid]

        full = "include:example.net " * 5 + "-all"
        assert "allows this server by address" in move("full", f"v=spf1 {full}", 0)
        assert published("full.example.org", "TXT") == [f"v=spf1 ip4:{MACHINE} {full}"]
        assert "SPF" not in angarium("domain publish full.example.org")

        internet.update(f'add sister.example.org. TXT "v=spf1 include:inner.example.org {"mx:example.net " * 9}-all"')
        angarium("domain add sister.example.org")
        assert "sister.example.org" in move("inner", "v=spf1 -all", 0)
        assert published("inner.example.org", "TXT") == [f"v=spf1 ip4:{MACHINE} -all"]

        internet.update(
            "add sts.example.org. MX 5 mx.example.net.",
            "add mta-sts.sts.example.org. CNAME mx.example.net.",
            'add _mta-sts.sts.example.org. TXT "v=STSv1; id=1"',
        )
        angarium("domain add sts.example.org")
        assert "cannot be read" in angarium("domain publish sts.example.org --mx --dry-run")
        with serving_old_policy(internet, "sts.example.org"):
            for options in "", "--mx --dry-run", "--mx":
                output = angarium(f"domain publish sts.example.org {options}")
                assert "allows only mx.example.net" in output and "for up to 7d" in output, output

        # The address that publishing has added follows the server.
        output = angarium(f"domain publish full.example.org --address {SECONDARY}", None)
        assert published("full.example.org", "TXT") == [f"v=spf1 ip4:{SECONDARY} {full}"], output


def records_without_effect_are_named(internet: Internet) -> None:
    with empty_machine(internet, 'add _dmarc.example.org. TXT "v=DMARC1; p=reject"'):
        setup(AT_BIND)
        cases = [
            ("SPF", f"v=spf1 ?a:{HOST} -all", f"replace that term with a:{HOST}"),
            ("SPF", f" v=spf1 ip4:{PEER} -all", "without a space"),
            ("DMARC", "v=DMARC1; p=rejekt", "write p=none"),
            # Mail passes by the parent's record.
            ("DMARC", "v=DMARC1 p=reject", "begin it with exactly"),
        ]
        for number, (check, text, remedy) in enumerate(cases):
            domain = f"d{number}.example.org"
            name = domain if check == "SPF" else f"_dmarc.{domain}"
            internet.update(f'add {name}. TXT "{text}"')
            angarium(f"domain add {domain}")
            assert remedy in angarium(f"domain publish {domain} --mx", 1) and published(name, "TXT") == [text]
            rows = json.loads(angarium(f"domain check {domain} --json", 1))
            assert [row["result"] for row in rows if row["check"] == check] == ["fails"], rows

        internet.update(f"add mta-sts.old.example.org. A {PEER}")
        angarium("domain add old.example.org")
        assert f"leads to {PEER}" in angarium("domain publish old.example.org", 1)
        assert not published("_mta-sts.old.example.org", "TXT")
        angarium("domain publish old.example.org --mx")
        assert published("mta-sts.old.example.org", "CNAME") == [f"{HOST}."] and published("_mta-sts.old.example.org", "TXT")


def an_inherited_dmarc_policy_works(internet: Internet) -> None:
    def dmarc() -> tuple[str, str]:
        rows = json.loads(angarium("domain check two.example.org --json", None))
        return next((row["state"], row["result"]) for row in rows if row["check"] == "DMARC")

    with empty_machine(internet, 'add _dmarc.example.org. TXT "v=DMARC1; p=reject"'):
        setup(AT_BIND)
        angarium("domain add two.example.org")
        angarium("domain publish two.example.org")
        assert not published("_dmarc.two.example.org", "TXT") and dmarc() == ("published", "works")

        internet.update("delete _dmarc.example.org. TXT", 'add _dmarc.example.org. TXT "v=DMARC1; p=reject; sp=none"')
        assert dmarc() == ("missing", "fails")
        angarium("domain publish two.example.org")
        assert published("_dmarc.two.example.org", "TXT") and dmarc() == ("published", "works")


def a_copy_of_the_store_takes_no_mail(internet: Internet) -> None:
    with empty_machine(internet, f"add drill.example.org. A {MACHINE}"):
        setup(AT_BIND)
        CONFIG.write_text(CONFIG.read_text().replace(HOST, "drill.example.org"))
        with serving():
            until("today names it", lambda: "now has other names" in angarium("today --json", None), 60)
        assert published("example.org", "MX") == [f"10 {HOST}."]


def take_over(internet: Internet, name_server: str, options: str) -> None:
    with empty_machine(internet), daemon(f"{internet.outside} {name_server}", SECONDARY, 53):
        before = until("the zone is loaded", lambda: published("example.org", "MX", SECONDARY) and internet.records(SECONDARY))
        assert "until you move the mail here" in setup(options)
        after = internet.records(SECONDARY)
        lost = {line.split(None, 3)[3] for line in before} - {line.split(None, 3)[3] for line in after}
        assert len(lost) == 1 and "v=spf1" in str(lost), lost
        assert f"v=spf1 a:{HOST} include:example.net ~all" in published("example.org", "TXT", SECONDARY)
        assert published(HOST, "A", SECONDARY) == [MACHINE] and "mta-sts" not in str(after)

        plan = json.loads(angarium("domain publish example.org --mx --dry-run --json"))
        assert "delete example.org MX 5 mx.example.net." in plan["changes"] and internet.records(SECONDARY) == after
        assert json.loads(angarium("domain publish example.org --mx --json"))["changes"] == plan["changes"]
        assert published("example.org", "MX", SECONDARY) == [f"10 {HOST}."]
        assert published("autodiscover.example.org", "CNAME", SECONDARY) == [f"{HOST}."]

        again = json.loads(angarium("domain publish example.org --json"))
        assert again["changes"] == [] and again["kept"] == [f"autoconfig.example.org CNAME: the name has the record A {PEER}"], again
        for option, policy in ("--off", "quarantine"), ("--force", "reject"), ("--off", "quarantine"):
            angarium(f"domain enforce example.org {option}")
            angarium("domain publish example.org")
            assert published("_dmarc.example.org", "TXT", SECONDARY) == [f"v=DMARC1; p={policy}; rua=mailto:reports@example.net"]


def a_used_zone_at_bind(internet: Internet) -> None:
    write("used.zone", USED_ZONE)
    take_over(internet, internet.named(SECONDARY, {"example.org": "used.zone"}), AT_BIND.replace(NAME_SERVER, SECONDARY))


def a_used_zone_at_knot(internet: Internet) -> None:
    key = write("knot.key", run("keymgr -t mail hmac-sha512") + "\n")
    settings = f"server:\n  listen: {SECONDARY}\n  rundir: {os.getcwd()}\ndatabase:\n  storage: {os.getcwd()}\ninclude: {key}\n"
    settings += "acl:\n  - id: change\n    key: mail\n    action: update\n  - id: read\n    action: transfer\n"
    settings += f"zone:\n  - domain: example.org\n    file: {write('knot.zone', USED_ZONE)}\n    acl: [change, read]\n"
    take_over(internet, f"knotd -c {write('knot.conf', settings)}", f"--dns rfc2136 --dns-server {SECONDARY} --dns-secret {key}")


def a_used_zone_at_powerdns(internet: Internet) -> None:
    with contextlib.closing(sqlite3.connect("pdns.db")) as database:
        database.executescript(pathlib.Path("/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql").read_text())
    settings = f"launch=gsqlite3 gsqlite3-database={os.getcwd()}/pdns.db socket-dir={os.getcwd()} local-address={SECONDARY}"
    settings += f" api=yes api-key=token webserver-address={SECONDARY} webserver-allow-from={MACHINE} allow-axfr-ips={MACHINE}"
    write("pdns.conf", "\n".join([*settings.split(), "security-poll-suffix="]))
    run(f"pdnsutil --config-dir=. load-zone example.org {write('pdns.zone', USED_ZONE)}")

    options = f"--dns powerdns --dns-server http://{SECONDARY}:8081 --dns-secret {write('token', 'token')}"
    take_over(internet, "pdns_server --config-dir=.", options)


def a_kill_after_each_change_loses_no_record(internet: Internet) -> None:
    records = write("records", "example.org MX 5 mx.example.net.\nexample.org TXT v=spf1 include:example.net ~all\n")
    write("provider", SCRIPT).chmod(0o755)
    with empty_machine(internet):
        setup("--dns command --dns-server provider", -signal.SIGKILL)
        for _ in range(40):
            if "done" in angarium("domain publish example.org --mx", None):
                break
            assert " MX " in records.read_text() and "include:example.net" in records.read_text()

        assert json.loads(angarium("domain publish example.org --json"))["changes"] == []
        at_apex = [line for line in records.read_text().splitlines() if line.startswith("example.org")]
        # SPF is changed before the mail moves.
        assert at_apex == [f"example.org TXT v=spf1 a:{HOST} include:example.net ~all", f"example.org MX 10 {HOST}."], at_apex


CHECKS = [
    one_command_waits_for_a_lagging_secondary,
    one_command_and_then_nothing,
    one_command_behind_a_proxy_with_a_blocked_port,
    records_that_would_cost_mail_are_left_out,
    a_move_says_what_it_does_to_spf_and_mta_sts,
    records_without_effect_are_named,
    an_inherited_dmarc_policy_works,
    a_copy_of_the_store_takes_no_mail,
    a_used_zone_at_bind,
    a_used_zone_at_knot,
    a_used_zone_at_powerdns,
    a_kill_after_each_change_loses_no_record,
]

if __name__ == "__main__":
    sys.exit(main(CHECKS))
