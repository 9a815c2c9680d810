"""What a credential holds open in revocation.py: connections, streams, subscriptions, links and scheduled mail.

Creating a holder uses the person's credential on the node `front`, and fails if that does not work.
"""

import contextlib
import json
import select
import ssl
import time

import eas
import webdav
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from jmap import Jmap
from login_client import SASL, Refused, Wire, authenticate, is_logged_in
from revocation_kinds import NEW_PASSWORD
from revocation_peers import DAY, OUTSIDE, base64url
from revocation_sites import request, rest
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

SAME_ORIGIN = {"sec-fetch-site": "same-origin"}


class Holder:
    """`way` is how the credential is presented, and `purpose` names the table that says when the holder ends."""

    way = None
    purpose = "live"

    def __init__(self, site, person):
        self.site, self.person = site, person
        self.open()

    def open(self):
        self.use()

    def use(self):
        """Raises `Refused` if the holder has ended."""
        raise NotImplementedError

    def works(self):
        try:
            self.use()
        except Refused:
            return False
        return True

    def jmap(self):
        return Jmap(self.site.front.addresses["web"][1], headers=self.person.headers | SAME_ORIGIN)


class Connection(Holder):
    """The server must close it by itself, while the client sends nothing."""

    def is_closed(self):
        """Reads what has arrived, without waiting."""
        return self.wire.is_closed()


class Listener(Holder):
    """It tells of changes, and works if it has news."""

    has_news = False

    def listen(self):
        """Sets `has_news` if some have arrived. This is for a connection whose news contain the bytes `news`."""
        self.wire.is_closed()
        if self.news in self.wire.unread:
            self.has_news, self.wire.unread = True, b""

    def forget_news(self):
        self.listen()
        self.has_news = False

    def works(self):
        self.listen()
        return self.has_news


class MailConnection(Connection):
    way = "sasl"

    def open(self):
        listener, before_tls, after_tls, _, self.last_line = SASL[self.protocol]
        self.wire = Wire(self.site.front.addresses[listener])
        self.ask(None)
        if self.person.tls:
            for line in before_tls:
                self.ask(line)
            self.wire.socket = self.person.tls.wrap_socket(self.wire.socket, server_hostname="example.org")
        if self.person.tls or self.protocol == "Smtp":
            for line in after_tls:
                self.ask(line)

        reply = authenticate(self.wire, self.protocol, self.person.mechanism, self.person.answers())
        if "[AUTHENTICATIONFAILED]" in reply:
            raise Refused(reply)
        assert is_logged_in(reply), reply

    def ask(self, text):
        return self.wire.ask(text, self.last_line)

    def expect(self, text, beginning):
        reply = self.ask(text)
        if not reply.startswith(beginning):
            raise Refused(reply)


class Imap(MailConnection):
    protocol = "Imap"

    def select(self):
        self.last_line = r"t |\+"
        self.expect("t SELECT INBOX", "t OK")


class IdleImap(Listener, Imap):
    news = b" EXISTS"

    def open(self):
        super().open()
        self.select()
        self.expect("t IDLE", "+")


class BusyImap(Imap):
    """The event comes in the middle of a command."""

    def open(self):
        super().open()
        self.select()
        self.expect("t APPEND Trash {13}", "+")
        self.wire.socket.sendall(b"Subject:")

    def use(self):
        self.expect("a\r\n\r\n", "t OK")
        self.expect("t UID FETCH 1:* BODY.PEEK[]", "t OK")


class NewImapLogin(Holder):
    way = "login"
    purpose = "login"

    def use(self):
        try:
            Imap(self.site, self.person).wire.socket.close()
        except ssl.SSLError as error:
            if "CERTIFICATE_EXPIRED" not in str(error):
                raise
            raise Refused(error) from error


class Pop3(MailConnection):
    protocol = "Pop3"

    def use(self):
        self.expect("STAT", "+OK")


class Submission(MailConnection):
    protocol = "Smtp"

    def use(self):
        self.expect(f"MAIL FROM:<{self.person.address}>", "250")

    def begin_message(self, recipient, options=""):
        self.expect(f"MAIL FROM:<{self.person.address}>{options}", "250")
        self.expect(f"RCPT TO:<{recipient}>", "250")
        self.expect("DATA", "354")
        self.wire.socket.sendall(f"From: <{self.person.address}>\r\nSubject: Hello\r\n\r\n".encode())

    def finish_message(self):
        self.expect("Hello\r\n.", "250")


class BusySubmission(Submission):
    """The event comes in the middle of a message."""

    def open(self):
        super().open()
        self.begin_message(f"friend@{OUTSIDE}")

    def use(self):
        self.finish_message()


class ManageSieve(MailConnection):
    protocol = "ManageSieve"

    def use(self):
        self.expect("LISTSCRIPTS", "OK")


