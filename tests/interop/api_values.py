"""Values for the formats in openapi.json, so that the requests of schemathesis reach objects that exist."""

import json
import os

import schemathesis
from hypothesis import strategies

ACCOUNTS = ["alice@acme.example", "bob@example.org"]
VALUES = {
    "account": ACCOUNTS,
    "actor": ["/", "/feed"],
    "address": [*ACCOUNTS, "info@acme.example", "jörg@example.org", "a@[127.0.0.1]"],
    "alias": ["info@acme.example"],
    "collection": ["Calendar", "Contacts", "Tasks"],
    "domain": ["acme.example", "example.org", "bücher.example"],
    "duration": ["0s", "1ms"],
    "etag": ["0" * 32],
    "identity": ["@acme.example", "info@acme.example"],
    "limit": ["none", "5", "5GiB", "18446744073709551615"],
    "list": ["team@acme.example"],
    "login": ["web7_carol", "carol@former.example"],
    "moment": ["2027-03-01", "2027-03-02T09:30", "2027-03-28T02:30+01:00", "8999-12-31"],
    "name": ["new.example"],
    "network": ["192.0.2.0/24", "::/0"],
    "networks": ["", "192.0.2.0/24,::1"],
    "offset": ["+0200", "-0930"],
    "script": ["main", "ä b"],
    "sender": ["<>", *ACCOUNTS],
    "tenant": ["acme", "default"],
    "zone": ["Europe/Berlin", "UTC"],
    **json.loads(os.environ["KNOWN"]),
}
for name, values in VALUES.items():
    schemathesis.openapi.format(name, strategies.sampled_from(values))
schemathesis.openapi.media_type("message/rfc822", strategies.binary())


@schemathesis.hook
def before_call(context, case, kwargs):
    """A random ETag would end most changes with 412. The objects of the story, and our own token, must stay."""
    case.headers.pop("If-Match", None)
    case.headers.pop("Idempotency-Key", None)
    if case.method == "DELETE" or case.path.endswith(("/suspend", "/restrict", "/rename", "/erase", "/undo")):
        case.query["dry_run"] = "true"
