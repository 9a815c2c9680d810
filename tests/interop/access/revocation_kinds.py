"""The kinds of credentials in revocation.py. Each instance is a person with an account of their own, who uses one credential."""

import hashlib
import json
import secrets
import time

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519
from lib import ldap_servers
from login_client import encode, scram_answers
from revocation_peers import DAY, OUTSIDE, base64url
from revocation_sites import request, rest
from server import PASSWORD, until

NEW_PASSWORD = "velvet anchor plum 77"


class Person:
    """`ways` says how the credential can be presented, and so which holders it has:

    sasl   `mechanism` and `answers()` in IMAP, POP3, SMTP and ManageSieve
    login  the same again after the event
    basic  `headers` in DAV and ActiveSync
    jmap   `headers` in JMAP
    owner  `headers` in the REST API, for the person's own account
    desk   the same for the accounts of colleagues
    """

    ways = set()
    tls = None
    is_deleted = False
    # The time by which the credential has surely expired, if its kind can.
    expires = 0

    def __init__(self, site, name, domain):
        self.site, self.name, self.address = site, name, f"{name}@{domain}"

    @property
    def path(self):
        return f"/accounts/{self.address}"

    def add_account(self):
        self.site.administer("POST", "/accounts", {"address": self.address, "password": PASSWORD})

    def get_credential(self, seconds):
        """Makes the credential. If its kind can expire, it does so after so many seconds."""

    def wait_for(self, what, check):
        """Like `until`, for something that the server sends only while the credential holds."""

        def check_in_time():
            found = check()
            assert found or time.time() < self.expires, f"the credential has expired before {what}"
            return found

        return until(what, check_in_time)

    def log_in(self, node, **more):
        """Returns the header fields of a new web session."""
        return cookie_of(request(node, "POST", "/api/v1/session", body={"address": self.address, "password": PASSWORD, **more}))

    def other_browser(self):
        return self.log_in(self.site.back)

    # An event takes what it ends from these four. If the person's credential is of another kind, the account gets one to lose.

    def app_password_name(self):
        self.site.administer("POST", f"{self.path}/app-passwords", {"name": "other"})
        return "other"

    def token_id(self):
        return rest(self.site.back, "POST", "/tokens", self.other_browser(), {"name": "other"})["id"]

    def session(self):
        return self.other_browser()

    def passkey_id(self):
        return Passkey(self.site.back, self.other_browser()).id


def cookie_of(answer):
    return {"cookie": "; ".join(field.partition(";")[0] for field in answer.headers.get_all("set-cookie"))}


class Password(Person):
    ways = {"sasl", "login", "basic", "jmap"}
    mechanism = "PLAIN"
    secret = PASSWORD

    def answers(self):
        return [f"\0{self.address}\0{self.secret}"]

    @property
    def headers(self):
        return {"authorization": "Basic " + encode(f"{self.address}:{self.secret}")}


class Scram(Person):
    """The server offers SCRAM only while every account can use it, so these people log in before the others have accounts."""

    ways = {"sasl"}
    mechanism = "SCRAM-SHA-256"

    def get_credential(self, _):
        self.tls = self.site.client_tls()

    def answers(self):
        return scram_answers(self.address)


class ImportedHash(Password):
    """The first login replaces the hash, and its connection must survive that."""

    def add_account(self):
        hashed = "{SSHA}" + encode(hashlib.sha1(PASSWORD.encode() + b"salt").digest() + b"salt")
        self.site.administer("POST", "/accounts", {"address": self.address, "hash": hashed})


class LdapPassword(Password):
    def add_account(self):
        """The account exists after the next synchronisation."""
        self.site.peers.ldap.change(ldap_servers.person(self.name, f"mail: {self.address}", f"userPassword: {PASSWORD}"))

    def change_entry(self, ldif):
        self.site.peers.ldap.change(f"dn: uid={self.name},{ldap_servers.BASE}\n{ldif}\n")
        self.site.synchronise("synced")


class AppPassword(Password):
    def get_credential(self, seconds):
        self.label = f"phone-{seconds}"
        added = self.site.administer("POST", f"{self.path}/app-passwords", {"name": self.label, "expires": f"{seconds}s"})
        self.secret = added["app_password"]

    def app_password_name(self):
        return self.label


class Token(Person):
    ways = {"jmap", "owner"}
    options = {"scope": ["mail:read", "mail:write", "mail:send"]}

    def get_credential(self, seconds):
        added = rest(self.site.back, "POST", "/tokens", self.other_browser(), {"name": "script", "expires": f"{seconds}s", **self.options})
        self.id, self.headers = added["id"], {"authorization": "Bearer " + added["token"]}

    def token_id(self):
        return self.id


