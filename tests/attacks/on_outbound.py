"""Mail to hostile servers. tests/e2e/hostile.rs has those that need DNSSEC, MTA-STS or public addresses."""

import peers
from client import attack, attacks

# The domain in peers.py, and what the trail of a message to it says.
DESTINATIONS = [
    ("7 replies from before STARTTLS", "inject.test", "250 taken"),
    ("outbound: an endless reply", "endless.test", "a reply is longer than"),
    ("outbound: an endless line", "long.test", "longer than"),
    ("outbound: control characters in a reply", "refuse.test", r"550 5.1.1 no[^\\]* such user"),
    ("outbound: no reply to the final dot", "cut.test", "may have been delivered"),
    ("outbound: a null MX", "null.test", "does not accept mail"),
    ("outbound: 40 MX hosts without an address", "many.test", "address"),
    ("outbound: malformed DNS", "pointer.test", "DNS"),
]


def submit(client, domain, body="", sender=None):
    smtp = client.submission().envelope(client.user if sender is None else sender, f"a{client.number}@{domain}")
    return smtp.data(f"From: {client.user}\r\n\r\n{body}")


@attacks(DESTINATIONS)
def destination(client, domain, outcome):
    client.trail(submit(client, domain), outcome)


@attack("outbound: one octet a second")
def dripping(client):
    submit(client, "drip.test")
    client.trail(submit(client, "next.test"), "250 taken")


@attack("4 smuggling to the next server")
def smuggling(client):
    client.trail(submit(client, "next.test", "..\r\nMAIL FROM:<a@bank.test>"), "250 taken")
    [text] = [text for text in peers.SERVERS["next.test"].messages if client.user in text]
    assert text.endswith("\n..\nMAIL FROM:<a@bank.test>\n."), text


@attack("17 a bounce of a bounce")
def double_bounce(client):
    client.trail(submit(client, "refuse.test", sender=""), "no report: the return path is <>")
