#!/usr/bin/env python3
"""Lets Postfix and Angarium send the same mail to irregular servers, and fails where Angarium does worse.

Each gets one attempt. Some servers first defer a series of submitted or forwarded messages.
Worse is: not delivered, or still in the queue, where Postfix has delivered; a second copy; a bounce where Postfix waits;
and waiting where Postfix bounces. sending.toml lists the differences that are meant. Needs root.
"""

import argparse
import collections
import contextlib
import fnmatch
import os
import pathlib
import re
import socket
import sys
import tempfile
import time
import tomllib
from random import Random

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "interop"))

from clients import Smtp, plain_login
from lib.scripted_server import USER, ScriptedServer
from nameserver import A, serve_dns
from postfix import Postfix
from server import PASSWORD, Server, own_loopback, until
from server_forms import mixed_forms, single_forms

REASONS = pathlib.Path(__file__).with_suffix(".toml")
SENDER = "alice@example.org"
STRANGER = "news@shop.example"
MIXED_FORMS = 30

# The messages in a series, which is more than either server needs to take a destination for overloaded.
SERIES = 6

# The recipients of the messages for each server. Good messages follow refused ones.
MESSAGES = [["odd1"], ["good2"], ["typo3"], ["good4", "typo4", "second4"], ["good5"]]
TEXT = f"From: {SENDER}\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\nGrüße\r\n"

POSTFIX = """
mynetworks = 127.0.0.0/8
smtpd_relay_restrictions = permit_mynetworks, reject
transport_maps = texthash:{directory}/transport
virtual_alias_maps = texthash:{directory}/aliases
smtp_tls_security_level = may
smtp_sasl_auth_enable = yes
smtp_sasl_security_options = noanonymous
smtp_sasl_password_maps = texthash:{directory}/passwords
# With a connection for each message, the result does not depend on their order.
smtp_connection_cache_on_demand = no
smtp_pix_workarounds =
"""


def start_servers(form, stack):
    """The server of a form, and a regular one behind it if the form has a backup."""
    servers = [ScriptedServer(*form.rules, address=(own_loopback(), 0), mechanisms=form.mechanisms or "")]
    if form.has_backup:
        servers.append(ScriptedServer(address=(own_loopback(), servers[0].port)))
    for server in servers:
        stack.callback(server.end)
    return servers


def addresses(domain, form):
    names = [name for names in MESSAGES for name in names]
    if form.earlier_sender:
        names.append("odd-earlier")
    if form.gets_forwarded_mail:
        names.append("good-forwarded")
    return [f"{name}@{domain}" for name in names]


def alias_for(address):
    return address.replace("@", ".") + "@example.org"


def forwarded_addresses(forms):
    for domain, form in forms.items():
        if form.earlier_sender == "alias":
            yield f"odd-earlier@{domain}"
        if form.gets_forwarded_mail:
            yield f"good-forwarded@{domain}"


def send_one(smtp, sender, recipient):
    smtp.say(f"MAIL FROM:<{sender}> BODY=8BITMIME")
    smtp.say(f"RCPT TO:<{recipient}>")
    smtp.data(TEXT.replace(SENDER, sender).encode())


def send_all(user, stranger, forms, wait_until_tried):
    """`wait_until_tried` gets the number of recipients so far."""
    sent = 0
    for _ in range(SERIES):
        for domain, form in forms.items():
            if form.earlier_sender == "user":
                send_one(user, SENDER, f"odd-earlier@{domain}")
            elif form.earlier_sender == "alias":
                send_one(stranger, STRANGER, alias_for(f"odd-earlier@{domain}"))
            sent += bool(form.earlier_sender)
        wait_until_tried(sent)

    submit(user, forms)
    for domain, form in forms.items():
        if form.gets_forwarded_mail:
            send_one(stranger, STRANGER, alias_for(f"good-forwarded@{domain}"))


def submit(smtp, domains):
    for domain in domains:
        for names in MESSAGES:
            smtp.say(f"MAIL FROM:<{SENDER}> BODY=8BITMIME")
            for name in names:
                smtp.say(f"RCPT TO:<{name}@{domain}> NOTIFY=NEVER")
            smtp.data(TEXT.encode())


def outcomes(forms, servers, waiting):
    """What has become of each recipient, as its server has seen it."""
    found = {}
    for domain, group in servers.items():
        copies = collections.Counter(to for server in group for message in server.taken for to in message.recipients)
        for to in addresses(domain, forms[domain]):
            if copies[to] == 0:
                found[to] = "waits" if to in waiting else "bounced"
            else:
                found[to] = "doubled" if copies[to] > 1 or to in waiting else "delivered"
    return found


def send_with_postfix(forms, directory, stack):
    servers = {domain: start_servers(form, stack) for domain, form in forms.items()}
    hops = {domain: ",".join(f"[{it.host}]:{it.port}" for it in group) for domain, group in servers.items()}
    (directory / "transport").write_text("".join(f"{domain} smtp:{hop}\n" for domain, hop in hops.items()))
    logins = [f"{hops[domain]} {USER}:{PASSWORD}\n" for domain, form in forms.items() if form.mechanisms is not None]
    (directory / "passwords").write_text("".join(logins))
    (directory / "aliases").write_text("".join(f"{alias_for(to)} {to}\n" for to in forwarded_addresses(forms)))
    postfix = Postfix(directory, [SENDER], settings=POSTFIX, sends=True)
    stack.callback(postfix.end)

    def attempts():
        return re.findall(r" to=<(.*?)>.*? status=(\w+)", (directory / "log").read_text(errors="replace"))

    with Smtp(postfix.port) as smtp:
        smtp.say("EHLO client.example")
        send_all(smtp, smtp, forms, lambda count: until("Postfix has tried the series", lambda: len(attempts()) >= count))

    def statuses():
        found = dict(attempts())
        return all(to in found for domain, form in forms.items() for to in addresses(domain, form)) and found

    return outcomes(forms, servers, {to for to, status in until("Postfix has tried all", statuses).items() if status == "deferred"})


