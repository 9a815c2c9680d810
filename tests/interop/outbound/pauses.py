#!/usr/bin/env python3
"""A refusal holds back only the mail that it concerns, and a pause really ends: tests/interop/outbound/pauses.py PROGRAM"""

import pathlib
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.organisation import at
from lib.outside import arrives, run_each_on_a_new_server
from lib.scripted_server import HANG_UP, answers
from nameserver import MX, domain
from server import until

CONTENT = "421 4.7.0 This message is suspicious due to the nature of the content and/or the links within." + HANG_UP
DOMAIN = "421 4.7.28 Gmail has detected an unusual rate of mail originating from your SPF domain [other.example 35]." + HANG_UP
ADDRESS = "421 4.7.28 Gmail has detected an unusual rate of unsolicited mail originating from your IP address." + HANG_UP
TWO_HOURS = "421 4.7.0 [TSS04] Messages from 127.0.0.1 temporarily deferred" + HANG_UP
ERIN = "erin@other.example"

# The failures in a row that begin a pause.
FAILURES = 3


def host_at_one_provider(site):
    """Also makes retries so rare that no mail of a check arrives just because its time has come."""
    for name in ["one.example", "two.example", "three.example"]:
        site.records[name, MX] = [b"\0\0" + domain("mx.provider.example")]
    site.configure("queue.retry = ['1h']")


def add_tenant(site):
    site.run("tenant add other")
    site.run("domain add other.example --tenant other")
    site.add(ERIN)


def waiting(site, count):
    """Waits until so many recipients are in the queue and none is due. Returns their kinds of reasons."""

    def settled():
        rows = site.run("queue list")["items"]
        return len(rows) == count and all(it["state"] != "due" for it in rows) and rows

    return sorted(it["why"] for it in until(f"{count} recipients wait", settled))


def paused(site):
    return sorted(it["domain"] for it in site.run("queue domains --paused")["items"])


def transactions(site):
    return sum(it.startswith("MAIL") for it in site.mx.commands)


def restart(site):
    site.process.kill()
    site.process.wait()
    site.serve()


def deferrals_for_content_hold_back_no_other_message(site):
    host_at_one_provider(site)
    count = 0
    for phase in ["MAIL", "RCPT", "DATA", "text"]:
        site.mx.rules[:] = [answers(phase, CONTENT)]
        for _ in range(FAILURES):
            count += 1
            site.send("a@one.example", f"offer{count}")
            waiting(site, count)

        site.mx.rules.clear()
        site.send("a@one.example b@two.example", f"after-{phase}")
        until("both have it", lambda phase=phase: len(site.mx.with_text(f"after-{phase}")) == 2)
        assert paused(site) == []


def a_limit_for_one_domain_holds_back_only_that_domain(site):
    host_at_one_provider(site)
    add_tenant(site)
    site.mx.rules.append(answers("MAIL", DOMAIN, lambda session: session.address() == ERIN))
    for number in range(1, FAILURES + 1):
        site.send("a@one.example", f"letter{number}", ERIN, ERIN)
        waiting(site, number)

    restart(site)
    tried = transactions(site)
    held = site.send("a@one.example", "held-first", ERIN, ERIN)
    site.send("b@two.example", "held-second", ERIN, ERIN)
    assert waiting(site, FAILURES + 2).count("throttled") == 2
    assert transactions(site) == tried and paused(site) == []
    site.trail_says(held, "gets no mail from other.example until")

    site.send("a@one.example", "of-alice")
    arrives(site.mx, "of-alice")
    assert waiting(site, FAILURES + 2).count("throttled") == 2

    site.mx.rules.clear()
    site.run(f"queue retry {held}")
    arrives(site.mx, "held-first")
    arrives(site.mx, "held-second")


def forwarded_mail_backs_off_alone(site):
    site.run(f"alias add {at('me')} me@one.example")
    host_at_one_provider(site)
    for phase, reply in [("greeting", ADDRESS), ("MAIL", TWO_HOURS), ("text", ADDRESS), ("text", DOMAIN)]:
        # A new connection must be made, so that there is a greeting.
        restart(site)
        site.mx.rules[:] = [answers(phase, reply)]
        for number in range(1, FAILURES + 1):
            site.deliver("me", f"offer{number}")
            waiting(site, number)

        site.mx.rules.clear()
        site.mx.taken.clear()
        site.deliver("me", "held-back")
        assert "throttled" in waiting(site, FAILURES + 1)
        site.send("a@one.example b@two.example", "of-alice")
        until("both have it", lambda: len(site.mx.with_text("of-alice")) == 2)
        assert paused(site) == [] and not site.mx.with_text("held-back"), (phase, reply)

        site.run("queue retry --domain one.example")
        until("the queue is empty", lambda: not site.run("queue list")["items"])
        arrives(site.mx, "held-back")


