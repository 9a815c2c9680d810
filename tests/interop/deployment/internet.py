"""A private internet in a network namespace: BIND with a signed root, Unbound, Pebble, and Postfix with rspamd.

The caller's own namespace is the new machine, which is connected to it by a pair of interfaces.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import sys

import dkim

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "differential"))

from postfix import Postfix
from server import until

MACHINE, GATEWAY = "192.0.2.10", "192.0.2.1"
NAME_SERVER, SECONDARY, RESOLVER, AUTHORITY, PEER = (f"198.51.100.{number}" for number in range(1, 6))
DIRECTORY_URL = f"https://{AUTHORITY}:14000/dir"
CAROL = "carol@example.net"

ZONES = {
    "example.org.": "",
    "example.net.": f'@ MX 10 mx\nmx A {PEER}\n@ TXT "v=spf1 mx -all"\n_dmarc TXT "v=DMARC1; p=reject"\nns2 A {SECONDARY}',
    "2.0.192.in-addr.arpa.": "10 PTR mail.example.org.",
    "113.0.203.in-addr.arpa.": "10 PTR mail.example.org.\n140 PTR mail.example.org.",
}

POSTFIX = f"""
inet_interfaces = {PEER}
myhostname = mx.example.net
mynetworks = {MACHINE}
smtpd_relay_restrictions = permit_mynetworks reject_unauth_destination
virtual_mailbox_domains = example.net
virtual_transport = virtual
virtual_mailbox_base = {{directory}}/mail
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
smtpd_peername_lookup = yes
smtp_dns_support_level = dnssec
smtp_tls_security_level = dane-only
# A process remembers TLSA records, and each check has another key.
max_use = 1
"""

RSPAMD = """
options {{ filters = "dkim"; tempdir = "{directory}"; url_tld = "{suffixes}"; disable_hyperscan = true;
    dns {{ nameserver = ["{resolver}"]; timeout = 10s; }} }}
logging {{ type = "console"; }}
actions {{ reject = 15; }}
modules {{ path = "/usr/share/rspamd/plugins/spf.lua"; path = "/usr/share/rspamd/plugins/dmarc.lua"; }}
spf {{ spf_cache_size = 0; }}
dkim {{ dkim_cache_size = 0; }}
dmarc {{ }}
worker "normal" {{ bind_socket = "{peer}:11333"; count = 1; task_timeout = 60s; }}
"""


def run(command: str, text: str = "") -> str:
    done = subprocess.run(shlex.split(command), input=text, capture_output=True, text=True, timeout=180)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def write(name: str | pathlib.Path, text: str) -> pathlib.Path:
    path = pathlib.Path(name).absolute()
    path.write_text(text)
    return path


@contextlib.contextmanager
def daemon(command: str, address: str, port: int):
    log_path = pathlib.Path(f"{address}-{port}.log")
    with open(log_path, "w") as log, subprocess.Popen(shlex.split(command), stdout=log, stderr=log) as process:

        def listens() -> bool:
            assert process.poll() is None, f"{command} has ended: {log_path.read_text()}"
            with socket.socket() as probe:
                return probe.connect_ex((address, port)) == 0

        try:
            until(f"{command} listens", listens)
            yield process
        finally:
            process.terminate()


def certify(name: str, *alternatives: str) -> None:
    """Writes NAME.pem and NAME.key, from the authority in ca.pem."""
    run(
        f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key -out {name}.pem -subj /CN={name}"
        f" -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName={','.join(alternatives)}"
    )


class Namespace:
    """The network of another machine. `prefix` runs a command there."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        stack.enter_context(holder).stdout.readline()
        self.pid = holder.pid
        self.prefix = f"nsenter --net --target {holder.pid}"

    def ip(self, *commands: str) -> None:
        run(f"{self.prefix} ip -batch -", "".join(f"{command}\n" for command in commands))

    @contextlib.contextmanager
    def entered(self):
        """The sockets and processes that this thread makes meanwhile are there, and stay there."""
        libc = ctypes.CDLL(None)
        with open("/proc/thread-self/ns/net") as own, open(f"/proc/{self.pid}/ns/net") as other:
            assert libc.setns(other.fileno(), 0) == 0
            try:
                yield
            finally:
                assert libc.setns(own.fileno(), 0) == 0


