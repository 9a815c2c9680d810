#!/usr/bin/env python3
"""Uses a release: the Debian package, the Ansible role and the static program in a booted Debian without a network, the image in Podman,
and the Helm chart with the configuration that it renders.

Usage, as root on Debian: packages.py PROGRAM|DIRECTORY [CHECK...]
It makes a release of PROGRAM, which has no static program, or takes the one in DIRECTORY. Needs mmdebstrap, systemd-nspawn, podman, runc, helm, and
the Python packages ansible-core, kubernetes-validate and cyclonedx-python-lib[json-validation]. The Debian that it boots is made from the apt
sources of this machine, and is kept in the directory DEBIAN_ROOT."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import platform
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tarfile
import tempfile
import time

import ansible
import kubernetes_validate
import yaml
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from server import run_checks, until

PACKAGING = pathlib.Path(__file__).resolve().parents[2] / "packaging"
CONFIG = "/etc/angarium/angarium.toml"
SETUP = ["setup", "--no-start", "--domain=example.org", "--account=alice"]
COMPLETIONS = {"bash": "bash-completion/completions/angarium", "zsh": "zsh/vendor-completions/_angarium", "fish": "fish/vendor_completions.d/angarium.fish"}
MANIFEST_VALUES = "hostname=mail.example.org,image.repository=registry.example.org/angarium,tls.acmeContact=postmaster@example.org"

# What containers need, without the programs under test: namespaces, an overlay, devices, a control group and network interfaces.
PROBE = """
mount -t tmpfs tmpfs /mnt; cd /mnt; mkdir lower upper work merged
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay merged
mknod null c 1 3
ip link add bridge type bridge; ip link add one type veth peer other
findmnt --types cgroup,cgroup2 --options rw >/dev/null || { echo "control groups are read-only"; exit 1; }
"""

# Sends a message to port 25 and one to port 465, and waits until IMAP shows the subjects in its arguments.
MAIL = """
import imaplib, smtplib, sys, time
def send(client, sender, subject):
    client.sendmail(sender, "alice@example.org", f"From: {sender}\\r\\nSubject: {subject}\\r\\n\\r\\nText\\r\\n")
send(smtplib.SMTP("127.0.0.1", 25, "client.example.net"), "", sys.argv[1] + " received")
client = smtplib.SMTP_SSL("127.0.0.1", 465, "client.example.net")
client.login("alice@example.org", "secret")
send(client, "alice@example.org", sys.argv[1] + " submitted")
imap = imaplib.IMAP4_SSL("127.0.0.1")
imap.login("alice@example.org", "secret")
for subject in [sys.argv[1] + " received", sys.argv[1] + " submitted", *sys.argv[2:]]:
    deadline = time.monotonic() + 180
    while not any(imap.select(it)[0] == "OK" and imap.search(None, "SUBJECT", f'"{subject}"')[1][0] for it in ("INBOX", "Junk")):
        assert time.monotonic() < deadline, subject
        time.sleep(0.1)
"""

# Asks the installed completion of bash about "angarium que".
COMPLETE = """
. /usr/share/bash-completion/completions/angarium
COMP_WORDS=(angarium que) COMP_CWORD=1
_angarium angarium que angarium
echo "${COMPREPLY[@]}"
"""

# Alerts, which come from the postmaster, are not counted.
COUNT = """import imaplib; it = imaplib.IMAP4_SSL('127.0.0.1'); it.login('alice', 'secret'); it.select()
print(len(it.search(None, 'NOT FROM postmaster@')[1][0].split()))"""

READY = "import http.client as web; it = web.HTTPConnection('127.0.0.1:9090'); it.request('GET', '/readyz'); print(it.getresponse().status)"

# Runs "angarium setup" on a terminal, and answers each question when it appears.
DIALOGUE = """
import os, pty, termios, time
child, terminal = pty.fork()
if child == 0:
    os.execvp("angarium", ["angarium", "setup"])
shown = b""
answers = [(b"domain: ", b"example.org"), (b"account: ", b"alice"), (b"[no]: ", b""), (b"[mail.example.org]: ", b"")]
answers += [(b"use [none]: ", b""), (b"server [none]: ", b""), (b"down [none]: ", b""), (b"name [none]: ", b"Alice")]
for question, answer in [*answers, (b"password: ", b"secret"), (b"again: ", b"secret"), (b"greeted [none]: ", b"")]:
    while not shown.endswith(question):
        shown += (part := os.read(terminal, 4096))
        print(part.decode(), end="")
    while answer == b"secret" and termios.tcgetattr(terminal)[3] & termios.ECHO:
        time.sleep(0.01)
    os.write(terminal, answer + b"\\n")
