#!/usr/bin/env python3
"""The REST API against its description: a generated client tells a story, then schemathesis tries every route.

usage: api.py PROGRAM [EXAMPLES [SEED]]
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile

from server import Server

ALICE = "alice@acme.example"
# Not tried: a stream without an end; what would stop the server under test, lock the client out or write outside of its
# directory; and what asks the DNS or another server.
EXCLUDED = r"^/(events|actors/.*/|bans$|connections/|store/backups|today/checks)|/(dns|zone|verify|test|replay|dav-import|imap-import|connected-accounts(/[^/]*)?)$"
CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance,ignored_auth"


def story(url, token):
    """Returns the ids that it has met."""
    from generated import AuthenticatedClient, models
    from generated.api.accounts import account_add, account_list
    from generated.api.lists import mailing_list_add
    from generated.api.mail import contact_add, event_add, mail_list, mail_send, task_add
    from generated.api.tenants import tenant_add
    from generated.api.domains import domain_add_in_tenant

    client = AuthenticatedClient(url, token, timeout=120)
    added = tenant_add.sync(client=client, body=models.TenantAddBody(tenant="acme", tier="professional"))
    domain_add_in_tenant.sync("acme", client=client, body=models.DomainAddInTenantBody(domain="acme.example"))
    account = models.AccountAddBody(address=ALICE, password="secret")
    account_add.sync(client=client, body=account)
    assert account_add.sync(client=client, body=account).detail == f"{ALICE} is taken by an account, whose mail you can forward (`forwarding set`)"
    assert [row.address for row in account_list.sync(client=client, tenant="acme").items] == [ALICE]
    mailing_list_add.sync(client=client, body=models.MailingListAddBody(address="team@acme.example"))
    sent = mail_send.sync(ALICE, client=client, body=models.MailSendBody(to=[ALICE], subject="Grüße", text="Hello"))
    [message] = mail_list.sync(ALICE, client=client, wait="60s").items
    assert message.subject == "Grüße"
    print("ok: a generated client adds a tenant, a domain and an account, and sends and finds a message")
    event = event_add.sync(ALICE, client=client, body=models.EventAddBody(title="Planning", start="2027-03-01", repeat="FREQ=DAILY"))
    contact = contact_add.sync(ALICE, client=client, body=models.ContactAddBody(last_name="Keller"))
    task = task_add.sync(ALICE, client=client, body=models.TaskAddBody(title="Order oak"))
    return {"item": [event.id, contact.id, task.id], "receipt": [added.receipt.id], "message": [sent.message], "mail": [message.id]}


def main(program, examples="5", seed="1"):
    program, here = os.path.abspath(program), pathlib.Path(__file__).resolve().parent
    with tempfile.TemporaryDirectory() as directory:
        cheap = ["auth.argon2_memory=64KiB", "auth.argon2_iterations=1", "outbound.dns=127.0.0.1:9"]
        server = Server(program, directory, ["bob@example.org"], *cheap)
        try:
            url = f"http://127.0.0.1:{server.ports['web']}/api/v1"
            python = [sys.executable, "-m"]
            binary = dict.fromkeys(["message/rfc822", "image/png", "application/zip"], "application/octet-stream")
            pathlib.Path(directory, "generator.json").write_text(json.dumps({"post_hooks": [], "content_type_overrides": binary}))
            generate = ["generate", "--url", f"{url}/openapi.json", "--meta=none", "--output-path=generated"]
            subprocess.run([*python, "openapi_python_client", *generate, "--config=generator.json", "--fail-on-warning"], cwd=directory, check=True)
            sys.path.insert(0, directory)

            import httpx

            paths = httpx.get(f"{url}/openapi.json").json()["paths"].values()
            scopes = {f"--scope={it['x-scope']}" for path in paths for it in path.values() if "x-scope" in it}
            token = server.shell("token", "add", "test", "--expires=1d", *scopes)["token"]
            known = story(url, token)

            environment = {**os.environ, "SCHEMATHESIS_HOOKS": str(here / "api_values.py"), "KNOWN": json.dumps(known)}
            run = ["run", f"{url}/openapi.json", f"--header=Authorization: Bearer {token}", f"--checks={CHECKS}", "--no-color"]
            run += [f"--exclude-path-regex={EXCLUDED}", "--phases=fuzzing", f"--max-examples={examples}", f"--seed={seed}"]
            run += ["--request-timeout=120", "--suppress-health-check=all", "--warnings=off"]
            subprocess.run([*python, "schemathesis.cli", *run], cwd=directory, env=environment, check=True)
            assert httpx.get(f"{url}/crashes", headers={"authorization": f"Bearer {token}"}).json()["items"] == []
        finally:
            server.end()
            print(*(line for line in server.log_path.open() if "ERROR" in line), sep="", end="")


if __name__ == "__main__":
    main(*sys.argv[1:])
