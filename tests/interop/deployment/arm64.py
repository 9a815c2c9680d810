#!/usr/bin/env python3
"""Uses the Debian package and the image for arm64 under QEMU, on a machine with another processor.

    tests/interop/deployment/arm64.py PROGRAM RELEASE [WORD...]

PROGRAM is the server for this machine, with `ledger` beside it. RELEASE is a directory from packaging/release.py. Words limit the
script to the checks that have one of them in their names. The step `arm64` of .ci/release installs what it needs.

QEMU emulates the processor, and passes system calls on to the kernel of this machine. It tells the program of larger pages, and aligns
the program's mappings to them. It does not show the weaker ordering of memory accesses that real processors have.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import random
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database_node import ALICE, Node
from lib.ledger_flows import Flow
from lib.relay import Relay
from server import PASSWORD, SEED, run_checks, until

INTEROP = pathlib.Path(__file__).resolve().parents[1]


@dataclasses.dataclass
class Machine:
    name: str
    processor: str
    page_size: int
    has_crypto_instructions: bool = True


# The first has only ARMv8.0. A program with later instructions ends there with SIGILL.
RASPBERRY_PI_4 = Machine("raspberry-pi-4", "cortex-a72", 4 << 10, has_crypto_instructions=False)
RASPBERRY_PI_5 = Machine("raspberry-pi-5", "cortex-a76", 16 << 10)
RENTED_SERVER = Machine("rented-server", "neoverse-n1", 64 << 10)
MACHINES = [RASPBERRY_PI_4, RASPBERRY_PI_5, RENTED_SERVER]

# Options of curl. Each cipher and each curve has its own code for arm64 in the TLS library.
TLS_CHOICES = [
    ["--tlsv1.3", "--tls13-ciphers", "TLS_AES_128_GCM_SHA256", "--curves", "X25519"],
    ["--tlsv1.3", "--tls13-ciphers", "TLS_AES_256_GCM_SHA384", "--curves", "P-384"],
    ["--tlsv1.3", "--tls13-ciphers", "TLS_CHACHA20_POLY1305_SHA256", "--curves", "P-256"],
    ["--tls-max", "1.2", "--ciphers", "ECDHE+AESGCM"],
    ["--tls-max", "1.2", "--ciphers", "ECDHE+CHACHA20"],
]


def run(*command, **options):
    """Returns all that the command has printed."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=1800, **options)
    assert done.returncode == 0, f"{command}: {done.returncode}\n{done.stdout}"
    return done.stdout.strip()


class Release:
    """The files of a release, with the package unpacked in the current directory."""

    def __init__(self, native_program, directory):
        self.native_program = native_program
        [self.package] = directory.glob("angarium_*_arm64.deb")
        [self.image] = directory.glob("angarium-*-arm64.oci.tar")
        [self.bill_of_materials] = directory.glob("*.cdx.json")

        run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=directory)
        run("dpkg-deb", "--extract", self.package, "package")
        self.program = os.path.abspath("package/usr/bin/angarium")

    def on(self, machine):
        """The path of a script that runs the program on this machine."""
        # libfaketime is loaded into QEMU, which then tells the program the wrong time.
        emulator = ["qemu-aarch64", "-cpu", machine.processor, "-p", str(machine.page_size), "-U", "LD_PRELOAD"]
        if not machine.has_crypto_instructions:
            # All of QEMU's processors have them. This limits the TLS library to NEON.
            emulator += ["-E", "OPENSSL_armcap=1"]

        script = pathlib.Path(machine.name).resolve()
        script.write_text(f'#!/bin/sh\nexec {shlex.join([*emulator, self.program])} "$@"\n')
        script.chmod(0o755)
        return str(script)


def the_package_asks_for_the_libraries_of_arm64(release):
    assert run("dpkg-deb", "--field", release.package, "Architecture") == "arm64"
    assert re.search(r"libc6 \(>= .*libgcc-s1", run("dpkg-deb", "--field", release.package, "Pre-Depends"))
    assert ".TH ANGARIUM 1" in run("zcat", "package/usr/share/man/man1/angarium.1.gz")

    components = json.loads(release.bill_of_materials.read_text())["components"]
    assert [it["purl"].endswith("?arch=arm64") for it in components if it["name"] == "libc6"] == [True]


