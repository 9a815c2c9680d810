"""What all sites have in common, and Angarium as one."""

import contextlib
import hashlib
import imaplib
import pathlib
import re
import socket
import subprocess
import time

from clients import PASSWORD, TLS
from mail import DOMAIN
from measuring import Group, disk_usage
from network import HOSTNAME, IMAP_PORT, MX_PORT, SINK_PORT, SUBMISSION_PORT

CERTIFICATE = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN={HOSTNAME}"
CERTIFICATE += f" -addext subjectAltName=DNS:{HOSTNAME} -keyout key.pem -out certificate.pem"


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command[:6]}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout


def fingerprint(*files):
    return hashlib.sha256(b"".join(pathlib.Path(file).read_bytes() for file in files)).hexdigest()


class Site:
    """Subclasses have `create`, `start` and `train`, and these attributes:

    `name`; `key`, which names its directory; `stamp`, which changes if a loaded store cannot be used again;
    `STORE`, the directories that count as its disk space; `VERDICT`, which matches a header that the learned filter has judged;
    `ERRORS`, which matches the lines of its logs that tell of trouble; `NOTES`, which say what it syncs and how it differs.
    """

    # What the chart has to say, if the site answers before something is on the disk.
    UNSYNCED = ""

    @contextlib.contextmanager
    def running(self, directory, plan, memory=None):
        """An empty directory becomes a new site."""
        self.directory = directory
        self.plan = plan
        self.memory = memory
        self.processes = []
        self.is_new = not any(directory.iterdir())
        if self.is_new:
            run(*CERTIFICATE.split(), cwd=directory)
            self.create()

        self.group = Group(memory)
        try:
            self.start()
            for port in MX_PORT, SUBMISSION_PORT, IMAP_PORT:
                self.wait_for_port(port)
            yield
        finally:
            self.stop()
            self.group.remove()

    def spawn(self, *command):
        with (self.directory / "output.log").open("a") as log:
            self.processes.append(subprocess.Popen(self.group.command(*command), stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def stop(self):
        for process in reversed(self.processes):
            process.terminate()
            process.wait()

    def index(self, accounts):
        """Builds the full-text index of these accounts, if the site has to be told."""

    def finish_starting(self):
        """Has the site do now the background work that follows a start, so that all of that work counts for the start."""

    def finish_loading(self):
        """Is called when the loaded site has stopped."""

    def disk_usage(self):
        return disk_usage(self.directory / name for name in self.STORE)

    def errors(self):
        lines = (line for log in self.directory.glob("*.log") for line in log.read_text(errors="replace").splitlines())
        return [line for line in lines if re.search(self.ERRORS, line)]

    def wait_for_port(self, port):
        deadline = time.monotonic() + 120
        while time.monotonic() < deadline and all(process.poll() is None for process in self.processes):
            with contextlib.suppress(ConnectionRefusedError):
                return socket.create_connection(("127.0.0.1", port)).close()
            time.sleep(0.1)
        raise SystemExit(f"{self.name} does not listen on port {port}:\n{(self.directory / 'output.log').read_text()[-2000:]}")


class Angarium(Site):
    """With the defaults of production, also for its limits and its log."""

    STORE = ["data"]
    VERDICT = rb"X-Angarium-Filter:"
    ERRORS = r" (WARN|ERROR) "
    NOTES = [
        "Angarium syncs each message and each change, flags included, before it answers.",
        "Angarium's start includes its routine checks. It tests each password for placeholders only once, during the loading.",
    ]
    SETTINGS = [
        "server.profile=production",
        f"server.hostname={HOSTNAME}",
        "outbound.dns=127.0.0.1:53",
        "auth.remember=1h",
        "listeners.mx.protocol=smtp",
        f"listeners.mx.bind=127.0.0.1:{MX_PORT}",
        "listeners.submissions.protocol=submission",
        "listeners.submissions.tls=implicit",
        f"listeners.submissions.bind=127.0.0.1:{SUBMISSION_PORT}",
        "listeners.imaps.protocol=imap",
        "listeners.imaps.tls=implicit",
        f"listeners.imaps.bind=127.0.0.1:{IMAP_PORT}",
        'routes."*".host=127.0.0.1',
        f'routes."*".port={SINK_PORT}',
        'routes."*".tls=encrypted',
        'routes."*".both_signatures=true',
        # The nightly work would fall into some runs and not into others.
        f"store.maintenance={(time.gmtime().tm_hour + 12) % 24:02}:00-{(time.gmtime().tm_hour + 12) % 24:02}:30",
    ]

    def __init__(self, name, program, settings):
        self.name = name
        self.key = name.lower()
        self.program = program
        self.settings = settings
        self.stamp = f"{fingerprint(program)} {settings}"

        # Version 1.1 sends the postmaster no alerts, and would refuse the setting.
        if b"alerts.postmaster" in pathlib.Path(program).read_bytes():
            self.settings = ["alerts.postmaster=false", *settings]

    def command(self, *words):
        return run(self.program, *words, "--data", self.directory / "data")

    def shell(self, lines):
        self.command("shell", *(f"--command={line}" for line in lines))

    def create(self):
        """The first login, which is that of the loading, replaces the plain password by Argon2id."""
        accounts = self.directory / "accounts.csv"
        accounts.write_text("address,hash\n" + "".join(f"{account},{{PLAIN}}{PASSWORD}\n" for account in self.plan.accounts))
        self.command("domain", "add", DOMAIN)
        self.command("account", "import", accounts)

    def start(self):
        tls = [f"tls.certificate={self.directory}/certificate.pem", f"tls.key={self.directory}/key.pem"]
        settings = [f"--set={setting}" for setting in self.SETTINGS + tls + self.settings]
        self.spawn(self.program, "serve", "--data", self.directory / "data", *settings)

        # It offers SCRAM only when no account has an imported password.
        if not self.is_new:
            self.wait_for_port(IMAP_PORT)
            with imaplib.IMAP4_SSL("127.0.0.1", IMAP_PORT, ssl_context=TLS) as session:
                assert "AUTH=SCRAM-SHA-256" in session.capabilities, "some passwords are still plain"

    def finish_starting(self):
        assert "Placeholders" not in self.command("check", "routine")

    def train(self, kind, paths):
        self.command("filter", "learn", kind, *paths, "--server")

    def index(self, accounts):
        self.shell(f"mailbox reindex {account}" for account in accounts)