try:
    while part := os.read(terminal, 4096):
        print(part.decode(), end="")
except OSError:
    pass
assert os.waitpid(child, 0)[1] == 0
"""


def run(*command, input="", fails=False, seconds=300, **options):
    """Returns all that the command has printed."""
    done = subprocess.run(command, input=input, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=seconds, **options)
    assert (done.returncode != 0) == fails, f"{command}: {done.returncode}\n{done.stdout}"
    return done.stdout.strip()


def release(work, name):
    # Compressing a debug build takes a minute. The other two otherwise come from Git.
    variables = {"DPKG_DEB_COMPRESSOR_TYPE": "none", "SOURCE_DATE_EPOCH": "1700000000", "DEBEMAIL": "Test <test@example.org>"}
    run(PACKAGING / "release.py", work / name, "--program", work / "angarium", env=os.environ | variables)
    return work / name


def why_containers_are_forbidden():
    if os.geteuid() != 0:
        return "containers need root"
    command = ["unshare", "--mount", "--net", "--pid", "--ipc", "--uts", "--fork", "--mount-proc", "sh", "-ec", PROBE]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode != 127, done.stdout
    return done.returncode and f"this machine forbids containers: {done.stdout.strip()}"


def make_debian(root):
    """A small Debian of the same release as this machine, with Exim, which only angarium-mta may replace."""
    if root.exists():
        return
    indexes = ["Origin: Debian", "Identifier: Packages"]
    sources = run("apt-get", "-qq", "indextargets", "--format=deb $(REPO_URI) $(RELEASE) $(COMPONENT)", *indexes)
    assert sources, "apt knows no sources of Debian: run apt-get update"
    # Apt names a source once for each architecture that this machine has packages of.
    sources = "\n".join(dict.fromkeys(sources.splitlines()))
    # Such as a proxy.
    settings = [it for it in run("apt-config", "dump").splitlines() if it.startswith(("Acquire::http", "Acquire::Check"))]
    options = [f"--aptopt={it}" for it in [*settings, 'Acquire::Retries "5";']] + ["--dpkgopt=force-unsafe-io", "--variant=apt"]
    packages = "--include=systemd-sysv,dbus,libnss-systemd,python3,iproute2,exim4-daemon-light"
    # An interrupted run must not leave half a system under the final name.
    draft = pathlib.Path(tempfile.mkdtemp(dir=root.parent))
    draft.chmod(0o755)
    run("mmdebstrap", *options, packages, platform.freedesktop_os_release()["VERSION_CODENAME"], draft, "-", input=sources, seconds=1200)
    draft.rename(root)


def file_of(work, pattern):
    return next((work / "release").glob(pattern))


@contextlib.contextmanager
def booted(work):
    """Boots Debian with a temporary overlay. Yields a function that runs a shell command there, where `work` is /mnt."""
    binds = [f"--bind-ro={work}:/mnt", f"--bind-ro={PACKAGING}/ansible:/srv", f"--bind-ro={pathlib.Path(ansible.__file__).parents[1]}:/opt"]
    options = ["--volatile=overlay", "--register=no", "--keep-unit", "--private-network", "--console=read-only", "--quiet", "--boot"]
    options += ["--link-journal=no", "--resolv-conf=off"]
    # The timers of apt would take its lock.
    arguments = ["systemd.firstboot=off", "systemd.mask=timers.target"]
    with open(work / "console", "w") as console:
        command = ["systemd-nspawn", "-D", os.environ["DEBIAN_ROOT"], *binds, *options, *arguments]
        machine = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=console, stderr=console)

    def init():
        assert machine.poll() is None, (work / "console").read_text()
        children = pathlib.Path(f"/proc/{machine.pid}/task/{machine.pid}/children").read_text().split()
        return next((pid for pid in children if os.path.exists(f"/proc/{pid}/root/run/systemd/private")), None)

    try:
        enter = ["nsenter", "--all", "--target", until("systemd", init)]
        environment = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C.UTF-8"}

        def shell(line, **options):
            return run(*enter, "sh", "-ec", line, env=environment, **options)

        shell("systemctl is-system-running --wait || true")
        try:
            yield shell
        except Exception:
            print(shell("journalctl --no-pager --lines 30 --unit angarium"))
            raise
    finally:
        # Powers it off.
        machine.send_signal(signal.SIGTERM)
        machine.wait(120)


def the_release_is_reproducible(work):
    assert (release(work, "again") / "SHA256SUMS").read_text() == (work / "release/SHA256SUMS").read_text()


def the_bill_of_materials_lists_what_is_linked(work):
    text = file_of(work, "*.cdx.json").read_text()
    assert (error := JsonStrictValidator(SchemaVersion.V1_5).validate_str(text)) is None, error
    bom = json.loads(text)
    names = {it["name"] for it in bom["components"]}
    assert {"rustls", "fjall", "libc6", "ca-certificates"} <= names and not {"proptest", "hickory-server"} & names
    assert {it["bom-ref"] for it in bom["components"]} == {ref for it in bom["dependencies"] for ref in it["dependsOn"]}


def the_image_has_the_root_certificates_of_debian(work):
    """The image's authorities lie where the program looks, all users can read them, and none is private to this machine."""
    with tarfile.open(file_of(work, "*.oci.tar")) as image:
        [layer_path] = json.load(image.extractfile("manifest.json"))[0]["Layers"]
        with tarfile.open(fileobj=image.extractfile(layer_path)) as layer:
            bundle = layer.getmember("etc/ssl/certs/ca-certificates.crt")
            assert bundle.isfile() and bundle.mode == 0o644
            assert all(layer.getmember(name).mode == 0o755 for name in ("etc", "etc/ssl", "etc/ssl/certs"))
            in_image = ssl.create_default_context(cadata=layer.extractfile(bundle).read().decode())

    of_debian = {ssl.PEM_cert_to_DER_cert(path.read_text()) for path in pathlib.Path("/usr/share/ca-certificates/mozilla").iterdir()}
    assert set(in_image.get_ca_certs(binary_form=True)) == of_debian
    assert "ISRG Root X1" in str(in_image.get_ca_certs())

    services = yaml.safe_load((PACKAGING / "compose.yaml").read_text())["services"]
    assert not [volume for service in services.values() for volume in service["volumes"] if volume.startswith("/")]


