"""The other parties of revocation.py: an authority, an OpenID provider, a push service, a directory and another mail server."""

import base64
import contextlib
import datetime
import email
import email.policy
import http.server
import ipaddress
import json
import re
import secrets
import ssl
import threading
import time

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from lib.ldap_servers import OpenLdap, make_certificates
from lib.scripted_server import ScriptedServer
from nameserver import serve_dns
from server import free_port, until

OUTSIDE = "outside.example"
DAY = 86400


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Authority:
    def __init__(self, directory):
        make_certificates(directory)
        self.directory, self.file = directory, directory / "ca.pem"
        self.name = x509.load_pem_x509_certificate(self.file.read_bytes()).subject
        self.key = serialization.load_pem_private_key((directory / "ca.key").read_bytes(), None)

    def issue(self, name, seconds):
        """Returns a file with a key and its certificate for this alternative name."""
        key = ec.generate_private_key(ec.SECP256R1())
        now = datetime.datetime.now(datetime.UTC)
        builder = x509.CertificateBuilder(
            issuer_name=self.name,
            subject_name=x509.Name.from_rfc4514_string("CN=test"),
            public_key=key.public_key(),
            serial_number=x509.random_serial_number(),
            not_valid_before=now - datetime.timedelta(hours=1),
            not_valid_after=now + datetime.timedelta(seconds=seconds),
        )
        certificate = builder.add_extension(x509.SubjectAlternativeName([name]), critical=False).sign(self.key, hashes.SHA256())

        file = self.directory / f"{secrets.token_hex(8)}.pem"
        private = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        file.write_bytes(private + certificate.public_bytes(serialization.Encoding.PEM))
        return file


class WebRequest(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.answer(200, json.dumps(self.server.discovery()).encode())

    def do_POST(self):
        self.server.pushed.setdefault(self.path, []).append(self.rfile.read(int(self.headers["content-length"])))
        self.answer(201, b"")

    def answer(self, status, body):
        self.wfile.write(f"HTTP/1.1 {status} OK\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)


class Web(http.server.ThreadingHTTPServer):
    """The OpenID provider for GET, and the push service for POST. `pushed` has the messages by their paths."""

    request_queue_size = 1024

    # The server allows for a provider whose clock differs by so many seconds.
    CLOCK_SKEW = 60

    def __init__(self, authority):
        super().__init__(("127.0.0.1", 0), WebRequest)
        self.url, self.key, self.pushed = f"https://127.0.0.1:{self.server_port}", ed25519.Ed25519PrivateKey.generate(), {}
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(authority.issue(x509.IPAddress(ipaddress.ip_address("127.0.0.1")), 2 * DAY))
        self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """A node that is killed leaves its connections without a goodbye."""

    def discovery(self):
        """One document serves as the description of the provider and as its keys."""
        key = {"kty": "OKP", "crv": "Ed25519", "x": base64url(self.key.public_key().public_bytes_raw())}
        return {"issuer": self.url, "jwks_uri": self.url + "/keys", "keys": [key]}

    def access_token(self, address, seconds):
        """The server accepts it for so many seconds."""
        now = int(time.time()) - self.CLOCK_SKEW
        claims = {"iss": self.url, "aud": "mail", "email": address, "iat": now, "exp": now + seconds}
        signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims))
        return f"{signed}.{base64url(self.key.sign(signed.encode()))}"


class Peers(contextlib.AbstractContextManager):
    """`settings` lets a node use them all. `domains` has the domain of each tenant, whose accounts may be in the directory."""

    def __init__(self, directory, domains):
        self.authority = Authority(directory)
        self.web = Web(self.authority)
        self.mx = ScriptedServer()
        self.ldap = OpenLdap(directory, "")
        self.ldap.PORT = free_port()
        self.ldap.start()

        self.settings = []
        for tenant, domain in domains.items():
            self.settings += [it.replace(".staff.", f".{tenant}.") for it in self.ldap.settings()]
            self.settings += [f"directory.{tenant}.domains={domain}", f"directory.{tenant}.filter=(mail=*@{domain})"]
        self.settings += [f"listeners.{name}.client_ca={self.authority.file}" for name in ("imap", "pop3", "submission", "sieve")]
        self.settings += [f"oauth.issuer={self.web.url}", "oauth.audience=mail", f"oauth.ca_file={self.authority.file}"]
        self.settings += ["webhooks.allowed_networks=127.0.0.1", f"webhooks.ca_file={self.authority.file}"]
        self.settings += [f'routes."{OUTSIDE}".{it}' for it in (f"host={self.mx.host}", f"port={self.mx.port}", "tls=none")]
        self.settings += [f"outbound.dns={serve_dns(lambda *_: [])}", "outbound.dnssec=off"]

    def __exit__(self, *_):
        self.ldap.stop()

    def mail_for(self, address):
        return [it.text for it in self.mx.taken if address in it.recipients]

    def mailed_link(self, address, subject, wait_for=until):
        """Waits for a message, and returns the code of its link."""
        text = wait_for(f"{subject} for {address}", lambda: next((it for it in self.mail_for(address) if subject.encode() in it), None))
        body = email.message_from_bytes(text, policy=email.policy.default).get_body(["plain"]).get_content()
        return re.search(r"#[\w-]+=(\S+)", body)[1]
