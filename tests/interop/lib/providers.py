"""Another mail provider for connected accounts: a private Dovecot on 127.0.0.1, with a certificate from an authority of its own."""

import contextlib
import imaplib
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator

from server import free_port, until

PROVIDER_PASSWORD = 'provider "pässword" 1'
NOBODY = 65534

CONFIGURATION = """
base_dir = {directory}/run
state_dir = {directory}/state
log_path = {directory}/log
listen = 127.0.0.1
protocols = imap pop3
ssl_cert = <{directory}/certificate.pem
ssl_key = <{directory}/key.pem
auth_failure_delay = 0
auth_verbose = yes
mail_location = maildir:~/Maildir
mail_fsync = never
default_client_limit = 4000
default_vsz_limit = 1G
passdb {{
  driver = passwd-file
  args = scheme=PLAIN {directory}/passwords/%u
}}
userdb {{
  driver = static
  args = uid=65534 gid=65534 home={directory}/mail/%u
}}
service anvil {{
  # Without this socket a failed login does not delay the following ones.
  unix_listener anvil-auth-penalty {{
    mode = 0
  }}
}}
service imap-login {{
  service_count = 0
  inet_listener imap {{
    port = {imap}
  }}
  inet_listener imaps {{
    port = {imaps}
  }}
}}
service pop3-login {{
  service_count = 0
  inet_listener pop3 {{
    port = {pop3}
  }}
  inet_listener pop3s {{
    port = {pop3s}
  }}
}}
"""


def make_certificate(directory: pathlib.Path) -> None:
    """Writes ca.pem, and certificate.pem and key.pem for 127.0.0.1."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
    authority = "-subj /CN=authority -keyout ca.key -out ca.pem"
    server = "-subj /CN=provider -keyout key.pem -out certificate.pem -CA ca.pem -CAkey ca.key"
    extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    for options in (authority, f"{server} {extensions}"):
        subprocess.run(f"{request} {options}".split(), cwd=directory, check=True, capture_output=True)


def is_open(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Provider:
    """A running Dovecot. `settings` let Angarium reach and trust it. `directory` is created, and its parent is opened to all."""

    def __init__(self, directory: pathlib.Path, configuration: str = "") -> None:
        self.directory = directory
        for name in ("mail", "passwords"):
            (directory / name).mkdir(parents=True)
        directory.parent.chmod(0o755)
        make_certificate(directory)
        self.settings = [f"webhooks.ca_file={directory}/ca.pem", "webhooks.allowed_networks=127.0.0.1/32"]

        self.ports = {name: free_port() for name in ("imap", "imaps", "pop3", "pop3s")}
        (directory / "dovecot.conf").write_text(CONFIGURATION.format(directory=directory, **self.ports) + configuration)
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(["dovecot", "-F", "-c", self.directory / "dovecot.conf"], start_new_session=True)
        until("Dovecot listens", self.listens)

    def listens(self) -> bool:
        assert self.process.poll() is None, "Dovecot did not start"
        return all(is_open(port) for port in self.ports.values())

    def end(self) -> None:
        """Kills all of its processes, which also ends their connections."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, 9)
            self.process.wait()
        # Its children hold the listening sockets too, and may die later. A restart would take their ports for its own.
        until("the ports of Dovecot are closed", lambda: not any(is_open(port) for port in self.ports.values()))

    def host(self, listener: str = "imaps") -> str:
        """The argument of `fetch add`."""
        return f"127.0.0.1:{self.ports[listener]}" + ("" if listener.endswith("s") else "/starttls")

    def maildir(self, user: str) -> pathlib.Path:
        return self.directory / "mail" / user / "Maildir"

    def add_user(self, user: str, password: str = PROVIDER_PASSWORD) -> None:
        """Also changes the password of a user who exists."""
        (self.directory / "passwords" / user).write_text(f"{user}:{password}\n")
        maildir = self.maildir(user)
        for path in (maildir.parent, maildir, maildir / "new", maildir / "cur", maildir / "tmp"):
            path.mkdir(exist_ok=True)
            shutil.chown(path, NOBODY, NOBODY)

    def deliver(self, user: str, text: bytes) -> None:
        name = f"{time.time_ns()}.test"
        temporary = self.maildir(user) / "tmp" / name
        temporary.write_bytes(text)
        temporary.rename(self.maildir(user) / "new" / name)

    def files(self, user: str) -> list[pathlib.Path]:
        return [*self.maildir(user).glob("new/*"), *self.maildir(user).glob("cur/*")]

    def rebuild(self, user: str) -> None:
        """Gives all messages a new UIDVALIDITY and new unique-ids. Dovecot must not run."""
        for index in self.maildir(user).glob("dovecot*"):
            if "uidvalidity" not in index.name:
                index.unlink()

    @contextlib.contextmanager
    def imap(self, user: str) -> Iterator[imaplib.IMAP4]:
        tls = ssl.create_default_context(cafile=self.directory / "ca.pem")
        with imaplib.IMAP4_SSL("127.0.0.1", self.ports["imaps"], ssl_context=tls) as client:
            client.authenticate("PLAIN", lambda _: f"\0{user}\0{PROVIDER_PASSWORD}".encode())
            client.select()
            yield client