def the_package_has_the_man_page_and_completions(work):
    run("dpkg-deb", "--extract", file_of(work, "angarium_*.deb"), work / "manuals")
    assert ".TH ANGARIUM 1" in run("zcat", work / "manuals/usr/share/man/man1/angarium.1.gz")
    for shell, path in COMPLETIONS.items():
        assert (work / "manuals/usr/share" / path).read_text().strip() == run(work / "angarium", "completion", shell)


def the_debian_package_from_installation_to_purge(work):
    package = file_of(work, "angarium_*.deb")
    run("dpkg-deb", "--raw-extract", package, work / "newer")
    run("sed", "-i", "s/^Version: .*/&+newer/", work / "newer/DEBIAN/control")
    (work / "newer/usr/share/doc/angarium/newer").touch()
    run("dpkg-deb", "-Znone", "--build", work / "newer", work / "newer.deb")
    with booted(work) as shell:
        process = lambda: shell("systemctl show --value --property MainPID angarium")
        socket = lambda: shell("ss -Hltne4 sport 25 2>/dev/null | grep -o 'ino:[0-9]*'")
        shell("apt-get remove -y exim4-daemon-light")
        started = time.monotonic()
        assert "angarium setup" in shell(f"apt-get install -y /mnt/release/{package.name}")
        shell(f"cd /usr/share; ls man/man1/angarium.1.gz {' '.join(COMPLETIONS.values())}")
        assert shell("bash -", input=COMPLETE) == "queue"
        shown = shell("python3 -", input=DIALOGUE)
        assert "example.org. IN MX 10 mail.example.org." in shown and "secret" not in shown, shown
        shell("newaliases; sendmail root", input="Subject: from cron\n\nText\n")
        shell("python3 - first 'from cron'", input=MAIL)
        print(f"       {time.monotonic() - started:.0f} s from apt to reading mail")
        shell("systemctl stop angarium; runuser -u www-data -- sendmail root", input="Subject: while down\n\nText\n")
        shell("runuser -u nobody -- cat /var/spool/angarium/*", fails=True)
        assert "in 1 Request." in shell("mailq")
        shell("systemctl start angarium; python3 - second 'while down'", input=MAIL)
        assert shell(f"stat -c %U /proc/{process()}; find /var/lib/angarium -user root") == "angarium"
        assert "done: " not in shell("angarium setup --domain example.org --account alice")
        shell("angarium setup --domain example.org --account alice --hostname other.example.org", fails=True)

        before = process(), socket()
        shell(f"echo '# edited' >>{CONFIG}; cp {CONFIG} /root/kept; echo 'unknown = 1' >>{CONFIG}")
        assert "unknown" in shell("apt-get install -y /mnt/newer.deb", fails=True)
        shell("test ! -e /usr/share/doc/angarium/newer")
        assert shell("dpkg-query -W -f '${Status}' angarium") == "install ok installed" and process() == before[0]
        shell(f"cp /root/kept {CONFIG}; apt-get install -y /mnt/newer.deb; cmp /root/kept {CONFIG}")
        assert process() not in ("0", before[0]) and socket() == before[1]
        shell("python3 - upgraded 'first received'", input=MAIL)

        shell(f"apt-get remove -y angarium; cmp /root/kept {CONFIG}")
        assert shell("ss -Hltn") == ""
        shell("apt-get install -y /mnt/newer.deb")
        shell("python3 - reinstalled 'first received'", input=MAIL)
        assert "/var/lib/angarium is not empty" in shell("apt-get purge -y angarium")
        assert shell("test -e /var/lib/angarium/format; find /etc /usr -name '*angarium*'") == ""


