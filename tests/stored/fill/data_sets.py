"""The data sets of a format, each a story of one server."""

import base64
import json
import pathlib
import random
import secrets
import shutil
import signal
import smtplib
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable

import administration
import basics
import neighbours
import traffic
import users
from lib.providers import make_certificate
from lib.tls_reports import tls_report
from server import PASSWORD, until
from webdav import event
from writer import ALICE, BOB, FRIEND, SETTINGS, Writer, basic, letter

# The counts for TLS and DMARC reports are saved five minutes after a start, and no command shows them.
REPORT_SECONDS = 5 * 60 + 15

NETWORK = [f"outbound.dns={neighbours.DNS}:53"]
FEATURES = [
    f"webhooks.allowed_networks={neighbours.WEB}/32",
    "inbound.greylisting=true",
    "inbound.greylisting_delay=1s",
    f"otlp.url=http://{neighbours.WEB}/traces",
    "notify.operators.kind=email",
    "notify.operators.to=help-desk@example.org",
    "alerts.interval=5s",
    "queue.retry=1h",
    'routes."discard.example".kind=discard',
]

CONFIGURATION = """# A remark of the operator.
[server]
hostname = "mail.example.org"

[acme]
enabled = true
contact = "postmaster@example.org"

[listeners.mx]
protocol = "smtp"
bind = ["0.0.0.0:25"]

[listeners.web]
protocol = "web"
bind = ["0.0.0.0:443"]
tls = "implicit"

[alerts]
heartbeat = "file:/srv/heartbeat.url"
"""


def write_all(program: str, target: pathlib.Path) -> None:
    with Writer(program, "killed") as writer:
        killed(writer)
        writer.pack(target)
        has_features = writer.format() > 3

    with_features = [adopted, cluster, conversations, encrypted, enforced, interrupted, passkeys, people, plain, preferences, sealed]
    with_features += [audiences, configured, renamed, restored, self_service, turned_off, refused_login, attachments, sealed_attachments]
    with_features += [forwards]
    with_features += [meetings, restricted, programs]
    write(program, target, with_features if has_features else [plain])


def write(program: str, target: pathlib.Path, stories: list[Callable[[Writer], None]]) -> None:
    for story in stories:
        with Writer(program, story.__name__) as writer:
            story(writer)
            writer.pack(target)


def start_with_mail(writer: Writer, *settings: str) -> None:
    basics.accounts(writer)
    writer.start(*settings, *(NETWORK if writer.format() > 3 else []))
    basics.mail(writer)


def killed(writer: Writer) -> None:
    start_with_mail(writer)
    if writer.format() == 3:
        # That program cannot return mail, and has no command to hold it: it holds what it gives up.
        writer.start("queue.retry_longest=30s", "queue.retry_for=1m")
        basics.queue(writer)
        writer.wait_for("queue list", "held")
    basics.kill_at_work(writer)