def send_with_ours(program, forms, directory, stack):
    servers = {domain: start_servers(form, stack) for domain, form in forms.items()}
    dns = serve_dns(lambda name, kind: [socket.inet_aton(it.host) for it in servers.get(name, []) if kind == A])
    settings = [f'outbound.dns=["{dns}"]', 'queue.retry=["1h"]']
    (directory / "password").write_text(PASSWORD)
    for domain, form in forms.items():
        server = servers[domain][0]
        route = [f"host={domain}", "tls=optional"]
        if form.mechanisms is not None:
            route = [f"host={server.host}", "tls=none", f"user={USER}", f"password=file:{directory}/password"]
        settings += [f'routes."{domain}".{it}' for it in [*route, f"port={server.port}"]]
    ours = Server(program, directory, [SENDER], *settings)
    stack.callback(ours.end)

    for to in forwarded_addresses(forms):
        ours.shell("alias", "add", alias_for(to), to)

    def has_tried(count):
        states = [row["state"] for row in ours.shell("queue", "list", "--limit", "1000")["items"]]
        return len(states) == count and "due" not in states

    with Smtp(ours.ports["submission"]) as user, Smtp(ours.ports["mx"]) as stranger:
        user.say("EHLO client.example")
        user.say(f"AUTH PLAIN {plain_login(SENDER)}")
        stranger.say("EHLO mx.shop.example")
        send_all(user, stranger, forms, lambda count: until("Angarium has tried the series", lambda: has_tried(count)))

    def settled_queue():
        queue = ours.shell("queue", "list", "--limit", "1000")
        assert queue["next"] is None
        # Mail of a paused domain may still be on a connection.
        is_quiet = all(time.monotonic() - it.last_active > 1 for group in servers.values() for it in group)
        return is_quiet and all(row["state"] != "due" for row in queue["items"]) and queue

    return outcomes(forms, servers, {row["address"] for row in until("Angarium has tried all", settled_queue)["items"]})


def compare(program, forms):
    """The differences of each form, by its name."""
    by_domain = {f"d{number}.example": form for number, form in enumerate(forms)}
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        theirs = send_with_postfix(by_domain, pathlib.Path(name), stack)
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        ours = send_with_ours(program, by_domain, pathlib.Path(name), stack)
    for side, found in ("Postfix", theirs), ("Angarium", ours):
        print(f"{side}, with {len(forms)} servers: {dict(collections.Counter(found.values()))}")

    differences = {}
    for domain, form in by_domain.items():
        # A peer that is set up wrongly would excuse everything.
        if form.name in ("regular", "login offers:PLAIN", "backup greeting:drop"):
            assert theirs[f"good2@{domain}"] == "delivered", f"Postfix does not deliver to the form {form.name}"
        if form.earlier_sender:
            assert theirs[f"odd-earlier@{domain}"] == "waits", f"the form {form.name} does not defer its series"
        if form.name == "forwarding regular":
            assert theirs[f"good-forwarded@{domain}"] == "delivered", "Postfix does not forward"
        compared = addresses(domain, form)
        worse = [to for to in compared if ours[to] not in (theirs[to], "bounced" if to.startswith("typo") else "delivered")]
        # Unlike Postfix, we keep mail that the first server defers and a backup refuses: the backup may be set up wrongly.
        if form.has_backup:
            worse = [to for to in worse if not (to.startswith("typo") and ours[to] == "waits")]
        differences[form.name] = [f"{to.partition('@')[0]} {ours[to]}, with Postfix {theirs[to]}" for to in worse]
    return differences


def matches(name, patterns):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath, help="the path of angarium")
    parser.add_argument("patterns", nargs="*", help="run only the forms with such names, such as 'reuse *'")
    parser.add_argument("--seed", type=int, default=os.environ.get("FUZZ_SEED", "1"), help="default: FUZZ_SEED, or 1")
    arguments = parser.parse_intermixed_args()
    excused = [pattern for reason in tomllib.loads(REASONS.read_text()).values() for pattern in reason["forms"]]

    random = Random(arguments.seed)
    forms = [it for it in single_forms(random) if matches(it.name, arguments.patterns or ["*"])]
    forms += mixed_forms(random, [it for it in forms if not matches(it.name, excused)], MIXED_FORMS)
    differences = {name: found for name, found in compare(arguments.program, forms).items() if found}

    # No reason excuses a second copy.
    failures = [f"{name}: {found}" for name, found in differences.items() if not matches(name, excused) or "doubled," in str(found)]
    for pattern in [] if arguments.patterns else excused:
        if not any(matches(name, [pattern]) for name in differences):
            failures.append(f"{pattern}: no difference; take it out of sending.toml")

    for failure in failures:
        print(f"FAILED {failure}")
    print(f"seed {arguments.seed}: {len(differences)} servers with a difference; {len(failures)} wrong")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
