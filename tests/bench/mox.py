"""Sets up mox with the configuration in peers/mox/, for the day and for the other benchmarks. It listens on the standard ports."""

import pathlib
import shutil
import subprocess
import time

CONFIGURATION = pathlib.Path(__file__).resolve().parent / "peers" / "mox"
KEY_OPTIONS = {"rsa": ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"], "ed25519": ["-algorithm", "ED25519"]}
SYNCS = "mox syncs each message, its directory and each change of an account's database, flags included, before it answers."


def template(file, **values):
    text = (CONFIGURATION / file).read_text()
    for name, value in values.items():
        text = text.replace(f"@{name}@", str(value))
    return text


def local_part(account):
    return account.split("@")[0]


class Installation:
    """`directory` has certificate.pem and key.pem already. The account "postmaster" is the model of all others."""

    def __init__(self, program, directory):
        self.config = directory / "config"
        self.data = directory / "data"
        self.command = [program, "-config", self.config / "mox.conf"]

    def create(self):
        self.config.mkdir()
        self.data.mkdir()
        for name, options in KEY_OPTIONS.items():
            subprocess.run(["openssl", "genpkey", *options, "-out", self.config / f"{name}.pem"], check=True, capture_output=True)
        self.hand_over()

    def hand_over(self):
        subprocess.run(["chown", "-R", "nobody", self.config, self.data], check=True)

    def configure(self, accounts, *, signatures, has_filter, sink_port, sink_has_tls, log_level):
        """`signatures` are keys of KEY_OPTIONS."""
        sink_tls = "STARTTLSInsecureSkipVerify" if sink_has_tls else "NoSTARTTLS"
        (self.config / "mox.conf").write_text(template("mox.conf", log_level=log_level, sink_port=sink_port, sink_tls=sink_tls))

        sign = "\t\t\tSign:" + "".join(f"\n\t\t\t\t- {name}" for name in signatures)
        parts = [template("domains.conf", signatures=sign if signatures else "")]
        for name in "postmaster", *map(local_part, accounts):
            parts.append(template("account.conf", name=name))
            if has_filter:
                parts.append(template("filter.conf"))
        (self.config / "domains.conf").write_text("".join(parts))

    def set_passwords(self, accounts, password):
        """mox must be starting or running, and none of the accounts may have been used. A command for each would take many minutes."""
        deadline = time.monotonic() + 120
        while not (self.data / "ctl").exists():
            assert time.monotonic() < deadline, "mox has no control socket"
            time.sleep(0.1)

        subprocess.run([*self.command, "setaccountpassword", "postmaster"], input=password, text=True, check=True, capture_output=True)
        self.copy_from_model("index.db", accounts)

    def copy_from_model(self, file, accounts):
        for account in accounts:
            home = self.data / "accounts" / local_part(account)
            home.mkdir(exist_ok=True)
            shutil.copy(self.data / "accounts/postmaster" / file, home)
        self.hand_over()
