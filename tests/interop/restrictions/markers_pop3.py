"""The table of POP3 for markers.py."""

import base64

from markers_clients import Lines
from markers_table import Row, in_source


def existing(account):
    return in_source("crates/pop3/src/command.rs", r'\("([A-Z]+)", [\[_]')


class Pop3(Lines):
    def __init__(self, account, password):
        super().__init__(account.site, "pop3")
        self.user, self.password = account.address, password
        self.read_until(rb"\+OK")

    def command(self, line):
        answer = self.ask(line)
        has_lines = line in ("CAPA", "LIST", "UIDL") or line.startswith(("RETR", "TOP"))
        return answer + self.read_until(rb"\.\r\n") if has_lines and answer.startswith("+OK") else answer


connect = Pop3


def row(*commands, name=None, has_sasl=False, **rules):
    """A session. It has worked if its last command gets +OK, and its answer is not that of an empty inbox."""

    def call(client):
        plain = base64.b64encode(f"\0{client.user}\0{client.password}".encode()).decode()
        for command in [f"AUTH PLAIN {plain}"] if has_sasl else [f"USER {client.user}", f"PASS {client.password}"]:
            answer = client.command(command)
        if not answer.startswith("+OK"):
            return False

        answers = [client.command(command) for command in commands]
        # This frees the inbox for the next row, and carries out DELE.
        client.command("QUIT")
        return answers[-1].startswith("+OK") and not answers[-1].startswith("+OK 0 ")

    return Row(name or commands[-1].split()[0], commands, call, **rules)


def rows(account):
    yield Row("STLS", "", lambda client: client.command("STLS").startswith("+OK"))
    yield row("CAPA")
    yield row("RETR 1", name="AUTH", has_sasl=True, needs="inbox", shows="inbox")
    for name in "USER", "PASS":
        yield row("STAT", name=name, needs="inbox")
    for command in "STAT", "LIST", "LIST 1", "UIDL", "UIDL 1", "NOOP":
        yield row(command, needs="inbox")
    for command in "RETR 1", "TOP 2 100":
        yield row(command, needs="inbox", shows="inbox")

    yield row("DELE 1", "RSET", needs="inbox")
    yield row("DELE 1", needs="write:inbox", uses_up=True)
    yield row("DELE 1", name="QUIT", needs="write:inbox", uses_up=True)