def download(directory, *packages):
    """Apt works out what the other system lacks for these packages."""
    root = os.environ["DEBIAN_ROOT"]
    options = [f"-oDir::State::status={root}/var/lib/dpkg/status", f"-oDir::Cache::archives={directory}", "-oDir::Cache::pkgcache="]
    run("apt-get", "install", "--yes", "--download-only", "--no-install-recommends", *options, *packages)


def the_package_adopts_the_postfix_and_dovecot_of_debian(work):
    """Their configuration is that of Debian's packages, with Maildir for the users of the machine."""
    (work / "old").mkdir()
    download(work / "old", "postfix", "dovecot-imapd")

    with booted(work) as shell:
        shell("echo 'postfix postfix/mailname string example.org' | debconf-set-selections; apt-get install -y /mnt/old/*.deb")
        shell("useradd --create-home alice; echo alice:secret | chpasswd; echo 'root: alice' >>/etc/aliases; newaliases")
        shell("postconf home_mailbox=Maildir/ myhostname=mail.example.org 'mydestination=example.org, mail.example.org, localhost'")
        shell("echo 'mail_location = maildir:~/Maildir' >/etc/dovecot/local.conf; systemctl restart postfix dovecot")
        shell("sendmail root", input="Subject: before\n\nText\n")
        until("the first message", lambda: shell("ls /home/alice/Maildir/new 2>/dev/null || true"))

        # By inode: the children that have answered the rehearsal hold the same sockets.
        sockets = "ss -Hltne 2>/dev/null | grep -o 'ino:[0-9]*' | sort"
        assert (listening := shell(sockets))
        assert "angarium adopt" in shell("apt-get install -y /mnt/release/angarium_*.deb")
        assert "0 not possible" in (shown := shell("angarium adopt")), shown
        assert shell(sockets) == listening and shell("dpkg -S /usr/sbin/sendmail").startswith("postfix")
        shell("angarium adopt --copy; systemctl is-active postfix@- dovecot angarium")
        shell("angarium adopt --switch")

        assert shell("systemctl is-enabled postfix dovecot angarium || true").split() == ["disabled", "disabled", "enabled"]
        shell("sendmail root", input="Subject: after\n\nText\n")
        until("the second message", lambda: shell("python3 -", input=COUNT) == "2")
        shell("apt-get install -y /mnt/release/angarium-mta_*.deb; test ! -e /usr/sbin/postconf")
        shell("sendmail root", input="Subject: without Postfix\n\nText\n")
        until("the third message", lambda: shell("python3 -", input=COUNT) == "3")
        shell("apt-get remove -y angarium; test ! -L /usr/sbin/sendmail; test -z \"$(dpkg-divert --list '*mail*')\"")


