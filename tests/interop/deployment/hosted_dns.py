#!/usr/bin/env python3
"""Publishing makes no zone worse: zones that are in use at hosted providers, whose name server is BIND.

    tests/interop/deployment/hosted_dns.py target/debug/angarium [CHECK...]

The script needs root for a network namespace, in which the names of the providers lead to dns_apis.py on loopback.
"""

import contextlib
import copy
import http.server
import json
import logging
import os
import pathlib
import select
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import unittest.mock
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import dns.message
import dns.name
import dns.query
import dns.rdata
import dns.update
from dns_apis import ZONE, Api, Cloudflare, Desec, DigitalOcean, GoDaddy, Hetzner, Ovh, Record, Request, Route53, quoted
from internet import certify, daemon, run, write
from moto.server import ThreadedMotoServer
from server import Server, run_checks, until

PROGRAM = os.path.abspath(sys.argv[1])
PROVIDERS = Cloudflare, Desec, DigitalOcean, GoDaddy, Hetzner, Ovh, Route53
HOST, ADDRESS = f"mail.{ZONE}", "127.0.0.1"
OLD_SPF = "v=spf1 include:old.example ~all"
NEW_SPF = f"v=spf1 a:{HOST} include:old.example ~all"
PROOF = 'proof=<a> & "b"'
DMARC = "v=DMARC1; p=reject"

# A program as the provider. The program cannot delete the values in the file `stuck`.
SCRIPT = """#!/bin/sh
case $1 in
list) sed -n "s/^$3 $4 //p" records ;;
add) echo "$3 $4 $5" >>records ;;
delete) grep -qxF "$5" stuck && exit 1; grep -vxF "$3 $4 $5" records >records.new; mv records.new records ;;
esac
"""


