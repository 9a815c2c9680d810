#!/usr/bin/env python3
"""Incoming and outgoing mail behind Unbound and dnsmasq, with one, two and a dead name server.

NSD serves a root and zones that ldns has signed, with wildcards, aliases and large answers. Everything runs in a network
namespace with only loopback, and with an /etc/resolv.conf and /etc/hosts of its own.
"""

import base64
import contextlib
import hashlib
import os
import pathlib
import smtplib
import socket
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator

from nameserver import A, serve_dns
from server import PASSWORD, Server, run_checks, until
from sink import Sink, self_signed

AAAA = 28
ALICE = "alice@example.org"
ROOT_SERVER, ZONE_SERVER, PICKY_SERVER, MX = "127.0.1.1", "127.0.1.2", "127.0.1.3", "127.0.2.1"
VALIDATING, ITERATING, DNSMASQ, SILENT, CLOSED = (f"127.0.0.{number}" for number in range(2, 7))

# The beginning of the key KSK-2024 of the root zone, which has 260 bytes. No setting names other keys.
BUILT_IN_KEY = bytes.fromhex("03010001af7a8deba49d995a792aefc80263e991efdbc861")
DENIALS = {"nsec": [], "nsec3": ["-n", "-t", "0"]}

DANE, OPTIONAL, WAITS, NO_DOMAIN = "(DANE)", "TLS if possible", "DNS", "does not exist"

# For each domain below nsec.example and nsec3.example: its records, and what becomes of mail to it.
SIGNED = {
    "usual": ("usual MX 1 usual\nusual A {mx}\n_25._tcp.usual TLSA {tlsa}", DANE),
    "no-tlsa": ("no-tlsa MX 1 no-tlsa\nno-tlsa A {mx}", OPTIONAL),
    "no-mx": ("no-mx A {mx}\n_25._tcp.no-mx TLSA {tlsa}", DANE),
    "wild-host": ("wild-host MX 1 mx.wild-host\n*.wild-host A {mx}", OPTIONAL),
    "deep.in.wild-mx": ("*.wild-mx MX 1 usual", DANE),
    "wild-alias": ("wild-alias MX 1 mx.wild-alias\n*.wild-alias CNAME no-tlsa", OPTIONAL),
    "wild-tlsa": ("wild-tlsa A {mx}\n*._tcp.wild-tlsa TLSA {tlsa}", DANE),
    "tlsa-alias": ("tlsa-alias A {mx}\n_25._tcp.tlsa-alias CNAME _25._tcp.usual", DANE),
    "tlsa-nowhere": ("tlsa-nowhere A {mx}\n_25._tcp.tlsa-nowhere CNAME nowhere", OPTIONAL),
    "tlsa-dname": ("tlsa-dname A {mx}\n_tcp.tlsa-dname DNAME _tcp.usual", DANE),
    "host-alias": ("host-alias MX 1 mx.host-alias\nmx.host-alias CNAME usual.nsec.example.", DANE),
    "alias": ("alias CNAME usual", DANE),
    "to-picky": ("to-picky MX 1 mx.picky.example.", OPTIONAL),
    "alias-to-picky": ("alias-to-picky MX 1 mx.alias-to-picky\nmx.alias-to-picky CNAME mx.picky.example.", OPTIONAL),
    "unsigned.below": ("unsigned.below NS ns.example.", OPTIONAL),
    "nowhere": ("", NO_DOMAIN),
}
UNSIGNED = f"@ MX 1 @\n@ A {MX}\n"
EXPECTED = {
    **{f"{name}.{denial}.example": result for denial in DENIALS for name, (_, result) in SIGNED.items()},
    "plain.example": OPTIONAL,
    "island.example": OPTIONAL,
    "nowhere.plain.example": NO_DOMAIN,
    "expired.example": WAITS,
    "stripped.example": WAITS,
}