def stall_forwards(site):
    """The provider answers the text of a forward only for each release of the returned semaphore. Also returns the stalled sessions."""
    turns, stalled = threading.Semaphore(0), []

    def stall(session, _):
        if session.phase == "text" and session.sender.startswith("SRS"):
            stalled.append(session)
            turns.acquire()

    site.mx.rules[:] = [stall]
    site.stack.callback(turns.release, 1000)
    return turns, stalled


def submitted_mail_passes_forwards_that_a_provider_stalls(site):
    host_at_one_provider(site)
    add_tenant(site)
    # More domains than may wait for a site, and more messages for one of them than a delivery takes.
    domains = [f"d{number}.example" for number in range(140)]
    for name in domains:
        site.records[name, MX] = site.records["one.example", MX]
    site.run(f"alias add {at('me')} me@one.example")
    turns, stalled = stall_forwards(site)
    for number in range(40):
        site.deliver("me", f"offer{number}")
    for first in range(0, len(domains), 20):
        site.run(f"alias add {at(f'team{first}')} " + " ".join(f"me@{it}" for it in domains[first : first + 20]))
        site.deliver(f"team{first}", "news")
    until("a stalled forward", lambda: stalled)

    site.send("a@one.example", "same-queue")
    site.send("a@two.example", "other-queue")
    site.send("a@one.example", "other-tenant", ERIN, ERIN)
    for word in "same-queue", "other-queue", "other-tenant":
        arrives(site.mx, word)
    assert len(site.mx.taken) == 3

    turns.release(1000)
    until("the queue is empty", lambda: not site.run("queue list")["items"])
    assert len(site.mx.with_text("offer")) == 40 and len(site.mx.with_text("news")) == len(domains)


def forwards_give_way_on_the_only_connection(site):
    site.run(f"alias add {at('me')} me@one.example")
    host_at_one_provider(site)
    site.configure("outbound.connections = 1")
    turns, stalled = stall_forwards(site)
    for number in range(40):
        site.deliver("me", f"offer{number}")

    # The first delivery may have only one message. By the third, a long one has the connection.
    turns.release(2)
    until("the third forward", lambda: len(stalled) == 3)
    message = site.send("a@one.example", "of-alice")
    until("its delivery", lambda: message in str(site.run("actor /tenants/default/queues/remote/one.example")))

    # The envelope of the next forward may be pipelined, and Alice's delivery may not have reached the pool yet.
    while not site.mx.with_text("of-alice"):
        assert len(stalled) < 9, "the forwards keep the connection"
        # A command takes longer on a slow machine, as that delivery does.
        site.run("queue list")
        seen = len(stalled)
        turns.release()
        until("the next message", lambda seen=seen: len(stalled) > seen or site.mx.with_text("of-alice"))

    turns.release(1000)
    until("the queue is empty", lambda: not site.run("queue list")["items"])
    assert len(site.mx.with_text("offer")) == 40


def answers_to_mail_of_strangers_count_as_forwarded(site):
    site.run(f"alias add {at('me')} me@one.example")
    host_at_one_provider(site)
    site.mx.rules[:] = [
        answers("text", TWO_HOURS, lambda session: session.sender == ""),
        answers("text", "550 5.7.1 This message is likely unsolicited mail", lambda session: session.sender != ""),
    ]
    site.deliver("me", "offer")
    until("the notice is deferred", lambda: "TSS04" in str(site.run("queue list")))

    site.mx.rules.clear()
    site.send("a@one.example", "of-alice")
    arrives(site.mx, "of-alice")
    assert paused(site) == []


def a_lost_connection_of_forwarded_mail_pauses_nothing(site):
    site.run(f"alias add {at('me')} me@one.example")
    host_at_one_provider(site)
    for number, phase in enumerate(["greeting", "MAIL"], 1):
        site.mx.rules[:] = [answers(phase, HANG_UP)]
        site.deliver("me", f"offer{number}")
        waiting(site, number)

    site.mx.rules.clear()
    site.send("a@one.example", "of-alice")
    arrives(site.mx, "of-alice")


