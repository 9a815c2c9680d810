#!/usr/bin/env python3
"""S/MIME that OpenSSL has signed, and keys of GnuPG in the Web Key Directory: tests/interop/mailboxes/signed_mail.py PROGRAM"""

import base64
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from server import Server, run_checks

ANN, BOB, CAROL = "ann@localhost", "bob@localhost", "carol@far.example"
FILE = bytes(range(256)) * 1000
CONTENT = (
    b"Content-Type: multipart/mixed; boundary=b\n\n--b\n\nCome on Tuesday.\n--b\nContent-Type: application/zip; name=plan.zip\n"
    b"Content-Transfer-Encoding: base64\n\n" + base64.encodebytes(FILE) + b"--b--\n"
)


def run(line, text=b""):
    return subprocess.run(line.split(), input=text, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=True).stdout


def certificate(name, issuer=None, *extensions, key="ec -pkeyopt ec_paramgen_curve:P-256", prefix=""):
    options = "".join(f" -addext {it}" for it in extensions) + (f" -CA {issuer} -CAkey {issuer}.key" if issuer else "")
    run(f"{prefix} openssl req -config /dev/null -x509 -nodes -newkey {key} -keyout {name}.key -out {name} -subj /CN={name}{options}")
    return name


def of_carol(name, *extensions, issuer="middle", **options):
    return certificate(name, issuer, f"subjectAltName=email:{CAROL}", *extensions, **options)


def signed(signer="rsa", options=""):
    return run(f"openssl cms -sign -signer {signer} -inkey {signer}.key -certfile middle {options}", CONTENT)


def shown(server, entity, author=CAROL):
    jmap = Jmap(server.ports["web"], ANN)
    blob = jmap.upload(re.sub(rb"\r?\n", b"\r\n", f"From: {author}\n".encode() + entity))["blobId"]
    [inbox] = jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"]
    id = jmap.call("Email/import", emails={"a": {"blobId": blob, "mailboxIds": {inbox: True}}})["created"]["a"]["id"]
    return jmap.call("Email/get", ids=[id], properties=["smimeSignature", "bodyValues", "attachments"], fetchAllBodyValues=True)["list"][0]


def signed_mail_is_shown_found_and_verified(server):
    jmap = Jmap(server.ports["web"], ANN)
    forms = ["", "-nodetach", "-nodetach -stream", "-noattr", "-keyid -md sha512"]
    pss = signed("rsa", "-keyopt rsa_padding_mode:pss -keyopt rsa_pss_saltlen:digest")
    for entity in [pss, *(signed(signer, form) for signer in ("rsa", of_carol("curve")) for form in forms)]:
        email = shown(server, entity)
        assert email["smimeSignature"] == {"status": "verified", "signer": CAROL, "issuer": "middle"}, email
        assert "Tuesday" in str(email["bodyValues"]) and jmap.download(email["attachments"][0]["blobId"]) == FILE
        assert jmap.call("Email/get", ids=[email["id"]], properties=["preview"])["list"][0]["preview"] == "Come on Tuesday."
        assert email["id"] in jmap.call("Email/query", filter={"body": "tuesday"})["ids"]


def a_trusted_certificate_that_cannot_issue_others_is_verified_itself(server):
    assert shown(server, signed("person"))["smimeSignature"]["status"] == "verified"


def changed(opaque, change):
    header, body = opaque.split(b"\n\n", 1)
    return header + b"\n\n" + base64.encodebytes(change(base64.b64decode(body)))


