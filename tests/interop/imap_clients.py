#!/usr/bin/env python3
"""IMAP clients against a server of their own, and against Dovecot: a check that fails with both is wrong itself.

imap_clients.py PATH-OF-ANGARIUM [angarium|dovecot] [CHECK...]. Every check has its own account. Libraries are found by
PYTHONPATH and NODE_PATH.
"""

import contextlib
import datetime
import imaplib
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import traceback

from imapclient import IMAPClient
from server import PASSWORD, Server

HERE = pathlib.Path(__file__).resolve().parent
# Seconds for anything: the machine may be busy.
LIMIT = 600

DOVECOT = """
base_dir = {directory}/run
state_dir = {directory}/state
log_path = {directory}/log
listen = 127.0.0.1
protocols = imap
mail_location = maildir:~/mail:LAYOUT=fs
mail_fsync = never
mail_plugins = zlib imap_zlib
ssl_cert = <{directory}/chain.pem
ssl_key = <{directory}/chain.pem
auth_mechanisms = plain login scram-sha-256
passdb {{
  driver = static
  args = password={password}
}}
userdb {{
  driver = static
  args = uid=65534 gid=65534 home={directory}/mail/%n
}}
service imap-login {{
  inet_listener imap {{
    port = {imap}
  }}
  inet_listener imaps {{
    port = {imaps}
  }}
}}
namespace inbox {{
  inbox = yes
{folders}}}
"""
FOLDERS = ["Archive", "Drafts", "Junk", "Sent", "Trash"]


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


# Below the ports that the system gives to other tests.
FREE_PORTS = (port for port in range(10_000 + os.getpid() % 1000 * 10, 32_768) if not is_open(port))


@contextlib.contextmanager
def daemon(port, *arguments, **options):
    with subprocess.Popen(arguments, **options) as process:
        try:
            deadline = time.monotonic() + LIMIT
            while not is_open(port):
                assert process.poll() is None and time.monotonic() < deadline, f"{arguments[0]} does not start"
                time.sleep(0.05)
            yield
        finally:
            process.terminate()


@contextlib.contextmanager
def angarium(directory):
    server = Server(sys.argv[1], directory, [f"{check.__name__}@example.org" for check in CHECKS])
    try:
        yield server.ports, server.data / "development-certificate.pem"
    finally:
        server.end()


@contextlib.contextmanager
def dovecot(directory):
    directory.chmod(0o755)
    (directory / "mail").mkdir()
    shutil.chown(directory / "mail", 65534, 65534)
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout -"
    (directory / "chain.pem").write_bytes(subprocess.run(request.split(), capture_output=True, check=True).stdout)
    ports = {"imap": next(FREE_PORTS), "imaps": next(FREE_PORTS)}
    folders = "".join(f"mailbox {name} {{\nauto = subscribe\nspecial_use = \\{name}\n}}\n" for name in FOLDERS)
    (directory / "conf").write_text(DOVECOT.format(directory=directory, password=PASSWORD, folders=folders, **ports))
    with daemon(ports["imaps"], "dovecot", "-F", "-c", directory / "conf"):
        yield ports, directory / "chain.pem"


def message(number):
    return (
        f"From: =?utf-8?q?J=C3=BCrgen?= <j@example.net>\nTo: a@example.org\nSubject: number {number}\n"
        f"Date: Mon, 1 Jan 2024 12:00:{number % 60:02} +0000\nMessage-ID: <{number}@example.net>\nMIME-Version: 1.0\n"
        "Content-Type: multipart/mixed; boundary=b\n\n--b\nContent-Type: text/plain; charset=utf-8\n"
        f"Content-Transfer-Encoding: 8bit\n\nGrüße word{number}x\n.\n--b\nContent-Type: application/octet-stream\n"
        "Content-Disposition: attachment; filename=a.bin\nContent-Transfer-Encoding: base64\n\n"
        + ("AAEC" * 19 + "\n") * (4000 if number == 2 else 1)
        + "--b--\n"
    ).replace("\n", "\r\n").encode()


def number_of(text):
    """Of a message that is unchanged, except for its line ends and the field that mbsync adds."""
    number = int(re.search(rb"Subject: number (\d+)", text)[1])
    assert re.sub(rb"\r?\n", b"\r\n", re.sub(rb"X-TUID: .*\n", b"", text)) == message(number), text[:900]
    return number


