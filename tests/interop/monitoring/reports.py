#!/usr/bin/env python3
"""Reports about TLS are summarised and filed, and their failures need attention."""

import imaplib
import pathlib
import smtplib
import sys
import tempfile
from email.message import EmailMessage

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.tls_reports import tls_report
from nameserver import serve_dns
from server import PASSWORD, Server, own_loopback, run_checks, stay_within_a_day, until

ALICE = "alice@example.org"


def deliver(server: Server, message: EmailMessage, folder: str, to: str = "postmaster@example.org") -> None:
    with imaplib.IMAP4_SSL("localhost", server.ports["imaps"], ssl_context=server.tls) as reader:
        reader.login(ALICE, PASSWORD)
        before = reader.select(folder)
        with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as client:
            client.send_message(message, to_addrs=to)
        until(f"it is in {folder}", lambda: reader.select(folder) != before)


def reports_are_counted_once_and_filed(server: Server) -> None:
    deliver(server, tls_report("one", 1), "Reports")
    deliver(server, tls_report("one", 1), "Reports")
    deliver(server, tls_report("of the host", 1, domain="Mail.example.org."), "INBOX", to=ALICE)
    deliver(server, tls_report("foreign", 1, domain="example.com"), "Reports")

    summary = server.shell("tls", "reports", "example.org")
    assert (summary["reports"], summary["passed"], summary["failed"]) == (2, 10, 0), summary


def a_damaged_report_stays_in_the_inbox(server: Server) -> None:
    message = tls_report("damaged", 1)
    message.set_content(b"{", "application", "tlsrpt+json")
    deliver(server, message, "INBOX")


def only_recent_failures_need_attention(server: Server) -> None:
    for days_ago, expected in (5, []), (1, ["example.net reports certificate-expired."]):
        deliver(server, tls_report("failures", days_ago, failed=40), "Reports")
        problems = server.shell("check", "routine")["problems"]
        assert [problem["why"] for problem in problems if problem["kind"] == "tls_report"] == expected, problems


CHECKS = [reports_are_counted_once_and_filed, a_damaged_report_stays_in_the_inbox, only_recent_failures_need_attention]


def main() -> int:
    stay_within_a_day()
    address = own_loopback()
    serve_dns(lambda name, kind: [], (address, 14053))
    with tempfile.TemporaryDirectory() as directory:
        server = Server(sys.argv[1], directory, [ALICE], "inbound.authentication=false", f"outbound.dns={address}:14053")
        try:
            return run_checks(CHECKS, server)
        finally:
            server.end()


if __name__ == "__main__":
    sys.exit(main())
