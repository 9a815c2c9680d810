"""Sets up Stalwart 0.16 with the configuration in peers/stalwart/, for the day and for the other benchmarks.

It listens on the standard ports. Its settings and accounts are in its store, and are made through its JMAP API.
"""

import base64
import contextlib
import gzip
import http.client
import json
import pathlib
import re
import subprocess
import time

from isolation import SINK_ADDRESS

CONFIGURATION = pathlib.Path(__file__).resolve().parent / "peers" / "stalwart"
KEYS = {
    "rsa": ("Dkim1RsaSha256", ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"]),
    "ed25519": ("Dkim1Ed25519Sha256", ["-algorithm", "ED25519"]),
}
WEB_PORT = 8080
ADMINISTRATOR = "admin:only-for-benchmarks"
CAPABILITIES = ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:sieve", "urn:stalwart:jmap"]
SYNCS = (
    "Stalwart syncs nothing before it answers, and has no setting for that: "
    "a power cut can lose mail that it has accepted. Its store is RocksDB, the default."
)


def request(method, path, body=None, login=ADMINISTRATOR, media_type="application/json"):
    fields = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}", "Content-Type": media_type}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", WEB_PORT, timeout=300)) as connection:
        connection.request(method, path, body, fields)
        response = connection.getresponse()
        assert response.status == 200, (path, response.status, response.read())
        return json.load(response)


def call(method, arguments, login=ADMINISTRATOR):
    body = json.dumps({"using": CAPABILITIES, "methodCalls": [[method, arguments, "0"]]})
    [(name, result, _)] = request("POST", "/jmap", body, login)["methodResponses"]
    assert name != "error" and not result.get("notCreated") and not result.get("notUpdated"), (method, result)
    return result


def create(kind, *objects):
    """Returns the id of the first."""
    return call(f"x:{kind}/set", {"create": {f"new{number}": new for number, new in enumerate(objects)}})["created"]["new0"]["id"]


def update(kind, changes, identifier="singleton"):
    call(f"x:{kind}/set", {"update": {identifier: changes}})


def upload(content, media_type, login=ADMINISTRATOR):
    """Returns the ids of the account and of the blob."""
    account = next(iter(request("GET", "/jmap/session", login=login)["accounts"]))
    return account, request("POST", f"/jmap/upload/{account}/", content, login, media_type)["blobId"]


def complete_expression(value):
    """Without an empty `match`, the conditions of the default would stay."""
    return {"match": {}} | value if "else" in value else value


def apply(file, **values):
    text = re.sub(r"(?m)^#.*", "", (CONFIGURATION / file).read_text())
    for name, value in values.items():
        text = text.replace(f"@{name}@", json.dumps(value))

    for verb, kind, source in re.findall(r"(?m)^(create|set) (\w+) (.*(?:\n .*)*)", text):
        content = json.loads(source, object_hook=complete_expression)
        if verb == "create":
            create(kind, content)
        else:
            update(kind, content)


def wait_for_api():
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):
            return request("GET", "/jmap/session")
        time.sleep(0.1)
    raise TimeoutError("Stalwart's API does not answer")


def has_queued_mail():
    return bool(call("x:QueuedMessage/query", {"limit": 1})["ids"])


def has_task(kind):
    return bool(call("x:Task/query", {"filter": {"@type": kind}, "limit": 1})["ids"])


def wait_for_tasks(kind, seconds=1500):
    deadline = time.monotonic() + seconds
    while has_task(kind):
        assert time.monotonic() < deadline, f"Stalwart has not finished its tasks of the type {kind}"
        time.sleep(1)


def write_offline_rules(source, target):
    """Leaves out the rules of the spam filter that ask the Internet: DNS lists, lists to download, and following short links."""
    rules = json.loads(gzip.decompress(pathlib.Path(source).read_bytes()))
    rules.pop("SpamDnsblServer", None)
    rules.pop("HttpLookup", None)
    rules["MemoryLookupKey"] = [key for key in rules["MemoryLookupKey"] if key["namespace"] != "url-redirectors"]
    target.write_bytes(gzip.compress(json.dumps(rules).encode()))


class Installation:
    """`directory` has certificate.pem and key.pem already. The store has no path in it, so a copy of the directory works too."""

    def __init__(self, program, directory):
        self.program = program
        self.directory = directory

    def command(self, *environment, **store):
        """Also writes the file that describes the store. `store` has its settings that are not the defaults."""
        file = self.directory / "store.json"
        file.write_text(json.dumps({"@type": "RocksDb", "path": str(self.directory / "data"), **store}))
        environment += (f"STALWART_RECOVERY_ADMIN={ADMINISTRATOR}", "STALWART_HOSTNAME=mx.bench.test")
        return ["env", *environment, self.program, "--config", file]

    @contextlib.contextmanager
    def only_api(self):
        """In this mode Stalwart neither adds its default listeners nor downloads anything."""
        with (self.directory / "setup.txt").open("w") as log:
            process = subprocess.Popen(self.command("STALWART_RECOVERY_MODE=1"), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            wait_for_api()
            yield
        finally:
            process.terminate()
            process.wait()

    def create(self, files, *, domain, signatures, sink_port, log_level, rules=None):
        """`signatures` are keys of KEYS, and `rules` is the file with the rules of the spam filter."""
        if rules:
            write_offline_rules(rules, self.directory / "rules.json.gz")
        values = {"sink_address": SINK_ADDRESS, "sink_port": sink_port, "log_level": log_level}
        values["rules"] = (self.directory / "rules.json.gz").as_uri() if rules else None

        with self.only_api():
            values["domain"] = self.add_domain(domain, signatures)
            certificate = {"@type": "Text", "value": (self.directory / "certificate.pem").read_text()}
            key = {"@type": "Text", "secret": (self.directory / "key.pem").read_text()}
            values["certificate"] = create("Certificate", {"certificate": certificate, "privateKey": key})
            for file in files:
                apply(file, **values)

            # The web interface would be downloaded.
            for application in call("x:Application/get", {})["list"]:
                update("Application", {"enabled": False}, application["id"])

    def add_domain(self, name, signatures):
        manual = dict.fromkeys(["dkimManagement", "certificateManagement", "dnsManagement"], {"@type": "Manual"})
        domain = create("Domain", {"name": name, **manual})
        for selector in signatures:
            kind, options = KEYS[selector]
            pem = subprocess.run(["openssl", "genpkey", *options], check=True, capture_output=True, text=True).stdout
            key = {"@type": "Text", "secret": pem}
            create("DkimSignature", {"@type": kind, "domainId": domain, "selector": selector, "privateKey": key})
        return domain


def add_accounts(accounts, secret):
    """Needs a normal start, which makes the roles. `secret` is a password or its hash."""
    wait_for_api()
    [domain] = call("x:Domain/query", {})["ids"]
    user = {"@type": "User", "domainId": domain, "roles": {"@type": "User"}, "credentials": {"0": {"@type": "Password", "secret": secret}}}
    for first in range(0, len(accounts), 200):
        create("Account", *(user | {"name": account.split("@")[0]} for account in accounts[first : first + 200]))


def activate_script(login, script):
    account, blob = upload(script, "application/sieve", login)
    arguments = {"accountId": account, "create": {"new": {"name": "bench", "blobId": blob}}, "onSuccessActivateScript": "#new"}
    call("SieveScript/set", arguments, login)
