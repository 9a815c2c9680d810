"""Draws the accounts, their old mail and all events of the day from a seed. Every site gets the same plan."""

import collections
import dataclasses
import itertools
import math
import random
import re
import statistics

from mail import COVER_SIZE, DOMAIN, HEADER_SIZE, File, Letter, paragraphs, vocabulary

KIB = 1024
MEDIAN_SIZE, MEAN_SIZE, LARGEST_SIZE = 20 * KIB, 100 * KIB, 20 * KIB * KIB

# `--scale` multiplies these.
SECONDS = 150
ACCOUNTS = 2000
SENDER_DOMAINS = 400
# Four times the default of `--memory`.
OLD_MESSAGES = 26_500
EVENTS = {"receive": 1000, "submit": 200, "open": 1000, "search": 200, "move": 300, "visit": 400}

# Shares of the accounts. The late ones connect during the day, and are the only ones whose password is not in the login cache.
LATE, SEARCHING = 0.05, 0.05
# Shares of incoming messages, and of attachments.
SPAM, SEVERAL_RECIPIENTS, FORWARDED = 0.12, 0.1, 0.1
FILE_KINDS = {"pdf": 40, "jpg": 35, "zip": 15, "xls": 10}
# Messages of each class that train the spam filter. rspamd does not use fewer.
LESSONS = 210


@dataclasses.dataclass
class Event:
    time: float
    action: str
    arguments: tuple


