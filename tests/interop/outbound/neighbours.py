#!/usr/bin/env python3
"""Mail both ways with Postfix and Exim, directly and through a smart host, with their bounces and blocks.

Usage: tests/interop/outbound/neighbours.py PROGRAM. It needs what receivers.py needs.
"""

import os
import pathlib
import shutil
import smtplib
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.organisation import at, letter
from lib.outside import route, run_each_on_a_new_server
from nameserver import A
from receivers import Exim, Postfix
from server import until

FRIEND = "friend@example.net"

POSTFIX = """
myhostname = {name}.example.net
myorigin = example.net
mynetworks = 127.0.0.0/8
smtpd_relay_restrictions = permit_mynetworks, reject
smtpd_client_restrictions = check_client_access texthash:{{directory}}/clients
smtp_bind_address = {source}
virtual_mailbox_domains = {local}
virtual_transport = virtual
virtual_mailbox_base = {{directory}}/mail
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
transport_maps = texthash:{{directory}}/transport
"""

EXIM = """
exim_path = {{program}}
exim_user = mail
exim_group = mail
spool_directory = {{directory}}/spool
log_file_path = {{directory}}/log/%slog
keep_environment =
primary_hostname = {name}.example.net
tls_advertise_hosts =
# The program is not installed with setuid.
deliver_drop_privilege = true
acl_smtp_rcpt = check_recipient
begin acl
check_recipient:
  deny domains = {local}
       !local_parts = friend
       message = 550 5.1.1 no such user
  accept control = dkim_disable_verify
begin routers
onward:
  driver = manualroute
  route_list = {routes}
  self = send
  transport = onward
all:
  driver = accept
  transport = store
begin transports
onward:
  driver = smtp
  interface = {source}
store:
  driver = appendfile
  maildir_format
  directory = {{directory}}/mail
  user = mail
"""


def start(site, kind, name, ports, source="127.0.0.1"):
    """A neighbour that sends the mail of some domains to these ports. Unless example.net is one of them, it has FRIEND."""
    site.directory.chmod(0o755)
    directory = site.directory / name
    directory.mkdir()
    values = {"name": name, "source": source, "local": "none.example" if "example.net" in ports else "example.net"}

    if kind is Exim:
        routes = " ; ".join(f"{domain} 127.0.0.1::{port}" for domain, port in ports.items())
        # For a bounce it runs itself again, as a user who cannot read the cache.
        neighbour = Exim(directory, shutil.copy(os.environ["EXIM"], directory), EXIM.format(routes=routes, **values))
    else:
        (directory / "mail").mkdir()
        shutil.chown(directory / "mail", 65534, 65534)
        (directory / "clients").touch()
        (directory / "transport").write_text("".join(f"{domain} smtp:[127.0.0.1]:{port}\n" for domain, port in ports.items()))
        neighbour = Postfix(directory, [FRIEND], settings=POSTFIX.format(**values), sends=True)
    site.stack.callback(neighbour.end)
    return neighbour


def make_mx(site, neighbour):
    site.records["mx.example.net", A] = [socket.inet_aton("127.0.0.1")]
    site.usual = site.usual.replace(f"port = {site.mx.port}", f"port = {neighbour.port}")


def stored(neighbour, subject):
    """Waits for the one message with this subject."""

    def find():
        return [text for path in neighbour.directory.glob("mail/**/new/*") if f"Subject: {subject}\n" in (text := path.read_text())]

    [text] = until(subject, find, 60)
    return text


def exchange(site, far_kind, relay_kind):
    ours = {"example.org": site.ports["mx"]}
    far = start(site, far_kind, "far", ours)
    relay = start(site, relay_kind, "relay", ours | {"example.net": far.port})
    make_mx(site, far)

    for subject, neighbour, setting in [("direct", far, ""), ("relayed", relay, route("*", relay, "tls = 'optional'"))]:
        site.configure(setting, "inbound.trusted = []")
        message = site.send(f"{FRIEND} gone-{subject}@example.net", subject)
        assert ("relay.example.net" in stored(far, subject)) == (neighbour is relay)
        site.trail_says(message, f"Could not be delivered to gone-{subject}@example.net. Delivered to {FRIEND}.")
        assert site.run(f"suppression list --address gone-{subject}@example.net")["items"]

        with smtplib.SMTP("127.0.0.1", neighbour.port, "client.example.net") as client:
            client.send_message(letter(FRIEND, at("alice"), f"Re: {subject}"))
        site.gets("alice", f"Re: {subject}")


def with_postfix_and_through_exim(site):
    exchange(site, Postfix, Exim)


def with_exim_and_through_postfix(site):
    exchange(site, Exim, Postfix)


def mail_goes_around_a_block_until_it_is_lifted(site):
    far = start(site, Postfix, "far", {})
    relay = start(site, Postfix, "relay", {"example.net": far.port}, source="127.0.0.2")
    (far.directory / "clients").write_text("127.0.0.1 550 5.7.606 Access denied, banned sending IP [127.0.0.1]\n")
    make_mx(site, far)
    site.configure(route("backup", relay), "outbound.fallback = 'backup'", "queue.retry = ['1s']")

    subjects = [f"blocked-{number}" for number in range(10)]
    for subject in subjects:
        site.send(FRIEND, subject)
    assert all("relay.example.net" in stored(far, subject) for subject in subjects)
    assert "https://sender.office.com/" in str(site.run("today"))

    def goes_directly():
        subjects.append(f"lifted-{len(subjects)}")
        site.send(FRIEND, subjects[-1])
        return "relay.example.net" not in stored(far, subjects[-1])

    far.run("stop")
    (far.directory / "clients").write_text("")
    far.run("start")
    until("direct mail", goes_directly)
    until("the end of the alert", lambda: "sender.office.com" not in str(site.run("today")))
    assert all(stored(far, subject) for subject in subjects)


CHECKS = [
    with_postfix_and_through_exim,
    with_exim_and_through_postfix,
    mail_goes_around_a_block_until_it_is_lifted,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_server(CHECKS, sys.argv[1]))