class Session(Person):
    ways = {"jmap", "owner"}

    def get_credential(self, _):
        self.headers = self.log_in(self.site.front)

    def session(self):
        return self.headers


class RememberedSession(Session):
    def get_credential(self, _):
        self.headers = self.log_in(self.site.front, remember=True)


class PasskeySession(Session):
    def get_credential(self, _):
        self.passkey = Passkey(self.site.front, self.other_browser())
        self.headers = self.passkey.log_in(self.site.front)

    def passkey_id(self):
        return self.passkey.id


class Passkey:
    """A device that has registered a new passkey in a session."""

    HOST = {"host": "localhost"}
    PRESENT_AND_VERIFIED = 0b101
    HAS_CREDENTIAL = 1 << 6

    def __init__(self, node, session):
        options = rest(node, "POST", "/session/passkeys", session | self.HOST, {"password": PASSWORD})
        self.key, self.user, self.handle = ed25519.Ed25519PrivateKey.generate(), options["user"]["id"], secrets.token_bytes(16)

        # After the flags come the counter, the model of the device and the length of the handle.
        data = self.authenticator_data(self.PRESENT_AND_VERIFIED | self.HAS_CREDENTIAL) + bytes(16) + b"\0\x10" + self.handle
        public = self.key.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
        response = {
            "clientDataJSON": base64url(self.client_data("webauthn.create", options)),
            "authenticatorData": base64url(data),
            "publicKey": base64url(public),
            "publicKeyAlgorithm": -8,
        }
        body = {"name": "phone", "password": PASSWORD, "credential": {"id": base64url(self.handle), "response": response}}
        self.id = rest(node, "PUT", "/session/passkeys", session | self.HOST, body)["id"]

    @staticmethod
    def authenticator_data(flags):
        return hashlib.sha256(b"localhost").digest() + bytes([flags, 0, 0, 0, 0])

    @staticmethod
    def client_data(kind, options):
        return json.dumps({"type": kind, "challenge": options["challenge"], "origin": "http://localhost"}).encode()

    def assertion(self, node):
        client = self.client_data("webauthn.get", rest(node, "POST", "/session/passkey-login", self.HOST))
        data = self.authenticator_data(self.PRESENT_AND_VERIFIED)
        response = {
            "clientDataJSON": base64url(client),
            "authenticatorData": base64url(data),
            "signature": base64url(self.key.sign(data + hashlib.sha256(client).digest())),
            "userHandle": self.user,
        }
        return {"id": base64url(self.handle), "response": response}

    def log_in(self, node):
        return cookie_of(request(node, "PUT", "/api/v1/session/passkey-login", self.HOST, {"credential": self.assertion(node)}))


class AccessToken(Person):
    ways = {"sasl", "login"}
    mechanism = "OAUTHBEARER"

    def get_credential(self, seconds):
        self.token = self.site.peers.web.access_token(self.address, seconds)

    def answers(self):
        # The second answer confirms a refusal.
        return [f"n,,\x01auth=Bearer {self.token}\x01\x01", "\x01"]


class Certificate(Person):
    ways = {"sasl", "login"}
    mechanism = "EXTERNAL"

    def get_credential(self, seconds):
        self.tls = self.site.client_tls()
        self.tls.load_cert_chain(self.site.peers.authority.issue(x509.RFC822Name(self.address), min(seconds, DAY)))

    def answers(self):
        return [""]


class HelpDesk(Person):
    """`colleagues` are the accounts for which the person has made a way in."""

    ways = {"desk"}

    def add_account(self):
        super().add_account()
        self.site.administer("PUT", f"{self.path}/role", {"role": "help-desk"})
        self.colleagues = []

    def add_colleague(self):
        """Returns the address of a new account, and that of its owner at another provider."""
        name = f"{self.name}-{len(self.colleagues)}"
        address = f"{name}@{self.address.partition('@')[2]}"
        self.site.administer("POST", "/accounts", {"address": address, "password": PASSWORD})
        self.colleagues.append(address)
        return address, f"{name}@{OUTSIDE}"


class HelpDeskSession(HelpDesk, Session):
    pass


class HelpDeskToken(HelpDesk, Token):
    options = {}


KINDS = {
    "password": Password,
    "scram": Scram,
    "hash": ImportedHash,
    "ldap": LdapPassword,
    "app": AppPassword,
    "oauth": AccessToken,
    "cert": Certificate,
    "token": Token,
    "session": Session,
    "remembered": RememberedSession,
    "passkey": PasskeySession,
    "desk-session": HelpDeskSession,
    "desk-token": HelpDeskToken,
}