def the_program_can_be_loaded_with_pages_of_64_kib(release):
    """A real kernel refuses segments that are aligned to less than a page, but QEMU loads them."""
    headers = run("readelf", "--program-headers", "--wide", release.program).splitlines()
    alignments = [int(line.split()[-1], 16) for line in headers if line.split()[:1] == ["LOAD"]]
    assert alignments and min(alignments) >= 64 << 10, alignments


def the_program_sees_the_page_size(release, machine):
    shown = run(release.on(machine), "version", env=os.environ | {"QEMU_SET_ENV": "LD_SHOW_AUXV=1"})
    assert re.search(rf"AT_PAGESZ: +{machine.page_size}\b", shown), shown


def the_first_steps(release, machine):
    assert "SKIPPED" not in (shown := run(INTEROP / "deployment/first_steps.sh", release.on(machine))), shown


def mail_passes_each_cipher_of_tls(release, machine):
    # Random text, so that the store compresses little of it.
    body = "".join(f"{random.randbytes(36).hex()}\r\n" for _ in range(4000))
    pathlib.Path("message").write_bytes(f"From: {ALICE}\r\nSubject: Through TLS\r\n\r\n{body}".encode())

    with Node(release.on(machine), None) as node:
        node.shell("account", "add", ALICE)
        node.start()
        certificate = node.directory / "data/development-certificate.pem"
        inbox = f"imaps://example.org:{node.addresses['imaps'][1]}/INBOX"
        curl = ["curl", "--silent", "--show-error", "--noproxy", "*", "--cacert", certificate, "--user", f"{ALICE}:{PASSWORD}"]
        curl += ["--connect-to", "example.org::127.0.0.1:"]
        for uid, choice in enumerate(TLS_CHOICES, start=1):
            run(*curl, *choice, inbox, "--upload-file", "message")
            run(*curl, *choice, f"{inbox};UID={uid}", "--output", "downloaded")
            run("cmp", "message", "downloaded")

        with node.smtp() as client:
            client.starttls()
            node.send("With STARTTLS", client=client)
        node.inbox(len(TLS_CHOICES) + 1)
        node.stop()


def kills_lose_no_mail(release, machine):
    users = [f"u{number}@example.org" for number in range(3)]
    fronts = {"mx": Relay(), "imap": Relay()}
    flow = Flow(release.native_program, f"kills-on-{machine.name}", users)

    def start():
        node.start()
        for name, front in fronts.items():
            front.target = node.addresses[name]

    def wait_for_mail():
        wanted = flow.accepted + 30
        until("mail is accepted", lambda: flow.accepted >= wanted)

    with Node(release.on(machine), None) as node, contextlib.ExitStack() as stack:
        for user in users:
            node.shell("account", "add", user)
        start()
        flow.start(stack, f"--smtp={fronts['mx'].name}", f"--imap={fronts['imap'].name}", "--rate=20", "--pause=300ms", f"--seed={SEED}")

        for _ in range(2):
            wait_for_mail()
            node.kill()
            start()
        wait_for_mail()

        flow.stop()
        flow.check(fronts["imap"].name)
        assert node.shell("check", "store")["findings"] == [] and node.shell("crash", "list") == []
        node.stop()


def an_encrypted_store_moves_between_the_processors(release):
    pathlib.Path("master-key").write_text(random.randbytes(32).hex())
    programs = [release.native_program, release.on(RASPBERRY_PI_4), release.on(RENTED_SERVER), release.native_program]

    with Node(programs[0], None, f"encryption.master_key=file:{os.path.abspath('master-key')}") as node:
        node.shell("account", "add", ALICE)
        node.shell("encryption", "enable")
        for count, node.program in enumerate(programs, start=1):
            node.start().send(f"Message {count}", f"marker{count}")
            node.inbox(count)
            with node.imap() as client:
                client.select()
                for number in range(1, count + 1):
                    assert client.search(None, "BODY", f"marker{number}")[1] == [str(number).encode()]
            assert node.shell("check", "store")["findings"] == []
            node.stop()


