"""The network around a site: a namespace without a way out, the addresses of senders and users, and the name server."""

import base64
import ipaddress
import socket
import subprocess

import isolation
from cryptography.hazmat.primitives import serialization
from mail import DOMAIN
from nameserver import MX, PTR, TXT, A, domain, strings

HOSTNAME = f"mx.{DOMAIN}"
MX_PORT, SUBMISSION_PORT, IMAP_PORT, SINK_PORT = 25, 465, 993, 2525
# RFC 2544 reserves these for benchmarks. Servers would trust clients on 127.0.0.1, and skip checks.
SENDERS, USERS = ipaddress.ip_network("198.18.0.0/16"), ipaddress.ip_network("198.19.0.0/16")


def enter_namespace():
    isolation.enter_namespace()
    for network in SENDERS, USERS:
        subprocess.run(["ip", "route", "add", "local", str(network), "dev", "lo"], check=True)


def sender_addresses(plan):
    return {name: str(SENDERS[1 + 37 * number % 65_000]) for number, name in enumerate(plan.domains)}


def user_addresses(plan):
    return {account: str(USERS[1 + 29 * number % 65_000]) for number, account in enumerate(plan.accounts)}


def zone(plan, corpus):
    records = {("provider.test", TXT): strings(f"v=spf1 ip4:203.0.113.0/24 ip4:{SENDERS} -all")}
    for name, address in sender_addresses(plan).items():
        key = corpus.key(name).public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
        key = base64.b64encode(key).decode()
        records[name, TXT] = strings("v=spf1 include:provider.test -all")
        records[name, MX] = b"\0\x0a" + domain(f"mail.{name}")
        records[f"_dmarc.{name}", TXT] = strings("v=DMARC1; p=reject")
        records[f"mail._domainkey.{name}", TXT] = strings("v=DKIM1; p=", key[:200], key[200:])
        records[f"mail.{name}", A] = socket.inet_aton(address)
        records[ipaddress.ip_address(address).reverse_pointer, PTR] = domain(f"mail.{name}")
    return records