class Account:
    """An account with the messages 1 to 3, a session of its own in `client`, and a home directory."""

    def __init__(self, home, ports, certificate):
        home.mkdir()
        self.home, self.certificate, self.imap, self.imaps = home, certificate, ports["imap"], ports["imaps"]
        self.user, self.password = f"{home.name}@example.org", PASSWORD
        self.client = self.connect()
        self.add(1, 2, 3)

    def connect(self):
        client = IMAPClient("127.0.0.1", self.imap, ssl=False, timeout=LIMIT)
        client.socket().setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.login(self.user, PASSWORD)
        return client

    def add(self, *numbers):
        for number in numbers:
            self.client.append("INBOX", message(number))

    def expect(self, folder, expected):
        """Compares a folder with {number: initials of its system flags}."""
        self.client.select_folder(folder, readonly=True)
        found = []
        for items in self.client.fetch(self.client.search(), ["FLAGS", "BODY.PEEK[]"]).values():
            flags = sorted(chr(flag[1]) for flag in items[b"FLAGS"] if flag[:1] == b"\\" and flag != b"\\Recent")
            found.append((number_of(items[b"BODY[]"]), "".join(flags)))
        self.client.unselect_folder()
        assert sorted(found) == sorted(expected.items()), (folder, len(found), set(found) ^ set(expected.items()))

    def write(self, name, template):
        (self.home / name).write_text(re.sub(r"(?m)^ +", "", template).format(**vars(self)))
        (self.home / name).chmod(0o600)

    def run(self, *arguments):
        environment = {**os.environ, "HOME": self.home, "TERM": "vt100", "LC_ALL": "C.UTF-8", "no_proxy": "*"}
        done = subprocess.run(map(str, arguments), cwd=self.home, env=environment, input=b"", capture_output=True, timeout=LIMIT)
        assert done.returncode == 0, (done.stdout[-2000:] + done.stderr[-2000:]).decode(errors="replace")
        return done.stdout


def synchronise(account, count, *command):
    """`count` messages in each direction, then changes on both sides, then nothing to do."""
    inbox, client = account.home / "mail/INBOX", account.client
    for name in ("cur", "new", "tmp"):
        (inbox / name).mkdir(parents=True)
    account.add(*range(4, count + 1))
    for number in range(count + 1, 2 * count + 1):
        (inbox / f"cur/{number}.local:2,S").write_bytes(message(number).replace(b"\r", b""))

    def run():
        account.run(*command)
        paths = list(inbox.glob("*/*"))
        files = {number_of(path.read_bytes()): path for path in paths}
        assert files.keys() == expected.keys() and len(paths) == len(files), files.keys() ^ expected.keys()
        return files, client.folder_status("INBOX", ["UIDNEXT", "UIDVALIDITY", "HIGHESTMODSEQ"])

    expected = {number: "S" * (number > count) for number in range(1, 2 * count + 1)}
    files, _ = run()
    files[1].unlink()
    files[2].rename(inbox / "cur" / (files[2].name.split(":")[0] + ":2,F"))
    client.select_folder("INBOX")
    client.add_flags([3], ["\\Seen"])
    client.delete_messages([4])
    client.close_folder()
    del expected[1], expected[4]
    files, status = run()
    assert files[3].name.endswith(":2,S"), files[3]
    assert run() == (files, status), "the last run has changed something"
    account.expect("INBOX", {**expected, 2: "F", 3: "S"})


def mbsync(account):
    account.write("rc", """FSync no

        IMAPStore far
        Host localhost
        Port {imap}
        User {user}
        Pass {password}
        CertificateFile {certificate}
        Timeout 0

        MaildirStore near
        Path ~/mail/
        Inbox ~/mail/INBOX

        Channel all
        Far :far:
        Near :near:
        Patterns *
        Create Both
        Expunge Both
        """)
    synchronise(account, 2000, "mbsync", "-c", "rc", "all")


def offlineimap(account):
    account.write("rc", """[general]
        accounts = a
        fsync = false
        [Account a]
        localrepository = near
        remoterepository = far
        [Repository near]
        type = Maildir
        localfolders = ~/mail
        [Repository far]
        type = IMAP
        remotehost = localhost
        remoteport = {imaps}
        remoteuser = {user}
        remotepass = {password}
        sslcacertfile = {certificate}
        """)
    synchronise(account, 20, "offlineimap", "-c", "rc", "-o", "-u", "quiet")


