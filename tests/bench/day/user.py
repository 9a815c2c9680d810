"""The mail client of one account. It idles in the inbox, fetches new mail when it is told, and does one thing at a time."""

import asyncio
import collections
import contextlib
import re
import time

from clients import Imap

LIST_FIELDS = "From To Cc Subject Date Message-ID References In-Reply-To Content-Type"
CHECK_FIELDS = "Authentication-Results X-Angarium-Filter X-Spamd-Result X-Mox-Reason X-Spam-Result"


def literal_of(response):
    size = re.search(rb"\{(\d+)\}\r\n", response)
    return response[size.end() : size.end() + int(size[1])]


def letter_name(header):
    return re.search(rb"(?im)^Message-ID:\s*<([^@]+)@", header)[1].decode()


class User:
    def __init__(self, day, account):
        self.day = day
        self.account = account
        self.address = day.user_addresses[account]
        self.old = day.plan.old[account]
        self.next_uid = len(self.old) + 1
        self.announcements = collections.deque()
        self.turn = asyncio.Lock()
        self.imap = None
        self.idle_since = None

    async def connect(self):
        async with self.turn:
            self.imap = await Imap.log_in(self.address, self.account)
            logged_in = time.monotonic()
            await self.imap.ask("SELECT INBOX")

            # Nobody was waiting for mail that came before the login.
            self.announcements += [None] * (self.imap.exists - len(self.old))
            self.imap.announced = self.announced
            if self.announcements:
                await self.fetch_new_mail()
            await self.idle()
        return logged_in

    async def idle(self):
        await self.imap.idle()
        self.idle_since = time.monotonic()

    def has_idled(self, seconds):
        return self.idle_since and time.monotonic() > self.idle_since + seconds

    def announced(self, now):
        self.announcements.append(now)
        self.day.tasks.create_task(self.sync(now))

    @contextlib.asynccontextmanager
    async def awake(self):
        async with self.turn:
            self.idle_since = None
            await self.imap.end_idle()
            yield
            await self.idle()

    async def renew_idle(self):
        async with self.awake():
            await self.imap.ask("NOOP")

    async def new_headers(self, first_uid):
        """Returns the header fields of the selected mailbox by UID."""
        fields = f"BODY.PEEK[HEADER.FIELDS ({LIST_FIELDS} {CHECK_FIELDS})]"
        responses = await self.imap.ask(f"UID FETCH {first_uid}:* (FLAGS RFC822.SIZE {fields})")
        headers = {int(re.search(rb"UID (\d+)", response)[1]): literal_of(response) for response in responses if b"BODY[" in response}
        return {uid: header for uid, header in sorted(headers.items()) if uid >= first_uid}

    async def body(self, uid):
        responses = await self.imap.ask(f"UID FETCH {uid} (BODYSTRUCTURE BODY.PEEK[])")
        [response] = [response for response in responses if b"BODY[]" in response]
        return literal_of(response[response.index(b"BODY[]") :])

    async def fetch_new_mail(self):
        """Returns the UIDs of good mail. Spam that a filter has missed stays unread, so that the filter hardly changes the work."""
        wanted = []
        for uid, header in (await self.new_headers(self.next_uid)).items():
            self.next_uid = uid + 1
            letter = self.day.arrived(self.account, "INBOX", header, self.announcements.popleft())
            if letter.kind != "spam":
                assert (await self.body(uid)).endswith(self.day.corpus.read(letter)[-200:]), f"{letter.name} has changed"
                wanted.append(uid)
        return wanted

    async def sync(self, started):
        async with self.awake():
            if self.announcements and (uids := await self.fetch_new_mail()):
                self.day.took("sync new mail", started)

                started = time.monotonic()
                await self.imap.ask(f"UID STORE {','.join(map(str, uids))} +FLAGS (\\Seen)")
                self.day.took("set a flag", started)

    async def open(self, started, uid):
        async with self.awake():
            message = await self.body(uid)
            self.day.took("open an old message", started)
        assert message == self.day.corpus.read(self.old[uid - 1]), f"message {uid} of {self.account} has changed"

    async def search(self, started, word, expected):
        async with self.awake():
            responses = await self.imap.ask(f"UID SEARCH BODY {word}")
            self.day.took("search", started)
        found = {int(uid) for response in responses if response.startswith(b"* SEARCH") for uid in response.split()[2:]}
        assert expected <= found, f"{self.account} has not found {word} in {expected - found}"

    async def move(self, started, uid, mailbox):
        async with self.awake():
            responses = await self.imap.ask(f"UID MOVE {uid} {mailbox}")
            self.day.took("move", started)
        assert any(b"EXPUNGE" in response for response in responses), responses

    async def visit(self, started):
        """A phone looks for changes, on a connection of its own."""
        phone = await Imap.log_in(self.address, self.account)
        self.day.took("login", started)
        for command in 'LIST "" *', "SELECT INBOX", "UID FETCH 1:* (FLAGS)":
            await phone.ask(command)
        await phone.log_out()

    async def keep_sent(self, message):
        async with self.awake():
            await self.imap.append("Sent", [message])

    async def look_into_junk(self):
        """Ends the idling for good."""
        async with self.turn:
            await self.imap.end_idle()
            self.imap.announced = lambda now: None
            await self.imap.ask("EXAMINE Junk")
            if self.imap.exists:
                for header in (await self.new_headers(1)).values():
                    self.day.arrived(self.account, "Junk", header, None)