class World:
    """The name servers, a mail server with a certificate of version 1, and the program with the key of their root."""

    def __init__(self, program: str, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.directory = directory
        self.stack = stack

        for name, text in ("resolv.conf", ""), ("hosts", f"127.0.0.1 localhost\n{MX} relay-in-hosts\n"):
            subprocess.run(["mount", "--bind", self.write(name, text), f"/etc/{name}"], check=True)

        certificate = self_signed(directory)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate)
        self.sink = Sink((MX, 25), tls)
        key = subprocess.run(["openssl", "pkey", "-in", certificate, "-pubout", "-outform", "DER"], check=True, capture_output=True)

        root_key = self.start_zones("3 1 1 " + hashlib.sha256(key.stdout).hexdigest())
        self.start_resolvers(root_key)
        self.program = self.with_root_key(program, root_key)

    def write(self, name: str, text: str) -> pathlib.Path:
        (self.directory / name).write_text(text)
        return self.directory / name

    def output(self, *words: object) -> str:
        done = subprocess.run([str(word) for word in words], cwd=self.directory, check=True, capture_output=True, text=True)
        return done.stdout.strip()

    def start(self, address: str, *words: object) -> None:
        log_path = self.directory / f"{address}.log"
        with open(log_path, "w") as log:
            process = subprocess.Popen([str(word) for word in words], cwd=self.directory, stderr=log)
        self.stack.enter_context(process)
        self.stack.callback(process.terminate)

        def listens() -> bool:
            assert process.poll() is None, f"{words} has ended: {log_path.read_text()}"
            with socket.socket() as probe:
                return probe.connect_ex((address, 53)) == 0

        until(f"{words[0]} listens", listens)

    def zone(self, name: str, records: str, signing: list[str] | None = None, key: str = "") -> str:
        """Writes the file of a zone, and signs it with these options. Returns its delegation."""
        server = "ns." if name in (".", "example.") else "ns.example."
        path = self.write(f"{name}zone", f"$ORIGIN {name}\n$TTL 300\n@ SOA {server} admin. 1 300 300 300 300\n@ NS {server}\n{records}\n")
        delegation = f"{name} NS {server}\n"
        if signing is None:
            return delegation

        key = key or self.output("ldns-keygen", "-k", "-a", "ECDSAP256SHA256", name)
        self.output("ldns-signzone", *signing, "-f", path, path, key)
        return delegation + self.output("ldns-key2ds", "-n", "-2", f"{key}.key") + "\n"

    def start_zones(self, tlsa: str) -> pathlib.Path:
        """Returns the file with the key of the root."""
        records = "\n".join(records for records, _ in SIGNED.values()).format(mx=MX, tlsa=tlsa)
        signed = "".join(self.zone(f"{denial}.example.", records, options) for denial, options in DENIALS.items())
        signed += self.zone("expired.example.", UNSIGNED, ["-i", "20200101", "-e", "20200201"])
        signed += self.zone("stripped.example.", UNSIGNED, [])
        self.zone("stripped.example.", UNSIGNED)
        self.zone("island.example.", UNSIGNED, [])
        for denial in DENIALS:
            self.zone(f"unsigned.below.{denial}.example.", UNSIGNED)

        # As large senders have them: the SPF record is one of many, which do not fit into a datagram.
        texts = "".join(f'@ TXT "site-verification={number:060}"\n' for number in range(30))
        policies = '@ TXT "v=spf1 ip4:127.0.0.1 -all"\n_dmarc TXT "v=DMARC1; p=reject"\n'
        self.zone("plain.example.", UNSIGNED + texts + policies + "mail A 192.0.2.1\nmail A 192.0.2.2\nrelay A " + MX)
        self.zone("2.0.192.in-addr.arpa.", "1 PTR mail.plain.example.")

        # As in com, the unsigned zones are not in the chain of NSEC3 records (opt-out).
        top = self.zone("example.", f"ns A {ZONE_SERVER}\n{signed}", ["-n", "-t", "0", "-p"])
        with open(self.directory / "example.zone", "a") as file:
            file.write("plain.example. 300 NS ns.example.\nisland.example. 300 NS ns.example.\n")
            file.write(f"picky.example. 300 NS ns.picky.example.\nns.picky.example. 300 A {PICKY_SERVER}\n")

        # With further keys, as during a rollover, those of the root do not fit into a datagram either.
        key, *others = (self.output("ldns-keygen", "-k", "-a", "RSASHA256", "-b", "2048", ".") for _ in range(4))
        keys = "".join((self.directory / f"{other}.key").read_text() for other in others)
        self.zone(".", f"ns A {ROOT_SERVER}\n{top}2.0.192.in-addr.arpa. NS ns.example.\n{keys}", [], key)

        names = [path.name.removesuffix("zone") for path in self.directory.iterdir() if path.name.endswith(".zone")]
        self.start_nsd(ROOT_SERVER, [".", "example."])
        self.start_nsd(ZONE_SERVER, [name for name in names if name not in (".", "example.")])

        # Like some load balancers, it answers only queries for addresses.
        def picky(name: str, kind: int) -> list[bytes] | None:
            address = PICKY_SERVER if name.startswith("ns.") else MX
            return {A: [socket.inet_aton(address)], AAAA: []}.get(kind)

        serve_dns(picky, (PICKY_SERVER, 53))
        return self.directory / f"{key}.key"

    def start_nsd(self, address: str, names: list[str]) -> None:
        files = "".join(f'  {setting}: ""\n' for setting in ("username", "database", "pidfile", "zonelistfile", "xfrdfile"))
        zones = "".join(f'zone:\n  name: "{name}"\n  zonefile: "{name}zone"\n' for name in names)
        settings = f"""server:
  ip-address: {address}
  zonesdir: "{self.directory}"
  xfrdir: "{self.directory}"
  rrl-ratelimit: 0
{files}remote-control:
  control-enable: no
{zones}"""
        self.start(address, "nsd", "-d", "-c", self.write(f"nsd-{address}.conf", settings))

    def start_resolvers(self, root_key: pathlib.Path) -> None:
        hints = self.write("hints", f". 300 NS ns.\nns. 300 A {ROOT_SERVER}\n")
        for address, modules in (VALIDATING, "validator iterator"), (ITERATING, "iterator"):
            settings = f"""server:
  interface: {address}
  module-config: "{modules}"
  trust-anchor-file: "{root_key}"
  root-hints: "{hints}"
  local-zone: "2.0.192.in-addr.arpa." nodefault
  do-not-query-localhost: no
  do-ip6: no
  max-udp-size: 1232
  username: ""
  chroot: ""
  pidfile: ""
  directory: "{self.directory}"
  use-syslog: no
"""
            self.start(address, "unbound", "-d", "-c", self.write(f"unbound-{address}.conf", settings))

        # With --no-daemon it answers nobody else while a TCP connection is open.
        options = ["--no-daemon", f"--conf-file={self.write('dnsmasq.conf', '')}", "--no-resolv", "--no-hosts", "--bind-interfaces", "--log-facility=-"]
        self.start(DNSMASQ, "dnsmasq", *options, f"--listen-address={DNSMASQ}", f"--server={ITERATING}")

        silent = self.stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        silent.bind((SILENT, 53))

    def with_root_key(self, program: str, root_key: pathlib.Path) -> pathlib.Path:
        key = base64.b64decode(root_key.read_text().partition(";")[0].split()[-1])
        code = bytearray(pathlib.Path(program).read_bytes())
        at = code.index(BUILT_IN_KEY)
        assert len(key) == 260
        code[at : at + len(key)] = key

        copy = self.directory / "angarium"
        copy.write_bytes(code)
        copy.chmod(0o755)
        return copy

    @contextlib.contextmanager
    def server(self, name_servers: list[str], *settings: str) -> Iterator[Server]:
        self.write("resolv.conf", "search plain.example\n" + "".join(f"nameserver {address}\n" for address in name_servers))
        with tempfile.TemporaryDirectory(dir=self.directory) as directory:
            server = Server(self.program, directory, [ALICE], "inbound.trusted=[]", *settings)
            try:
                yield server
            finally:
                server.end()

    def send(self, server: Server, domain: str) -> str:
        """Sends a message that the sink will know by its recipient, which is returned."""
        recipient = f"{os.urandom(4).hex()}@{domain}"
        with smtplib.SMTP("127.0.0.1", server.ports["submission"], "client.example", timeout=180) as smtp:
            smtp.login(ALICE, PASSWORD)
            smtp.sendmail(ALICE, recipient, f"From: {ALICE}\r\nSubject: Hello\r\n\r\nHello.\r\n")
        return recipient


