#!/usr/bin/env python3
"""rspamd, spamd, clamd and OpenDKIM check mail for the server. None of them uses DNS. Usage: scanners.py PROGRAM"""

import base64
import contextlib
import email.message
import email.policy
import imaplib
import os
import pathlib
import pwd
import random
import re
import signal
import smtplib
import socket
import subprocess
import sys
import tempfile

import dkim
from server import PASSWORD, Server, until

ALICE = "alice@example.org"
GTUBE = "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"
VIRUS = b"the harmless test pattern of Angarium"
# Several chunks of the store, and several packets of a milter.
LARGE = random.Random(0).randbytes(300_000)
SECONDS = 180

FILES = {
    "clamd.conf": "Foreground yes\nLocalSocket @/clamd\nDatabaseDirectory @/signatures\nStreamMaxLength 1M\n",
    "signatures/test.ndb": f"Angarium.Test:0:*:{VIRUS.hex()}\n",
    "site/test.pre": "loadplugin Mail::SpamAssassin::Plugin::Check\n",
    "rules/test.cf": "use_bayes 0\nbody PILLS /cheap pills/\nscore PILLS 7\n",
    "opendkim.conf": "Socket local:@/opendkim\nBackground no\nMode s\nDomain example.org\nSelector milter\nKeyFile @/key\n"
    # Only the macros of a log-in make it sign. The simple form shows every changed octet.
    "RequireSafeKeys no\nInternalHosts 192.0.2.1\nCanonicalization simple/simple\n",
    "rspamd.conf": """
        options { pidfile = "@/pid"; tempdir = "@"; hs_cache_dir = "@"; disable_hyperscan = true; disable_monitoring = true;
            url_tld = "@/tld"; task_timeout = 100s; dns { nameserver = ["127.0.0.1:9"]; } }
        logging { type = "console"; level = "warning"; }
        lua = "@/rules.lua";
        actions { reject = 15; add_header = 6; discard { flags = ["no_threshold"]; } quarantine { flags = ["no_threshold"]; } }
        worker "normal" { bind_socket = "@/rspamd"; count = 1; }
        worker "rspamd_proxy" { bind_socket = "@/proxy"; count = 1; milter = yes; upstream "local" { default = yes; self_scan = yes; } }
    """,
    "tld": "org\n",
    "rules.lua": """
        rspamd_config.ENVELOPE = { score = 7, callback = function(task)
            task:set_milter_reply({ add_headers = { ['X-Added'] = 'yes' }, remove_headers = { ['X-Removed'] = 0, Cc = 0 } })
            local subject = task:get_subject()
            if subject == 'discard' or subject == 'quarantine' then task:set_pre_result(subject, 'by a rule') end
            return subject == task:get_helo() .. ' ' .. tostring(task:get_ip()) .. ' ' .. task:get_recipients('smtp')[1].addr
        end }
    """,
}
COMMANDS = {
    "clamd": "clamd -c @/clamd.conf",
    "spamd": "spamd --local --nouser-config --max-children=1 --syslog=stderr --socketpath=@/spamd -C @/rules --siteconfigpath=@/site",
    "opendkim": "opendkim -x @/opendkim.conf",
    "rspamd": "rspamd --no-fork --insecure -c @/rspamd.conf --var=DBDIR=@ --var=RUNDIR=@",
}
PROTOCOLS = {"clamd": "clamd", "spamd": "spamd", "rspamd": "rspamd", "proxy": "milter", "opendkim": "milter"}


def listens(path):
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(path)) == 0


def stop(process):
    if process.returncode is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def start_peers(directory, cleanup):
    # spamd does not read its rules as root.
    directory.chmod(0o755)
    os.umask(0o022)
    for name, text in FILES.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text.replace("@", str(directory)))
    subprocess.run(["openssl", "genrsa", "-out", directory / "key", "2048"], check=True, capture_output=True)
    peers = {}
    for name, command in COMMANDS.items():
        words = [word.replace("@", str(directory)) for word in command.split()]
        with open(directory / f"{name}.log", "w") as log:
            peers[name] = subprocess.Popen(words, stdout=log, stderr=log, start_new_session=True)
        cleanup.callback(stop, peers[name])
    for name in PROTOCOLS:
        until(name, lambda: listens(directory / name))
    return peers


