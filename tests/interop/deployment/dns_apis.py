"""The APIs of hosted DNS providers, for hosted_dns.py: moto for Route 53, and imitations of the others.

Each keeps a value in the spelling that it was given, has short pages, and refuses what its provider is known to refuse.
"""

import dataclasses
import hashlib
import itertools
import json
import time

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from lib.web_client import send_request

ZONE = "example.org"
TOKEN = "test-token"
HOST_TYPES = "MX", "SRV", "CNAME"
NOW = "2026-01-01T00:00:00Z"
IDS = itertools.count(1)


@dataclasses.dataclass
class Record:
    """`label` is empty for the zone itself. Host names in `value` end with a dot, unless the provider has relative ones."""

    label: str
    kind: str
    value: str
    ttl: int = 7200
    comment: str | None = None
    proxied: bool = False
    id: int = dataclasses.field(default_factory=lambda: next(IDS))

    @property
    def name(self) -> str:
        return f"{self.label}.{ZONE}".lstrip(".")


@dataclasses.dataclass
class Request:
    method: str
    url: str
    path: list[str]
    query: dict[str, str]
    headers: object
    body: bytes

    @property
    def json(self):
        assert self.headers["Content-Type"] == "application/json"
        return json.loads(self.body)


def label_of(name: str) -> str:
    return name.rstrip(".").removesuffix(ZONE).strip(".@")


def quoted(text: str) -> str:
    strings = (text[start : start + 255] for start in range(0, len(text), 255))
    return " ".join('"' + string.replace("\\", "\\\\").replace('"', '\\"') + '"' for string in strings)