def behind(name: str, name_servers: list[str], *settings: str) -> Callable[[World], None]:
    def check(world: World) -> None:
        with world.server(name_servers, *settings) as server:
            # Without the large answer there is neither SPF nor DMARC, and the reply is 451.
            with smtplib.SMTP("127.0.0.1", server.ports["mx"], "mx.plain.example", timeout=180) as smtp:
                smtp.sendmail("bob@plain.example", ALICE, "From: bob@plain.example\r\nSubject: Hello\r\n\r\nHello.\r\n")

            recipient = world.send(server, "tlsa-alias.nsec.example")
            until("mail is delivered", lambda: recipient in world.sink.received or "paused" in server.log_path.read_text())
            assert world.sink.received.get(recipient) == "TLSv1.3", server.log_path.read_text()

            plan = server.shell("whatif", "--from", ALICE, *(f"--to=bob@{domain}" for domain in EXPECTED))
            results = {row["recipient"].partition("@")[2]: row["problem"] or row["servers"][0] for row in plan["recipients"]}
            wrong = {domain: results[domain] for domain, expected in EXPECTED.items() if expected not in results[domain]}
            assert not wrong, wrong

    check.__name__ = name
    return check


def smart_hosts_are_found_as_other_programs_find_them(world: World) -> None:
    hosts = {"hosts.example": "relay-in-hosts", "search.example": "relay", "typo.example": "nowhere.plain.example"}
    routes = [f'routes."{domain}".{setting}' for domain, host in hosts.items() for setting in (f"host={host}", "port=25", "tls=optional")]
    for dns in [], [f"outbound.dns={VALIDATING}:53"]:
        with world.server([DNSMASQ], *routes, *dns) as server:
            *found, _ = (world.send(server, domain) for domain in hosts)
            until("mail is delivered", lambda: all(recipient in world.sink.received for recipient in found))
            until("mail waits", lambda: "neither in DNS nor in the hosts file" in str(server.shell("queue", "domains", "--paused")))
            assert "bounced" not in server.log_path.read_text()


