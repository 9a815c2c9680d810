"""The table for markers.py of submission, and of the logins that take no restricted password: ManageSieve, ActiveSync and the web."""

import base64

from lib.web_client import basic
from markers_clients import Client, Lines, Web
from markers_site import FRIEND, SAME_ORIGIN, note
from markers_table import Row


def existing(account):
    """credentials.py fails for a protocol that it does not know."""
    return {"submission", "ManageSieve", "ActiveSync", "web"}


class Person(Client):
    def __init__(self, account, password):
        super().__init__()
        self.account, self.password = account, password
        self.plain = base64.b64encode(f"\0{account.address}\0{password}".encode()).decode()

    def use(self, client):
        client.sent, client.received = self.sent, self.received
        return client


connect = Person


def submission(return_path, text, needs):
    def call(person):
        smtp = person.use(Lines(person.account.site, "submission"))
        smtp.read_until(b"220 ")
        for command in "EHLO client.example.org", f"AUTH PLAIN {person.plain}", f"MAIL FROM:<{return_path}>", f"RCPT TO:<{FRIEND}>", "DATA":
            answer = smtp.ask(command, rb"\d+ ")
        return answer.startswith("354") and smtp.ask(text + ".", rb"\d+ ").startswith("250")

    return Row("submission", (return_path, text), call, needs=needs)


def manage_sieve(person):
    sieve = person.use(Lines(person.account.site, "sieve"))
    sieve.read_until(b"OK")
    commands = f'AUTHENTICATE "PLAIN" "{person.plain}"', "LISTSCRIPTS", 'GETSCRIPT "script"'
    return any([sieve.ask(command, b"OK|NO|BYE").splitlines()[-1].startswith("OK") for command in commands])


def active_sync(person):
    web = person.use(Web(person.account.site, basic(person.account.address, person.password)))
    headers = {"Content-Type": "application/vnd.ms-sync.wbxml", "MS-ASProtocolVersion": "16.1"}
    folder_sync = b"\x03\x01\x6a\x00\x00\x07\x56\x52\x030\x00\x01\x01"
    path = "/Microsoft-Server-ActiveSync"
    query = f"?Cmd=FolderSync&User={person.account.address}&DeviceId=phone&DeviceType=Test"
    return 200 in (web.http("OPTIONS", path)[0], web.http("POST", path + query, folder_sync, headers)[0])


def web_login(person):
    web = person.use(Web(person.account.site, {}))
    status, headers, _ = web.send_json("POST", "/api/v1/session", person.account.login(person.password), SAME_ORIGIN)
    return status < 300 or "Set-Cookie" in headers


def proof_in_a_session(person):
    """Somebody has the cookie of the owner, and offers the password of a program for what is sensitive."""
    web = person.use(Web(person.account.site, SAME_ORIGIN))
    return web.send_json("POST", "/api/v1/session/proof", {"password": person.password}, person.account.cookie)[0] < 300


def rows(account):
    own, allowed = account.address, account.sender
    yield submission(allowed, note(allowed), "send")
    yield submission(own, note(own), "owner")
    yield submission(allowed, note(own), "owner")
    yield submission(own, note(allowed), "owner")
    yield submission(allowed, note(allowed, "Note", f"Sender: {own}"), "owner")
    yield submission(account.mask, note(account.mask), "owner")
    yield submission("", note(allowed), "owner")

    yield Row("ManageSieve", "", manage_sieve, needs="owner", shows="rules")
    yield Row("ActiveSync", "", active_sync, needs="owner")
    yield Row("web", "login", web_login, needs="owner")
    yield Row("web", "proof", proof_in_a_session, needs="owner")
