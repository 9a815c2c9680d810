"""Builds the SMTP TLS reports (RFC 8460) that other mail servers send."""

import gzip
import json
import time
from email.message import EmailMessage


def tls_report(name: str, days_ago: int, failed: int = 0, domain: str = "example.org", sender: str = "tls@example.net") -> EmailMessage:
    policy = {
        "policy": {"policy-type": "sts", "policy-domain": domain},
        "summary": {"total-successful-session-count": 5, "total-failure-session-count": failed},
        "failure-details": [{"result-type": "certificate-expired", "failed-session-count": failed}] if failed else None,
    }
    begin = time.strftime("%Y-%m-%dT00:00:00Z", time.gmtime(time.time() - days_ago * 86400))
    report = {"report-id": name, "date-range": {"start-datetime": begin}, "policies": [policy]}

    message = EmailMessage()
    message["From"] = sender
    message.set_content(gzip.compress(json.dumps(report).encode()), "application", "tlsrpt+gzip")
    return message
