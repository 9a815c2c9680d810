#!/usr/bin/env python3
"""WebDAV, CalDAV and CardDAV with real clients: dav_clients.py PROGRAM [CHECK...]."""

import base64
import datetime
import http.server
import json
import os
import pathlib
import queue
import re
import subprocess
import sys
import tempfile
import threading
import xml.etree.ElementTree

from server import PASSWORD, Server, run_checks
from webdav import NAMESPACES, Dav, card, document, event

HERE = pathlib.Path(__file__).resolve().parent


def run(*command, input=""):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("XDG_")}
    environment |= {"HOME": str(home), "TZ": "UTC", "LC_ALL": "C.UTF-8", "no_proxy": "127.0.0.1", "GSETTINGS_BACKEND": "memory"}
    done = subprocess.run(command, input=input, cwd=home, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", timeout=300)
    assert done.returncode == 0, f"{command}: {done.stdout}"
    return done.stdout


def litmus(server):
    user = "litmus@example.org"
    output = run("litmus", "--keep-going", f"{url}dav/files/{user}/", user, PASSWORD)
    summaries = re.findall(r"summary for `(\w+)': of \d+ tests run: \d+ passed, (\d+) failed", output)
    assert summaries == [(suite, "0") for suite in ("basic", "copymove", "props", "locks", "http")], output
    # hyper removes a fragment from the target of a request.
    assert all("fragment" in warning for warning in re.findall("WARNING: (.*)", output)) and "SKIPPED" not in output, output


def rclone(server):
    """Files keep their dates, so it uploads what has changed, even at the same size, and nothing else."""
    user, file = "rclone@example.org", home / "synchronised/a.txt"
    remote = [f"--webdav-url={url}dav/files/{user}/", "--webdav-vendor=owncloud", f"--webdav-user={user}", "--config="]
    remote.append("--webdav-pass=" + run("rclone", "obscure", PASSWORD).strip())
    file.parent.mkdir()
    for text, date in ("one", 1_500_000_000), ("two", 1_400_000_000):
        file.write_text(text)
        os.utime(file, (date, date))
        assert ["Copied" in run("rclone", "sync", "-v", file.parent, ":webdav:", *remote) for _ in range(2)] == [True, False]
        run("rclone", "copy", ":webdav:", home / text, *remote)
        assert ((home / text / "a.txt").read_text(), (home / text / "a.txt").stat().st_mtime) == (text, date)


def vdirsyncer(server):
    """With khal, todoman and khard, which edit its directories."""
    dav = Dav(server, "vdirsyncer@example.org")
    pair = lambda name, kind, extension: f"""
[pair {name}]\na = "{name}_here"\nb = "{name}_there"\ncollections = ["from a", "from b"]\nmetadata = ["displayname"]
[storage {name}_here]\ntype = "filesystem"\npath = "~/{name}"\nfileext = "{extension}"
[storage {name}_there]\ntype = "{kind}"\nurl = "{url}"\nusername = "{dav.user}"\npassword = "{PASSWORD}"\n"""
    settings = {
        "vdirsyncer/config": '[general]\nstatus_path = "~/status"' + pair("calendars", "caldav", ".ics") + pair("cards", "carddav", ".vcf"),
        "khal/config": "[calendars]\n[[main]]\npath = ~/calendars/calendar\n[locale]\ndatetimeformat = %Y-%m-%d %H:%M\nlongdateformat = %Y-%m-%d\ndefault_timezone = Europe/Berlin\nlocal_timezone = Europe/Berlin",
        "todoman/config.py": 'path = "~/calendars/tasks"\ndefault_list = "Chores"',
        "khard/khard.conf": "[addressbooks]\n[[main]]\npath = ~/cards/contacts\n[general]\neditor = true\nmerge_editor = true",
    }
    for name, text in settings.items():
        (home / ".config" / name).parent.mkdir(parents=True)
        (home / ".config" / name).write_text(text)
    tool = lambda *command, **options: run(sys.executable, "-m", *command, **options)
    on_server = lambda path: dav.sync(path, names="c:calendar-data r:address-data").text
    dav("PUT", dav.calendar + "e.ics", event("e", "SUMMARY:From the server", "RRULE:FREQ=WEEKLY"), 201)
    dav("PUT", dav.book + "c.vcf", card("c", "Ada", "EMAIL:ada@example.net"), 201)
    for created in "calendars/new", "cards/new":
        (home / created).mkdir(parents=True)
    dav.patch(dav.calendars + "tasks/", "<d:displayname>Chores</d:displayname>")
    tool("vdirsyncer", "discover", input="y\n" * 20)
    assert "addressbook" in dav.find(dav.contacts + "new/", "d:resourcetype").names("d:resourcetype")
    tool("vdirsyncer", "metasync")
    tool("vdirsyncer", "sync")
    assert "From the server" in tool("khal", "list", "2030-01-14", "1d")
    assert "ada@example.net" in tool("khard", "email", "Ada")
    tool("khal", "new", "-a", "main", "2030-07-01 10:00", "1h", "Grüße", "--repeat", "daily")
    tool("todoman", "new", "Buy milk")
    tool("khard", "new", "-a", "main", input="First name: Zoë\nLast name: Example\n")
    (home / "calendars/calendar/e.ics").unlink()
    tool("vdirsyncer", "sync")
    assert "Grüße" in on_server(dav.calendar) and "From the server" not in on_server(dav.calendar) and "Zoë" in on_server(dav.book)
    tool("todoman", "done", "1")
    tool("vdirsyncer", "sync")
    assert "STATUS:COMPLETED" in on_server(dav.calendars + "tasks/")


def python_caldav(server):
    import caldav

    day = lambda number: datetime.datetime(2030, 1, number, tzinfo=datetime.timezone.utc)
    with caldav.DAVClient(f"{url}dav/", username="caldav@example.org", password=PASSWORD) as client:
        principal = client.principal()
        assert principal.calendar_user_address_set() == ["mailto:caldav@example.org"]
        calendar = principal.make_calendar(name="Wörk")
        assert "Wörk" in [it.get_display_name() for it in principal.calendars()]
        weekly = calendar.save_event(event("weekly/1", "SUMMARY:Weekly", "RRULE:FREQ=WEEKLY"))
        task = calendar.save_todo(summary="Task")
        objects = calendar.objects_by_sync_token(load_objects=True)
        assert len(objects) == 2 and objects.sync_token.startswith("urn:")
        assert len(calendar.search(start=day(10), end=day(31), event=True, server_expand=True)) == 3
        assert calendar.search(start=day(8), end=day(9), event=True) == []
        assert calendar.event_by_uid("weekly/1").icalendar_component["summary"] == "Weekly"
        assert "20300114T090000Z" in calendar.freebusy_request(day(10), day(17)).data
        task.complete()
        assert (len(calendar.todos()), len(calendar.todos(include_completed=True))) == (0, 1)
        weekly.delete()
        assert [len(changed) for changed in objects.sync()] == [1, 1]
        calendar.delete()
        assert "Wörk" not in [it.get_display_name() for it in principal.calendars()]


def tsdav(server):
    run("node", HERE / "tsdav.js", url, "tsdav@example.org", PASSWORD)


def evolution(server):
    run("dbus-run-session", "/usr/bin/python3", "-B", HERE / "evolution.py", url, "evolution@example.org", PASSWORD)


def push(server):
    """As DAVx5 subscribes. The libraries http_ece and cryptography check the messages."""
    import http_ece
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec, utils

    messages = queue.Queue()

    class Service(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            messages.put((self.path, self.headers, self.rfile.read(int(self.headers["content-length"]))))
            self.send_response_only(410 if self.path == "/gone" else 201)
            self.end_headers()

    service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service)
    threading.Thread(target=service.serve_forever, daemon=True).start()
    origin, key, secret = f"http://127.0.0.1:{service.server_port}", ec.generate_private_key(ec.SECP256R1()), os.urandom(16)
    public = key.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
    encode, decode = lambda data: base64.urlsafe_b64encode(data).decode().rstrip("="), lambda text: base64.urlsafe_b64decode(text + "==")
    dav, other = Dav(server, "push@example.org"), Dav(server, "litmus@example.org")

    def subscribe(resource, status=204, public=public, client=dav):
        fields = {"push-resource": resource, "content-encoding": "aes128gcm", "subscription-public-key": encode(public), "auth-secret": encode(secret)}
        fields = "".join(f"<p:{name}>{value}</p:{name}>" for name, value in fields.items())
        body = document("p:push-register", f"<p:subscription><p:web-push-subscription>{fields}</p:web-push-subscription></p:subscription>")
        return (client("POST", dav.calendar, body, status).headers["location"] or "").removeprefix(url[:-1])

    topic, vapid = (dav.find(dav.calendar, "p:topic p:transports").texts(name)[0] for name in ("p:topic", "p:vapid-public-key"))
    for resource in "http://push.example/", "https://10.0.0.1/", "https://169.254.169.254/":
        subscribe(resource, 403)
    subscribe(origin, 403, public[:-4] + bytes(4))
    # Earlier messages to /ended and /revoked may be on their way until the third change.
    dav.share(dav.calendar, other.principal, "d:read")
    ended, registration = subscribe(origin + "/ended"), subscribe(origin + "/phone")
    subscribe(origin + "/revoked", client=other)
    other("DELETE", ended, status=404)
    dav("DELETE", ended, status=204)
    assert subscribe(origin + "/phone") == registration
    dav.share(dav.calendar, other.principal, "")
    gone = subscribe(origin + "/gone")

    for name in "a", "b", "c":
        dav("PUT", dav.calendar + name, event(name), 201)
        [token], told = dav.find(dav.calendar, "d:sync-token").texts("d:sync-token"), []
        while (token, "/phone") not in told:
            path, fields, body = messages.get(timeout=180)
            message = xml.etree.ElementTree.fromstring(http_ece.decrypt(body, private_key=key, auth_secret=secret))
            assert message.findtext("p:topic", None, NAMESPACES) == topic
            told.append((message.findtext("p:content-update/d:sync-token", None, NAMESPACES), path))
        assert name != "c" or {path for _, path in told} <= {"/phone", "/gone"}, told
    dav("DELETE", gone, status=404)
    signed, signature, sent_key = re.fullmatch(r"vapid t=(.*)\.(.*), k=(.*)", fields["authorization"]).groups()
    signature = utils.encode_dss_signature(*(int.from_bytes(decode(signature)[at : at + 32], "big") for at in (0, 32)))
    ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), decode(vapid)).verify(signature, signed.encode(), ec.ECDSA(hashes.SHA256()))
    assert (sent_key, json.loads(decode(signed.split(".")[1]))["aud"]) == (vapid, origin)


checks = [check for check in (litmus, rclone, vdirsyncer, python_caldav, tsdav, evolution, push) if check.__name__ in sys.argv[2:] or not sys.argv[2:]]
with tempfile.TemporaryDirectory() as directory:
    home = pathlib.Path(directory)
    server = Server(sys.argv[1], directory, [f"{name}@example.org" for name in ("litmus", "rclone", "vdirsyncer", "caldav", "tsdav", "evolution", "push")], "webhooks.allowed_networks=127.0.0.1")
    url = f"http://127.0.0.1:{server.ports['web']}/"
    try:
        sys.exit(run_checks(checks, server))
    finally:
        server.end()