def the_package_adopts_the_exim_and_dovecot_of_debian(work):
    """Exim has Debian's configuration for a site on the internet, with Maildir for the users of the machine."""
    (work / "dovecot").mkdir()
    download(work / "dovecot", "dovecot-imapd")
    settings = "dc_eximconfig_configtype=internet dc_other_hostnames=example.org dc_localdelivery=maildir_home"

    with booted(work) as shell:
        shell("apt-get install -y /mnt/dovecot/*.deb; useradd --create-home alice; echo alice:secret | chpasswd")
        shell(f"printf '%s\\n' {settings} >>/etc/exim4/update-exim4.conf.conf; echo example.org >/etc/mailname")
        shell("echo 'MAIN_HARDCODE_PRIMARY_HOSTNAME = mail.example.org' >/etc/exim4/exim4.conf.localmacros")
        shell("printf 'postmaster: root\\nroot: alice\\n' >/etc/aliases")
        shell("echo 'mail_location = maildir:~/Maildir' >/etc/dovecot/local.conf; systemctl restart exim4 dovecot")
        shell("sendmail root", input="Subject: before\n\nText\n")
        until("the first message", lambda: shell("ls /home/alice/Maildir/new 2>/dev/null || true"))

        assert "angarium adopt" in shell("apt-get install -y /mnt/release/angarium_*.deb")
        assert "0 not possible" in (shown := shell("angarium adopt")), shown
        shell("angarium adopt --copy; systemctl is-active exim4")
        shell("angarium adopt --switch")

        assert shell("systemctl is-enabled exim4 dovecot angarium 2>/dev/null || true").split() == ["disabled", "disabled", "enabled"]
        shell("/usr/lib/sendmail root", input="Subject: after\n\nText\n")
        until("the second message", lambda: shell("python3 -", input=COUNT) == "2")
        assert shell("apt-get remove -y angarium >/dev/null; readlink -f /usr/sbin/sendmail /usr/lib/sendmail").count("exim4") == 2


def setup_can_be_repeated_after_a_failure(work):
    setup = "angarium setup --domain example.org --account alice"
    with booted(work) as shell:
        shell("apt-get install -y /mnt/release/*.deb")
        assert "--domain is required" in shell("angarium setup", fails=True)
        assert "/missing" in shell(f"{setup} --certificate /missing --key /missing", fails=True)
        shell("test ! -e /etc/angarium; echo text >/no-pem; chmod 644 /no-pem")
        # The server must be able to read what root writes with this umask.
        assert "/no-pem" in shell(f"umask 077; {setup} --certificate /no-pem --key /no-pem", fails=True)
        assert shell("ls /etc/angarium") == ""
        shell("systemd-run --unit other python3 -m http.server 443")
        until("the other server", lambda: shell("ss -Hltn sport 443"))
        assert "name it with --proxy" in shell(setup, input="secret\n", fails=True)
        # Only the server notices a port that is taken for IPv6.
        shell("systemctl stop other; systemd-run --unit other python3 -m http.server --bind ::1 443")
        until("the other server", lambda: shell("ss -Hltn sport 443"))
        assert "cannot listen on [::]:443" in shell(f"umask 077; {setup}", input="secret\n", fails=True)
        assert shell("systemctl show --value --property ActiveState angarium") in ("inactive", "failed")
        shell("systemctl stop other")
        shell(setup, input="secret\n")
        shell("python3 - first", input=MAIL)


def the_edge_runs_as_a_service(work):
    """Home is in the same machine, on loopback."""
    greeting = "import socket; print(socket.create_connection(('203.0.113.10', 25), 5).recv(3).decode())"
    with booted(work) as shell:
        shell("apt-get install -y /mnt/release/angarium_*.deb; ip address add 203.0.113.10 dev lo; systemctl stop exim4")
        shell("systemd-run --unit home angarium serve --data /root/home --set listeners.mx.bind=127.0.0.1:25")
        until("home", lambda: shell("ss -Hltn src 127.0.0.1:25"))
        token = json.loads(shell("angarium edge add 203.0.113.10 --listener mx --json --data /root/home"))["token"]

        join = f"edge join {token} --address 203.0.113.10"
        assert "first install it" in shell(f"cp /usr/bin/angarium /root; /root/angarium {join}", fails=True)
        for _ in range(2):
            assert "with the ports 25" in shell(f"angarium {join}")
        assert shell("python3 -", input=greeting) == "220"
        assert shell("stat -c %u /proc/$(systemctl show --value --property MainPID angarium-edge)/status") != "0"

        shell("systemctl kill --signal KILL angarium-edge")
        until("the edge is back", lambda: shell("python3 - 2>&1 || true", input=greeting) == "220")

        old = shell("systemctl show --value --property MainPID angarium-edge")
        assert "angarium setup" not in shell("dpkg --install /mnt/release/angarium_*.deb")
        assert shell("systemctl show --value --property MainPID angarium-edge") not in (old, "0")
        until("the upgraded edge", lambda: shell("python3 - 2>&1 || true", input=greeting) == "220")

        shell("angarium edge leave; test ! -e /etc/angarium/edge.json; ! systemctl cat angarium-edge; test -z \"$(ss -Hltn sport 2481)\"")