def interrupted(writer: Writer) -> None:
    """Is killed while Alice copies 4,096 messages to Archive, and Bob moves as many."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    clients = {"COPY": writer.imap(ALICE), "MOVE": writer.imap(BOB)}
    watchers = [writer.imap(ALICE), writer.imap(BOB)]
    for client in clients.values():
        client.append("INBOX", "", "", b"Subject: x\r\n\r\nx\r\n")
        client.select()
        for _ in range(12):
            client.copy("1:*", "INBOX")

    for command, client in clients.items():
        client.send(f"t {command} 1:* Archive\r\n".encode())
    for watcher in watchers:
        while b"MESSAGES 0" in (status := watcher.status("Archive", "(MESSAGES)")[1][0]):
            pass
        assert b"4096" not in status, "the command has ended already"
    writer.stop(signal.SIGKILL)


def plain(writer: Writer) -> None:
    start_with_mail(writer, "limits.unknown_commands=3", "store.chunk_size=64KiB")
    basics.queue(writer)
    basics.bans(writer)
    basics.mail_to_delete(writer)
    if writer.format() == 3:
        basics.unswept_deletions(writer)
        writer.note_inboxes(ALICE, BOB)
        writer.back_up()
        writer.stop()
        return

    with neighbours.certificate_authority() as acme:
        use_every_feature(writer, acme)
        writer.note_inboxes(ALICE, BOB, "carol@acme.example")
        users.sync_states(writer)
        writer.back_up()

        # The authority still waits for the answer to a challenge when the server ends.
        neighbours.CHALLENGE_IS_OPEN.clear()
        writer.run("certificate renew slow.example.org")
        until("a challenge is open", neighbours.CHALLENGE_IS_OPEN.is_set)
        writer.stop()


def use_every_feature(writer: Writer, acme: list[str]) -> None:
    writer.start(*FEATURES, *acme, "acme.names=slow.example.org")
    reports_are_saved = time.monotonic() + REPORT_SECONDS

    for step in [
        administration.tenants,
        administration.rights,
        administration.second_factor,
        administration.dkim_keys,
        traffic.outbound,
        traffic.inbound,
        traffic.lists,
        users.filters,
        users.folders,
        users.groupware,
        users.dav,
        users.jmap,
        users.devices,
        administration.retention,
        administration.alerts,
        administration.certificate,
    ]:
        step(writer)
    time.sleep(max(0, reports_are_saved - time.monotonic()))

    basics.unswept_deletions(writer)
    writer.run(f"collection delete {ALICE} Obsolete")
    administration.webhooks(writer)
    traffic.undelivered(writer)


def encrypted(writer: Writer) -> None:
    """Has mail from before and after encryption was turned on, each in the bucket and on the disk."""
    master_key = writer.facts["master_key"] = secrets.token_hex(32)
    pathlib.Path("master-key").write_text(master_key)
    pathlib.Path("bucket-secret").write_text("secret")
    start_with_mail(
        writer,
        f"encryption.master_key=file:{pathlib.Path('master-key').resolve()}",
        f"bucket.url=http://{neighbours.BUCKET}/mail",
        "bucket.access_key=test",
        f"bucket.secret_key=file:{pathlib.Path('bucket-secret').resolve()}",
    )

    writer.facts["recovery_key"] = writer.run("encryption enable")["recovery_key"]
    writer.deliver(ALICE, letter("Encrypted in the bucket", lines=12_000))
    writer.deliver("postmaster@example.org", letter("Deleted from the bucket"))
    writer.wait_for_mail("postmaster@example.org", 1)
    writer.start("store.tier_after=1s")
    writer.wait_for("bucket status", '"objects": 6')

    client = writer.pop3("postmaster@example.org")
    client.dele(1)
    client.quit()
    writer.wait_for("bucket status", '"unused": 1')

    neighbours.BUCKET_IS_FULL.set()
    writer.deliver(ALICE, letter("Encrypted on the disk"))
    until("an upload is refused", neighbours.UPLOAD_WAS_REFUSED.is_set)
    writer.note_inboxes(ALICE, BOB)
    writer.back_up()
    writer.stop()

    for path, content in neighbours.OBJECTS.items():
        file = writer.directory / "bucket" / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)


def cluster(writer: Writer) -> None:
    """The only node of a cluster. It is killed, so that its last commands are in the replicated log."""
    basics.accounts(writer)
    writer.run(f"cluster init --address {neighbours.HOST}:2480 --name one")
    writer.start(*NETWORK)
    writer.wait_for("cluster status", '"state": "ready"')
    basics.mail(writer)
    writer.run("cluster token")
    writer.note_inboxes(ALICE, BOB)
    writer.back_up()
    writer.stop(signal.SIGKILL)


def sealed(writer: Writer) -> None:
    """The only node of a cluster, with data from before and after encryption was turned on. It is killed."""
    master_key = writer.facts["master_key"] = secrets.token_hex(32)
    pathlib.Path("master-key").write_text(master_key)
    basics.accounts(writer)
    writer.run(f"cluster init --address {neighbours.HOST}:2480 --name one")
    writer.start(*NETWORK, f"encryption.master_key=file:{pathlib.Path('master-key').resolve()}")
    writer.wait_for("cluster status", '"state": "ready"')
    basics.mail(writer)

    writer.facts["recovery_key"] = writer.run("encryption enable")["recovery_key"]
    writer.wait_for("encryption status", '"old_data": "encrypted"')
    writer.run(f"contact add {ALICE} --first-name Friend")
    writer.imap(ALICE).append("INBOX", "", "", letter("Sealed").encode())
    writer.note_inboxes(ALICE, BOB)
    writer.back_up()
    writer.stop(signal.SIGKILL)


def attachments(writer: Writer) -> None:
    """Alice has base64 that compresses and base64 that does not, in two widths and over two chunks."""
    basics.accounts(writer)
    writer.start(*NETWORK, "store.chunk_size=64KiB")
    if "master_key" in writer.facts:
        writer.run("encryption enable")
        writer.wait_for("encryption status", '"old_data": "encrypted"')

    table = base64.encodebytes(b"a row; of a table\n" * 3000).decode()
    picture = base64.b64encode(random.Random(1).randbytes(9000)).decode()
    picture = "".join(picture[start : start + 64] + "\n" for start in range(0, len(picture), 64))
    parts = "".join(f"--part\nContent-Transfer-Encoding: base64\n\n{content}" for content in (table, picture))
    writer.deliver(ALICE, f"Subject: Attached\nContent-Type: multipart/mixed; boundary=part\n\n{parts}--part--\n")
    writer.wait_for_mail(ALICE, 1)

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def sealed_attachments(writer: Writer) -> None:
    master_key = writer.facts["master_key"] = secrets.token_hex(32)
    pathlib.Path("master-key").write_text(master_key)
    writer.settings.append(f"encryption.master_key=file:{pathlib.Path('master-key').resolve()}")
    attachments(writer)


def people(writer: Writer) -> None:
    start_with_mail(writer)
    writer.run_all(f"""
        account name {ALICE} "Alice Miller"
        group add desk@example.org {ALICE} {BOB} --mailbox --own-seen --calendar --send-as
        domain add old.example
        domain alias old.example example.org
        sender deny pest.example
        account sender allow {ALICE} friends.example
    """)
    writer.run("sieve global put first --stage before", "keep;")
    writer.deliver("desk@example.org", letter("For the desk", to="desk@example.org"))
    writer.wait_for("account show desk@example.org", '"messages": 1')

    client = writer.imap(ALICE)
    client.select('"Other Users/desk@example.org/INBOX"')
    client.store("1", "+FLAGS", r"(\Seen)")
    client.create("Lost")
    client.append("Lost", "", "", letter("Deleted by mistake").encode())
    client.select("Lost")
    client.store("1", "+FLAGS", r"(\Deleted)")
    client.close()

    writer.run("account add gone@example.org")
    writer.deliver("gone@example.org", letter("Waits with its account", to="gone@example.org"))
    writer.wait_for_mail("gone@example.org", 1)
    writer.run("account delete gone@example.org")

    # The backup has a deleted mailbox whose message is not reaped yet.
    writer.run(f"actor suspend {basics.SWEEPER}")
    client.create("Dropped")
    client.append("Dropped", "", "", letter("Deleted with its folder").encode())
    client.delete("Dropped")
    client.logout()
    writer.back_up()
    writer.run(f"actor resume {basics.SWEEPER}")
    writer.stop()


def preferences(writer: Writer) -> None:
    """Alice has set up the app, and has no rule but a search."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    alice = users.Jmap(writer, ALICE)
    alice.call("Preferences/set", update={"singleton": {"theme": "dark"}})
    alice.create("SearchRule", {"query": "subject:bill", "filter": {"subject": "bill"}, "folder": "Bills"})
    writer.facts["jmap"] = {"account": alice.account}

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def restored(writer: Writer) -> None:
    """Comes from a whole backup, and so has a claim of its own for a bucket."""
    start_with_mail(writer)
    writer.note_inboxes(ALICE, BOB)
    writer.back_up()
    writer.stop()

    shutil.rmtree(writer.data)
    writer.run(f"restore {writer.directory / 'backup'}")