class Api:
    kind = host = ""
    secret, authorization = TOKEN, f"Bearer {TOKEN}"
    page_size = 5

    def __init__(self, *records: Record) -> None:
        self.records = list(records)

    def is_authorised(self, request: Request) -> bool:
        return request.headers["Authorization"] == self.authorization

    def answer(self, request: Request) -> tuple:
        """The status, the body, and further header fields."""
        raise NotImplementedError

    def served(self) -> list[Record]:
        """What the name servers get, in the syntax of a zone file."""
        return [dataclasses.replace(it, value=quoted(it.value)) if it.kind == "TXT" and it.value[0] != '"' else it for it in self.records]

    def by_id(self, text: str) -> Record:
        return next(record for record in self.records if record.id == int(text))

    def page(self, items: list, number: int) -> tuple[list, int]:
        """The items of one page, and the number of pages."""
        return items[(number - 1) * self.page_size :][: self.page_size], max(1, -(-len(items) // self.page_size))

    def sets(self, label: str | None = None, kind: str | None = None) -> list[list[Record]]:
        found: dict[tuple, list[Record]] = {}
        for record in self.records:
            if label in (None, record.label) and kind in (None, record.kind):
                found.setdefault((record.label, record.kind), []).append(record)
        return list(found.values())

    def replace_set(self, label: str, kind: str, records: list[Record]) -> None:
        self.records = [it for it in self.records if (it.label, it.kind) != (label, kind)] + records


def assert_zone_file_syntax(kind: str, value: str) -> None:
    if kind == "TXT":
        assert value[0] == value[-1] == '"', value


class Cloudflare(Api):
    kind, host = "cloudflare", "api.cloudflare.com"
    PROXY = {"A": "192.0.2.200", "AAAA": "2001:db8::200"}

    def answer(self, request):
        match request.method, request.path[2:]:
            case "GET", ["zones"]:
                zones = [{"id": "0" * 32, "name": ZONE, "status": "moved"}, {"id": "1" * 32, "name": ZONE, "status": "active"}]
                return self.result(zones if request.query["name"] == ZONE else [])
            case _, ["zones", zone, *_] if zone != "1" * 32:
                return 403, {"success": False, "errors": [{"code": 10000, "message": "Authentication error"}]}
            case "GET", ["zones", _, "dns_records"]:
                found = [it for it in self.records if request.query.get("name", it.name) == it.name]
                records, pages = self.page(found, int(request.query["page"]))
                return self.result([self.shown(it) for it in records], result_info={"total_pages": pages, "total_count": len(found)})
            case "POST", ["zones", _, "dns_records"]:
                self.records.append(Record(label_of(request.json["name"]), request.json["type"], ""))
                return self.store(self.records[-1], request.json)
            case "PATCH", ["zones", _, "dns_records", record]:
                return self.store(self.by_id(record), request.json)
            case "DELETE", ["zones", _, "dns_records", record]:
                self.records.remove(self.by_id(record))
                return self.result({"id": record})

    def result(self, result, **more):
        return 200, {"success": True, "errors": [], "messages": [], "result": result, **more}

    def store(self, record, body):
        if record.kind == "SRV":
            record.value = "{priority} {weight} {port} {target}.".format(**body["data"])
        elif record.kind == "MX":
            record.value = "{priority} {content}.".format(**body)
        else:
            record.value = body["content"] + "." * (record.kind == "CNAME")
        assert_zone_file_syntax(record.kind, record.value)
        record.ttl, record.proxied = body["ttl"], body.get("proxied", record.proxied)
        return self.result(self.shown(record))

    def shown(self, record):
        value = record.value.removesuffix(".") if record.kind in HOST_TYPES else record.value
        shown = {"id": f"{record.id:032}", "name": record.name, "type": record.kind, "content": value, "ttl": record.ttl}
        shown |= {"proxied": record.proxied, "proxiable": record.kind in ("A", "AAAA", "CNAME"), "created_on": NOW, "modified_on": NOW}
        if record.kind in ("MX", "SRV"):
            priority, shown["content"] = value.split(" ", 1)
            shown["priority"] = int(priority)
        if record.kind == "SRV":
            *numbers, target = value.split()
            shown["data"] = dict(zip(("priority", "weight", "port"), map(int, numbers), strict=True)) | {"target": target}
        return shown

    def served(self):
        served = []
        for record in super().served():
            if record.proxied or (record.label, record.kind) == ("", "CNAME"):
                served += [Record(record.label, kind, address) for kind, address in self.PROXY.items()]
            else:
                served.append(record)
        return served


class DigitalOcean(Api):
    kind, host = "digitalocean", "api.digitalocean.com"

    def answer(self, request):
        assert request.path[:4] == ["v2", "domains", ZONE, "records"]
        match request.method, request.path[4:]:
            case "GET", []:
                query, number = request.query, int(request.query["page"])
                found = [it for it in self.records if (it.name, it.kind) == (query.get("name", it.name), query.get("type", it.kind))]
                records, pages = self.page(found, number)
                links = {"pages": {"next": f"https://{self.host}/v2/domains/{ZONE}/records?page={number + 1}"}} if number < pages else {}
                return 200, {"domain_records": [self.shown(it) for it in records], "links": links, "meta": {"total": len(found)}}
            case "POST", []:
                self.records.append(Record(request.json["name"].strip("@"), request.json["type"], ""))
                return 201, self.store(self.records[-1], request.json)
            case "PUT", [record]:
                return 200, self.store(self.by_id(record), request.json)
            case "DELETE", [record]:
                self.records.remove(self.by_id(record))
                return 204, b""

    def store(self, record, body):
        assert record.kind not in HOST_TYPES or body["data"].endswith("."), "Data needs to end with a dot (.)"
        numbers = [str(body[it]) for it in ("priority", "weight", "port") if body.get(it) is not None]
        record.value, record.ttl = " ".join([*numbers, body["data"]]), body["ttl"]
        return {"domain_record": self.shown(record)}

    def shown(self, record):
        shown = {"id": record.id, "type": record.kind, "name": record.label or "@", "data": record.value, "ttl": record.ttl}
        shown |= dict.fromkeys(("priority", "weight", "port", "flags", "tag"))
        if record.kind in HOST_TYPES:
            *numbers, host = record.value.split()
            shown["data"] = "@" if host == f"{ZONE}." else host.removesuffix(".")
            shown |= dict(zip(("priority", "weight", "port"), map(int, numbers), strict=False))
        return shown


class Desec(Api):
    kind, host = "desec", "desec.io"
    authorization = f"Token {TOKEN}"

    def answer(self, request):
        if request.path != ["api", "v1", "domains", ZONE, "rrsets", ""]:
            return 404, {"detail": "Not found."}

        if request.method == "GET":
            number = int(request.query["cursor"].removesuffix("==") or 1)
            sets, pages = self.page(self.sets(request.query.get("subname"), request.query.get("type")), number)
            url = f"https://{self.host}/api/v1/domains/{ZONE}/rrsets/?cursor="
            links = [f'<{url}>; rel="first"'] + [f'<{url}{number + 1}%3D%3D>; rel="next"'] * (number < pages)
            return 200, [self.shown(it) for it in sets], ("Link", ", ".join(links))

        assert request.method == "PATCH"
        [body] = request.json
        assert body["ttl"] >= 3600 and "@" not in body["subname"]
        for value in body["records"]:
            assert_zone_file_syntax(body["type"], value)
        records = [Record(body["subname"], body["type"], value, body["ttl"]) for value in body["records"]]
        self.replace_set(body["subname"], body["type"], records)
        return 200, [self.shown(records)] if records else []

    def shown(self, records):
        first = records[0]
        shown = {"created": NOW, "touched": NOW, "domain": ZONE, "subname": first.label, "name": f"{first.name}."}
        return shown | {"type": first.kind, "ttl": first.ttl, "records": [it.value for it in records]}


class Hetzner(Api):
    """A change has its effect only when its action has been asked for, or fails then."""

    kind, host = "hetzner", "api.hetzner.cloud"
    fails = False

    def answer(self, request):
        match request.method, request.path[1:]:
            case "GET", ["zones", "actions", _]:
                if self.fails:
                    return 200, self.action("error", {"code": "action_failed", "message": "Action failed"})
                self.replace_set(*self.pending)
                return 200, self.action("success")
            case "GET", ["zones", "example.org", "rrsets"]:
                name, number = request.query.get("name"), int(request.query["page"])
                sets, pages = self.page(self.sets(name and name.strip("@"), request.query.get("type")), number)
                pagination = {"page": number, "per_page": self.page_size, "last_page": pages, "total_entries": None}
                pagination |= {"previous_page": number - 1 or None, "next_page": number + 1 if number < pages else None}
                return 200, {"rrsets": [self.shown(it) for it in sets], "meta": {"pagination": pagination}}
            case "POST", ["zones", "example.org", "rrsets"]:
                body = request.json
                assert not self.sets(body["name"].strip("@"), body["type"])
                return 201, self.begin(body["name"], body["type"], body["records"], body["ttl"]) | {"rrset": self.shown(self.pending[2])}
            case "POST", ["zones", "example.org", "rrsets", name, kind, "actions", "set_records"]:
                [[first, *_]] = self.sets(name.strip("@"), kind)
                assert request.json["records"]
                return 201, self.begin(name, kind, request.json["records"], first.ttl)
            case "DELETE", ["zones", "example.org", "rrsets", name, kind]:
                return 201, self.begin(name, kind, [], 0)

    def begin(self, name, kind, records, ttl):
        for record in records:
            assert_zone_file_syntax(kind, record["value"])
        label = name.strip("@")
        self.pending = label, kind, [Record(label, kind, it["value"], ttl, it.get("comment")) for it in records]
        return self.action("running")

    def action(self, status, error=None):
        action = {"id": 1, "command": "set_rrset_records", "status": status, "error": error, "resources": [{"id": 1, "type": "zone"}]}
        return {"action": action | {"progress": 50, "started": NOW, "finished": None if status == "running" else NOW}}

    def shown(self, records):
        name, kind = records[0].label or "@", records[0].kind
        shown = {"id": f"{name}/{kind}", "name": name, "type": kind, "ttl": records[0].ttl, "labels": {}, "zone": 1}
        return shown | {"protection": {"change": False}, "records": [{"value": it.value, "comment": it.comment or ""} for it in records]}


class Ovh(Api):
    """It quotes a TXT record, has types of its own, matches names loosely, and serves a change only after a refresh."""

    kind, host = "ovh", "eu.api.ovh.com"
    secret = "ovh-eu test-application test-secret test-consumer"

    def __init__(self, *records):
        super().__init__(*records)
        self.refresh()

    def is_authorised(self, request):
        stamp = request.headers["X-Ovh-Timestamp"]
        signed = "+".join(["test-secret", "test-consumer", request.method, request.url, request.body.decode(), stamp])
        keys = [request.headers[f"X-Ovh-{name}"] for name in ("Application", "Consumer", "Signature")]
        is_recent = abs(int(stamp) - time.time()) < 300
        return is_recent and keys == ["test-application", "test-consumer", "$1$" + hashlib.sha1(signed.encode()).hexdigest()]

    def answer(self, request):
        assert request.path[:4] == ["1.0", "domain", "zone", ZONE]
        match request.method, request.path[4:]:
            case "GET", ["record"]:
                query = request.query
                return 200, [it.id for it in self.records if it.kind == query["fieldType"] and query["subDomain"] in ("", it.label)]
            case "GET", ["record", record]:
                return 200, self.shown(self.by_id(record))
            case "POST", ["record"]:
                self.records.append(Record(request.json["subDomain"], request.json["fieldType"], ""))
                self.store(self.records[-1], request.json)
                return 200, self.shown(self.records[-1])
            case "PUT", ["record", record]:
                self.store(self.by_id(record), request.json)
            case "DELETE", ["record", record]:
                self.records.remove(self.by_id(record))
            case "POST", ["refresh"]:
                self.refresh()
        return 200, None

    def store(self, record, body):
        has_quotes = body["target"].startswith('"')
        assert not (has_quotes and record.kind in ("DKIM", "DMARC")), "Invalid subfield"
        record.value = quoted(body["target"]) if record.kind == "TXT" and not has_quotes else body["target"]
        record.ttl = body["ttl"]

    def shown(self, record):
        shown = {"id": record.id, "zone": ZONE, "subDomain": record.label}
        return shown | {"fieldType": record.kind, "target": record.value, "ttl": record.ttl}

    def refresh(self):
        texts = "SPF", "DKIM", "DMARC"
        self.deployed = Api(*(dataclasses.replace(it, kind="TXT" if it.kind in texts else it.kind) for it in self.records))

    def served(self):
        return self.deployed.served()


class GoDaddy(Api):
    """One of the providers that the server reaches through the library dns-update."""

    kind, host = "godaddy", "api.godaddy.com"
    secret, authorization = "test-key test-secret", "sso-key test-key:test-secret"

    def answer(self, request):
        *_, kind, name = request.path
        label, numbers = name.strip("@"), ("priority", "weight", "port")
        if request.method == "GET":
            shown = []
            for record in itertools.chain(*self.sets(label, kind)):
                *values, data = record.value.removesuffix(".").split() if kind in HOST_TYPES else [record.value]
                shown.append({"data": data, "ttl": record.ttl} | dict(zip(numbers, map(int, values), strict=False)))
            return 200, shown

        records = []
        for body in request.json if request.method == "PUT" else []:
            data = body["data"].removesuffix(".") + "." if kind in HOST_TYPES else body["data"]
            records.append(Record(label, kind, " ".join([*(str(body[it]) for it in numbers if it in body), data]), body["ttl"]))
        self.replace_set(label, kind, records)
        return 200, {}


class Route53(Api):
    """Passes the requests on to moto. The account also has a private zone of the same name."""

    kind, host = "route53", "route53.amazonaws.com"
    secret = "test-key test-secret"
    # The host and the port of moto. hosted_dns.py sets them when moto has started.
    moto = ("", 0)

    def __init__(self, *records):
        super().__init__(*records)
        keys = {"aws_access_key_id": "test-key", "aws_secret_access_key": "test-secret"}
        host, port = self.moto
        self.client = boto3.client("route53", endpoint_url=f"http://{host}:{port}", region_name="us-east-1", **keys)
        reset = send_request(self.moto, "POST", "/moto-api/reset", None, {})
        assert reset.status == 200, reset.body

        private = {"HostedZoneConfig": {"PrivateZone": True}, "VPC": {"VPCRegion": "us-east-1", "VPCId": "vpc-1"}}
        self.private = self.client.create_hosted_zone(Name=ZONE, CallerReference="private", **private)["HostedZone"]["Id"]
        self.public = self.client.create_hosted_zone(Name=ZONE, CallerReference="public")["HostedZone"]["Id"]
        sets = []
        for found in self.sets():
            values = [{"Value": record.value} for record in found]
            sets.append({"Name": f"{found[0].name}.", "Type": found[0].kind, "TTL": found[0].ttl, "ResourceRecords": values})
        self.create(*sets)

    def create(self, *sets: dict) -> None:
        changes = [{"Action": "CREATE", "ResourceRecordSet": it} for it in sets]
        self.client.change_resource_record_sets(HostedZoneId=self.public, ChangeBatch={"Changes": changes})

    def listed(self, zone: str) -> list[dict]:
        pages = self.client.get_paginator("list_resource_record_sets").paginate(HostedZoneId=zone)
        return [it for page in pages for it in page["ResourceRecordSets"] if it["Type"] not in ("SOA", "NS")]

    def is_authorised(self, request):
        """moto checks no signature, so botocore computes it."""
        names = request.headers["Authorization"].split("SignedHeaders=")[1].split(",")[0].split(";")
        copy = AWSRequest(request.method, request.url, {name: request.headers[name] for name in names}, request.body)
        copy.context["timestamp"] = request.headers["x-amz-date"]
        signer = SigV4Auth(Credentials("test-key", "test-secret"), "route53", "us-east-1")
        signature = signer.signature(signer.string_to_sign(copy, signer.canonical_request(copy)), copy)
        return request.headers["Authorization"].endswith(f"Signature={signature}")

    def answer(self, request):
        path = request.url.removeprefix(f"https://{self.host}")
        headers = {name: value for name, value in request.headers.items() if name.lower() != "host"}
        answer = send_request(self.moto, request.method, path, request.body or None, headers)
        return answer.status, answer.body

    def served(self):
        served = []
        for found in self.listed(self.public):
            # An alias leads to some load balancer.
            values = [it["Value"] for it in found.get("ResourceRecords", [])] or ["192.0.2.200"]
            label = label_of(found["Name"]).replace("\\052", "*")
            served += [Record(label, found["Type"], value, found.get("TTL", 60)) for value in values]
        return served
