#!/usr/bin/env python3
"""Follows the manual's pages about a new host name and about certbot word for word, in the private internet.

tests/interop/deployment/renaming.py target/debug/angarium [CHECK...]
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import smtplib
import socket
import ssl
import subprocess
import sys
import textwrap

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from installation import ADDRESS, await_certificates, publish
from internet import DIRECTORY_URL, GATEWAY, MACHINE, NAME_SERVER, Internet, daemon, run, write
from machine import CONFIG, HOST, PROGRAM, angarium, empty_machine, main, not_working, receive_mail, serving, setup
from publishing import AT_BIND, catch_up, certificate_of, published
from server import until

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "docs/operate"
NEW = "mx1.example.org"
BOTH_MX = [f"10 {HOST}.", f"10 {NEW}."]
REVERSE_NAME = "10.2.0.192.in-addr.arpa."
# Without it, the old name would get a certificate anyway, as that of a domain.
NO_MAIL_SUBDOMAIN = '[acme]\nsubdomains = ["mta-sts", "autoconfig", "autodiscover", "openpgpkey"]\n'


def blocks(page: str, heading: str) -> list[str]:
    """The code blocks of a section of the manual."""
    section = (MANUAL / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [textwrap.dedent(block) for block in re.findall(r"```\w+\n(.*?)^ *```", section, re.DOTALL | re.MULTILINE)]


def type_in(commands: str) -> str:
    """Runs commands that must all succeed."""
    programs = pathlib.Path("bin").absolute()
    if not programs.exists():
        programs.mkdir()
        (programs / "angarium").symlink_to(PROGRAM)

    environment = os.environ | {"PATH": f"{programs}:{os.environ['PATH']}", "REQUESTS_CA_BUNDLE": os.path.abspath("ca.pem")}
    done = subprocess.run(["bash", "-ec", commands], env=environment, input="", capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, f"{commands}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def verified(name: str) -> dict:
    """The certificate that mail clients and mail servers get for a name. Fails unless they trust it."""
    trust = ssl.create_default_context(cafile="roots.pem")
    with trust.wrap_socket(socket.create_connection((MACHINE, 993), 60), server_hostname=name) as imap:
        certificate = imap.getpeercert()

    with smtplib.SMTP(MACHINE, 25, "client.example.net", timeout=60) as client:
        assert client.ehlo()[0] == 250 and client.docmd("STARTTLS")[0] == 220
        trust.wrap_socket(client.sock, server_hostname=name).close()
        client.sock = None
    return certificate


def policy() -> str:
    return run(f"curl -fsS --cacert roots.pem --connect-to ::{MACHINE}: https://mta-sts.example.org/.well-known/mta-sts.txt")


def mail_arrives(internet: Internet, remembered_policy: str) -> None:
    """For senders that use DANE, that fetch the MTA-STS policy now, and that remember an older one (RFC 8461 §5)."""
    hosts = [record.split()[1].rstrip(".") for record in published("example.org", "MX")]
    assert hosts and all(f"mx: {host}" in policy() and verified(host) for host in hosts), (hosts, policy())
    assert any(f"mx: {host}" in remembered_policy for host in hosts), hosts
    internet.expire_caches()
    receive_mail(internet)


@contextlib.contextmanager
def new_reverse_name():
    def change(name: str) -> None:
        run("nsupdate -v", f"server {NAME_SERVER}\ndelete {REVERSE_NAME} PTR\nadd {REVERSE_NAME} 300 PTR {name}.\nsend\n")
        run(f"unbound-control -c unbound.conf flush_zone {REVERSE_NAME}")

    change(NEW)
    try:
        yield
    finally:
        change(HOST)


def last_steps(internet: Internet) -> None:
    [check] = blocks("host-name.md", "The last steps")
    with new_reverse_name():
        internet.expire_caches()
        type_in(check)


def a_new_host_name_with_a_provider(internet: Internet) -> None:
    [rename] = blocks("host-name.md", "With a DNS provider")
    with empty_machine(internet):
        setup(AT_BIND)
        CONFIG.write_text(CONFIG.read_text().replace("[acme]\n", NO_MAIL_SUBDOMAIN))

        with contextlib.ExitStack() as lag:
            with serving():
                angarium("domain enforce example.org --force")
                until("DANE is published", lambda: published(f"_25._tcp.{HOST}", "TLSA"))
                until("the policy has a certificate", lambda: certificate_of("mta-sts.example.org")["state"] == "valid")
                remembered = policy()
                assert "mode: enforce" in remembered

                lag.enter_context(internet.lagging_secondary())
                said = type_in(rename)
                assert said.count(f"{HOST} stays in the MTA-STS policies") == 2 and f"records for {NEW} wait" in said, said
                assert published(NEW, "A") == [MACHINE]
                mail_arrives(internet, remembered)

            with serving():
                until("the order waits", lambda: "waiting for ns2.example.net" in str(certificate_of(NEW)["error"]))
                assert certificate_of(NEW)["next_attempt"] is None
                assert published("example.org", "MX") == [f"10 {HOST}."]
                assert published("_imaps._tcp.example.org", "SRV") == [f"0 1 993 {HOST}."]
                mail_arrives(internet, remembered)

                catch_up(internet)
                until("both names have an MX record", lambda: published("example.org", "MX") == BOTH_MX)
                verified(NEW)
                lag.close()
                until("the other records follow", lambda: published("mta-sts.example.org", "CNAME") == [f"{NEW}."])
                until("DANE follows", lambda: len(published(f"_25._tcp.{NEW}", "TLSA")) == 2)
                assert json.loads(angarium("domain publish example.org --json"))["changes"] == []
                mail_arrives(internet, remembered)
                last_steps(internet)


def a_new_host_name_by_hand(internet: Internet) -> None:
    address, rename, print_records = blocks("host-name.md", "With DNS by hand")
    with empty_machine(internet, ADDRESS):
        setup()
        CONFIG.write_text(CONFIG.read_text().replace("[acme]\n", NO_MAIL_SUBDOMAIN))
        publish(internet)

        with serving():
            angarium("domain enforce example.org --force")
            await_certificates(internet)
            remembered = policy()

            with internet.lagging_secondary():
                internet.update(f"add {address.strip()}")
                assert "`domain dns` prints the MX records" in type_in(rename)
                early = type_in(print_records)
                assert f"records for {NEW} wait" in early.splitlines()[0] and " IN MX " not in early, early
                assert any("still goes to the earlier host name" in reason for *_, reason in not_working(None))
                mail_arrives(internet, remembered)

            until("the new name is ready", lambda: f"{HOST} must stay until" in type_in(print_records).splitlines()[0])
            records = [line for line in type_in(print_records).splitlines() if not line.startswith(";")]
            replaced = {" ".join(line.split()[:3:2]) for line in records if line.split()[2] != "MX"}
            internet.update(*(f"delete {name}" for name in replaced), *(f"add {line}" for line in records if " PTR " not in line))

            assert published("example.org", "MX") == BOTH_MX
            mail_arrives(internet, remembered)
            last_steps(internet)


def serving_as_its_user():
    """As the systemd unit runs it, so that the permissions of the manual count."""
    shutil.copy(PROGRAM, "server")
    run("chown -R angarium: /var/lib/angarium")
    return daemon(f"./server serve --config {CONFIG} --user angarium", MACHINE, 993)


def certbot_renews_without_a_reload(internet: Internet) -> None:
    [order] = blocks("certbot.md", "Get the certificate")
    permit, settings, print_tlsa, switch = blocks("certbot.md", "Let the server read it")
    [renew] = blocks("certbot.md", "Try a renewal")
    keep, put_back = (block.replace("/mnt/keys", os.getcwd()) for block in blocks("certbot.md", "Keep it for a lost server"))
    [add_name] = blocks("certbot.md", "Add a name")

    # The authority of this internet, and the answers to certbot's questions.
    shutil.rmtree("/etc/letsencrypt", ignore_errors=True)
    os.mkdir("/etc/letsencrypt")
    answers = "email = postmaster@example.org\nagree-tos = true\nnon-interactive = true\nno-random-sleep-on-renew = true\n"
    write("/etc/letsencrypt/cli.ini", f"server = {DIRECTORY_URL}\nlogs-dir = {os.getcwd()}/certbot\n{answers}")
    run("sh -c 'id angarium || useradd --system --user-group --no-log-init angarium'")

    with empty_machine(internet, ADDRESS):
        setup()
        publish(internet)
        with serving_as_its_user():
            await_certificates(internet)
            type_in(order)
            CONFIG.write_text(CONFIG.read_text().replace("[tls]\n", settings))
            assert "Permission denied" in angarium("reload", 2)

            type_in(permit)
            internet.update(f"add _25._tcp.{HOST}. TLSA {type_in(print_tlsa).strip()}")
            assert "file" in type_in(switch)
            first = verified(HOST)
            assert ("DNS", "mta-sts.example.org") in first["subjectAltName"]

            # An edit that was not reloaded must not come into use with the certificate.
            CONFIG.write_text(CONFIG.read_text().replace("[auth]\n", "[smtp]\nmax_errors = 7\n[auth]\n"))

            # certbot renews, and the server reads the result, also from the copy for a lost server.
            type_in(keep)
            shutil.rmtree("/etc/letsencrypt")
            type_in(put_back)
            type_in(renew)
            until("the renewed certificate is in use", lambda: verified(HOST)["serialNumber"] != first["serialNumber"])
            plan = json.loads(angarium("reload --plan --json"))
            assert plan["changed_files"] == [] and [row["key"] for row in plan["settings"]] == ["smtp.max_errors"], plan
            internet.expire_caches()
            receive_mail(internet)

            internet.update(f"add {NEW}. A {MACHINE}")
            type_in(add_name)
            until("the certificate has both names", lambda: ("DNS", NEW) in verified(HOST)["subjectAltName"])
            _, rename, print_records = blocks("host-name.md", "With DNS by hand")
            assert f"valid for both {HOST} and {NEW}" in type_in(rename)
            until("the new name is ready", lambda: f"MX 10 {NEW}." in type_in(print_records))


@contextlib.contextmanager
def machine_at(address: str, internet: Internet):
    """The machine loses its usual address, and gets another. Nothing answers at the lost one."""

    def readdress(new: str) -> None:
        run(
            "ip -batch -",
            f"address flush dev uplink\naddress add {new}/32 dev uplink\nroute replace default via {GATEWAY} dev uplink onlink\n",
        )

    internet.network.ip(f"route add {address}/32 dev downlink", f"route add prohibit {MACHINE}/32")
    readdress(address)
    try:
        with daemon(f"{PROGRAM} serve --config {CONFIG}", address, 993):
            yield
    finally:
        internet.network.ip(f"route delete {address}/32", f"route delete prohibit {MACHINE}/32")
        readdress(MACHINE)


def a_new_address(internet: Internet) -> None:
    [publish_again] = blocks("host-name.md", "A new address")
    moved, gateway = "192.0.2.11", "203.0.113.10"
    with empty_machine(internet):
        setup(AT_BIND)
        CONFIG.write_text(
            CONFIG.read_text().replace("enabled = true", "enabled = false").replace("[server]\n", '[server]\nprofile = "staging"\n')
        )

        # Behind NAT, the server cannot know its address.
        with machine_at("10.0.0.2", internet):
            until("today names it", lambda: "where this server was not seen" in angarium("today --json", None))
            said = angarium("domain publish example.org", 1)
            assert "--address" in said and "done" not in said and published(HOST, "A") == [MACHINE], said

        with machine_at(moved, internet):
            until("today names it", lambda: f"leads to {MACHINE}, but this server has {moved}" in angarium("today --json", None))
            assert published(HOST, "A") == [MACHINE]
            type_in(publish_again)
            assert published(HOST, "A") == [moved] and "but this server has" not in angarium("today --json", None)

            # What the operator has named on this machine is not replaced.
            angarium(f"domain publish example.org --address {gateway}")
            assert "cannot be checked from here" in angarium("domain publish example.org") and published(HOST, "A") == [gateway]

            # Nor are records that the server has not published.
            internet.update(f"delete {HOST}. A", f"add {HOST}. A {MACHINE}")
            assert "--address" in angarium("domain publish example.org", 1) and published(HOST, "A") == [MACHINE]


CHECKS = [a_new_host_name_with_a_provider, a_new_host_name_by_hand, certbot_renews_without_a_reload, a_new_address]

if __name__ == "__main__":
    sys.exit(main(CHECKS))
