"""The ways in which a receiving server can be irregular, for sending.py."""

import dataclasses

from lib.scripted_server import HANG_UP, answers


@dataclasses.dataclass
class Form:
    name: str
    rules: list
    # What the server offers for AUTH. If it is not None, the clients have a password.
    mechanisms: str | None = None
    has_backup: bool = False
    # Who sends it a series of messages for an "odd" recipient before the usual ones: "user", "alias" or nobody.
    earlier_sender: str | None = None
    # Whether an alias also forwards it a good message after the usual ones.
    gets_forwarded_mail: bool = False


def names_odd(session):
    """The refusals of the forms are for the recipients that begin with "odd"."""
    return any(it.startswith("odd") for it in ([session.address()] if session.phase == "RCPT" else session.recipients))


def changes(phase, change):
    return lambda session, reply: change(reply) if session.phase == phase and reply != HANG_UP else None


def sets(attribute):
    return lambda session, _: setattr(session, attribute, True)


def odd_replies(random):
    word = random.choice(["No advertising", " see our page", "*****", "12 people", "ok"])
    length = random.randint(2100, 9000)
    lines = random.randint(20, 200)
    shapes = {
        "bare_lf": lambda it: it.replace("\r\n", "\n") + "\n",
        "empty_line_before": lambda it: "\r\n" + it,
        "empty_line_after": lambda it: it + "\r\n\r\n",
        "empty_line_within": lambda it: f"{it[:3]}-first\r\n\r\n{it}",
        "text_before": lambda it: f"{word}\r\n{it}",
        "text_within": lambda it: f"{it[:3]}-first\r\n{word}\r\n{it}",
        "two_codes": lambda it: ("550" if it < "4" else "250") + f"-first\r\n{it}",
        "long_line": lambda it: f"{it} {'x' * length}",
        "many_lines": lambda it: f"{it[:3]}-more\r\n" * lines + it,
        "code_alone": lambda it: it[:3],
        "other_code": lambda it: "\r\n".join(line[:2] + "2" + line[3:] if line < "4" else line for line in it.split("\r\n")),
        "not_ascii": lambda it: it + " gr\xfc\xdf\0\x1b",
    }
    for phase in ["greeting", "EHLO", "MAIL", "RCPT", "DATA", "text", "RSET"]:
        for name, shape in shapes.items():
            yield Form(f"reply {phase}:{name}", [changes(phase, shape)])


def refusals(random):
    replies = {
        "later": f"{random.choice([450, 451, 452])} 4.3.0 try later",
        "never": f"{random.choice([550, 553, 554])} 5.7.1 not wanted",
        "closing": "421 4.3.2 closing" + HANG_UP,
        "never_and_drop": "554 5.7.1 not wanted" + HANG_UP,
        "drop": HANG_UP,
    }
    for name, reply in replies.items():
        for phase in ["greeting", "EHLO", "MAIL", "RSET", "QUIT"]:
            yield Form(f"refusal {phase}:{name}", [answers(phase, reply)])
        for phase in ["RCPT", "DATA", "text"]:
            yield Form(f"refusal {phase}:{name}", [answers(phase, reply, names_odd)])
        for phase in ["greeting", "MAIL", "RCPT", "DATA", "text"]:
            yield Form(f"backup {phase}:{name}", [answers(phase, reply)], has_backup=True)

        offer = changes("EHLO", lambda it: it.replace("250-SIZE", "250-STARTTLS\r\n250-SIZE"))
        yield Form(f"refusal STARTTLS:{name}", [offer, answers("STARTTLS", reply)])
        yield Form(f"reuse one_message:{name}", [answers("MAIL", reply, lambda it: it.transactions > 0)])
        yield Form(f"reuse open_transaction:{name}", [sets("keeps_refused_transaction"), answers("text", reply, names_odd)])

    yield Form("refusal STARTTLS:no_handshake", [offer])
    yield Form("refusal RCPT:one_at_a_time", [answers("RCPT", "452 4.5.3 too many recipients", lambda it: it.recipients)])
    yield Form("reuse text:drop_afterwards", [changes("text", lambda it: it + HANG_UP)])
    yield Form("reuse text:421_afterwards", [answers("MAIL", "421 4.4.2 idle" + HANG_UP, lambda it: it.transactions > 1)])
    yield Form("reuse RCPT:limit", [answers("RCPT", "550 too many messages in this session", lambda it: it.transactions > 1)])
    yield Form("reuse DATA:without_recipients", [answers("DATA", "354 go ahead", lambda it: it.sender)])


