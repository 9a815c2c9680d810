#!/usr/bin/env python3
"""Restarts and upgrades under a stand-in for systemd: restart.py PROGRAM"""

import os
import smtplib
import socket
import subprocess
import sys
import tempfile
import time

from server import PASSWORD, run_checks, until
from service_manager import Imap, Service

SILENT = socket.create_server(("127.0.0.1", 0))
SILENT.settimeout(60)


def hashes(service):
    """The passwords that this process has hashed."""
    return service.shell("actor", "/authenticator")["state"]["hashes"]


def greeting(port, host="127.0.0.1"):
    with socket.create_connection((host, port), 30) as client:
        return client.recv(3)


def is_refused(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) != 0


def log_in(service, user, *password):
    client = Imap(service, f"{user}@example.org").connect()
    return client if client.log_in(*password) else None


def open_sessions_come_back_without_a_hash_or_a_full_handshake(service):
    log_in(service, "bob").close()
    # Carol's open session is then verified from the cache, and Alice's by a hash.
    log_in(service, "carol").close()
    staying = [log_in(service, "carol"), log_in(service, "alice")]
    # Until only an open session is a reason to know a password.
    time.sleep(1)
    service.settings.append("auth.remember=1h")
    for _ in range(2):
        service.stop()
        for client in staying:
            assert client.lines.readline().startswith(b"* BYE")
            client.connect()
        service.start()
        assert all(client.log_in() and client.is_resumed for client in staying)
        assert hashes(service) == 0 and service.stored == []
    assert log_in(service, "bob") and hashes(service) == 1


def only_the_current_password_is_passed_on(service):
    client = log_in(service, "carol")
    service.shell("account", "password", client.user, input="another secret\n")
    service.restart()
    assert not log_in(service, "carol") and log_in(service, "carol", "another secret")


def no_connection_is_turned_away_while_sessions_end(service):
    sender = socket.create_connection(("127.0.0.1", service.ports["mx"]), 30).makefile("rwb", 0)
    for line in "HELO a.example", "MAIL FROM:<>", "RCPT TO:<bob@example.org>", "DATA":
        sender.readline()
        sender.write(f"{line}\r\n".encode())
    assert sender.readline().startswith(b"354")
    idle = socket.create_connection(("127.0.0.1", service.ports["mx"]), 30).makefile("rb")
    idle.readline()
    service.process.terminate()
    assert idle.readline().startswith(b"421")
    waiting = socket.create_connection(("127.0.0.1", service.ports["mx"]), 30)
    sender.write(b"Subject: x\r\n\r\n.\r\n")
    assert sender.readline().startswith(b"250")
    service.restart()
    assert waiting.recv(3) == b"220"


def a_silent_mail_server_does_not_delay_the_restart(service):
    with smtplib.SMTP("127.0.0.1", service.ports["submission"], "client.test") as client:
        client.starttls()
        client.login("alice@example.org", PASSWORD)
        client.sendmail("alice@example.org", "zoe@far.test", "From: alice@example.org\r\n\r\n")
    with SILENT.accept()[0]:
        service.restart()
    assert [it["attempts"] for it in service.shell("queue", "list")["items"]] == [0]
    with SILENT.accept()[0]:
        service.shell("queue", "delete", "--domain", "far.test")


def the_store_is_flushed(service):
    tables = lambda: set(service.data.glob("store/keyspaces/*/tables/*"))  # noqa: E731
    before = tables()
    service.add_account("dave@example.org")
    service.restart()
    assert tables() - before


def addresses_can_change_at_a_restart_and_after_it(service):
    pop3 = service.ports["pop3"]
    service.ports["pop3"] = 0
    service.settings.append(f"listeners.mx.bind=0.0.0.0:{service.ports['mx']}")
    service.restart()
    assert is_refused(pop3) and greeting(service.ports["mx"], "127.0.0.2") == b"220"
    service.settings.pop()
    service.restart()
    assert greeting(service.ports["mx"]) == b"220"


def a_socket_unit_can_pass_the_same_sockets(service):
    service.stop()
    service.activated = [("angarium.socket", os.dup(service.stored[0][1]))]
    service.start()
    os.close(service.activated.pop()[1])
    assert "no listener has the address" not in service.log_path.read_text()


def unreadable_state_only_costs_hashes(service):
    for offset in 15, 49:
        client = log_in(service, "alice")
        service.stop()
        os.pwrite(dict(service.stored)["angarium-state"], b"\xff" * 12, offset)
        service.start()
        until("the warning in the log", lambda: "cannot read the log-ins" in service.log_path.read_text())
        assert client.connect().log_in() and not client.is_resumed and hashes(service) == 1


def a_unit_without_a_descriptor_store_restarts(service):
    service.capacity = 0
    service.stop()
    assert is_refused(service.ports["mx"])
    service.ports = dict.fromkeys(service.ports, 0)
    service.start()
    assert log_in(service, "alice")


def a_new_program_checks_beside_the_running_one(service):
    def check(*options, data=service.data):
        done = subprocess.run([service.program, "check", "upgrade", "--data", data, *options], capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    path = service.data / "format"
    original = path.read_text()
    title, current = original.rsplit(" ", 1)
    for step, code, text in (1, 1, "reads store format"), (-int(current), 1, "reads store format"), (-2, 0, "convert"), (-1, 0, "convert"), (0, 0, "has the format"):
        path.write_text(f"{title} {int(current) + step}\n")
        assert (answer := check())[0] == code and text in answer[1], answer
    assert check("--set=smtp.no_such_setting=1")[0] == 2
    assert check(data=service.data / "none")[0] == 0 and not (service.data / "none").exists()


CHECKS = [
    open_sessions_come_back_without_a_hash_or_a_full_handshake,
    only_the_current_password_is_passed_on,
    no_connection_is_turned_away_while_sessions_end,
    a_silent_mail_server_does_not_delay_the_restart,
    the_store_is_flushed,
    addresses_can_change_at_a_restart_and_after_it,
    a_socket_unit_can_pass_the_same_sockets,
    unreadable_state_only_costs_hashes,
    a_unit_without_a_descriptor_store_restarts,
    a_new_program_checks_beside_the_running_one,
]

with tempfile.TemporaryDirectory() as directory:
    route = [f'routes."*".{it}' for it in ("host=127.0.0.1", f"port={SILENT.getsockname()[1]}", "tls=none")]
    service = Service(sys.argv[1], directory, "auth.remember=1s", "server.drain_deadline=5m", *route)
    try:
        for name in "alice", "bob", "carol":
            service.add_account(f"{name}@example.org")
        sys.exit(run_checks(CHECKS, service))
    finally:
        service.process.kill()