def start_server(directory):
    """Each scanner has a listener of its name; "mx" has three of them."""
    settings = ["listeners.mx.scanners=clamd,spamd,rspamd", "listeners.submission.scanners=proxy,opendkim", "scanners.spamd.on_failure=accept"]
    settings += [f"server.sendmail={directory}/sendmail.sock", "auth.default_domain=example.org"]
    settings += ['routes."far.test".kind=maildir', f'routes."far.test".path={directory}/far']
    for name, protocol in PROTOCOLS.items():
        settings += [f"scanners.{name}.{it}" for it in (f"protocol={protocol}", f"address={directory / name}", "timeout=80s")]
        settings += [f"listeners.{name}.protocol=smtp", f"listeners.{name}.scanners={name}"]
    return Server(sys.argv[1], directory, [ALICE], *settings, listeners=("mx", "pop3", *PROTOCOLS))


def command(server, line):
    words = [sys.argv[1], *line.split(), "--data", server.data]
    done = subprocess.run(words, input=PASSWORD + "\n", text=True, capture_output=True)
    assert done.returncode == 0 or line == "today", done
    return done.stdout


def send(server, listener, expected, subject="Hello", text="Hello", attachment=None, to=ALICE):
    """Returns the last word of the reply, which is the id of an accepted message."""
    message = email.message.EmailMessage(email.policy.SMTP)
    message["From"], message["To"], message["Subject"], message["X-Removed"] = ALICE, to, subject, "no"
    message.set_content(text)
    if attachment:
        message.add_attachment(attachment, "application", "octet-stream")
    with smtplib.SMTP("localhost", server.ports[listener], "client.example.org", SECONDS) as client:
        if listener == "submission":
            client.starttls(context=server.tls)
            client.login(ALICE, PASSWORD)
        client.ehlo_or_helo_if_needed()
        client.mail(ALICE)
        client.rcpt(to)
        code, reply = client.data(message.as_bytes())
    assert f"{code} {reply.decode()}".startswith(expected), (listener, code, reply)
    return reply.decode().split()[-1]


def receive(server, mailbox, *expected):
    """Takes the only message of a mailbox."""
    with imaplib.IMAP4_SSL("localhost", server.ports["imaps"], ssl_context=server.tls, timeout=SECONDS) as client:
        client.login(ALICE, PASSWORD)
        until(f"a message in {mailbox}", lambda: client.select(mailbox) == ("OK", [b"1"]))
        text = client.fetch("1", "BODY[]")[1][0][1]
        client.store("1", "+FLAGS", "(\\Deleted)")
        client.close()
    assert all(part.encode() in text for part in expected), (expected, text[:2000])
    return text


def clean_mail_passes_three_scanners(server):
    message = send(server, "mx", "250", attachment=LARGE)
    text = receive(server, "INBOX", "clamd=clean", " spamd=clean", "rspamd=clean")
    assert email.message_from_bytes(text).get_payload(1).get_payload(decode=True) == LARGE
    assert "clamd=clean" in command(server, f"trace {message}")


def a_message_without_body_and_line_end_is_scanned(server):
    with smtplib.SMTP("localhost", server.ports["mx"], "client.example.org", SECONDS) as client:
        client.ehlo()
        client.mail("")
        client.rcpt(ALICE)
        client.send(b"BDAT 10 LAST\r\nSubject: x")
        assert client.getreply()[0] == 250
    receive(server, "INBOX", "clamd=clean", " spamd=clean", "rspamd=clean")


def spam_is_junk_or_refused(server):
    send(server, "spamd", "250", text="cheap pills")
    receive(server, "Junk", "spamd=spam (score 7.0 PILLS)")
    send(server, "rspamd", "250", subject=f"client.example.org 127.0.0.1 {ALICE}")
    receive(server, "Junk", "rspamd=spam (score 7.0 ENVELOPE)")
    send(server, "rspamd", "554 5.7.1", text=GTUBE)


def viruses_are_refused_from_the_tier_starter_on(server):
    refusal = "554 5.7.1 Message contains a virus: Angarium.Test"
    send(server, "clamd", refusal, attachment=LARGE + VIRUS)
    send(server, "clamd", "451", attachment=LARGE * 5 + VIRUS)
    assert "size limit exceeded" in command(server, "today")
    for tier, expected in ("free", "250"), ("starter", refusal):
        command(server, f"tenant add {tier} --tier {tier}")
        command(server, f"domain add {tier}.test --tenant {tier}")
        command(server, f"account add bob@{tier}.test")
        send(server, "clamd", expected, attachment=VIRUS, to=f"bob@{tier}.test")