class Peer(Postfix):
    """The mail server of example.net, which is also a smart host. It sends only with DANE."""

    def __init__(self, outside: str) -> None:
        self.outside = outside
        self.inbox = pathlib.Path("postfix/mail/inbox/new").absolute()
        os.makedirs("postfix/mail")
        shutil.chown("postfix/mail", 65534)
        super().__init__(os.path.abspath("postfix"), [CAROL], settings=POSTFIX, sends=True)

    def certify(self) -> None:
        certify("peer", "DNS:mx.example.net")
        write(self.directory / "chain.pem", run("cat peer.key peer.pem"))

    def run(self, command: str) -> None:
        master = self.directory / "etc/master.cf"
        master.write_text(re.sub(r"127\.0\.0\.1:\d+(.*\n)", r"25\g<1>587\g<1>", master.read_text()))
        run(f"{self.outside} {self.program} -c {self.directory}/etc {command}")


class Internet:
    """Its files are in the current directory; roots.pem has its authorities."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.stack = stack
        self.connect()
        self.start_dns()
        self.start_authority()
        self.publish_peer_key()

        self.peer = Peer(self.outside)
        stack.callback(self.peer.end)

        # On a new machine, rspamd would compile the whole public suffix list, which takes most of a minute of CPU time.
        suffixes = write("suffixes", "org\nnet\ncom\n")
        settings = write("rspamd.conf", RSPAMD.format(directory=os.getcwd(), suffixes=suffixes, resolver=RESOLVER, peer=PEER))
        self.start(f"rspamd --no-fork --insecure -c {settings} --var=DBDIR={os.getcwd()}", PEER, 11333)

    def start(self, command: str, address: str, port: int) -> None:
        self.stack.enter_context(daemon(f"{self.outside} {command}", address, port))

    def connect(self) -> None:
        self.network = Namespace(self.stack)
        self.outside = self.network.prefix

        run(f"ip link add uplink type veth peer name downlink netns {self.network.pid}")
        servers = "".join(f"address add {address} dev lo\n" for address in (NAME_SERVER, SECONDARY, RESOLVER, AUTHORITY, PEER))
        run(f"{self.outside} ip -batch -", f"link set lo up\nlink set downlink up\naddress add {GATEWAY}/24 dev downlink\n{servers}")
        run("ip -batch -", f"link set lo up\nlink set uplink up\naddress add {MACHINE}/24 dev uplink\nroute add default via {GATEWAY}\n")

    def sign(self, name: str, records: str) -> str:
        """Writes a signed zone, and returns its DS record."""
        write(f"{name}zone", f"$TTL 300\n@ SOA ns. admin. 1 300 300 300 300\n@ NS ns.\n{records}\n")
        run(f"dnssec-keygen -a ECDSAP256SHA256 {name}")
        key = run(f"dnssec-keygen -a ECDSAP256SHA256 -f KSK {name}")
        run(f"dnssec-signzone -S -o {name} {name}zone")
        return run(f"dnssec-dsfromkey {key}.key") + "\n"

    def named(self, address: str, zones: dict[str, str]) -> str:
        """The command for BIND with these zones and their files."""
        options = f'directory "{os.getcwd()}"; listen-on {{ {address}; }}; listen-on-v6 {{ none; }}; allow-update {{ any; }};'
        options += " recursion no; notify no; dnssec-validation no; pid-file none; session-keyfile none;"
        entries = "".join(f'zone "{name}" {{ type primary; file "{file}"; }};\n' for name, file in zones.items())
        entries += 'include "tsig.key";\n'
        return "named -g -n 1 -c " + str(write(f"named-{address}.conf", f"options {{ {options} }};\ncontrols {{ }};\n{entries}"))

    def start_dns(self) -> None:
        write("tsig.key", run("tsig-keygen angarium"))
        delegations = "".join(f"{name} NS ns.\n{self.sign(name, records)}" for name, records in ZONES.items())
        write("anchor", self.sign(".", f"ns A {NAME_SERVER}\n{delegations}"))
        self.start(self.named(NAME_SERVER, {name: f"{name}zone.signed" for name in [".", *ZONES]}), NAME_SERVER, 53)

        write("hints", f". 300 NS ns.\nns. 300 A {NAME_SERVER}\n")
        settings = f"""server:
  interface: {RESOLVER}
  access-control: 0.0.0.0/0 allow
  trust-anchor-file: anchor
  root-hints: hints
  local-zone: "2.0.192.in-addr.arpa." nodefault
  local-zone: "113.0.203.in-addr.arpa." nodefault
  do-ip6: no
  username: ""
  chroot: ""
  pidfile: ""
  directory: "{os.getcwd()}"
  use-syslog: no