def the_ansible_role_installs_once(work):
    package = file_of(work, "angarium_*.deb").name
    variables = f"angarium_package=/mnt/release/{package} angarium_domain=example.org angarium_account=alice angarium_password=secret"
    play = f"PYTHONPATH=/opt python3 -m ansible playbook -v -i /root/hosts /srv/site.yml -e '{variables}'"
    with booted(work) as shell:
        shell("printf '[mail]\\nlocalhost ansible_connection=local\\n' >/root/hosts")
        shown = shell(play)
        assert "IN MX 10 mail.example.org." in shown and "secret" not in shown, shown
        shell("python3 - first", input=MAIL)
        assert shell("dpkg-query -W -f '${Status}' angarium-mta") == "install ok installed"
        assert "changed=0" in shell(play)
        shell(f"cp {CONFIG} /root/own; printf '[smtp]\\nmax_recipients = 123\\n' >>/root/own")
        assert "RUNNING HANDLER" in shell(play + " -e angarium_config=/root/own")
        assert "smtp.unknown" in shell(f"echo 'unknown = 1' >>/root/own; {play} -e angarium_config=/root/own", fails=True)
        assert "max_recipients = 123" in shell("angarium check config --explain")
        assert "is not a domain" in (shown := shell(play + " -e angarium_domain=a..b", fails=True)), shown


def the_static_program_runs_without_loading_libraries(work):
    with booted(work) as shell:
        shell("systemctl stop exim4; cd /root; tar -xf /mnt/release/*-static.tar.gz; mv angarium-*-static static")
        shell("cd /root/static; install angarium /usr/local/bin/; install -m 644 angarium.service /etc/systemd/system/")
        shell("cp -r /root/static/share /usr/local/; cd /usr/local/share; ls man/man1/angarium.1.gz zsh/site-functions/_angarium")
        shell("systemd-sysusers /root/static/sysusers.conf; angarium setup --domain example.org --account alice", input="secret\n")
        shell("angarium sendmail root", input="Subject: from cron\n\nText\n")
        shell("python3 - first 'from cron'", input=MAIL)
        assert ".so" not in shell("cat /proc/$(systemctl show --value --property MainPID angarium)/maps")
        # A static glibc would now load the name service module of systemd, and crash in it.
        assert "missing" in shell("grep -q systemd /etc/nsswitch.conf; angarium serve --data /root/data --user missing", fails=True)


def podman(work, *words, **options):
    state = [f"--root={work}/images", f"--runroot={work}/run", "--storage-driver=vfs", "--cgroup-manager=cgroupfs", "--events-backend=none"]
    # crun refuses machines that have both versions of control groups.
    return run("podman", "--runtime=runc", *state, *words, **options)


def restricted_image(work):
    """The end of a command that runs the image with the restrictions of the chart."""
    image = podman(work, "load", "--input", file_of(work, "*.oci.tar")).split()[-1]
    options = ["--network=none", "--read-only", "--read-only-tmpfs=false", "--cap-drop=ALL", "--sysctl=net.ipv4.ip_unprivileged_port_start=0"]
    # The defaults of Podman exceed what some test machines allow.
    return [*options, "--ulimit=nofile=1024", "--ulimit=nproc=1024", image]


@contextlib.contextmanager
def container(work, name, *options, ready="imaps=0.0.0.0:993"):
    """Runs the server. Yields its process id."""
    podman(work, "run", "--detach", "--name", name, *options)
    try:
        until("the server", lambda: ready in podman(work, "logs", name))
        yield podman(work, "inspect", "--format={{.State.Pid}}", name)
        podman(work, "stop", "--time=90", name)
        assert podman(work, "inspect", "--format={{.State.ExitCode}}", name) == "0"
    finally:
        podman(work, "rm", "--force", name)