def the_milter_of_rspamd_decides_and_changes_fields(server):
    send(server, "proxy", "554 5.7.1 Gtube", text=GTUBE)
    send(server, "proxy", "250", subject="discard")
    held = send(server, "proxy", "250", subject="quarantine")
    send(server, "proxy", "250", attachment=LARGE)
    assert b"X-Removed" not in receive(server, "INBOX", "Subject: Hello", "X-Added: yes")
    command(server, f"queue release {held}")
    receive(server, "INBOX", "Subject: quarantine")


def opendkim_signs_submitted_mail(server):
    words = ["openssl", "pkey", "-in", server.data.parent / "key", "-pubout", "-outform", "DER"]
    record = b"v=DKIM1; p=" + base64.b64encode(subprocess.check_output(words))
    send(server, "submission", "250", subject="A folded subject. " * 10, attachment=LARGE)
    assert dkim.verify(receive(server, "INBOX", "s=milter"), dnsfunc=lambda *_, **__: record)
    send(server, "opendkim", "250")
    assert b"DKIM-Signature" not in receive(server, "INBOX")


def dkim_records(server):
    lines = [line for line in command(server, "domain dns example.org").splitlines() if "_domainkey" in line]
    return {line.split()[0].encode(): "".join(re.findall(r'"([^"]*)"', line)).encode() for line in lines}


def mail_from_sendmail_is_changed_before_the_server_signs_it(server):
    directory = server.data.parent
    (directory / "far").mkdir()
    records = dkim_records(server)
    command(server, f"alias add {pwd.getpwuid(os.getuid()).pw_name}@example.org {ALICE}")
    settings = {"ANGARIUM__SERVER__SENDMAIL": f"{directory}/sendmail.sock"}
    subprocess.run(["sendmail", "bob@far.test"], executable=sys.argv[1], env=settings, input=b"Cc: carol@far.test\n\nHello\n", check=True)
    text = until("the delivery", lambda: list(directory.glob("far/new/*")))[0].read_bytes()
    assert b"carol" not in text and dkim.verify(text, dnsfunc=lambda name, **_: records.get(name)), text


def an_invitation_is_changed_before_the_server_signs_it(server):
    new = server.data.parent / "far/new"
    before, records = set(new.iterdir()), dkim_records(server)
    command(server, f"event add {ALICE} Regatta 2087-03-08 --attendees bob@far.test")
    text = until("the delivery", lambda: set(new.iterdir()) - before).pop().read_bytes()
    assert b"X-Added: yes" in text and b"s=milter" in text, text
    assert dkim.verify(text, dnsfunc=lambda name, **_: records.get(name)), text


def scanners_that_are_away_defer_or_mark(server, peers):
    assert "The scanner" not in command(server, "today")
    for name in "clamd", "spamd":
        stop(peers[name])
        (server.data.parent / name).unlink()
    send(server, "clamd", "451 4.7.1")
    send(server, "spamd", "250")
    receive(server, "INBOX", "spamd=unscanned")
    assert "The scanner clamd" in command(server, "today")
    assert "No such file" in command(server, "actor /scanners/clamd")


def main():
    with contextlib.ExitStack() as cleanup:
        directory = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
        try:
            peers = start_peers(directory, cleanup)
            server = start_server(directory)
            cleanup.callback(server.end)
            for test, *more in (
                [clean_mail_passes_three_scanners],
                [a_message_without_body_and_line_end_is_scanned],
                [spam_is_junk_or_refused],
                [viruses_are_refused_from_the_tier_starter_on],
                [the_milter_of_rspamd_decides_and_changes_fields],
                [opendkim_signs_submitted_mail],
                [mail_from_sendmail_is_changed_before_the_server_signs_it],
                [an_invitation_is_changed_before_the_server_signs_it],
                [scanners_that_are_away_defer_or_mark, peers],
            ):
                test(server, *more)
                print("ok", test.__name__.replace("_", " "))
            command(server, "check store")
        except Exception:
            for log in directory.glob("*log"):
                print(f"--- {log.name}\n{log.read_text(errors='replace')[-2000:]}")
            raise


if __name__ == "__main__":
    main()