def neomutt(account):
    """The second run resumes from its cache with QRESYNC."""
    account.write("rc", """set folder=imaps://localhost:{imaps}/ spoolfile=+INBOX imap_user={user} imap_pass={password}
        set ssl_ca_certificates_file={certificate} header_cache=~/cache imap_condstore imap_qresync imap_deflate
        set delete=yes noconfirmappend noconfirmcreate nomark_old sleep_time=0 imap_poll_timeout=0 noresolve
        """)

    def press(keys):
        return account.run("script", "-qec", f"neomutt -n -F rc -e 'push \"{keys}<quit>\"'", "/dev/null")

    press("<first-entry><flag-message><next-entry><save-message><kill-line>+Grüße<enter>")
    account.expect("INBOX", {1: "F", 3: ""})
    account.expect("Grüße", {2: ""})
    account.add(4)
    account.client.select_folder("INBOX")
    account.client.move([1], "Trash")
    press("<first-entry><display-message><exit><next-entry><copy-message><kill-line>~/copy<enter>")
    account.expect("INBOX", {3: "S", 4: ""})
    assert "Grüße word4x".encode() in (account.home / "copy").read_bytes()


def fetchmail(account):
    account.write("rc", """set invisible
        poll localhost service {imap} protocol imap auth password username "{user}" password "{password}"
        sslcertfile "{certificate}" no rewrite nokeep mda "cat > $(mktemp {home}/read.XXXXXX)"
        """)
    account.run("fetchmail", "-f", "rc", "--pidfile", account.home / "pid")
    assert sorted(number_of(path.read_bytes()) for path in account.home.glob("read.*")) == [1, 2, 3]
    account.expect("INBOX", {})


def curl(account):
    def get(path, *options):
        login = ["--user", f"{account.user}:{PASSWORD}", "--cacert", account.certificate]
        return account.run("curl", "-sS", "--ssl-reqd", *login, *options, f"imap://localhost:{account.imap}/{path}")

    assert b"\\Sent" in get("")
    assert get("INBOX;UID=2") == message(2)
    assert get("INBOX;UID=1;SECTION=1;PARTIAL=8.5") == b"word1"
    assert get("INBOX?UNSEEN") == b"* SEARCH 3\r\n"
    (account.home / "upload").write_bytes(message(4))
    get("Sent", "-T", "upload")
    account.expect("Sent", {4: "S"})


def python_imaplib(account):
    with imaplib.IMAP4("127.0.0.1", account.imap, timeout=LIMIT) as client:
        client.starttls()
        client.authenticate("PLAIN", lambda _: f"\0{account.user}\0{PASSWORD}")
        assert client.select() == ("OK", [b"3"])
        assert client.fetch("2", "(RFC822)")[1][0][1] == message(2)
        client.literal = "Grüße word3".encode()
        assert client.search("UTF-8", "BODY") == ("OK", [b"3"])
        client.store("1", "+FLAGS", "\\Deleted")
        assert client.expunge() == ("OK", [b"1"])
        assert client.select("missing")[0] == "NO"
    account.expect("INBOX", {2: "S", 3: ""})


def imapclient(account):
    with account.connect() as client:
        assert client.find_special_folder(b"\\Trash") == "Trash"
        client.create_folder("Tür & Tor/台北")
        client.rename_folder("Tür & Tor", "Ä & Ö")
        client.select_folder("INBOX")
        items = client.fetch([1], ["ENVELOPE", "BODYSTRUCTURE", "RFC822.SIZE"])[1]
        assert (items[b"ENVELOPE"].subject, items[b"RFC822.SIZE"]) == (b"number 1", len(message(1)))
        assert [part[1].lower() for part in items[b"BODYSTRUCTURE"][0]] == [b"plain", b"octet-stream"]
        assert client.sort(["REVERSE", "DATE"]) == [3, 2, 1]
        assert client.thread() == ((1,), (2,), (3,))
        client.idle()
        account.client.append("INBOX", message(4), ["$MDNSent"], datetime.datetime(2020, 2, 2))
        deadline = time.monotonic() + LIMIT
        while (4, b"EXISTS") not in client.idle_check(1):
            assert time.monotonic() < deadline, "IDLE does not report the message"
        client.idle_done()
        assert b"$MDNSent" in client.get_flags([4])[4]
        client.move(client.search(["BEFORE", datetime.date(2021, 1, 1)]), "Ä & Ö/台北")
        client.multiappend("Ä & Ö/台北", [message(5), message(6)])
    account.expect("Ä & Ö/台北", {4: "", 5: "", 6: ""})


