#!/usr/bin/env python3
"""Tests that counts.py accepts a program that does the same work, and refuses one that does more. Usage: counts_test.py PROGRAM"""

import collections
import dataclasses
import os
import sys

from counts import compare, growth, measure, typical

from server import run_checks  # isort: skip (`counts` puts its directory on the path)

PROGRAM = os.path.abspath(sys.argv[1])


def the_same_program_passes(usual):
    again = measure(PROGRAM, "delivery")
    assert compare("again", usual, again) == []
    assert compare("again, reversed", again, usual) == []


def lines_in_the_log_are_noticed_and_named(usual):
    logging = measure(PROGRAM, "delivery", ["log.level=debug"])
    assert compare("with a log", usual, logging) == ["instructions", "allocations"]
    assert any("tracing" in function for function, _ in growth(usual.instructions, logging.instructions))


def one_more_sync_is_noticed(usual):
    # One sync makes the message durable in the queue, and one in the mailbox.
    assert usual.syncs.total() == 2, usual.syncs
    syncing = dataclasses.replace(usual, syncs=usual.syncs + collections.Counter(fsync=1))
    assert compare("with a sync", usual, syncing) == ["syncs"]
    assert compare("with a sync in most operations", usual, typical([usual] * 7 + [syncing] * 8)) == ["syncs"]


CHECKS = [the_same_program_passes, lines_in_the_log_are_noticed_and_named, one_more_sync_is_noticed]
sys.exit(run_checks(CHECKS, measure(PROGRAM, "delivery")))
