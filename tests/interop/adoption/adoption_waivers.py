#!/usr/bin/env python3
"""Sees that only losses need a waiver, that protection is kept, and that a copy foresees what would stop the switch.

Usage, as root: adoption_waivers.py PROGRAM [CHECK...]
"""

import os
import pathlib
import shutil
import smtplib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from adoption_rehearsal import is_old_site, verdicts
from adoption_sites import ALICE, BOB, FILE_USERS, VIRTUAL
from lib import ldap_servers
from lib.old_site import FRIEND, OUTSIDE, deliver, impossible, letter, password_of, run
from server import run_checks, until
from small_site import SmallSite, logs_in

STOLEN, PUPIL = "stolen@example.org", "pupil@example.org"


def start(site, main="", users=(ALICE, BOB)):
    site.write("users", "".join(f"{who}:{{PLAIN}}{password_of(who)}::::::\n" for who in users))
    site.start(VIRTUAL + main, FILE_USERS)


def is_refused(send, *arguments, **options):
    try:
        send(*arguments, **options)
    except (smtplib.SMTPRecipientsRefused, smtplib.SMTPSenderRefused):
        return True
    return False


def submit(address, to):
    with smtplib.SMTP("127.0.0.1", 587, "client.example.org", source_address=(OUTSIDE, 0)) as client:
        client.login(address, password_of(address))
        client.sendmail(address, to, letter("submitted", address))


def only_losses_need_a_waiver_and_it_stands_beside_its_effect(program):
    with SmallSite(program) as site:
        # Adoption recognises postsrsd by the name of the program behind the socket.
        shutil.copy(shutil.which("socat"), site.directory / "postsrsd")
        answers = site.write("answers", 'while read -r line; do echo "500 not rewritten"; done\n')
        site.daemon(10001, site.directory / "postsrsd", "TCP-LISTEN:10001,bind=127.0.0.1,fork,reuseaddr", f"EXEC:sh {answers}")
        site.write("senders", "/^/ DUNNO\n")
        main = "sender_canonical_maps = tcp:127.0.0.1:10001\nqueue_minfree = 123456789\n"
        main += f"sender_bcc_maps = inline:{{ {ALICE}={FRIEND} }}\n"
        main += "smtpd_sender_restrictions = check_sender_access regexp:HERE/senders\n"
        main += f"smtpd_recipient_restrictions = check_recipient_access inline:{{ {BOB}=OK }}"
        main += " check_client_access inline:{ 192.0.2.7=REJECT }\n"
        start(site, main)

        plan = site.plan()
        assert impossible(plan) == ["postfix:sender_bcc_maps", "restriction:check_client_access"], impossible(plan)
        assert verdicts(plan)["postfix:queue_minfree"] == verdicts(plan)["postfix:sender_canonical_maps"] == "changed"

        offered = sorted(line for line in run(*site.new.command("adopt", *site.options)).splitlines() if "--waive" in line)
        assert len(offered) == 2, offered
        [of_copies, of_clients] = offered
        assert ALICE in of_copies and "that these users send end" in of_copies and "192.0.2.7" in of_clients, offered


def forgers_and_barred_users_are_still_refused(program):
    with SmallSite(program) as site:
        users = ALICE, BOB, STOLEN, PUPIL
        main = f"smtpd_sender_login_maps = inline:{{ {' '.join(f'{who}={who}' for who in users)} }}\n"
        main += "smtpd_restriction_classes = inside\ninside = reject_unauth_destination\n"
        main += "smtpd_sender_restrictions = permit_mynetworks reject_sender_login_mismatch"
        main += f" check_sasl_access inline:{{ {STOLEN}=REJECT {PUPIL}=inside }}\n"
        start(site, main, users)
        # The stranger of this check is on loopback, which is trusted by default.
        site.append("new/angarium.toml", '[inbound]\ntrusted = ["127.0.0.1/32"]\n')

        def ask():
            assert is_refused(deliver, BOB, "forged", ALICE) and not is_refused(deliver, BOB, "honest")
            assert not is_refused(deliver, BOB, "of a program", ALICE, source="127.0.0.1")
            assert [is_refused(submit, who, FRIEND) for who in users] == [False, False, True, True]
            assert logs_in(STOLEN)

        ask()
        plan = site.plan()
        assert impossible(plan) == [f"sending:{PUPIL}"], plan
        assert verdicts(plan)["senders:forged"] == verdicts(plan)[f"sending:{STOLEN}"] == "kept"

        site.new.start_for(site)
        site.plan("--copy")
        settings = site.new.config.read_text()
        site.new.config.write_text(settings.replace("refuse_local_senders = true", "refuse_local_senders = false"))
        site.new.run(f"account set {STOLEN} --sending allowed")
        assert {"senders:forged", f"sender:{STOLEN}/{STOLEN}"} <= set(impossible(site.plan("--copy")))

        site.new.config.write_text(settings)
        site.new.run(f"account set {STOLEN} --sending banned")
        site.plan("--switch", f"--waive=sending:{PUPIL}")
        ask()


def a_copy_foresees_what_would_stop_the_switch(program):
    with SmallSite(program) as site:
        start(site)
        site.expect_mail({ALICE: [ALICE]})
        site.new.start_for(site)
        assert verdicts(site.plan("--copy"))["switch:folders"] == "kept"

        def stops(*prefix):
            """The lines of a copy that stop the switch. The switch must then close no port, whatever is waived."""
            copy, switch = (site.new.command("adopt", *site.options, stage, "--waive=*") for stage in ("--copy", "--switch"))
            assert "closing the old ports" not in run(*prefix, *switch, fails=True) and is_old_site()
            return [line.split()[2] for line in run(*prefix, *copy).splitlines() if line.startswith("not possible")]

        def with_doveadm(script):
            site.write("bin/doveadm", f'#!/bin/sh\nreal={shutil.which("doveadm")}\n{script}\nexec $real "$@"\n').chmod(0o755)
            return "env", f"PATH={site.directory}/bin:{os.environ['PATH']}"

        miscount = """case "$*" in *"mailbox status"*) $real "$@" | sed 's/"messages":"1"/"messages":"2"/'; exit;; esac"""
        assert stops(*with_doveadm(miscount)) == ["switch:folders"]
        assert stops(*with_doveadm('case "$*" in *"process status"*) exit 1;; esac')) == ["switch:dovecot"]

        # Mail that arrives during the copy is no difference.
        save = f'case "$*" in *"mailbox status"*) $real "$@"; echo "Subject: x" | $real -c {site.dovecot} save -u {ALICE}; exit;; esac'
        assert "0 not possible" in run(*with_doveadm(save), *site.new.command("adopt", *site.options, "--copy"))

        settings = site.new.config.read_text()
        overlapping = settings.replace('"127.0.0.1:143"', '"127.0.0.1:143", "127.0.0.1:4444"')
        site.new.config.write_text(overlapping.replace('"127.0.0.1:110"', '"127.0.0.1:110", "127.0.0.1:4444"'))
        assert stops() == ["switch:listeners"]
        site.new.config.write_text(settings)

        site.new.stop()
        command = ["setpriv", "--bounding-set=-net_bind_service", *site.new.command("serve")]
        site.new.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        until("the server", lambda: subprocess.run(site.new.command("who"), capture_output=True, check=False).returncode == 0)
        assert stops() == ["switch:ports"]


CHECKS = [
    only_losses_need_a_waiver_and_it_stands_beside_its_effect,
    forgers_and_barred_users_are_still_refused,
    a_copy_foresees_what_would_stop_the_switch,
]

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], os.path.abspath(sys.argv[1])))