def imapflow(account):
    account.run("node", HERE / "imapflow.js", account.imaps, account.user, PASSWORD, account.certificate)
    account.expect("INBOX", {1: "F"})
    account.expect("Grüße & mehr", {2: "", 3: ""})
    account.expect("Sent", {2: "S"})


def roundcube(account):
    account.write("config.inc.php", """<?php
        $config['db_dsnw'] = 'sqlite:///{home}/db';
        $config['imap_host'] = '127.0.0.1:{imap}';
        $config['log_dir'] = $config['temp_dir'] = '{home}';
        $config['plugins'] = [];
        $config['display_next'] = false;
        $config['message_sort_col'] = 'date';
        """)
    for name in ("defaults.inc.php", "mimetypes.php"):
        shutil.copy(f"/etc/roundcube/{name}", account.home)
    port, environment = next(FREE_PORTS), {**os.environ, "ROUNDCUBE_CONFIG_DIR": account.home}
    with daemon(port, "php", "-S", f"127.0.0.1:{port}", cwd="/var/lib/roundcube", env=environment, stderr=subprocess.DEVNULL):
        account.run("node", HERE / "roundcube.js", port, account.user, PASSWORD, shutil.which("chromium"))
    account.expect("INBOX", {1: "", 3: ""})
    account.expect("Trash", {2: "S"})


def replay(account, name):
    """Each line of the file is a command that must succeed, and patterns for its replies after ` => `; `!` negates one."""
    with socket.create_connection(("127.0.0.1", account.imap), LIMIT) as connection, connection.makefile("rb") as replies:

        def until(pattern):
            text = ""
            while not re.match(pattern, line := replies.readline().decode(errors="replace")):
                assert line and not line.startswith("a1 "), (command, text + line)
                text += line
            return text + line

        for line in re.findall(r"(?m)^[^#\n].*", (HERE / name).read_text()):
            command, *patterns = line.replace("$LOGIN", f'"{account.user}" "{PASSWORD}"').split(" => ")
            if command.startswith("XLIST") and b"Dovecot" in account.client.welcome:
                continue
            connection.sendall(f"a1 {command}\r\n".replace("$SIZE", str(len(message(9)))).encode())
            if command == "IDLE":
                until(r"\+")
                account.add(4)
                until(r"\* 4 EXISTS")
                connection.sendall(b"DONE\r\n")
            elif "$SIZE" in command:
                until(r"\+")
                connection.sendall(message(9) + b"\r\n")
            text = until("a1 OK")
            for pattern in patterns:
                assert bool(re.search(pattern.lstrip("!"), text, re.I)) != pattern.startswith("!"), (command, pattern, text)
    account.expect("INBOX", {1: "S", 3: "", 4: ""})
    account.expect("Trash", {2: ""})
    account.expect("Sent", {9: "S"})


def ios(account):
    replay(account, "ios.txt")


def outlook(account):
    replay(account, "outlook.txt")


CHECKS = [curl, python_imaplib, imapclient, imapflow, ios, outlook, fetchmail, neomutt, offlineimap, mbsync, roundcube]


def chosen(functions):
    return [function for function in functions if function.__name__ in sys.argv[2:]] or functions


def main():
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    passed = failed = 0
    for server in chosen([angarium, dovecot]):
        # Processes of Dovecot may write after its end.
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory, server(pathlib.Path(directory)) as access:
            for check in chosen(CHECKS):
                name, started = f"{check.__name__} with {server.__name__}", time.monotonic()
                try:
                    account = Account(pathlib.Path(directory, check.__name__), *access)
                    with account.client:
                        check(account)
                    passed += 1
                    print(f"ok     {name} <{time.monotonic() - started:.1f}s>", flush=True)
                except Exception:  # one failure must not hide the others
                    failed += 1
                    log = pathlib.Path(directory, "log").read_text()[-600:]
                    print("FAILED", name, traceback.format_exc(), log, sep="\n", flush=True)
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
