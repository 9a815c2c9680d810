"""Mail programs that keep what they have downloaded. Each `synchronise` returns the subjects that it has downloaded."""

import os
import re

from lib.old_site import flags, folders, imap, password_of, run


class Downloader:
    """A program that keeps its messages in Maildirs below `mail`."""

    def __init__(self, directory, address, certificate):
        self.home = directory / f"{type(self).__name__}-{address}"
        (self.home / "mail").mkdir(parents=True)
        text = self.SETTINGS.format(home=self.home, address=address, password=password_of(address), certificate=certificate)
        (self.home / "rc").write_text(re.sub(r"(?m)^ +", "", text))
        (self.home / "rc").chmod(0o600)

    def files(self):
        """By the part of their paths that does not change with their flags."""
        paths = [path for path in (self.home / "mail").rglob("*") if path.is_file() and path.parent.name in ("cur", "new")]
        return {(path.parent.parent, path.name.split(":")[0]): path for path in paths}

    def synchronise(self):
        before = self.files()
        output = run(*self.COMMAND, cwd=self.home, env=os.environ | {"HOME": str(self.home)})
        assert not re.search("(?i)error|warning|uidvalidity", output), output

        new = [path for key, path in self.files().items() if key not in before]
        return sorted(re.search(rb"Subject: (.*?)\r?\n", path.read_bytes())[1].decode() for path in new)


class Mbsync(Downloader):
    COMMAND = ["mbsync", "--config=rc", "--quiet", "all"]
    SETTINGS = """FSync no

        IMAPStore far
        Host localhost
        User {address}
        Pass {password}
        CertificateFile {certificate}
        Timeout 0

        MaildirStore near
        Path {home}/mail/
        Inbox {home}/mail/INBOX
        SubFolders Verbatim

        Channel all
        Far :far:
        Near :near:
        Patterns *
        Create Near
        """


class OfflineImap(Downloader):
    COMMAND = ["offlineimap", "-c", "rc", "-o", "-u", "quiet"]
    SETTINGS = """[general]
        accounts = a
        fsync = false
        [Account a]
        localrepository = near
        remoterepository = far
        [Repository near]
        type = Maildir
        localfolders = {home}/mail
        [Repository far]
        type = IMAP
        remotehost = localhost
        remoteuser = {address}
        remotepass = {password}
        sslcacertfile = {certificate}
        createfolders = false
        """


class Mpop(Downloader):
    COMMAND = ["mpop", "--file=rc", "--quiet"]
    SETTINGS = """account default
        host localhost
        tls on
        tls_trust_file {certificate}
        user {address}
        password {password}
        keep on
        uidls_file {home}/uidls
        delivery maildir {home}/mail
        """

    def __init__(self, directory, address, certificate):
        super().__init__(directory, address, certificate)
        for name in ("cur", "new", "tmp"):
            (self.home / "mail" / name).mkdir()


class Qresync:
    """Learns of changes only from the answer to SELECT, as in RFC 7162 §3.2.5, and then checks its cache against the server."""

    def __init__(self, directory, address, certificate):
        self.address = address
        self.cache = {}

    def synchronise(self):
        with imap(self.address) as client:
            client.capabilities += ("ENABLE",)
            client.enable("QRESYNC")
            return sorted(subject for folder in folders(client) for subject in self.select(client, folder))

    def select(self, client, folder):
        validity, modseq, messages = self.cache.get(folder, (None, None, {}))
        known = set(messages)
        assert client.select(f'"{folder}"' + (f" (QRESYNC ({validity} {modseq}))" if validity else ""), readonly=True)[0] == "OK"
        now = [int(client.response(key)[1][0]) for key in ("UIDVALIDITY", "HIGHESTMODSEQ")]
        assert not validity or now[0] == validity and now[1] >= modseq, (folder, validity, modseq, now)

        for line in filter(None, client.response("VANISHED")[1]):
            for first, last in re.findall(r"(\d+)(?::(\d+))?", line.decode()):
                messages = {uid: it for uid, it in messages.items() if not int(first) <= uid <= int(last or first)}
        messages |= by_uid(client.response("FETCH")[1])

        actual = by_uid(client.uid("FETCH", "1:*", "(FLAGS)")[1])
        assert not validity or messages == actual, (folder, messages, actual)
        self.cache[folder] = (*now, actual)

        headers = [client.uid("FETCH", str(uid), "(BODY.PEEK[HEADER.FIELDS (SUBJECT)])")[1][0][1] for uid in actual.keys() - known]
        return [header.decode().removeprefix("Subject:").strip() for header in headers]


def by_uid(responses):
    return {int(re.search(rb"UID (\d+)", line)[1]): flags(line.decode()) for line in responses if line}