def in_network(process, *command, **options):
    return run("nsenter", "--net", "--target", process, *command, **options)


def eventually(check):
    """Repeats `check` until its commands succeed and its result is true."""
    deadline = time.monotonic() + 180
    while True:
        try:
            assert check()
            return
        except AssertionError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def the_image_runs_without_privileges(work):
    options = ["-v", "config:/etc/angarium", "-v", "data:/var/lib/angarium", *restricted_image(work)]
    assert "IN MX 10 mail.example.org." in podman(work, "run", "--rm", "-i", *options, *SETUP, input="secret\n")
    with container(work, "mail", *options) as process:
        in_network(process, sys.executable, "-", "first", input=MAIL)


def the_image_takes_the_first_steps_of_the_readme(work):
    options = ["-v", "trial:/var/lib/angarium", "--workdir=/var/lib/angarium", *restricted_image(work), "serve"]
    with container(work, "trial", *options, ready="imap=127.0.0.1:2143") as process:
        password = re.search(r"postmaster@localhost +password (\S+)", podman(work, "logs", "trial"))[1]
        curl = ["curl", "--silent", "--fail", "--location", "--noproxy", "*"]

        in_network(process, "swaks", "--server=127.0.0.1:2525", "--to=postmaster@localhost", "--from=alice@example.org", "--ehlo=client")
        message = [*curl, "--user", f"postmaster@localhost:{password}", "imap://127.0.0.1:2143/INBOX;UID=1"]
        eventually(lambda: "This is a test mailing" in in_network(process, *message))
        assert "alice@example.org" in podman(work, "exec", "trial", "angarium", "find")
        assert "<script" in in_network(process, *curl, "http://127.0.0.1:2080/mail")


def three_containers_with_the_settings_of_the_chart_form_a_cluster(work):
    rendered = run("helm", "template", "angarium", PACKAGING / "helm/angarium", "--set", MANIFEST_VALUES + ",nodes=3")
    objects = {it["kind"]: it for it in yaml.safe_load_all(rendered)}
    probe = objects["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["startupProbe"]["exec"]["command"]
    (work / "pod").mkdir(0o755)
    (work / "pod/angarium.toml").write_text(objects["ConfigMap"]["data"]["angarium.toml"])
    options = ["-v", f"{work}/pod:/etc/angarium:ro", *restricted_image(work)]
    command = lambda node, *words, **options: podman(work, "exec", "-i", f"node-{node}", "angarium", *words, **options)
    identity = lambda node: [f"--name=node-{node}", f"--address=192.0.2.{node + 1}:2480"]
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(container(work, f"node-{it}", "-v", f"node-{it}:/var/lib/angarium", *options)) for it in range(3)]
        in_network(nodes[0], "ip", "link", "add", "net", "type", "bridge")
        for number, node in enumerate(nodes):
            if number:
                in_network(nodes[0], "ip", "link", "add", f"to{number}", "up", "master", "net", "type", "veth", "peer", "net", "netns", node)
            in_network(node, "sh", "-ec", f"ip address add 192.0.2.{number + 1}/24 dev net; ip link set net up")
        assert "not in a cluster" in podman(work, "exec", "node-2", *probe, fails=True)
        command(0, "cluster", "init", *identity(0))
        token = json.loads(command(0, "cluster", "token", "--json"))["token"]
        for node in (1, 2):
            command(node, "cluster", "join", "192.0.2.1:2480", token, *identity(node))
        eventually(lambda: podman(work, "exec", "node-2", *probe))
        eventually(lambda: json.loads(command(0, "cluster", "status", "--json"))["tolerates"] == 1)
        command(0, *SETUP, input="secret\n")
        for node in (1, 2):
            eventually(lambda: in_network(nodes[node], sys.executable, "-c", READY) == "200")
            eventually(lambda: command(node, "account", "show", "alice@example.org"))
        in_network(nodes[1], sys.executable, "-", "first", input=MAIL)
        in_network(nodes[2], sys.executable, "-", "second", "first received", input=MAIL)
        command(0, "backup", "/var/lib/angarium/backups")


