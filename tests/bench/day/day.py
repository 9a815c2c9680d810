"""Plays a plan against a running site, and checks that all of its work was done.

Events start at their time, whether or not earlier ones have ended, and their latency counts from that time.
"""

import asyncio
import collections
import re
import time

from clients import Imap, Sink, Smtp
from network import sender_addresses, user_addresses
from user import User, letter_name

# Seconds after the last event in which a site has to finish its work.
PATIENCE = 300
# The time until a client knows of mail counts only if it has idled for this many seconds, as it nearly always has in a real day.
# Otherwise the compressed day would make the announcements that Dovecot loses far more frequent than they are.
QUIET = 2


async def for_each(items, action, at_once=4):
    items = iter(items)

    async def work():
        for item in items:
            await action(item)

    await asyncio.gather(*(work() for _ in range(at_once)))


async def load_old_mail(plan, corpus):
    addresses = user_addresses(plan)

    async def load(account):
        session = await Imap.log_in(addresses[account], account)
        letters = plan.old[account]
        for first in range(0, len(letters), 10):
            await session.append("INBOX", map(corpus.read, letters[first : first + 10]))

        # A mailbox that has been in use has its folders, and has been listed before.
        for mailbox in "Archive", "Drafts", "Junk", "Sent", "Trash", "INBOX":
            await session.ask(f"SELECT {mailbox}")
        if letters:
            await session.ask("FETCH 1:* (RFC822.SIZE BODYSTRUCTURE)")
        await session.log_out()

    await for_each(plan.accounts, load)


class Day:
    def __init__(self, plan, corpus, site):
        self.plan = plan
        self.corpus = corpus
        self.site = site
        self.sender_addresses = sender_addresses(plan)
        self.user_addresses = user_addresses(plan)
        self.users = {account: User(self, account) for account in plan.accounts}
        self.sink = Sink(site.directory / "certificate.pem", site.directory / "key.pem")

        self.incoming = {letter.name: letter for letter in plan.incoming}
        self.missing = {(letter.name, account) for letter in plan.incoming for account in letter.recipients}
        self.final_dots = {}
        self.undisturbed = set()
        self.milliseconds = collections.defaultdict(list)
        self.counts = collections.Counter()
        self.tasks = asyncio.TaskGroup()

    def took(self, what, started, ended=None):
        self.milliseconds[what].append(((ended or time.monotonic()) - started) * 1000)

    async def connect_early_users(self):
        await for_each(self.plan.early, lambda account: self.users[account].connect())

    async def play(self, pace):
        """Returns when the site has nothing left to do."""
        async with await self.sink.listen(), asyncio.timeout(self.plan.seconds / pace + PATIENCE), self.tasks:
            dawn = time.monotonic()
            for event in self.plan.events:
                due = dawn + event.time / pace
                await asyncio.sleep(due - time.monotonic())
                self.took("delay of the load generator", due)
                self.tasks.create_task(self.start(event, due))

            while len(self.final_dots) < len(self.incoming) or len(self.sink.headers) < len(self.plan.outgoing):
                await asyncio.sleep(0.1)
            await asyncio.to_thread(self.site.group.settle)

            # Dovecot does not announce mail that comes just before it hibernates a session. Clients find it when they renew IDLE.
            await for_each(self.accounts_that_miss_good_mail(), lambda account: self.users[account].renew_idle())
        await asyncio.to_thread(self.site.group.settle, 1)

    def accounts_that_miss_good_mail(self):
        return {account for name, account in self.missing if self.incoming[name].kind != "spam"}

    def start(self, event, due):
        if event.action in ("receive", "submit", "connect"):
            return getattr(self, event.action)(due, *event.arguments)
        account, *arguments = event.arguments
        return getattr(self.users[account], event.action)(due, *arguments)

    async def connect(self, started, account):
        self.took("login with a password hash", started, await self.users[account].connect())

    async def receive(self, started, letter):
        session = await Smtp.to_mx(self.sender_addresses[letter.sender_domain], f"mail.{letter.sender_domain}")
        await session.send(letter, self.corpus.read(letter))
        self.final_dots[letter.name] = time.monotonic()
        self.undisturbed |= {(letter.name, account) for account in letter.recipients if self.users[account].has_idled(QUIET)}
        await session.reply()
        self.took("reply to the final dot", self.final_dots[letter.name])
        await session.quit()

    async def submit(self, started, letter):
        message = self.corpus.read(letter)
        session = await Smtp.as_user(self.user_addresses[letter.sender], letter.sender)
        await session.send(letter, message)
        await session.reply()
        self.took("submission, from connecting", started)
        await session.quit()
        await self.users[letter.sender].keep_sent(message)

    def arrived(self, account, mailbox, header, announced):
        """Returns the letter. Fails if it has arrived before."""
        letter = self.incoming[letter_name(header)]
        self.missing.remove((letter.name, account))
        assert all(b"%s=pass" % check in header for check in (b"spf", b"dkim", b"dmarc")), header

        self.counts["judged"] += bool(re.search(self.site.VERDICT, header))
        self.counts["spam" if letter.kind == "spam" else "ham", mailbox] += 1
        if announced and (letter.name, account) in self.undisturbed:
            self.took("from the final dot until the idling client knows", self.final_dots[letter.name], announced)
        return letter

    async def verify(self):
        await for_each({account for _, account in self.missing}, lambda account: self.users[account].look_into_junk())
        assert not self.missing, f"{len(self.missing)} messages have not arrived, such as {min(self.missing)}"
        assert self.counts["judged"], "the learned spam filter has judged no message"

        assert sorted(map(letter_name, self.sink.headers)) == sorted(letter.name for letter in self.plan.outgoing)
        for header in self.sink.headers:
            assert sorted(re.findall(rb"\ba=(\w+)-sha256", header)) == [b"ed25519", b"rsa"], header

    def disconnect(self):
        for user in self.users.values():
            if user.imap:
                user.imap.close()
