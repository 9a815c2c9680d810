"""What administrators set up: tenants, rights, keys, webhooks and retention."""

import base64
import contextlib
import hashlib
import hmac
import json
import secrets
import smtplib
import struct
import subprocess
import time
import zlib

import neighbours
from server import PASSWORD, until
from writer import ALICE, BOB, Writer, letter

API = "/api/v1"


def logo() -> str:
    """A PNG image of one pixel."""
    png = b"\x89PNG\r\n\x1a\n"
    for chunk in (b"IHDR" + struct.pack(">2I5B", 1, 1, 8, 0, 0, 0, 0), b"IDAT" + zlib.compress(b"\0\0"), b"IEND"):
        png += struct.pack(">I", len(chunk) - 4) + chunk + struct.pack(">I", zlib.crc32(chunk))
    return base64.b64encode(png).decode()


def tenants(writer: Writer) -> None:
    for name in ["acme", "restricted", "suspended", "deleted", "erased"]:
        writer.run(f"tenant add {name} --tier professional")
        writer.run(f"domain add {name}.example --tenant {name}")
    writer.run_all("""
        account add carol@acme.example
        tenant limit acme --messages 2
        tenant policy set acme junk
        domain branding set acme.example --name Acme --accent '#204080'
        tenant restrict restricted
        tenant suspend suspended --refuse-mail
        tenant delete deleted
        tenant delete erased
        tenant erase erased
    """)

    token = writer.facts["tenant_token"] = writer.run("token add scripts --tenant acme")["token"]
    headers = {"authorization": f"Bearer {token}"}
    writer.http("PUT", f"{API}/domains/acme.example/logo", headers, {"png": logo()})
    headers["idempotency-key"] = "first"
    writer.facts["idempotent_answer"] = writer.json("POST", f"{API}/domains", headers, {"domain": "shop.example"})

    # A full tenant gets a notice, and the first refusal is remembered.
    writer.deliver("carol@acme.example", letter("One"))
    writer.submit(BOB, "carol@acme.example", "From another tenant")
    writer.wait_for_mail("carol@acme.example", 2)
    with contextlib.suppress(smtplib.SMTPRecipientsRefused):
        writer.deliver("carol@acme.example", letter("Too many"))
        raise AssertionError("the tenant is not full")


def log_in(writer: Writer, address: str) -> dict[str, str]:
    header, _ = writer.http("POST", f"{API}/session", {}, {"address": address, "password": PASSWORD})
    return {"cookie": header["set-cookie"].split(";")[0]}


def rights(writer: Writer) -> None:
    for role in ["operator", "tenant-admin", "domain-admin", "help-desk", "auditor"]:
        writer.run(f"account add {role}@example.org")
        writer.run(f"role set {role}@example.org {role}" + " --domain example.net" * (role == "domain-admin"))
    writer.run("web")

    token = writer.facts["token"] = writer.run("token add billing --network 127.0.0.0/8")["token"]
    writer.http("POST", f"{API}/tokens", {"authorization": f"Bearer {token}"}, {"name": "derived"})
    session = log_in(writer, ALICE)
    writer.facts["cookie"] = session["cookie"]
    writer.http("POST", f"{API}/tokens", session, {"name": "own"})


def second_factor(writer: Writer) -> None:
    session = log_in(writer, "operator@example.org")
    secret = writer.json("POST", f"{API}/session/totp", session, {})["secret"]

    digest = hmac.digest(base64.b32decode(secret), struct.pack(">Q", int(time.time()) // 30), "sha1")
    number = struct.unpack_from(">I", digest, digest[-1] & 15)[0] & 0x7FFFFFFF
    request = {"secret": secret, "code": f"{number % 1_000_000:06}", "password": PASSWORD}
    codes = writer.json("PUT", f"{API}/session/totp", session, request)["recovery_codes"]
    writer.facts["second_factor"] = {"secret": secret, "recovery_code": codes[0]}


def passkey(writer: Writer) -> None:
    """Answers as a browser at http://localhost does, with a key of Ed25519."""

    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    private = subprocess.check_output(["openssl", "genpkey", "-algorithm", "ed25519", "-outform", "DER"])
    public = subprocess.check_output(["openssl", "pkey", "-inform", "DER", "-pubout", "-outform", "DER"], input=private)
    identifier = secrets.token_bytes(16)

    session = log_in(writer, ALICE) | {"host": "localhost"}
    options = writer.json("POST", f"{API}/session/passkeys", session, {"password": PASSWORD})
    client = {"type": "webauthn.create", "challenge": options["challenge"], "origin": "http://localhost"}
    # The flags say that the user is present and verified, and that a credential follows.
    data = hashlib.sha256(b"localhost").digest() + struct.pack(">BI16xH", 0x45, 0, len(identifier)) + identifier
    response = {
        "clientDataJSON": encoded(json.dumps(client).encode()),
        "authenticatorData": encoded(data),
        "publicKey": encoded(public),
        "publicKeyAlgorithm": -8,
    }

    request = {"name": "phone", "password": PASSWORD, "credential": {"id": encoded(identifier), "response": response}}
    writer.http("PUT", f"{API}/session/passkeys", session, request)
    writer.facts["passkey"] = {"id": identifier.hex(), "seed": private[-32:].hex(), "user_handle": options["user"]["id"]}


def dkim_keys(writer: Writer) -> None:
    """Notes the records that are in DNS. A domain gets its keys when it is added."""
    records = [line for line in writer.run("domain dns example.org") if "._domainkey" in line and "p=" in line]
    writer.facts["dkim"] = {line.split(".")[0]: "".join(line.split('"')[1::2]) for line in records}
    assert len(records) == 2, records


def certificate(writer: Writer) -> None:
    def is_issued() -> bool:
        return any((it["source"], it["state"]) == ("acme", "valid") for it in writer.run("certificate list"))

    until("a certificate is issued", is_issued)
    writer.facts["root_certificate"] = neighbours.root_certificate()


def webhooks(writer: Writer) -> None:
    """One that works and has two secrets, and one whose events stay in the queue."""
    added = writer.run(f"webhook add http://{neighbours.WEB}/working --private --tenant default --events message.received --text")
    rotated = writer.run(f"webhook rotate {added['id']}")
    writer.facts["webhook"] = {"id": added["id"], "secrets": [added["secret"], rotated["secret"]]}

    events = " ".join(f"--events {it}" for it in ["message.received", "mailbox.changed", "audit.written"])
    broken = writer.run(f"webhook add http://{neighbours.WEB}/broken --private {events}")["id"]
    writer.facts["broken_webhook"] = broken
    writer.deliver(BOB, letter("Announced"))
    until("both are called", lambda: {"/working", "/broken"} <= neighbours.POSTED.keys())
    writer.wait_for(f"webhook attempts {broken}", "mailbox.changed")
    writer.run(f"queue hold --domain {broken}.webhook.invalid")

    # A test's server must not call a stored address. It looks up these names in the test's DNS, which does not know them.
    writer.run(f"webhook change {broken} --url https://hooks.example/broken --disabled")
    writer.run(f"webhook change {added['id']} --url https://hooks.example/working")
    assert not any(it["private"] for it in writer.run("webhook list"))


def retention(writer: Writer) -> None:
    writer.run_all(f"""
        archive keep 3650d
        retention set Trash 14d
        hold add tax-audit --account {BOB}
        account add forgotten@example.org
        account erase forgotten@example.org
    """)
    writer.deliver(BOB, letter("Archived"))
    writer.wait_for("archive search Archived", "Archived")


def alerts(writer: Writer) -> None:
    writer.run("alert silence backup --for 1d --reason 'a new disk is on its way'")