class JmapRequests(Holder):
    way = "jmap"

    def use(self):
        request(self.site.front, "GET", "/jmap/session", self.person.headers)


class RestRequests(Holder):
    way = "owner"

    def use(self):
        rest(self.site.front, "GET", f"{self.person.path}/mailboxes", self.person.headers)


class AdministrativeRequests(Holder):
    way = "desk"

    def use(self):
        rest(self.site.front, "GET", "/accounts?limit=1", self.person.headers)


class DavRequests(Holder):
    way = "basic"

    def use(self):
        request(self.site.front, "PROPFIND", "/dav/", self.person.headers | {"depth": "0"})


class ActiveSyncRequests(Holder):
    way = "basic"

    def use(self):
        request(self.site.front, "OPTIONS", eas.PATH, self.person.headers)


class EventStream(Listener, Connection):
    def open(self):
        fields = "".join(f"{name}: {value}\r\n" for name, value in self.person.headers.items())
        self.wire = Wire(self.site.front.addresses["web"])
        status = self.wire.ask(f"GET {self.path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{fields}", "HTTP/")
        assert " 200 " in status, status
        self.wire.ask(None, "data:")


class JmapEventSource(EventStream):
    way = "jmap"
    path = "/jmap/events?types=EmailDelivery&closeafter=no&ping=0"
    news = b"StateChange"


class RestEventStream(EventStream):
    way = "owner"
    path = "/api/v1/events?type=message.delivered"
    news = b"message.delivered"


class JmapWebSocket(Listener, Connection):
    way = "jmap"

    def open(self):
        url = "ws://{}:{}/jmap/ws".format(*self.site.front.addresses["web"])
        options = {"proxy": None, "compression": None, "ping_interval": None, "open_timeout": 180}
        self.socket = connect(url, subprotocols=["jmap"], additional_headers=self.person.headers | SAME_ORIGIN, **options)

        # The answer to the request shows that push is on.
        self.socket.send(json.dumps({"@type": "WebSocketPushEnable", "dataTypes": ["EmailDelivery"]}))
        self.socket.send(json.dumps({"@type": "Request", "using": [], "methodCalls": []}))
        while json.loads(self.socket.recv(180))["@type"] != "Response":
            pass

    def is_closed(self):
        try:
            while True:
                self.has_news |= "StateChange" in self.socket.recv(0)
        except TimeoutError:
            return False
        except ConnectionClosed:
            return True

    listen = is_closed


class WaitingPing(Listener, Connection):
    """Any answer ends the waiting. Only one that names a folder is news."""

    way = "basic"

    def open(self):
        self.phone = eas.Phone(self.site.front.addresses["web"][1], self.person.address, self.person.secret)
        self.phone.provision()
        self.inbox = self.phone.folder(2)
        self.wait()

    def wait(self):
        self.phone.sync(self.inbox)
        self.request, self.has_news = self.phone.begin_ping([self.inbox], 1800), False

    def forget_news(self):
        """An event may have sent a notice. Like a phone, this fetches it and waits again, unless the password is refused."""
        self.listen()
        if self.has_news:
            self.has_news = False
            with contextlib.suppress(Refused):
                ActiveSyncRequests(self.site, self.person)
                self.wait()

    def is_closed(self):
        if self.request.sock:
            arrivals = select.poll()
            arrivals.register(self.request.sock, select.POLLIN)
            if not arrivals.poll(0):
                return False
            response = self.phone.response(self.request)
            self.has_news = response.status == 200 and eas.decode(response.data).findtext("Status") == "2"
        return True

    listen = is_closed


class Subscription(Listener):
    def push_url(self):
        self.path = f"/{type(self).__name__}/{self.person.name}/{time.monotonic_ns()}"
        return self.site.peers.web.url + self.path

    def listen(self):
        self.has_news |= bool(self.site.peers.web.pushed.pop(self.path, None))


class JmapPush(Subscription):
    way = "jmap"

    def open(self):
        client = self.jmap()
        new = {"deviceClientId": "phone", "url": self.push_url(), "types": ["EmailDelivery"]}
        created = client.call("PushSubscription/set", create={"a": new})["created"]["a"]["id"]
        verification = self.person.wait_for("the verification", lambda: self.site.peers.web.pushed.get(self.path))[0]
        update = {created: {"verificationCode": json.loads(verification)["verificationCode"]}}
        assert created in client.call("PushSubscription/set", update=update)["updated"]


