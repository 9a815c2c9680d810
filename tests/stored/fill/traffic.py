"""Mail to and from other servers, and what is remembered of it."""

import contextlib
import gzip
import smtplib
import time
from email.message import EmailMessage
from email.policy import SMTP

import neighbours
from server import until
from writer import ALICE, BOB, FRIEND, Writer, letter


def outbound(writer: Writer) -> None:
    writer.submit(ALICE, FRIEND, "Delivered")
    writer.submit(BOB, "gone@friends.example", "Bounced")
    writer.submit(ALICE, "later@friends.example", "Deferred")
    writer.submit(ALICE, "somebody@busy.example", "Throttled")
    writer.submit(ALICE, "somebody@down.example", "Held")
    writer.run("alias add abroad@example.org later@friends.example")
    writer.deliver("abroad@example.org", letter("Forwarded"))

    writer.wait_for("suppression list", "gone@friends.example")
    writer.wait_for("queue domains --paused", "down.example")
    writer.run("queue hold --domain down.example")


def inbound(writer: Writer) -> None:
    """One message passes DMARC, and one from a stranger is greylisted."""

    def is_accepted() -> bool:
        with contextlib.suppress(smtplib.SMTPRecipientsRefused, smtplib.SMTPDataError):
            writer.deliver(BOB, dmarc_report(), source=neighbours.MAIL)
            return True
        return False

    until("the report is accepted", is_accepted)
    writer.wait_for("dmarc reports example.org", "friends.example")
    writer.deliver(BOB, letter("Checked", to=BOB), source=neighbours.MAIL)

    with contextlib.suppress(smtplib.SMTPRecipientsRefused, smtplib.SMTPDataError):
        writer.deliver(BOB, letter("Greylisted", "new@strangers.example"), "new@strangers.example", "192.0.2.77")
        raise AssertionError("the stranger is not greylisted")


def dmarc_report() -> str:
    now = int(time.time())
    report = f"""<feedback><report_metadata><org_name>friends.example</org_name><report_id>1</report_id>
        <date_range><begin>{now - 86400}</begin><end>{now}</end></date_range></report_metadata>
        <policy_published><domain>example.org</domain><p>none</p></policy_published>
        <record><row><source_ip>192.0.2.1</source_ip><count>7</count>
        <policy_evaluated><disposition>none</disposition><dkim>pass</dkim><spf>pass</spf></policy_evaluated></row>
        <identifiers><header_from>example.org</header_from></identifiers></record></feedback>"""

    message = EmailMessage(SMTP)
    message["From"] = FRIEND
    message["Subject"] = "Report Domain: example.org Submitter: friends.example Report-ID: 1"
    message.set_content(gzip.compress(report.encode()), "application", "gzip", filename="report.xml.gz")
    return message.as_string()


def lists(writer: Writer) -> None:
    writer.run_all(f"""
        mailing-list add team@example.org --name Team --policy moderated --moderators {ALICE}
        mailing-list member add team@example.org {BOB} {FRIEND}
        mailing-list add open@example.org --policy everybody
        mailing-list add closed@example.org --policy members
    """)
    writer.submit(ALICE, "team@example.org", "Distributed")
    writer.submit(BOB, "team@example.org", "Awaits approval")
    writer.wait_for("mailing-list held team@example.org", "Awaits approval")


def undelivered(writer: Writer) -> None:
    """Leaves mail with local routes in the queue, and a copy for an external archive."""
    writer.run_all("""
        tenant add journal --tier enterprise
        domain add journal.example --tenant journal
        account add clerk@journal.example
        archive copy copies@down.example --tenant journal
    """)
    writer.deliver("clerk@journal.example", letter("Copied"))
    writer.wait_for_mail("clerk@journal.example", 1)

    writer.run("actor suspend /tenants/default/queues/local/queue")
    for address in ["auditor@example.org", "open@example.org", "clerk@journal.example", "nobody@discard.example"]:
        writer.submit(BOB, address, "Not delivered yet")