def deferrals():
    """Servers that defer a series of messages. The mail that follows them is no concern of those replies."""
    for_content = {
        "closing": "421 4.7.0 This message is suspicious due to the nature of the content and/or the links within" + HANG_UP,
        "later": "451 4.7.1 Message content rejected for now",
        "unknown": "421 4.7.0 Not now" + HANG_UP,
    }
    for name, reply in for_content.items():
        for sender in ["user", "alias"]:
            rule = answers("text", reply, names_odd)
            yield Form(f"content {sender}:{name}", [rule], earlier_sender=sender, gets_forwarded_mail=True)

    # Forwarded mail backs off after these, so only the mail of users is compared.
    for_rate = {
        "address": "421 4.7.28 Our system has detected an unusual rate of unsolicited mail originating from your IP address",
        "domain": "421 4.7.28 Our system has detected an unusual rate of mail originating from your SPF domain",
        "two_hours": "421 4.7.0 [TSS04] Messages temporarily deferred",
    }
    for name, reply in for_rate.items():
        rule = answers("text", reply + HANG_UP, lambda it: it.recipients[0].startswith("odd-earlier"))
        yield Form(f"forwarding rate:{name}", [rule], earlier_sender="alias")

    yield Form("forwarding regular", [], gets_forwarded_mail=True)


def offers():
    for name, old, new in [
        ("no_pipelining", "PIPELINING", "HELP"),
        ("seven_bit", "8BITMIME", "HELP"),
        ("size_zero", "SIZE 10000000", "SIZE 0"),
        ("size_alone", "SIZE 10000000", "SIZE"),
        ("size_with_unit", "SIZE 10000000", "SIZE 10M"),
        ("lower_case", "8BITMIME", "8bitmime"),
        ("no_name", "250-mx\r\n", ""),
    ]:
        yield Form(f"offer {name}", [changes("EHLO", lambda it, old=old, new=new: it.replace(old, new))])


def logins():
    for mechanisms in ["PLAIN", "LOGIN", "CRAM-MD5", "GSSAPI XOAUTH2 LOGIN", "plain login", ""]:
        yield Form(f"login offers:{mechanisms or 'nothing'}", [], mechanisms)
    for mechanism in ["PLAIN", "LOGIN"]:
        for code in [504, 535]:
            rule = answers("login", f"{code} not with this one", lambda it, mechanism=mechanism: mechanism in it.line)
            yield Form(f"login {mechanism}:{code}", [rule], "PLAIN LOGIN")

    yield Form("login equals_sign", [changes("EHLO", lambda it: it.replace("AUTH ", "AUTH="))], "LOGIN")
    yield Form("login asks_again", [sets("ignores_initial_response")], "PLAIN")
    yield Form("login success_250", [changes("login", lambda it: it.replace("235", "250"))], "PLAIN")
    yield Form("login later", [answers("login", "454 4.7.0 try later")], "PLAIN")


def single_forms(random):
    return [Form("regular", []), *odd_replies(random), *refusals(random), *deferrals(), *offers(), *logins()]


def mixed_forms(random, forms, count):
    """Servers with a refusal or a limit, an offer, and an odd reply at once."""
    groups = [[it for it in forms if it.name.startswith(kinds)] for kinds in [("refusal", "reuse"), "offer", "reply"]]
    for _ in range(count if all(groups) else 0):
        chosen = [random.choice(group) for group in groups]
        yield Form(" + ".join(it.name for it in chosen), [rule for it in chosen for rule in it.rules])
