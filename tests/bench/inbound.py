"""The CPU time of checking a message of 4 KiB with an RSA signature, when the answers of DNS are cached. Needs openssl."""

import base64
import concurrent.futures
import functools
import hashlib
import json
import random
import socket
import subprocess
import tempfile
import urllib.request

from servers import PEER_PORT, USERS, MeasuredServer, wait_for_port
from smtp import Session

# `servers` has put its directory on the path.
from nameserver import A, PTR, TXT, domain, serve_dns, strings

ACCOUNT, SENDER, CLIENT, TRUSTED = USERS[0], "a@sender.test", "192.0.2.1", "192.0.2.2"
SESSIONS = 20
ZONE = {
    ("sender.test", TXT): [strings("v=spf1 include:provider.test -all")],
    ("provider.test", TXT): [strings("v=spf1 ip4:203.0.113.0/24 ip4:192.0.2.0/24 -all")],
    ("_dmarc.sender.test", TXT): [strings("v=DMARC1; p=reject")],
    ("1.2.0.192.in-addr.arpa", PTR): [domain("mail.sender.test")],
    ("mail.sender.test", A): [socket.inet_aton(CLIENT)],
}
RESOLVER = serve_dns(lambda *question: ZONE.get(question, []))
SETTINGS = [f"outbound.dns={RESOLVER}", "listeners.mx.xclient_from=127.0.0.1", f"limits.allow=127.0.0.1,{CLIENT},{TRUSTED}"]
SETTINGS += [f"inbound.trusted={TRUSTED}", "inbound.greylisting=true", "inbound.reverse_name=reject", "inbound.helo=reject"]
SETTINGS += [f"dns_lists.{name}.zone={name}.test" for name in ("block", "allow")] + ["dns_lists.allow.weight=-1"]
SENDERS = "SPF, DKIM and DMARC, ms"


class Rspamd(MeasuredServer):
    """Debian's configuration with one worker, our DNS server, and nothing that needs the Internet or Redis. Only its checks of senders run."""

    name = "rspamd"
    FILES = {
        "options.inc": f'dns {{ nameserver = ["{RESOLVER}"]; }} disable_monitoring = true; disable_hyperscan = true;',
        "logging.inc": 'level = "error";',
        "worker-normal.inc": f'bind_socket = "127.0.0.1:{PEER_PORT}"; count = 1;',
        **dict.fromkeys(["worker-controller.inc", "worker-proxy.inc", "rbl.conf", "fuzzy_check.conf", "asn.conf"], "enabled = false;"),
    }

    def start(self):
        (self.directory / "override.d").mkdir()
        for file, text in self.FILES.items():
            (self.directory / "override.d" / file).write_text(text)
        paths = [f"--var={variable}={self.directory}" for variable in ("LOCAL_CONFDIR", "DBDIR", "RUNDIR", "LOGDIR")]
        self.process = subprocess.Popen(["rspamd", "--no-fork", "--insecure", *paths], stderr=subprocess.DEVNULL)
        self.pid = self.process.pid
        wait_for_port(PEER_PORT)

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def scan(self, count):
        fields = {"IP": CLIENT, "Helo": "mail.sender.test", "Hostname": "mail.sender.test", "From": SENDER, "Rcpt": ACCOUNT}
        fields["Settings"] = json.dumps({"symbols_enabled": ["SPF_CHECK", "DKIM_CHECK", "DMARC_CHECK"], "groups_enabled": ["policies"]})
        request = urllib.request.Request(f"http://127.0.0.1:{PEER_PORT}/checkv2", message().encode(), fields)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for _ in range(count):
            symbols = json.load(opener.open(request))["symbols"]
            assert {"R_SPF_ALLOW", "R_DKIM_ALLOW", "DMARC_POLICY_ALLOW"} <= set(symbols), symbols


def run(*command, **options):
    return subprocess.run(command, check=True, capture_output=True, **options).stdout


def body(kind):
    return "".join(" ".join(f"{kind}{random.randrange(100, 400)}" for _ in range(10)) + "\r\n" for _ in range(50))


def signed_message(key):
    """It is in relaxed canonical form already."""
    text = body("ham")
    digest = base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()
    header = f"from:{SENDER}\r\nto:{ACCOUNT}\r\nsubject:Lunch\r\n"
    header += f"dkim-signature:v=1; a=rsa-sha256; c=relaxed/relaxed; d=sender.test; s=s; h=from:to:subject; bh={digest}; b="
    signature = run("openssl", "dgst", "-sha256", "-sign", key, input=header.encode())
    return f"{header}{base64.b64encode(signature).decode()}\r\n\r\n{text}"


@functools.cache
def message():
    """Also publishes its key."""
    with tempfile.NamedTemporaryFile() as key:
        run("openssl", "genrsa", "-out", key.name, "2048")
        public = base64.b64encode(run("openssl", "rsa", "-in", key.name, "-pubout", "-outform", "DER")).decode()
        ZONE["s._domainkey.sender.test", TXT] = [strings("v=DKIM1; p=", public[:200], public[200:])]
        return signed_message(key.name)


def send(server, client, count):
    """Returns the id of the last message."""
    session, text = Session(server.ports["mx"]), message() + "."
    session.ask(f"XCLIENT ADDR={client}")
    session.ask("EHLO mail.sender.test")
    for line in [f"MAIL FROM:<{SENDER}>", f"RCPT TO:<{ACCOUNT}>", "DATA", text] * count:
        reply = session.ask(line)
    return reply.split()[-1]


def cpu_ms(server, action, each):
    action(10)
    before = server.settle()
    with concurrent.futures.ThreadPoolExecutor(SESSIONS) as pool:
        list(pool.map(action, [each] * SESSIONS))
    return (server.settle() - before) / (each * SESSIONS)


def checks(server):
    """For Angarium, the figures are what the checks add to the delivery of a message from a trusted client."""
    if isinstance(server, Rspamd):
        yield SENDERS, cpu_ms(server, server.scan, 50)
        return
    trace = json.dumps(server.command("trace", send(server, CLIENT, 10)))
    assert all(f"{check}=pass" in trace for check in ("spf", "dkim", "dmarc", "iprev", "helo")), trace
    unchecked = cpu_ms(server, functools.partial(send, server, TRUSTED), 400)
    checked = cpu_ms(server, functools.partial(send, server, CLIENT), 400)
    yield SENDERS, checked - unchecked
    yield "the whole delivery with them and the built-in signals, ms", checked
    for kind in "ham", "spam":
        files = [server.directory / f"{kind}{number}" for number in range(40)]
        for file in files:
            file.write_text(f"Subject: {file.name}\r\n\r\n{body(kind)}")
        run(server.program, "filter", "learn", kind, *files, "--account", ACCOUNT, "--data", server.server.data)
    yield "the same and the learned filter, ms", cpu_ms(server, functools.partial(send, server, CLIENT), 400) - unchecked