def the_chart_renders_valid_objects_and_settings(work):
    template = ["helm", "template", "angarium", file_of(work, "*-chart.tgz"), "--set", MANIFEST_VALUES]
    others = "nodes=3,ipv6=true,secretName=a,serviceAccountName=b,storage.className=c,listeners.web.proxy_from={192.0.2.7},listeners.submission=null"
    for values in ("nodes=1", "nodes=3", others):
        objects = list(yaml.safe_load_all(run(*template, "--set", values)))
        for it in objects:
            kubernetes_validate.validate(it, kubernetes_validate.latest_version(), strict=True)
        assert [it["spec"]["externalTrafficPolicy"] for it in objects if it.get("spec", {}).get("type")] == ["Local"]
        (work / "chart.toml").write_text(next(it["data"]["angarium.toml"] for it in objects if it["kind"] == "ConfigMap"))
        run(work / "angarium", "check", "config", "--config", work / "chart.toml")
    assert "1 or 3" in run(*template, "--set", "nodes=2", fails=True)
    plain = run("helm", "template", "angarium", PACKAGING / "helm/angarium", "--set", MANIFEST_VALUES)
    assert plain == (PACKAGING / "kubernetes.yaml").read_text().strip(), "render packaging/kubernetes.yaml again, as docs/start/install.md shows"


def the_chart_renders_nodes_that_share_databases(work):
    template = ["helm", "template", "angarium", PACKAGING / "helm/angarium", "--set", MANIFEST_VALUES]
    shared = "nodes=5,postgres.url=postgresql://%2Fabsent/main,postgres.shards.east=postgresql://%2Fabsent/east"
    objects = list(yaml.safe_load_all(run(*template, "--set", shared)))
    for it in objects:
        kubernetes_validate.validate(it, kubernetes_validate.latest_version(), strict=True)
    assert sorted(it["kind"] for it in objects) == ["ConfigMap", "PodDisruptionBudget", "Service", "Service", "StatefulSet"]

    by_kind = {it["kind"]: it for it in objects}
    ip, address = by_kind["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["env"]
    variable = f"{address['name']}={address['value']}".replace(f"$({ip['name']})", "192.0.2.1")
    (work / "shared.toml").write_text(by_kind["ConfigMap"]["data"]["angarium.toml"])
    run("env", variable, work / "angarium", "check", "config", "--config", work / "shared.toml")
    assert "needs postgres.url" in run(*template, "--set", "postgres.shards.east=postgresql://db/east", fails=True)


def main():
    given, root = pathlib.Path(sys.argv[1]), pathlib.Path(os.environ["DEBIAN_ROOT"])
    of_files = [the_bill_of_materials_lists_what_is_linked, the_package_has_the_man_page_and_completions, the_chart_renders_valid_objects_and_settings]
    of_files += [the_chart_renders_nodes_that_share_databases, the_image_has_the_root_certificates_of_debian]
    in_podman = [the_image_runs_without_privileges, three_containers_with_the_settings_of_the_chart_form_a_cluster]
    in_podman.append(the_image_takes_the_first_steps_of_the_readme)
    in_debian = [the_debian_package_from_installation_to_purge, setup_can_be_repeated_after_a_failure, the_ansible_role_installs_once]
    in_debian += [the_package_adopts_the_postfix_and_dovecot_of_debian, the_package_adopts_the_exim_and_dovecot_of_debian]
    in_debian += [the_edge_runs_as_a_service]
    with tempfile.TemporaryDirectory() as work, concurrent.futures.ThreadPoolExecutor() as pool:
        work = pathlib.Path(work)
        work.chmod(0o755)
        if why := why_containers_are_forbidden():
            print(f"SKIPPED: the package, the role and the image, because {why}")
        else:
            debian = pool.submit(make_debian, root)
        if given.is_dir():
            shutil.copytree(given, work / "release")
            run("dpkg-deb", "--extract", file_of(work, "angarium_*.deb"), work / "files")
            (work / "files/usr/bin/angarium").rename(work / "angarium")
            in_debian.append(the_static_program_runs_without_loading_libraries)
        else:
            run("strip", "-o", work / "angarium", given)
            release(work, "release")
            of_files.append(the_release_is_reproducible)
        run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=work / "release")
        chosen = lambda checks: [it for it in checks if not sys.argv[2:] or any(word in it.__name__ for word in sys.argv[2:])]
        if why:
            return run_checks(chosen(of_files), work)
        failed = run_checks(chosen(of_files + in_podman), work)
        debian.result()
        return run_checks(chosen(in_debian), work) or failed


if __name__ == "__main__":
    sys.exit(main())