def a_retry_ends_the_pause_for_all_tenants_and_domains(site):
    host_at_one_provider(site)
    add_tenant(site)
    site.run(f"alias add {at('me')} me@three.example")
    for phase, restarts in [("MAIL", False), ("text", True)]:
        site.mx.taken.clear()
        site.mx.rules[:] = [answers(phase, TWO_HOURS)]
        site.send("a@one.example", "refused")
        waiting(site, 1)

        site.mx.rules.clear()
        site.send("b@two.example", "of-alice")
        site.send("c@two.example", "of-erin", ERIN, ERIN)
        site.deliver("me", "forwarded")
        waiting(site, 4)
        assert site.mx.taken == []
        if restarts:
            site.end()
            site.serve()

        site.run("queue retry --domain one.example")
        for word in ["refused", "of-alice", "of-erin", "forwarded"]:
            arrives(site.mx, word)

        restart(site)
        site.send("d@two.example", "afterwards")
        arrives(site.mx, "afterwards")
        until("the queue is empty", lambda: not site.run("queue list")["items"])


def a_refusal_after_a_retry_begins_a_new_pause(site):
    host_at_one_provider(site)
    site.mx.rules.append(answers("text", TWO_HOURS))
    site.send("a@one.example", "refused")
    waiting(site, 1)

    site.run("queue retry --domain one.example")
    until("the second attempt", lambda: transactions(site) == 2)
    waiting(site, 1)
    site.send("b@two.example", "held")
    waiting(site, 2)
    assert transactions(site) == 2 and paused(site) == ["two.example"]


def a_success_wakes_the_domains_that_were_throttled(site):
    host_at_one_provider(site)
    site.mx.rules.append(answers("greeting", ADDRESS))
    site.send("a@one.example", "throttled")
    until("the pause", lambda: paused(site) == ["one.example"])

    site.mx.rules.clear()
    site.send("b@two.example", "taken")
    arrives(site.mx, "throttled")


def the_rest_of_the_recipients_is_sent_at_once(site):
    host_at_one_provider(site)
    recipients = sorted(f"{region}{number}@one.example" for number in range(3) for region in "abc")
    limits = {
        "452 4.5.3 Too many recipients": lambda session: len(session.recipients) >= 2,
        "552 Too many recipients": lambda session: len(session.recipients) >= 4,
        "452 4.5.3 Recipients belong to multiple regions ATTR38": lambda session: any(
            it[0] != session.address()[0] for it in session.recipients
        ),
    }
    for reply, is_full in limits.items():
        site.mx.taken.clear()
        site.mx.rules[:] = [answers("RCPT", reply, is_full)]
        message = site.send(" ".join(recipients), "letter")
        until("the queue is empty", lambda: not site.run("queue list")["items"])
        assert sorted(to for it in site.mx.taken for to in it.recipients) == recipients
        assert "deferred" not in str(site.run(f"trail {message}")), reply

    # A transaction that takes nobody is a failed attempt.
    site.mx.taken.clear()
    site.mx.rules[:] = [answers("RCPT", "452 4.5.3 Too many recipients", lambda session: session.recipients or site.mx.taken)]
    tried = transactions(site)
    site.send(" ".join(recipients), "stuck")
    assert waiting(site, len(recipients) - 1) == ["refused"] * (len(recipients) - 1)
    assert transactions(site) == tried + 2


CHECKS = [
    deferrals_for_content_hold_back_no_other_message,
    a_limit_for_one_domain_holds_back_only_that_domain,
    forwarded_mail_backs_off_alone,
    submitted_mail_passes_forwards_that_a_provider_stalls,
    forwards_give_way_on_the_only_connection,
    answers_to_mail_of_strangers_count_as_forwarded,
    a_lost_connection_of_forwarded_mail_pauses_nothing,
    a_retry_ends_the_pause_for_all_tenants_and_domains,
    a_refusal_after_a_retry_begins_a_new_pause,
    a_success_wakes_the_domains_that_were_throttled,
    the_rest_of_the_recipients_is_sent_at_once,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_server(CHECKS, sys.argv[1]))