def conversations(writer: Writer) -> None:
    """Alice has two threads that a later message has merged, and an OpenPGP key."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    for count, number in enumerate([1, 3, 2], 1):
        header = f"From: friend@remote.example\r\nMessage-ID: <{number}@remote.example>\r\nIn-Reply-To: <{number - 1}@remote.example>"
        writer.deliver(ALICE, f"{header}\r\nSubject: Re: Plan\r\n\r\nYes.\r\n")
        writer.wait_for_mail(ALICE, count)
    writer.facts["jmap"] = {"account": users.Jmap(writer, ALICE).account}

    with tempfile.TemporaryDirectory() as home:
        gpg = ["gpg", "--homedir", home, "--batch", "--passphrase="]
        subprocess.run([*gpg, "--quick-generate-key", ALICE, "future-default"], check=True)
        writer.run(f"account openpgp publish {ALICE}", subprocess.check_output([*gpg, "--export", "--armor"], text=True))

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def self_service(writer: Writer) -> None:
    """Alice has a connected account, a mask, a recovery address and a profile. Her tenant has rules."""
    basics.accounts(writer)
    make_certificate(pathlib.Path("/srv"))
    trust = ["webhooks.ca_file=/srv/ca.pem", "webhooks.allowed_networks=127.0.0.1/32"]
    writer.start(*NETWORK, *trust, "auth.password_reset=true")

    old = "alice@provider.example"
    with Writer(writer.program, "provider") as provider:
        provider.run(f"account add {old}")
        provider.start(*NETWORK, "server.profile=testing", "tls.certificate=/srv/certificate.pem", "tls.key=/srv/key.pem")
        provider.imap(old).append("INBOX", "", "", letter("Fetched").encode())
        imap, smtp = (f"127.0.0.1:{provider.ports[name]}/starttls" for name in ("imap", "submission"))
        writer.run(f"fetch add {ALICE} {imap} --user {old} --send-through {smtp} --delete-after 14d")
        writer.wait_for(f"fetch list {ALICE}", "working")
        writer.run(f"fetch pause {ALICE} {old}")

    mask = writer.run(f"mask add {ALICE} --for shop.example")["mask"]
    writer.facts["mask"] = mask
    writer.deliver(mask, f"From: news@shop.example\r\nTo: {mask}\r\nMessage-ID: <1@shop.example>\r\nSubject: Sale\r\n\r\nShoes.\r\n")
    writer.run(f"account recovery set {ALICE} private@remote.example")
    writer.wait_for_mail(ALICE, 3)

    writer.run(f"second-factor exempt {ALICE}")
    writer.run("second-factor require --grace 14d")
    writer.run(f"account profile set {ALICE} --title Chef")
    writer.run("signature set", "{title}")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def refused_login(writer: Writer) -> None:
    """The provider of Alice's connected account has refused her password twice."""
    basics.accounts(writer)
    make_certificate(pathlib.Path("/srv"))
    writer.start(*NETWORK, "webhooks.ca_file=/srv/ca.pem", "webhooks.allowed_networks=127.0.0.1/32", "fetch.interval=1s")

    old = "alice@provider.example"
    with Writer(writer.program, "refusing_provider") as provider:
        provider.run(f"account add {old}")
        provider.start(*NETWORK, "server.profile=testing", "tls.certificate=/srv/certificate.pem", "tls.key=/srv/key.pem")
        writer.run(f"fetch add {ALICE} 127.0.0.1:{provider.ports['imap']}/starttls --user {old}")
        writer.wait_for(f"fetch list {ALICE}", "working")
        provider.run(f"account password {old}", "another password\n")
        writer.wait_for(f"fetch list {ALICE}", "refusal 2 of 5")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def passkeys(writer: Writer) -> None:
    """Alice has a passkey."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    administration.passkey(writer)

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def invite(writer: Writer, maker: dict[str, str], address: str) -> str:
    """Returns the code of a new invitation."""
    answer = writer.json("POST", f"/api/v1/accounts/{address}/invitation", maker, {"valid": "90d"})
    return answer["link"].split("=")[1]


def turned_off(writer: Writer) -> None:
    """Alice's tenant has turned off all that it can."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    writer.run("self-service set --masks off --connected-accounts off --provider-sending off")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def restricted(writer: Writer) -> None:
    """Alice has a further login name, may not send, and has networks for her password and for an app password."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    writer.run(f"account login-name add {ALICE} web7_alice")
    writer.run(f"account set {ALICE} --sending banned --password-networks 127.0.0.0/8,::1,192.0.2.0/24")
    writer.run(f"account app-password add {ALICE} scanner --password-networks 198.51.100.0/24")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def programs(writer: Writer) -> None:
    """Alice has a restricted app password that was used, and an assistant that has listed her folders."""
    basics.accounts(writer)
    writer.start(*NETWORK, "web.mcp=true")
    options = f"--folder INBOX --drafts --send-from {ALICE} --calendars write --contacts read"
    password = writer.run(f"account app-password add {ALICE} paperless {options}")["app_password"]
    writer.http("GET", "/jmap/session", basic(ALICE, password))
    until("the last use", lambda: any(row["last_used"] for row in writer.run(f"account app-password list {ALICE}")))

    scopes = " ".join(f"--mcp {scope}" for scope in ["read", "draft", "organize", "calendar", "contacts"])
    token = writer.run(f"token add assistant --account {ALICE} --expires 90d {scopes} --folder Archive --folder Trash")["token"]
    headers = {"authorization": f"Bearer {token}", "accept": "application/json, text/event-stream", "mcp-protocol-version": "2025-11-25"}
    call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "list_folders", "arguments": {}}}
    writer.http("POST", "/mcp", headers, call)
    writer.wait_for(f"assistant reads {ALICE}", "folders")

    writer.facts |= {"restricted_password": password, "assistant_token": token}
    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def audiences(writer: Writer) -> None:
    """Alice's vacation reply is for colleagues, and Bob's also for his contacts."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    writer.run(f"vacation set {ALICE} Away --audience colleagues")
    writer.run(f"vacation set {BOB} Away --audience contacts")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def forwards(writer: Writer) -> None:
    """Three forwards are held: Alice's without a copy, Bob's with one, and a refused one on its way back into a full account."""
    basics.accounts(writer)
    writer.start(*NETWORK, "queue.retry=1h")
    writer.run_all(f"""
        forwarding set {ALICE} later@friends.example --no-copy
        forwarding set {BOB} later@friends.example
        forwarding set full@example.org later@friends.example --no-copy
    """)
    writer.deliver("full@example.org", letter("Returned", to="full@example.org"))
    writer.wait_for("queue list", "Try later")
    writer.run("account limit full@example.org --size 10B")

    usual_refusal = neighbours.REFUSALS[b"<later@"]
    neighbours.REFUSALS[b"<later@"] = b"550 5.7.1 Not wanted"
    writer.run("queue retry --domain friends.example")
    writer.wait_for("queue list --why mailbox-full", "full@example.org")
    until("the end of the forward", lambda: not writer.run("queue list --domain friends.example")["items"])
    neighbours.REFUSALS[b"<later@"] = usual_refusal

    writer.deliver(ALICE, letter("Without a copy"))
    writer.deliver(BOB, letter("With a copy", to=BOB))
    until("two deferrals", lambda: len(writer.run("queue list --why refused")["items"]) == 2)
    writer.run("queue hold --older-than 0s")

    writer.note_inboxes(BOB)
    writer.back_up()
    writer.stop()


