"""What all sites have in common, and Angarium as one."""

import contextlib
import hashlib
import pathlib
import socket
import subprocess
import time

from clients import PASSWORD_HASH
from mail import DOMAIN
from measuring import Group
from network import HOSTNAME, IMAP_PORT, MX_PORT, SINK_PORT, SUBMISSION_PORT

CERTIFICATE = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN={HOSTNAME}"
CERTIFICATE += f" -addext subjectAltName=DNS:{HOSTNAME} -keyout key.pem -out certificate.pem"


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command[:6]}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout


class Site:
    """Subclasses have `create`, `start`, `train` and `index`, and these attributes:

    `name`; `key`, which names its directory; `stamp`, which changes if a loaded store cannot be used again;
    `STORE`, the directories that count as its disk space; `VERDICT`, which matches a header that the learned filter has judged.
    """

    @contextlib.contextmanager
    def running(self, directory, plan, memory=None):
        """An empty directory becomes a new site."""
        self.directory = directory
        self.plan = plan
        self.processes = []
        if not any(directory.iterdir()):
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
        self.stamp = f"{hashlib.sha256(pathlib.Path(program).read_bytes()).hexdigest()} {settings}"

    def command(self, *words):
        return run(self.program, *words, "--data", self.directory / "data")

    def shell(self, lines):
        self.command("shell", *(f"--command={line}" for line in lines))

    def create(self):
        self.shell([f"domain add {DOMAIN}", *(f"account add {account} --hash '{PASSWORD_HASH}'" for account in self.plan.accounts)])

    def start(self):
        tls = [f"tls.certificate={self.directory}/certificate.pem", f"tls.key={self.directory}/key.pem"]
        settings = [f"--set={setting}" for setting in self.SETTINGS + tls + self.settings]
        self.spawn(self.program, "serve", "--data", self.directory / "data", *settings)

    def train(self, kind, paths):
        self.command("filter", "learn", kind, *paths, "--server")

    def index(self, accounts):
        self.shell(f"mailbox reindex {account}" for account in accounts)