class DavPush(Subscription):
    way = "basic"
    KEY = ec.generate_private_key(ec.SECP256R1()).public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)

    def open(self):
        fields = {
            "push-resource": self.push_url(),
            "content-encoding": "aes128gcm",
            "subscription-public-key": base64url(self.KEY),
            "auth-secret": base64url(bytes(16)),
        }
        content = "".join(f"<p:{name}>{value}</p:{name}>" for name, value in fields.items())
        subscription = f"<p:subscription><p:web-push-subscription>{content}</p:web-push-subscription></p:subscription>"
        body = webdav.document("p:push-register", subscription)
        calendar = f"/dav/calendars/{self.person.address}/calendar/"
        request(self.site.front, "POST", calendar, self.person.headers | {"content-type": "application/xml"}, body)


class PublicLink(Holder):
    way = "owner"
    purpose = "deferred"

    def open(self):
        link = rest(self.site.front, "PUT", f"{self.person.path}/collections/Calendar/link", self.person.headers, {})["link"]
        self.path = "/" + link.split("/", 3)[3]
        assert self.works(), link

    def works(self):
        wire = Wire(self.site.front.addresses["web"])
        with wire.socket:
            status = wire.ask(f"GET {self.path} HTTP/1.1\r\nHost: localhost\r\n", "HTTP/").split()[1]
        assert status in ("200", "404"), status
        return status == "200"


class ScheduledMail(Holder):
    """It is due after a day, and works if it has left then."""

    purpose = "deferred"

    def new_recipient(self):
        self.recipient = f"{self.person.name}.{time.monotonic_ns()}@{OUTSIDE}"
        return self.recipient

    def works(self):
        return bool(self.site.peers.mail_for(self.recipient))


class ScheduledBySmtp(ScheduledMail):
    way = "sasl"

    def open(self):
        client = Submission(self.site, self.person)
        client.begin_message(self.new_recipient(), f" HOLDFOR={DAY}")
        client.finish_message()
        client.wire.socket.close()


class ScheduledByJmap(ScheduledMail):
    way = "jmap"

    def open(self):
        client = self.jmap()
        [drafts] = client.call("Mailbox/query", filter={"role": "drafts"})["ids"]
        draft = {"mailboxIds": {drafts: True}, "from": [{"email": self.person.address}], "to": [{"email": self.new_recipient()}]}
        envelope = {"mailFrom": {"email": self.person.address, "parameters": {"HOLDFOR": str(DAY)}}, "rcptTo": draft["to"]}
        submission = {"identityId": "I0", "emailId": "#draft", "envelope": envelope}
        answers = client.calls(["Email/set", {"create": {"draft": draft}}], ["EmailSubmission/set", {"create": {"a": submission}}])
        assert answers[1][1].get("created"), answers


class Invitation(Holder):
    way = "desk"
    purpose = "takeover"

    def open(self):
        colleague, _ = self.person.add_colleague()
        self.code = rest(self.site.front, "POST", f"/accounts/{colleague}/invitation", self.person.headers, {})["link"].partition("=")[2]

    def use(self):
        rest(self.site.front, "POST", "/session/invitation", body={"invitation": self.code, "password": NEW_PASSWORD})


class UnconfirmedRecoveryAddress(Holder):
    way = "desk"
    purpose = "takeover"

    def open(self):
        self.colleague, self.elsewhere = self.person.add_colleague()
        rest(self.site.front, "PUT", f"/accounts/{self.colleague}/recovery", self.person.headers, {"recovery_address": self.elsewhere})
        self.link = self.site.peers.mailed_link(self.elsewhere, "Confirm your recovery", self.person.wait_for)

    def use(self):
        rest(self.site.front, "PUT", "/session/recovery-confirmation", body={"link": self.link})


class RecoveryAddress(UnconfirmedRecoveryAddress):
    """It is confirmed, and has got a link that resets the password."""

    def open(self):
        super().open()
        super().use()
        rest(self.site.front, "POST", "/session/reset-request", body={"address": self.colleague})
        self.link = self.site.peers.mailed_link(self.elsewhere, "Reset your password", self.person.wait_for)

    def use(self):
        rest(self.site.front, "PUT", "/session/reset", body={"link": self.link, "password": NEW_PASSWORD})


# In the order in which they are opened. Those that change the account come before the listeners that would tell of it,
# except for the first, which must be the login that replaces an imported hash.
HOLDERS = [
    IdleImap,
    ScheduledBySmtp,
    ScheduledByJmap,
    PublicLink,
    Invitation,
    UnconfirmedRecoveryAddress,
    RecoveryAddress,
    BusyImap,
    NewImapLogin,
    Pop3,
    Submission,
    BusySubmission,
    ManageSieve,
    JmapRequests,
    RestRequests,
    AdministrativeRequests,
    DavRequests,
    ActiveSyncRequests,
    JmapEventSource,
    JmapWebSocket,
    RestEventStream,
    JmapPush,
    DavPush,
    WaitingPing,
]
