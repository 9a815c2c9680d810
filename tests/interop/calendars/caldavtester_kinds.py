"""The ways in which the server deliberately differs from what apple/ccs-caldavtester expects. docs/reference/dav.md has the reasons.

A kind has pairs of patterns: for the test, as `FILE.xml | SUITE | TEST | #REQUEST`, and for a difference as caldavtester.py words it.
Later checks of a test that differ only as a consequence belong to the same kind."""

import re

ANY = ""
ANSWER = r"ATTENDEE;(PARTSTAT|SCHEDULE-STATUS) "
STATUS = r"status \w+: "

KINDS = {
    "delivery status": [
        (ANY, r"\w+;SCHEDULE-STATUS \w+: (1.2 > (1.1|2.0)|2.0 > 1.1)$"),
        (ANY, r"ORGANIZER;SCHEDULE-STATUS \w+: (1.2 > none|none > 1.1)$"),
        ("implicitauto9", "ATTENDEE;SCHEDULE-STATUS resource01: 2.0 > none"),
        (ANY, r"\w+;X-REPLY-DTSTAMP \w+: none >"),
        ("Prevent ORGANIZER forgeries", r"ATTENDEE;SCHEDULE-STATUS \w+: 5.3 > 1.1"),
    ],
    "SEQUENCE and updates": [
        (ANY, "SEQUENCE: "),
        ("implicitscheduleagent.xml . Simple invite", r"ATTENDEE;SCHEDULE-STATUS \w+: 1.2 > none"),
        ("Organizer invites other Attendee to one instance only", "ATTENDEE user03: present > none"),
    ],
    "unanswered invitations": [
        (ANY, "TRANSP: TRANSPARENT > none$"),
        ("implicitfreebusy.xml . Organizer invites Attendee and", STATUS + ".*Period list sizes"),
    ],
    "stored as written": [
        (ANY, r"\w+;(CN|CUTYPE|RSVP) "),
        (ANY, r"ATTENDEE;PARTSTAT \w+: (NEEDS-ACTION > none|none > NEEDS-ACTION)$"),
        ("implicitxdash|implicitpublicproperties|No X- properties", r"(\w+;)?X-"),
        ("implicitallday|implicitauto7", "DTEND: "),
        ("RRULE with DTSTART change|TZID reset", "(EXDATE|DTSTART): "),
        ("Duplicate Attendee", r"ATTENDEE\S* user02: [^,]+ > .*,"),
        ("Proxy as Organizer", "ORGANIZER;SENT-BY"),
        ("implicitbadclients|implicitcompatibility.xml . Attendee (two )?instance override as master", ANY),
        ("Invalid Organizer PUT of orphaned instance|without own ATTENDEE property", STATUS),
        ("Attempt to remove Organizer|Prevent ORGANIZER switching ORGANIZER without them", ANY),
    ],
    "cancelled and declined events": [
        (r"implicitauto[2346]\.|implicitfreebusy|implicitcancels.xml . Recurring", "(STATUS|EXDATE|DTSTART|SUMMARY|entry): "),
        (r"implicitauto(1|6|10|11)\.|implicitfreebusy", STATUS + ".*(Count did not change|items returned|expected 404|not calendar data)"),
        ("Invalid Attendee PUT of missing cancelled instance", "entry: none > present|status 200: .*expected 404"),
        ("implicitattendeedelete", r"(entry|EXDATE): |ATTENDEE;PARTSTAT user02: [A-Z-]+ > DECLINED|status 207: .*1 items returned, but 0"),
    ],
    "rooms": [
        (r"implicitauto[1567]\.", r"ATTENDEE;PARTSTAT resource01: ACCEPTED > DECLINED"),
        ("implicitauto9", r"ATTENDEE;PARTSTAT resource01: DECLINED > ACCEPTED"),
        ("implicitauto10", r"ATTENDEE;PARTSTAT resource08: none > DECLINED"),
        ("implicitautopast.xml . #3", r"ATTENDEE;PARTSTAT resource01: [\w-]+ > ACCEPTED"),
    ],
    "answers in the organizer's copy": [
        ("implicitpartstatchange|Recurring Alarms|Organizer Re-invite with Schedule-Tag|Organizer override remove|RRULE Addition", ANSWER),
        ("Organizer re-invite, after Attendee EXDATE", "ATTENDEE;PARTSTAT user02: NEEDS-ACTION > DECLINED"),
    ],
    "events from elsewhere": [
        ("implicitimip|implicitscheduleagent", r"ORGANIZER;SCHEDULE-(AGENT|STATUS) |ATTENDEE;SCHEDULE-(AGENT|STATUS) user03"),
        ("implicitimip.xml . (Attempt to store local|Store unorganized)|implicitscheduleagent.xml . Organizer CLIENT", STATUS),
        ("implicitscheduleagent.xml . Simple invite .* 7 ", STATUS),
        ("no ATTENDEE at start recurring", "entry: none > present"),
        ("Allowed Organizers|Invalid Attendee PUT using Organizer on server|Prevent ATTENDEE", STATUS),
    ],
    "nothing is sent": [
        ("implicitautopast.xml . #[12]|implicitcancels.xml . Non-recurring add (only )?STATUS:CANCELLED", f"{ANSWER}|{STATUS}"),
        ("implicitdeletecalendar|implicitscheduleagent.xml . Simple invite", "STATUS: CANCELLED > none"),
    ],
    "HTTP and extensions": [
        ("Organizer (Delete|MOVE) with ETag", "status 412|STATUS: CANCELLED > none"),
        ("OPTIONS header|free-busy-set|POSTs ignored|schedulepost.xml|implicitdefaultcalendar", STATUS),
    ],
}


def kind_of(test, difference):
    """The name of the kind, or None for a difference that has not been decided."""
    for kind, patterns in KINDS.items():
        if any(re.search(of_test, test) and re.match(of_difference, difference) for of_test, of_difference in patterns):
            return kind
    return None