def nothing_else_is_called_verified(server):
    clear, opaque = signed(), signed(options="-nodetach")
    end = clear.split()[-1]
    [faketime] = pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    bound = certificate("bound", "root", "basicConstraints=CA:true", "nameConstraints=permitted;email:other.example")
    powerless = certificate("powerless", "root", "basicConstraints=CA:true", "keyUsage=digitalSignature,cRLSign")
    for number, (status, entity) in enumerate(
        [
            ("broken", clear.replace(b"Tuesday", b"Sunday")),
            ("broken", changed(opaque, lambda it: it.replace(b"Tuesday", b"Mondays"))),
            ("broken", changed(opaque, lambda it: it[:-8] + bytes(8))),
            ("notChecked", changed(opaque, lambda it: it[:-500])),
            ("notChecked", signed(options="-md sha1")),
            ("notChecked", signed(options="-nocerts")),
            ("notChecked", signed(of_carol("short", key="rsa:1024"))),
            ("untrusted", signed(of_carol("own", issuer=None))),
            ("untrusted", signed(of_carol("web", "extendedKeyUsage=serverAuth"))),
            ("untrusted", signed(of_carol("agreeing", "keyUsage=keyAgreement"))),
            ("untrusted", signed(of_carol("foreign", issuer=bound), "-certfile bound")),
            ("untrusted", signed(of_carol("unbacked", issuer=powerless), "-certfile powerless")),
            ("untrusted", signed(of_carol("friend", issuer="person"))),
            ("expired", signed(of_carol("old", prefix=f"env LD_PRELOAD={faketime} FAKETIME=-1y"))),
            (None, clear.replace(end, end[:-2] + b"\n\nPay me.\n" + end)),
            (None, b"Content-Type: multipart/mixed; boundary=m\n\n--m\n\nPay me.\n--m\n" + clear + b"\n--m--\n"),
            (None, clear.replace(b"smime.p7s", b"invoice.html")),
            (None, run("openssl cms -encrypt -aes256 rsa", CONTENT)),
        ]
    ):
        signature = shown(server, entity)["smimeSignature"]
        assert signature == (status and {"status": status}), (number, signature)

    for author in "boss@far.example", f"boss@far.example, {CAROL}", f"boss@far.example\nFrom: {CAROL}", f'"{CAROL}" <boss@far.example>':
        assert shown(server, clear, author)["smimeSignature"]["status"] == "otherSigner"


def a_key_is_served_for_its_own_addresses_only(server):
    def gpg(line, text=b""):
        return run(f"gpg --homedir . --batch --passphrase= {line}", text).decode()

    def fetch(name, place="localhost/"):
        [hash] = re.findall(rf"\] {name}@localhost\s+(\w+)@", gpg("--with-wkd-hash --list-keys"))
        headers = {"Authorization": None, "Host": "localhost"}
        status, _, key = Jmap(server.ports["web"], ANN).http("GET", f"/.well-known/openpgpkey/{place}hu/{hash}", headers=headers)
        return gpg("--show-keys", key) if status == 200 else status

    gpg(f"--quick-generate-key {ANN} future-default")
    for address in "sales@localhost", BOB, "private@far.example":
        gpg(f"--quick-add-uid {ANN} {address}")
    key = gpg("--export --armor")
    server.shell("alias", "add", "sales@localhost", ANN)

    for wrong, cause in (gpg("--export-secret-keys --armor"), "secret"), (key[:-99], "cut off"), (key * 2, "several"), ("x", "no public"):
        command = [server.program, "account", "openpgp", "publish", ANN, "--data", server.data]
        assert cause in subprocess.run(command, input=wrong, capture_output=True, text=True).stderr
    server.shell("account", "openpgp", "publish", ANN, input="\ufeff" + key.replace("\n", "\r\n"))
    [fingerprint] = {it["fingerprint"] for it in server.shell("account", "openpgp", "list", ANN)}

    for name in "ann", "sales":
        served = fetch(name)
        assert fingerprint in served and "cv25519" in served and re.findall(r"(\w+)@", served) == [name] and fetch(name, "") == served
    assert fetch("bob") == 404 and fingerprint in str(server.shell("account", "exposure", ANN))

    server.shell("alias", "delete", "sales@localhost")
    server.shell("alias", "add", "sales@localhost", BOB)
    assert fetch("sales") == 404
    server.shell("account", "openpgp", "remove", ANN, fingerprint)
    assert fetch("ann") == 404


CHECKS = [
    signed_mail_is_shown_found_and_verified,
    a_trusted_certificate_that_cannot_issue_others_is_verified_itself,
    nothing_else_is_called_verified,
    a_key_is_served_for_its_own_addresses_only,
]


def main():
    program = pathlib.Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as home, contextlib.ExitStack() as stack:
        os.chdir(home)
        stack.callback(run, "gpgconf --homedir . --kill all")
        certificate("middle", certificate("root", None, "basicConstraints=CA:true"), "basicConstraints=CA:true", "keyUsage=keyCertSign")
        of_carol("person", "keyUsage=digitalSignature", issuer=None)
        pathlib.Path("trusted").write_text(pathlib.Path("root").read_text() + pathlib.Path("person").read_text())
        of_carol("rsa", "extendedKeyUsage=emailProtection", key="rsa:2048")

        server = Server(program, home, [ANN, BOB], f"web.smime_ca_file={home}/trusted")
        stack.callback(server.end)
        return run_checks(CHECKS, server)


if __name__ == "__main__":
    sys.exit(main())