def reverse_names_are_checked(world: World) -> None:
    with world.server([VALIDATING], "server.hostname=mail.plain.example") as server:
        rows = server.shell("domain", "check", "example.org", status=1)
        states = {row["name"]: row["state"] for row in rows if row["type"] == "PTR"}
        assert states == {"1.2.0.192.in-addr.arpa": "published", "2.2.0.192.in-addr.arpa": "missing"}, rows


CHECKS = [
    behind("unbound", [VALIDATING]),
    behind("unbound_that_is_not_believed", [VALIDATING], "outbound.dnssec=validate"),
    behind("unbound_without_validation", [ITERATING]),
    behind("dnsmasq", [DNSMASQ]),
    behind("dnsmasq_and_unbound", [DNSMASQ, VALIDATING]),
    behind("a_silent_server_and_dnsmasq", [SILENT, DNSMASQ]),
    behind("a_closed_port_and_unbound", [CLOSED, VALIDATING]),
    behind("unbound_and_a_silent_server", [VALIDATING, SILENT]),
    smart_hosts_are_found_as_other_programs_find_them,
    reverse_names_are_checked,
]


def main() -> int:
    if sys.argv[1] != "--inside":
        namespaces = ["unshare", "--map-root-user", "--net", "--mount"]
        if subprocess.run([*namespaces, "true"]).returncode != 0:
            print("SKIPPED: this machine forbids namespaces")
            return 0
        os.execvp("unshare", [*namespaces, sys.executable, __file__, "--inside", sys.argv[1]])

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        return run_checks(CHECKS, World(sys.argv[2], pathlib.Path(directory), stack))


if __name__ == "__main__":
    sys.exit(main())