class Hosting:
    """The provider that has the zone just now, and its name server."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.loaded: set[tuple] = set()
        self.timers: list[threading.Timer] = []

    def begin(self, api: Api, hidden: tuple[Record, ...] = (), **settings: str) -> None:
        """The name server has the `hidden` records besides those of the API. The mail server has never published anything."""
        for timer in self.timers:
            timer.join()
        self.api, self.hidden, self.lag = api, list(hidden), 0
        self.requests: list[Request] = []
        self.faults: list[str] = []
        self.spf_counts: set[int] = set()
        # Returns an answer in place of the provider's, or None.
        self.intercept = lambda request: None
        self.deploy()

        shutil.rmtree("data", ignore_errors=True)
        shutil.copytree("fresh", "data")
        section = settings or {"kind": api.kind, "secret": f"file:{write('secret', api.secret)}"}
        for name in [name for name in os.environ if name.startswith("ANGARIUM__DNS_PROVIDERS")]:
            del os.environ[name]
        for name, value in ({"zones": ZONE} | section).items():
            os.environ[f"ANGARIUM__DNS_PROVIDERS__MAIN__{name.upper()}"] = value

    def answer(self, request: Request) -> tuple:
        with self.lock:
            self.requests.append(request)
            assert request.headers["Host"] == self.api.host and self.api.is_authorised(request)
            status, *rest = self.intercept(request) or self.api.answer(request)
            if request.method != "GET" or "actions" in request.path:
                self.deploy()
            return status, *rest

    def deploy(self) -> None:
        served = self.api.served()
        self.spf_counts.add(len({it.value for it in served if not it.label and "v=spf1" in it.value}))
        if self.lag:
            self.timers.append(threading.Timer(self.lag, self.load, [served + self.hidden]))
            self.timers[-1].start()
        else:
            self.load(served + self.hidden)

    def load(self, records: list[Record]) -> None:
        origin = dns.name.from_text(ZONE)
        wanted = {(f"{it.name}.", it.ttl, dns.rdata.from_text("IN", it.kind, it.value, origin, relativize=False)) for it in records}
        with self.lock:
            update = dns.update.UpdateMessage(origin)
            for name, _, data in self.loaded - wanted:
                update.delete(name, data)
            for name, ttl, data in wanted:
                update.add(name, ttl, data)
            assert dns.query.tcp(update, ADDRESS, 60).rcode() == 0
            self.loaded = wanted

    def writes(self) -> list[Request]:
        return [request for request in self.requests if request.method != "GET"]

    def angarium(self, command: str, status: int = 0) -> str:
        done = subprocess.run([PROGRAM, *command.split(), "--data", "data"], input="", capture_output=True, text=True, timeout=600)
        assert not self.faults, self.faults
        assert done.returncode == status, f"{self.api.kind}: {command}: {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout if "--json" in command else done.stdout + done.stderr

    def publish(self, options: str = "") -> dict:
        return json.loads(self.angarium(f"domain publish {ZONE} --address {ADDRESS} --json {options}"))

    def refusal(self, options: str = "") -> str:
        """All that a failed run prints, without JSON's escapes."""
        return " ".join(self.angarium(f"domain publish {ZONE} --address {ADDRESS} {options}", 1).split())


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def do_GET(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        path = [urllib.parse.unquote(segment) for segment in url.path.split("/")[1:]]
        request = Request(self.command, f"https://{self.headers['Host']}{self.path}", path, query, self.headers, body)
        try:
            status, content, *fields = self.server.hosting.answer(request)
        except Exception:
            self.server.hosting.faults.append(f"{self.command} {self.path} {body}: {traceback.format_exc()}")
            status, content, fields = 400, b"", []

        content = content if isinstance(content, bytes) else json.dumps(content).encode()
        self.send_response(status)
        for field in *fields, ("Content-Length", len(content)):
            self.send_header(*field)
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

    def log_message(self, *_) -> None:
        pass


def answer(name: str, kind: str):
    return dns.query.tcp(dns.message.make_query(name, kind), ADDRESS, 60).answer


def published(name: str, kind: str) -> list[str]:
    found = [data for records in answer(name, kind) for data in records]
    return sorted(b"".join(data.strings).decode() if kind == "TXT" else data.to_text() for data in found)


def used_zone(spf: Record | None = None, spell=quoted) -> list[Record]:
    """A domain whose mail and host name are still with another server. The zone's wildcards answer for all names that are missing."""
    return [
        Record("", "MX", "5 mx1.old.example."),
        Record("", "MX", "20 mx2.old.example."),
        spf or Record("", "TXT", spell(OLD_SPF)),
        Record("", "TXT", spell(PROOF)),
        Record("_dmarc", "TXT", spell(DMARC)),
        Record("mail", "A", "192.0.2.1"),
        Record("mail", "AAAA", "2001:DB8:0::1"),
        Record("autodiscover", "CNAME", f"{ZONE}."),
        Record("_imaps._tcp", "SRV", "0 1 993 mx1.old.example."),
        Record("*", "A", "192.0.2.2"),
        Record("*", "TXT", spell("v=spf1 -all")),
    ]


def take_over(hosting: Hosting, api: Api) -> None:
    hosting.begin(api)
    plan = hosting.publish("--mx --dry-run")
    assert not hosting.writes()
    done = hosting.publish("--mx")
    assert done["changes"] == plan["changes"] and done["kept"] == done["not_checked"] == [], done

    assert published(ZONE, "TXT") == [PROOF, NEW_SPF] and published(f"_dmarc.{ZONE}", "TXT") == [DMARC]
    assert published(ZONE, "MX") == [f"10 {HOST}."] and published(f"autodiscover.{ZONE}", "CNAME") == [f"{HOST}."]
    assert published(HOST, "A") == [ADDRESS] and not published(HOST, "AAAA")
    assert published(f"_imaps._tcp.{ZONE}", "SRV")[0].endswith(f" {HOST}.")
    keys = [line.split(" ", 3)[1::2] for line in done["changes"] if "._domainkey." in line]
    assert max(len(value) for _, value in keys) > 255 and all(published(name, "TXT") == [value] for name, value in keys)

    if api.kind != "godaddy":
        assert hosting.spf_counts == {1} and {answer(ZONE, kind)[0].ttl for kind in ("TXT", "MX")} == {7200}
    hosting.requests.clear()
    assert hosting.publish()["changes"] == [] and not hosting.writes()


def cloudflare_with_plain_texts_a_proxy_and_a_flattened_alias(hosting: Hosting) -> None:
    api = Cloudflare(*used_zone(Record("", "TXT", OLD_SPF, comment="ours")), Record("", "CNAME", "site.example."))
    for record in api.records:
        record.proxied = record.kind in ("A", "AAAA")
    take_over(hosting, api)
    assert [it.value for it in api.records if it.comment] == [quoted(NEW_SPF)]

    hosting.begin(Cloudflare(Record("mail", "A", ADDRESS, proxied=True), Record("", "MX", "5 mx1.old.example.")))
    assert "DNS only" in hosting.refusal("--mx") and not hosting.writes()


def route53_with_aliases_routing_and_two_pages(hosting: Hosting) -> None:
    many = [Record(f"host{number}", "A", "192.0.2.3") for number in range(300)]
    api = Route53(*used_zone(Record("", "TXT", '"v=spf1 include:old.example" " ~all"')), *many)
    alias = {"AliasTarget": {"HostedZoneId": "Z2", "DNSName": "cdn.example.", "EvaluateTargetHealth": False}}
    api.create({"Name": f"www.{ZONE}.", "Type": "A", **alias}, {"Name": f"{ZONE}.", "Type": "A", **alias})
    take_over(hosting, api)
    assert api.listed(api.private) == []

    weighted = {"SetIdentifier": "one", "Weight": 1, "TTL": 60, "ResourceRecords": [{"Value": quoted(OLD_SPF)}]}
    api = Route53(Record("", "MX", f"10 {HOST}."))
    api.create({"Name": f"{ZONE}.", "Type": "TXT", **weighted})
    hosting.begin(api)
    refusal = hosting.refusal()
    assert "routing policy" in refusal and f'add "{NEW_SPF}"' in refusal and not hosting.writes(), refusal


def ovh_with_its_own_types(hosting: Hosting) -> None:
    records = used_zone(Record("", "SPF", quoted(OLD_SPF)))
    records[4] = Record("_dmarc", "DMARC", DMARC.replace("reject", "quarantine"))
    hosting.begin(Ovh(*records))
    hosting.publish("--mx")
    hosting.angarium(f"domain enforce {ZONE} --only dmarc --force")
    hosting.publish()
    assert published(f"_dmarc.{ZONE}", "TXT") == [DMARC] and published(ZONE, "TXT") == [PROOF, NEW_SPF]
    take_over(hosting, Ovh(*used_zone()))


def hetzner_with_actions_and_relative_names(hosting: Hosting) -> None:
    records = used_zone(Record("", "TXT", quoted(OLD_SPF), comment="ours"))
    records[7].value = "@"
    api = Hetzner(*records)
    take_over(hosting, api)
    assert [it.value for it in api.records if it.comment] == [quoted(NEW_SPF)]

    hosting.begin(Hetzner(Record("", "MX", "10 mail"), Record("mail", "A", ADDRESS), Record("", "TXT", quoted(OLD_SPF))))
    hosting.api.fails = True
    refusal = hosting.refusal()
    assert "action_failed" in refusal and "By hand" in refusal and " MX" not in refusal, refusal
    assert len(hosting.writes()) == 1 and published(ZONE, "TXT") == [OLD_SPF]


def digitalocean_desec_and_a_provider_of_the_library(hosting: Hosting) -> None:
    take_over(hosting, DigitalOcean(*used_zone(spell=str)))
    take_over(hosting, Desec(*used_zone()))

    # dns-update does not recognise this spelling of the IPv6 address, deletes nothing, and reports a success.
    records = used_zone()
    hosting.begin(GoDaddy(*records))
    assert 'still has "2001:db8::1"' in hosting.refusal("--mx") and len(published(ZONE, "MX")) == 2
    records[6].value = "2001:db8::1"
    take_over(hosting, GoDaddy(*records))


def a_record_that_the_api_hides_stops_everything(hosting: Hosting) -> None:
    spf = Record("", "TXT", quoted(OLD_SPF))
    for provider in PROVIDERS:
        hosting.begin(provider(Record("www", "A", "192.0.2.2")), (spf,))
        refusal = hosting.refusal()
        assert OLD_SPF in refusal and "does not show it" in refusal and not hosting.writes(), refusal

    write("records", "")
    hosting.begin(Api(), (Record("", "MX", "5 mx1.old.example."),), kind="command", command=os.path.abspath("provider"))
    assert "5 mx1.old.example." in hosting.refusal() and not pathlib.Path("records").read_text()


def a_failed_deletion_takes_the_addition_back(hosting: Hosting) -> None:
    steps = f'By hand, at {ZONE} TXT: delete "{OLD_SPF}", add "{NEW_SPF}"'
    spf = Record("", "TXT", quoted(OLD_SPF))
    hosting.begin(Ovh(spf))

    # The key may not rewrite records, and the old SPF record cannot be deleted.
    hosting.intercept = lambda it: (403, {"message": "not granted"}) if it.method != "GET" and it.path[-1] == str(spf.id) else None
    zones = []
    for _ in range(2):
        refusal = hosting.refusal()
        assert "taken back" in refusal and steps in refusal, refusal
        assert published(ZONE, "TXT") == [OLD_SPF] and not published(f"_dmarc.{ZONE}", "TXT")
        zones.append(list(hosting.api.records))
    assert zones[0] == zones[1]

    hosting.intercept = lambda it: (403, {"message": "not granted"}) if it.method == "PUT" else None
    hosting.publish()
    assert published(ZONE, "TXT") == [NEW_SPF]

    records = write("records", f"{ZONE} TXT {OLD_SPF}\n")
    write("stuck", OLD_SPF)
    hosting.begin(Api(), kind="command", command=os.path.abspath("provider"))
    assert steps in hosting.refusal() and NEW_SPF not in records.read_text() and OLD_SPF in records.read_text()


def a_deletion_that_only_the_api_shows_is_taken_back(hosting: Hosting) -> None:
    spf = quoted(OLD_SPF)
    hosting.begin(Desec(Record("", "TXT", spf)), (Record("", "TXT", spf),))
    refusal = hosting.refusal()
    assert "beside the new record" in refusal and "taken back" in refusal and published(ZONE, "TXT") == [OLD_SPF], refusal


def with_late_reads(hosting: Hosting, seconds: int) -> None:
    """After the first change of the SPF record, the API shows the previous TXT records for `seconds`."""
    hosting.begin(GoDaddy(Record("", "TXT", OLD_SPF), Record("mail", "A", ADDRESS), Record("", "MX", f"10 {HOST}.")))
    stale, changes = GoDaddy(*copy.deepcopy(hosting.api.records)), []

    def answer_late(request: Request):
        if request.path[-2:] != ["TXT", "@"]:
            return None
        if request.method != "GET":
            changes.append(time.monotonic())
            return None
        return stale.answer(request) if changes and time.monotonic() < changes[0] + seconds else None

    hosting.intercept = answer_late


def an_api_that_is_behind_leaves_one_spf_record(hosting: Hosting) -> None:
    with_late_reads(hosting, 10)
    hosting.publish()
    assert published(ZONE, "TXT") == [NEW_SPF]

    # The change fails, and only the name servers show that the change was made.
    with_late_reads(hosting, 10)
    answer_late = hosting.intercept

    def fail_after_adding(request: Request):
        late = answer_late(request)
        if request.method == "PUT" and NEW_SPF.encode() in request.body:
            hosting.api.answer(request)
            return 500, {"message": "internal error"}
        return late

    hosting.intercept = fail_after_adding
    refusal = hosting.refusal()
    assert "now answer as before" in refusal and published(ZONE, "TXT") == [OLD_SPF], refusal


def a_failed_replacement_that_is_made_late_is_taken_back(hosting: Hosting) -> None:
    hosting.begin(GoDaddy(Record("", "TXT", OLD_SPF), Record("mail", "A", ADDRESS), Record("", "MX", f"10 {HOST}.")))
    delayed: list[threading.Timer] = []

    def make(request: Request) -> None:
        with hosting.lock:
            hosting.api.answer(request)
            hosting.deploy()

    def time_out_and_add_later(request: Request):
        if request.method == "GET" or NEW_SPF.encode() not in request.body:
            if delayed and delayed[0].ident is None:
                # The server has found no change in the API. The delay begins here, so that a slow server misses the change, too.
                delayed[0].start()
            return None
        if delayed:
            return None
        delayed.append(threading.Timer(3, make, [request]))
        return 504, b""

    hosting.intercept = time_out_and_add_later
    refusal = hosting.refusal()
    delayed[0].join()
    assert "The API shows no change" in refusal and "now answer as before" in refusal, refusal
    assert 2 in hosting.spf_counts and published(ZONE, "TXT") == [OLD_SPF], refusal


def late_name_servers_are_awaited_and_absent_ones_are_named(hosting: Hosting) -> None:
    hosting.begin(Desec(Record("mail", "A", "192.0.2.1")))
    hosting.lag = 3
    hosting.publish()
    assert published(HOST, "A") == [ADDRESS]
    hosting.angarium(f"domain publish {ZONE} --address 127.0.0.2")
    assert published(HOST, "A") == ["127.0.0.2"]

    hosting.begin(Desec(Record("mail", "A", ADDRESS)))
    hosting.api.served = list
    [remark] = hosting.publish()["not_checked"]
    assert f"{ZONE} MX" in remark and "not all name servers have them yet" in remark, remark

    hosting.begin(Desec())
    with changed_name_server("nowhere.example."):
        [remark] = hosting.publish()["not_checked"]
    assert "none of its name servers answers" in remark and published(ZONE, "MX"), remark


@contextlib.contextmanager
def changed_name_server(host: str):
    def replace(old: str, new: str) -> None:
        run("nsupdate -v", f"server {ADDRESS}\nzone {ZONE}\nadd {ZONE} 300 NS {new}\ndelete {ZONE} NS {old}\nsend\n")

    replace("ns.", host)
    try:
        yield
    finally:
        replace(host, "ns.")


def damage_of_earlier_runs_is_mended_or_named(hosting: Hosting) -> None:
    api = Ovh()
    hosting.begin(api)
    hosting.publish()
    clean = sorted((it.label, it.value) for it in api.records if it.label not in ("", "_dmarc"))

    # Version 1.1.0 saw no text at OVH, and added its TXT records again at each attempt.
    api.records += [Record(it.label, it.kind, it.value) for it in api.records * 2 if it.kind == "TXT"]
    api.records += [Record("", "SPF", OLD_SPF), Record("_dmarc", "DMARC", DMARC)]
    api.refresh()
    hosting.deploy()
    hosting.publish()
    assert published(ZONE, "TXT") == [NEW_SPF] and published(f"_dmarc.{ZONE}", "TXT") == [DMARC]
    assert sorted((it.label, it.value) for it in api.records if it.label not in ("", "_dmarc")) == clean

    # A kill came between a change and the refresh of the zone.
    api.deployed.records = [it for it in api.deployed.records if it.kind != "MX"]
    hosting.deploy()
    assert hosting.publish()["changes"] == [] and published(ZONE, "MX")

    hosting.hidden.append(Record("_dmarc", "TXT", quoted("v=DMARC1; p=quarantine")))
    api.records.append(Record("", "TXT", quoted("v=spf1 mx -all")))
    api.refresh()
    hosting.deploy()
    refusal = hosting.refusal()
    assert "v=spf1 mx -all" in refusal and "merge them" in refusal and "p=quarantine" in refusal, refusal

    hosting.begin(Cloudflare(Record("", "TXT", OLD_SPF), Record("", "TXT", quoted(NEW_SPF))))
    hosting.publish()
    assert published(ZONE, "TXT") == [NEW_SPF]


def request_limits_are_kept(hosting: Hosting) -> None:
    hosting.begin(Desec())
    hosting.api.page_size = 500
    times = []

    def throttle_once(request: Request):
        times.append(time.monotonic())
        return (429, {"detail": "throttled"}, ("Retry-After", "2")) if len(times) == 1 else None

    hosting.intercept = throttle_once
    hosting.publish()
    assert times[1] - times[0] >= 2 and len(hosting.requests) < 60, len(hosting.requests)
    hosting.requests.clear()
    hosting.publish()
    assert len(hosting.requests) == 1

    hosting.intercept = lambda request: (429, {"detail": "throttled"}, ("Retry-After", "3600"))
    assert "try again in 3600 seconds" in hosting.refusal()
    hosting.requests.clear()
    server = Server(PROGRAM, os.getcwd(), [], "dns_providers.main.interval=1s")
    try:
        until("the limit is in the log", lambda: "request limit" in server.log_path.read_text())
        # Several rounds, in which nothing may be asked.
        time.sleep(6)
        assert len(hosting.requests) == 1
    finally:
        server.end()


class Tunnel(http.server.BaseHTTPRequestHandler):
    """An HTTP proxy that leads to the imitated APIs, and notes the hosts that it is asked for."""

    def do_CONNECT(self) -> None:
        self.server.targets.add(self.path)
        with socket.create_connection((ADDRESS, 443)) as api, contextlib.suppress(ConnectionError):
            self.send_response(200)
            self.end_headers()
            other_end = {api: self.connection, self.connection: api}
            while True:
                source = select.select(list(other_end), [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                other_end[source].sendall(data)

    def log_message(self, *_) -> None:
        pass


def the_proxy_of_the_environment_is_used(hosting: Hosting) -> None:
    with http.server.ThreadingHTTPServer((ADDRESS, 0), Tunnel) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        for provider in PROVIDERS:
            for exempt, expected in ("other.example", {f"{provider.host}:443"}), (provider.host, set()):
                proxy.targets = set()
                hosting.begin(provider(Record("www", "A", "192.0.2.2")))
                with unittest.mock.patch.dict(os.environ, HTTPS_PROXY=f"http://{ADDRESS}:{proxy.server_port}", NO_PROXY=exempt):
                    hosting.publish("--dry-run")
                assert hosting.requests and proxy.targets == expected, (provider.kind, exempt, proxy.targets)
        proxy.shutdown()


CHECKS = [
    cloudflare_with_plain_texts_a_proxy_and_a_flattened_alias,
    route53_with_aliases_routing_and_two_pages,
    ovh_with_its_own_types,
    hetzner_with_actions_and_relative_names,
    digitalocean_desec_and_a_provider_of_the_library,
    a_record_that_the_api_hides_stops_everything,
    a_failed_deletion_takes_the_addition_back,
    a_deletion_that_only_the_api_shows_is_taken_back,
    an_api_that_is_behind_leaves_one_spf_record,
    a_failed_replacement_that_is_made_late_is_taken_back,
    late_name_servers_are_awaited_and_absent_ones_are_named,
    damage_of_earlier_runs_is_mended_or_named,
    request_limits_are_kept,
    the_proxy_of_the_environment_is_used,
]


def start_name_server(stack: contextlib.ExitStack) -> None:
    """Starts BIND with the root zone, so that BIND also stands in for the resolver."""
    head = "$TTL 300\n@ SOA ns. admin. 1 300 300 300 300\n@ NS ns.\n"
    write("root.zone", f"{head}ns. A {ADDRESS}\n{ZONE}. NS ns.\n")
    write("hosted.zone", head)
    options = f'directory "{os.getcwd()}"; listen-on {{ {ADDRESS}; }}; listen-on-v6 {{ none; }}; allow-update {{ any; }};'
    options += " recursion no; notify no; dnssec-validation no; pid-file none; session-keyfile none; check-names primary ignore;"
    zones = f'zone "." {{ type primary; file "root.zone"; }};\nzone "{ZONE}" {{ type primary; file "hosted.zone"; check-mx ignore; }};\n'
    settings = write("named.conf", f"options {{ {options} check-integrity no; }};\ncontrols {{ }};\n{zones}")
    stack.enter_context(daemon(f"named -g -n 1 -c {settings}", ADDRESS, 53))
    until("the zone is loaded", lambda: answer(ZONE, "SOA"))


def start_apis(hosting: Hosting) -> None:
    hosts = [provider.host for provider in PROVIDERS]
    run(f"mount --bind {write('hosts', ' '.join([ADDRESS, 'localhost', *hosts]))} /etc/hosts")
    run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -subj /CN=authority")
    certify("api", *(f"DNS:{host}" for host in hosts))
    os.environ["SSL_CERT_FILE"] = os.path.abspath("ca.pem")

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("api.pem", "api.key")
    listener = http.server.ThreadingHTTPServer((ADDRESS, 443), Handler)
    listener.socket, listener.hosting = context.wrap_socket(listener.socket, server_side=True), hosting
    # The server closes its connections without a word.
    listener.handle_error = lambda *_: None
    threading.Thread(target=listener.serve_forever, daemon=True).start()

    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    moto = ThreadedMotoServer(ADDRESS, 0, verbose=False)
    moto.start()
    Route53.moto = (ADDRESS, moto.get_host_and_port()[1])


def main() -> int:
    if "ANGARIUM_TEST_INSIDE" not in os.environ:
        os.environ["ANGARIUM_TEST_INSIDE"] = "1"
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv])

    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        os.chdir(directory)
        run("ip link set lo up")
        settings = {"SERVER__HOSTNAME": HOST, "OUTBOUND__DNS": f"{ADDRESS}:53", "OUTBOUND__ALLOW_PRIVATE": "true"}
        # Only a public listener gets its SRV and CNAME records. These listeners are never opened.
        settings |= {"LISTENERS__IMAPS__BIND": "192.0.2.10:993", "WEB__URL": f"https://{HOST}"}
        os.environ.update({f"ANGARIUM__{name}": value for name, value in settings.items()}, no_proxy="*", NO_PROXY="*")

        hosting = Hosting()
        start_name_server(stack)
        start_apis(hosting)
        write("provider", SCRIPT).chmod(0o755)
        run(f"{PROGRAM} domain add {ZONE} --data fresh")
        return run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], hosting)


if __name__ == "__main__":
    sys.exit(main())