class Plan:
    """Old mail is in the inbox, and the UID of a message is its place in `old[account]`, from 1."""

    def __init__(self, seed, scale):
        self.seed = seed
        self.scale = scale
        self.draw = random.Random(seed)
        self.seconds = SECONDS * scale

        self.accounts = [f"u{number}@{DOMAIN}" for number in range(self.scaled(ACCOUNTS))]
        self.activity = {account: self.draw.lognormvariate(0, 1) for account in self.accounts}
        # rspamd ignores DNS answers of up to 28 bytes, as the test name server gives for short names, and waits for five seconds.
        names = self.draw.sample([word for word in vocabulary() if len(word) > 6], self.scaled(SENDER_DOMAINS) + 20)
        self.domains = [f"{name}.test" for name in names]

        self.old = {account: [] for account in self.accounts}
        for letter in self.letters("old", self.scaled(OLD_MESSAGES)):
            self.old[letter.recipients[0]].append(letter)
        self.lessons = {"ham": self.lesson("ham"), "spam": self.lesson("spam")}

        late = self.draw.sample(self.accounts, math.ceil(LATE * len(self.accounts)))
        self.late = {account: self.draw.uniform(0, 0.8 * self.seconds) for account in late}
        self.early = [account for account in self.accounts if account not in self.late]
        with_mail = [account for account in self.early if len(self.old[account]) > 1]
        self.searching = sorted(set(self.active(with_mail, math.ceil(SEARCHING * len(self.accounts)))))

        self.events = [Event(time, "connect", (account,)) for account, time in self.late.items()]
        self.plan_new_mail()
        self.plan_reading()
        self.events.sort(key=lambda event: event.time)

    def scaled(self, count):
        return math.ceil(count * self.scale)

    def active(self, accounts, count):
        return self.draw.choices(accounts, [self.activity[account] for account in accounts], k=count)

    def add(self, action, *arguments):
        self.events.append(Event(self.draw.uniform(0, self.seconds), action, arguments))

    def sender(self, kind):
        """Few domains send much of the mail. The last tenth send the spam."""
        honest = len(self.domains) * 9 // 10
        if kind == "spam":
            return f"{self.draw.choice(vocabulary())}@{self.draw.choice(self.domains[honest:])}"
        domain = self.domains[int(honest * self.draw.random() ** 2)]
        return f"news@{domain}" if kind == "newsletter" else f"{self.draw.choice(vocabulary()[200:220])}@{domain}"

    def letters(self, batch, count, spam=0, newsletters=True):
        """Sizes are the quantiles of a log-normal distribution. Drawn freely, a few large ones would decide the result."""
        sizes = statistics.NormalDist(math.log(MEDIAN_SIZE), math.sqrt(2 * math.log(MEAN_SIZE / MEDIAN_SIZE)))
        letters = []
        previous_file = None

        for number, recipient in enumerate(self.active(self.accounts, count)):
            size = min(int(math.exp(sizes.inv_cdf((number + 0.5) / count))), LARGEST_SIZE)
            kind = "personal"
            if size < 150 * KIB and self.draw.random() < spam:
                kind = "spam"
            elif newsletters and 8 * KIB < size < 150 * KIB and self.draw.random() < 0.7:
                kind = "newsletter"
            letter = Letter(f"{batch}.{self.seed}.{number}", kind, size, self.sender(kind), [recipient])

            if kind == "personal" and size > 20 * KIB:
                [file_kind] = self.draw.choices(list(FILE_KINDS), FILE_KINDS.values())
                file = File(letter.name, file_kind, int((size - HEADER_SIZE - COVER_SIZE) / 1.37))
                # The previous file has nearly the same size.
                letter.attachment = previous_file if previous_file and self.draw.random() < FORWARDED else file
                previous_file = letter.attachment
            elif kind == "newsletter" and size > 20 * KIB and self.draw.random() < 0.3:
                letter.logo = File(letter.sender_domain, "jpg", random.Random(letter.sender_domain).randint(2 * KIB, 8 * KIB))
            letters.append(letter)

        self.draw.shuffle(letters)
        return letters

    def lesson(self, batch):
        letters = self.letters(batch, 2 * LESSONS, spam=batch == "spam")
        return [letter for letter in letters if letter.size < 50 * KIB][:LESSONS]

    def plan_new_mail(self):
        # Only the 87 % of messages below 150 KiB can be spam.
        self.incoming = self.letters("in", self.scaled(EVENTS["receive"]), spam=SPAM / 0.87)
        for letter in self.incoming:
            if self.draw.random() < SEVERAL_RECIPIENTS:
                letter.recipients = sorted({*letter.recipients, *self.active(self.accounts, self.draw.randint(1, 4))})
            self.add("receive", letter)

        self.outgoing = self.letters("out", self.scaled(EVENTS["submit"]), newsletters=False)
        for letter, account in zip(self.outgoing, self.active(self.early, len(self.outgoing)), strict=True):
            letter.recipients = [letter.sender]
            letter.sender = account
            self.add("submit", letter)

    def plan_reading(self):
        """No message is both moved and opened or searched for, so the order of these events does not matter."""
        messages = [(account, uid) for account in self.early for uid in range(1, len(self.old[account]) + 1)]
        self.draw.shuffle(messages)
        moves = self.scaled(EVENTS["move"])
        staying = messages[moves:]

        for account, uid in messages[:moves]:
            self.add("move", account, uid, self.draw.choice(["Archive", "Trash"]))
        for account, uid in staying[: self.scaled(EVENTS["open"])]:
            self.add("open", account, uid)
        for account in self.active(self.early, self.scaled(EVENTS["visit"])):
            self.add("visit", account)

        words = collections.defaultdict(dict)
        for account, uid in staying:
            if account in self.searching:
                words[account][uid] = set(re.findall(r"\w+", " ".join(paragraphs(self.old[account][uid - 1])).lower()))
        for account in self.active(list(words), self.scaled(EVENTS["search"])):
            wanted = self.draw.choice(list(words[account].values()))
            word = self.draw.choice(sorted(word for word in wanted if 6 <= len(word) <= 12) or sorted(wanted))
            self.add("search", account, word, {uid for uid, found in words[account].items() if word in found})

    def old_letters(self):
        return list(itertools.chain(*self.old.values()))

    def all_letters(self):
        return [*self.old_letters(), *self.incoming, *self.outgoing, *self.lessons["ham"], *self.lessons["spam"]]
