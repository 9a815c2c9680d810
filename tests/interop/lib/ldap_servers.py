"""OpenLDAP and a Samba domain controller for a test. Their ports are fixed, so they need a network namespace."""

import os
import pathlib
import socket
import subprocess
import sys

from server import until

INSIDE = "ANGARIUM_TEST_NAMESPACE"
BASE = "dc=example,dc=org"
READER = f"cn=reader,{BASE}"
SECRET = "Test-only-1"

SLAPD = """
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
allow bind_anon_dn
TLSCertificateFile {directory}/server.pem
TLSCertificateKeyFile {directory}/server.key
sizelimit {limit}
database mdb
maxsize 2000000000
dbnosync
suffix "{base}"
rootdn "cn=admin,{base}"
rootpw {secret}
directory {directory}/ldap
access to attrs=userPassword by anonymous auth by * none
access to * by users read by * none
"""


def enter_namespace():
    """Runs this script again in a network and with processes of its own, unless it is there."""
    if INSIDE in os.environ:
        return
    unshare = ["unshare", *([] if os.getuid() == 0 else ["--map-root-user"]), "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*unshare, "true"], check=False).returncode != 0:
        print("SKIPPED: this machine forbids namespaces")
        sys.exit(0)
    os.environ |= {INSIDE: "1", "PATH": os.environ["PATH"] + ":/usr/sbin"}
    os.execvp("unshare", [*unshare, "sh", "-c", 'ip link set lo up && "$@"', "sh", sys.executable, *sys.argv])


def run(*command, text=None):
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"


def make_certificates(directory):
    """Writes ca.pem, and server.pem for localhost with server.key."""
    new = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"]
    run(*new, "-subj", "/CN=Test authority", "-keyout", directory / "ca.key", "-out", directory / "ca.pem")
    signed = ["-CA", directory / "ca.pem", "-CAkey", directory / "ca.key", "-keyout", directory / "server.key"]
    extensions = ["-addext", "subjectAltName=DNS:localhost", "-addext", "basicConstraints=CA:FALSE"]
    run(*new, "-subj", "/CN=localhost", *signed, *extensions, "-out", directory / "server.pem")


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def person(uid, *lines):
    return "\n".join([f"dn: uid={uid},{BASE}", "objectClass: inetOrgPerson", f"cn: {uid}", f"sn: {uid}", *lines, "", ""])


class OpenLdap:
    PORT = 3890

    def __init__(self, directory, entries):
        self.directory, self.process, self.conf = directory, None, directory / "slapd.conf"
        (directory / "ldap").mkdir()
        self.configure("unlimited")
        top = f"dn: {BASE}\nobjectClass: domain\ndc: example\n\n"
        reader = f"dn: {READER}\nobjectClass: person\ncn: reader\nsn: reader\nuserPassword: {SECRET}\n\n"
        run("slapadd", "-q", "-f", self.conf, text=top + reader + entries)

    def configure(self, limit):
        self.conf.write_text(SLAPD.format(directory=self.directory, base=BASE, secret=SECRET, limit=limit))

    def start(self, limit="unlimited"):
        self.stop()
        self.configure(limit)
        self.process = subprocess.Popen(["slapd", "-d", "0", "-f", self.conf, "-h", f"ldap://127.0.0.1:{self.PORT}"])
        until("slapd", lambda: is_open(self.PORT))

    def stop(self):
        if self.process:
            self.process.terminate()
            self.process.wait()

    def change(self, ldif):
        run("ldapmodify", "-x", "-a", "-H", f"ldap://127.0.0.1:{self.PORT}", "-D", f"cn=admin,{BASE}", "-w", SECRET, text=ldif)

    def settings(self):
        secret = self.directory / "secret"
        secret.write_text(SECRET)
        values = [f"url=ldap://localhost:{self.PORT}", f"ca_file={self.directory}/ca.pem", f"bind_dn={READER}", f"password=file:{secret}"]
        values += [f"base={BASE}", "domains=example.org", "quota_attribute=description", "interval=1d"]
        return [f"directory.staff.{value}" for value in values]


class Samba:
    BASE = "DC=corp,DC=example"

    def __init__(self, directory):
        self.directory, self.target = directory, directory / "samba"
        options = ["server services = ldap", "interfaces = 127.0.0.1", "bind interfaces only = yes", "log file = /dev/null"]
        options += [f"{name} = {self.target}" for name in ["pid directory", "ncalrpc dir"]]
        options += ["vfs objects = dfs_samba4 acl_xattr xattr_tdb"]
        domain = ["--realm=CORP.EXAMPLE", "--domain=CORP", "--host-name=dc1", "--dns-backend=NONE", f"--adminpass={SECRET}"]
        run("samba-tool", "domain", "provision", *domain, f"--targetdir={self.target}", *(f"--option={it}" for it in options))

        # Samba makes its own certificate, which has this name only in its subject. The mount ends with the namespace.
        assert INSIDE in os.environ
        (directory / "hosts").write_text(pathlib.Path("/etc/hosts").read_text() + "\n127.0.0.1 dc1.corp.example\n")
        run("mount", "--bind", directory / "hosts", "/etc/hosts")

        self.conf = self.target / "etc/smb.conf"
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, "stdin": subprocess.PIPE}
        self.process = subprocess.Popen(["samba", "--interactive", "--model=single", "-s", self.conf], **quiet)
        until("Samba", lambda: is_open(636))

    def tool(self, *words):
        run("samba-tool", *words, "-s", self.conf)

    def change(self, ldif):
        bind = ["-D", "Administrator@corp.example", "-w", SECRET]
        run("env", "LDAPTLS_REQCERT=never", "ldapmodify", "-x", "-a", "-H", "ldaps://127.0.0.1", *bind, text=ldif)

    def settings(self):
        values = ["url=ldaps://dc1.corp.example", f"ca_file={self.target}/private/tls/ca.pem"]
        values += ["preset=ad", "bind_dn=Administrator@corp.example"]
        values += [f"password=file:{self.directory}/secret", f"base={self.BASE}", "domains=corp.example", "interval=1d"]
        return [f"directory.corp.{value}" for value in values]