def meetings(writer: Writer) -> None:
    """Alice has invited Rob, and has deleted the meeting. Rob was then renamed."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    writer.run("account add rob@example.org")
    writer.facts["meeting"] = event("review", f"ORGANIZER:mailto:{ALICE}", "ATTENDEE:mailto:rob@example.org", start="20900107T090000Z")

    path = f"/dav/calendars/{ALICE}/calendar/review.ics"
    writer.http("PUT", path, basic(ALICE) | {"content-type": "text/calendar"}, writer.facts["meeting"])
    writer.wait_for_mail("rob@example.org", 1)
    writer.http("DELETE", path, basic(ALICE))
    writer.wait_for_mail("rob@example.org", 2)
    writer.run("account rename rob@example.org robert@example.org")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def invited(writer: Writer) -> None:
    """Alice is the help desk, and has a session. She has invited Bob, who has since become an operator, and Carol, who has no password."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    writer.run_all(f"""
        account add carol@example.org --no-password
        role set {ALICE} help-desk
    """)

    session = administration.log_in(writer, ALICE)
    writer.facts["cookie"] = session["cookie"]
    writer.facts["invitations"] = {"bob": invite(writer, session, BOB), "carol": invite(writer, session, "carol@example.org")}
    writer.run(f"role set {BOB} operator")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def credentials(writer: Writer) -> None:
    """Alice is an administrator who was secured once, and has a remembered device. Each kind of credential has left something."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    writer.run_all(f"""
        account add carol@example.org
        account add dave@example.org
        account invite erin@example.org
        role set {ALICE} tenant-admin
        account secure {ALICE}
        account password {ALICE}
        session policy set 30
    """)

    headers, _ = writer.http("POST", "/api/v1/session", {}, {"address": ALICE, "password": PASSWORD, "remember": True})
    session = {"cookie": headers["set-cookie"].split(";")[0]}
    token = {"authorization": "Bearer " + writer.json("POST", "/api/v1/tokens", session, {"name": "script"})["token"]}
    writer.facts["cookie"] = session["cookie"]
    writer.facts["invitations"] = {
        "carol": invite(writer, session, "carol@example.org"),
        "dave": invite(writer, token, "dave@example.org"),
    }

    app_password = writer.run(f"account app-password add {ALICE} scheduler")["app_password"]
    for subject, password in [("With the password", PASSWORD), ("With the app password", app_password)]:
        with smtplib.SMTP("127.0.0.1", writer.ports["submission"], "client.example.org") as client:
            client.starttls()
            client.login(ALICE, password)
            client.sendmail(ALICE, FRIEND, letter(subject, ALICE, FRIEND), ["HOLDFOR=3600"])

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def enforced(writer: Writer) -> None:
    """A domain with a TLS report and strict policies, whose records were published."""
    basics.accounts(writer)
    script = pathlib.Path("/srv/provider")
    script.write_text('#!/bin/sh\nif [ "$1" = add ]; then echo "$5" >>"/srv/$3-$4"; else cat "/srv/$3-$4" 2>&- || true; fi\n')
    script.chmod(0o755)
    provider = [f"dns_providers.own.{setting}" for setting in ("kind=command", f"command={script}", "zones=example.org")]

    writer.start(*NETWORK, *provider, "inbound.authentication=false", "web.url=https://mail.example.org")
    writer.deliver(ALICE, tls_report("one", 1, failed=2).as_string())
    writer.wait_for("tls reports example.org", "certificate-expired")
    writer.run("domain enforce example.org --force")
    writer.run("domain publish example.org --address 192.0.2.1")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def renamed(writer: Writer) -> None:
    """The server had the host name old.example.org, and mail.example.org has just gone live."""
    basics.accounts(writer)
    writer.start(*NETWORK, "server.hostname=old.example.org")
    writer.deliver(ALICE, letter("Before"))
    writer.start("server.hostname=mail.example.org")
    writer.wait_for("domain dns example.org", "old.example.org must stay until")

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()


def configured(writer: Writer) -> None:
    """The backup has the configuration of an installed server, which names a secret, and a value of `setting set`."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    writer.deliver(ALICE, letter("Kept"))
    writer.wait_for_mail(ALICE, 1)
    writer.run("setting set smtp.max_recipients 177")
    writer.note_inboxes(ALICE)
    writer.stop()

    file = pathlib.Path("/srv/angarium.toml")
    file.write_text(CONFIGURATION)
    pathlib.Path("/srv/heartbeat.url").write_text("https://example.net/token")
    writer.settings = list(SETTINGS)
    writer.run(f"backup {writer.directory / 'backup'} --config {file}")


