"""Runs one file of apple/ccs-caldavtester for caldavtester.py, and prints a line of JSON for each request that the suite checks.

Python 2.7 runs this file in the directory of the suite. It changes how the suite works:

- Requests to a scheduling inbox are left out, because invitations travel as mail.
- The suite waits for the inbox to learn that a message has arrived. Instead, each write waits until the mail queue is empty.
- The suite's administrator opens every calendar. Instead, the owner of the calendar logs in.
- The suite finds an attendee's new copy by its time, which has only seconds. The one item whose content has changed is preferred.
- A test goes on after a failed check, so that its later writes and its clean-up still happen.
"""

import json
import os
import re
import sys
import time

import urllib2
from src.caldavtest import caldavtest
from src.manager import manager
from verifiers import calendarDataMatch

WRITES = ("PUT", "DELETE", "MOVE", "COPY")
SKIPPED = (True, "", None, None)
original_request = caldavtest.dorequest
original_find_new = caldavtest.dofindnew
compared_calendars = []
seen_contents = {}


def wait_for_empty_queue():
    request = urllib2.Request(os.environ["QUEUE_URL"], headers={"Authorization": "Bearer " + os.environ["QUEUE_TOKEN"]})
    deadline = time.time() + 180
    while json.load(urllib2.urlopen(request))["items"]:
        assert time.time() < deadline, "the mail queue does not become empty"
        time.sleep(0.02)


def keep_calendars(expected, found):
    """Takes the place of the function with which the suite prints two calendars that differ."""
    compared_calendars[:] = ["\n".join(expected), "\n".join(found)]
    return []


def find_new(test, request, collection, label="", other=False):
    newest = original_find_new(test, request, collection, label, other)
    if other:
        return newest

    contents = {item[0]: test.doget(request, item)[1] for item in test.dofindall(request, collection)}
    changed = [uri for uri in contents if contents[uri] != seen_contents.get(uri)]
    seen_contents.update(contents)
    return changed[0] if len(changed) == 1 else newest


def is_for_inbox(request):
    return request.method != "PROPPATCH" and bool(re.search("/inbox/", request.ruri)) and "default" not in request.getData()


def run_request(test, request, *arguments, **options):
    if request.method == "DELAY":
        return SKIPPED
    if is_for_inbox(request):
        if request.method == "GETNEW":
            # The next request may be for the message that this one would have found.
            test.grabbedlocation = None
        request.ruris = [uri for uri in request.ruris if "/inbox/" not in uri]
        if not request.ruris:
            return SKIPPED

    uri = test.grabbedlocation if request.ruri == "$" else test.manager.server_info.extrasubs(request.ruri)
    if uri is None:
        # The request that should have found this URL was left out, or has failed and was reported.
        return SKIPPED
    owner = re.search("[^/]+@[^/]+", uri)
    if request.user == "admin" and owner:
        request.user = owner.group()

    method = request.method
    del compared_calendars[:]
    passed, problem, response, body = original_request(test, request, *arguments, **options)
    if method == "PUT" and not passed and response.status == 201:
        # The suite expects a refusal, so its later tests would not expect this item.
        test.dodeleteall(request, [(uri, request.user, request.pswd)])
    if method in WRITES:
        wait_for_empty_queue()

    is_part_of_test = "etags" in options
    if not is_part_of_test:
        return passed, problem, response, body
    if (request.verifiers and response) or not passed:
        check = {
            "test": options["label"].split("/CalDAV/")[-1],
            "request": " ".join([method, request.ruri]),
            "sent": request.getData(),
            "status": response and response.status,
            "body": body,
            "problem": "" if passed else problem,
            "calendars": compared_calendars,
        }
        print(json.dumps(check))
    return True, "", response, body


def main():
    caldavtest.dorequest = run_request
    caldavtest.dofindnew = find_new
    calendarDataMatch.unified_diff = keep_calendars

    suite = manager()
    suite.readXML(sys.argv[1], [sys.argv[2]], ssl=False, all=True)
    for test in suite.tests:
        test.run()
    for result in suite.results:
        if result["result"] == manager.RESULT_ERROR:
            sys.exit(result["name"] + ": " + result["details"])


main()