remote-control:
  control-enable: yes
  control-interface: "{os.getcwd()}/unbound.sock"
"""
        self.start(f"unbound -d -c {write('unbound.conf', settings)}", RESOLVER, 53)

    def start_authority(self) -> None:
        run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -subj /CN=authority")
        certify("pebble", f"IP:{AUTHORITY}")
        settings = {"listenAddress": f"{AUTHORITY}:14000", "managementListenAddress": f"{AUTHORITY}:15000", "httpPort": 80, "tlsPort": 443}
        write("pebble.json", json.dumps({"pebble": settings | {"certificate": "pebble.pem", "privateKey": "pebble.key"}}))

        # Like Let's Encrypt, it has no cache of DNS.
        options = f"-config pebble.json -dnsserver {NAME_SERVER}:53"
        self.start(f"env PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble {options}", AUTHORITY, 15000)
        write("roots.pem", run("cat ca.pem") + "\n" + run(f"curl -sS --cacert ca.pem https://{AUTHORITY}:15000/roots/0") + "\n")

    def publish_peer_key(self) -> None:
        run("openssl genrsa -traditional -out dkim.key 2048")
        public = " ".join(f'"{line}"' for line in run("openssl rsa -in dkim.key -pubout").splitlines()[1:-1])
        run("nsupdate -v", f'server {NAME_SERVER}\nadd peer._domainkey.example.net. 300 TXT "v=DKIM1; p=" {public}\nsend\n')

    def signed(self, text: str) -> bytes:
        return dkim.sign(text.encode(), b"peer", b"example.net", pathlib.Path("dkim.key").read_bytes()) + text.encode()

    def records(self, server: str = NAME_SERVER) -> set[str]:
        lines = run(f"dig +noall +answer @{server} example.org AXFR").splitlines()
        return {line for line in lines if line.split()[3] not in ("SOA", "RRSIG", "NSEC", "DNSKEY")}

    def update(self, *changes: str) -> None:
        """Changes example.org; BIND signs it again."""
        run("nsupdate -v", "\n".join([f"server {NAME_SERVER}", "zone example.org", "check-names no", "ttl 300", *changes, "send\n"]))

    def expire_caches(self) -> None:
        run("unbound-control -c unbound.conf flush_zone example.org")

    @contextlib.contextmanager
    def changed(self, *changes: str):
        """Undoes these and all further changes at the end."""
        before = self.records()
        self.update(*changes)
        try:
            yield
        finally:
            after = self.records()
            self.update(*(f"delete {line}" for line in after - before), *(f"add {line}" for line in before - after))
            self.expire_caches()

    @contextlib.contextmanager
    def lagging_secondary(self):
        """A second name server of example.org, which gets no changes."""
        write("lagging.zone", "@ 300 SOA ns. admin. 1 300 300 300 300\n" + "".join(f"{line}\n" for line in self.records()))
        with daemon(f"{self.outside} {self.named(SECONDARY, {'example.org': 'lagging.zone'})}", SECONDARY, 53):
            self.update("add example.org. NS ns2.example.net.")
            self.expire_caches()
            yield
            self.update("delete example.org. NS ns2.example.net.")
            self.expire_caches()

    @contextlib.contextmanager
    def blocked(self, traffic: str):
        rule = f"ip saddr {MACHINE} {traffic} reject"
        run(f"{self.outside} nft -f -", f"table ip provider {{\nchain input {{\ntype filter hook input priority 0; {rule}\n}}\n}}\n")
        try:
            yield
        finally:
            run(f"{self.outside} nft delete table ip provider")

    def blocked_port_25(self):
        return self.blocked("tcp dport 25")

    def blocked_name_server(self):
        return self.blocked(f"ip daddr {NAME_SERVER}")

    def verdict(self, message: pathlib.Path, address: str, sender: str) -> set[str]:
        """What rspamd says about a message from this address."""
        answer = run(f"rspamc -h {PEER}:11333 -t 60 --json --ip {address} --from {sender} {message}")
        return set(json.loads(answer)["symbols"])