def adopted(writer: Writer) -> None:
    """Alice's account is the copy of one on another server, whose UIDs have a gap."""
    basics.accounts(writer)
    writer.start(*NETWORK)
    key = subprocess.run(["openssl", "genrsa", "1024"], capture_output=True, text=True, check=True).stdout
    writer.run("domain key import example.org short", key)

    with Writer(writer.program, "source") as source:
        source.run(f"account add {ALICE}")
        source.start(*NETWORK, "server.profile=testing")
        client = source.imap(ALICE)
        for subject in ("Stays", "Goes", "Stays, too"):
            client.append("INBOX", "", "", letter(subject).encode())
        client.select()
        client.store("2", "+FLAGS", r"(\Deleted)")
        client.close()
        writer.facts["status"] = client.status("INBOX", "(MESSAGES UIDNEXT UIDVALIDITY)")[1][0].decode()

        # No command gives UIDLs: adopt asks Dovecot for them, and sends them like this.
        fields = {"address": ALICE, "source": "old.example.org", "host": "127.0.0.1", "port": source.ports["imap"], "tls": "none"}
        facts = {"password": PASSWORD, "unique_ids": {1: "old-1", 3: "old-3"}}
        lines = [{"version": 2, "operation": "mirror copy", "request": fields}, facts]
        with socket.socket(socket.AF_UNIX) as shell:
            shell.connect(str(writer.data / "shell.sock"))
            shell.sendall("".join(json.dumps(line) + "\n" for line in lines).encode())
            end = next(frame["end"] for frame in map(json.loads, shell.makefile()) if "end" in frame)
            assert not end.get("error"), end

    writer.note_inboxes(ALICE)
    writer.back_up()
    writer.stop()