def the_image_runs_in_podman(release):
    state = [f"--root={os.path.abspath('images')}", f"--runroot={os.path.abspath('run')}", "--storage-driver=vfs"]
    podman = ["podman", "--runtime=runc", *state, "--cgroup-manager=cgroupfs", "--events-backend=none"]
    image = run(*podman, "load", "--input", release.image).split()[-1]
    assert run(*podman, "image", "inspect", "--format={{.Architecture}}", image) == "arm64"

    # The emulator is the only file from this machine, so the image must have all libraries.
    options = ["--volume", f"{shutil.which('qemu-aarch64-static')}:/qemu:ro", "--entrypoint=/qemu", "--env=QEMU_CPU=cortex-a72"]
    options += ["--volume=trial:/var/lib/angarium", "--workdir=/var/lib/angarium", "--network=none", "--read-only", "--cap-drop=ALL"]
    options += ["--ulimit=nofile=1024", "--ulimit=nproc=1024"]
    run(*podman, "run", "--detach", "--name=trial", *options, image, "/usr/bin/angarium", "serve")
    try:
        until("the server", lambda: "imap=127.0.0.1:2143" in run(*podman, "logs", "trial"))
        inside = ["nsenter", "--net", "--target", run(*podman, "inspect", "--format={{.State.Pid}}", "trial")]
        password = re.search(r"postmaster@localhost +password (\S+)", run(*podman, "logs", "trial"))[1]

        run(*inside, "swaks", "--server=127.0.0.1:2525", "--to=postmaster@localhost", "--from=alice@example.org", "--ehlo=client")
        fetch = [*inside, "curl", "--silent", "--user", f"postmaster@localhost:{password}", "imap://127.0.0.1:2143/INBOX;UID=1"]
        until("the delivery", lambda: b"This is a test mailing" in subprocess.run(fetch, capture_output=True).stdout)

        run(*podman, "stop", "--time=90", "trial")
        assert run(*podman, "inspect", "--format={{.State.ExitCode}}", "trial") == "0"
    finally:
        run(*podman, "rm", "--force", "trial")


def stored_stores_and_backups_open(release):
    shown = run(INTEROP / "deployment/stored_sets.py", release.on(RASPBERRY_PI_5))
    assert "SKIPPED" not in shown, shown
    print(f"       stored_sets.py: {shown.splitlines()[-1]}")


def stored_databases_open(release):
    program = release.on(RASPBERRY_PI_5)
    assert "2 passed" in run(INTEROP / "storage/postgres.py", program, "first_schema", "decoded_attachments")
    assert "1 passed" in run(INTEROP / "storage/shards.py", program, "stored_shards")


def on_each_machine(*checks):
    def bind(check, machine):
        def bound(release):
            check(release, machine)

        bound.__name__ = f"{check.__name__} on {machine.name}"
        return bound

    return [bind(check, machine) for machine in MACHINES for check in checks]


CHECKS = [
    the_package_asks_for_the_libraries_of_arm64,
    the_program_can_be_loaded_with_pages_of_64_kib,
    *on_each_machine(the_program_sees_the_page_size, the_first_steps, mail_passes_each_cipher_of_tls, kills_lose_no_mail),
    an_encrypted_store_moves_between_the_processors,
    the_image_runs_in_podman,
    stored_stores_and_backups_open,
    stored_databases_open,
]


def main():
    native_program, directory, words = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2]).resolve(), sys.argv[3:]
    chosen = [check for check in CHECKS if not words or any(word in check.__name__ for word in words)]
    assert chosen, f"no check has one of {words} in its name"
    with tempfile.TemporaryDirectory() as work, contextlib.chdir(work):
        return run_checks(chosen, Release(native_program, directory))


if __name__ == "__main__":
    sys.exit(main())
