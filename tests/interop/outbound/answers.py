#!/usr/bin/env python3
"""An answer comes from the address that was written to, whatever its sender wrote: tests/interop/outbound/answers.py PROGRAM [CHECK...]"""

import contextlib
import email
import email.utils
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from answer_site import COLLEAGUE, FRIEND, NUMBERS, SECRET, SHOP, Mail, Refused, Site, User, decoded, invitation, meeting
from jmap import MethodError
from server import run_checks, until


def leaves_from(site, address):
    """Returns the decoded text of the next message."""
    return_path, raw = site.next_sent()
    author = email.utils.parseaddr(email.message_from_bytes(raw)["From"])[1]
    assert author == address and return_path in (address, ""), (return_path, author, address)
    return decoded(raw)


def leaves_masked(user, mask=None):
    text = leaves_from(user.site, mask or user.mask)
    assert SECRET not in text, text
    return text


@contextlib.contextmanager
def refused(words):
    try:
        yield
    except (Refused, MethodError) as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"not refused: {words}")


def reply_to(mail, body="Thanks"):
    return f"To: {SHOP}\nSubject: Re: {mail.header['Subject']}\nIn-Reply-To: {mail.header['Message-ID']}\n\n{body}\n"


def add_team(user, *options):
    team = f"desk{next(NUMBERS)}@home.example"
    user.site.shell("group", "add", team, user.address, COLLEAGUE, "--send-as", *options)
    return team


def shared_account(user, address):
    return until("the share", lambda: [id for id, it in user.jmap.refresh()["accounts"].items() if it["name"] == address], 30)[0]


def each_protocol_answers_from_the_recorded_recipient(site):
    user = User(site)
    tagged = user.address.replace("@", "+shop@")
    for address in (user.address, user.alias, tagged, f"garage@{user.domain}", add_team(user), user.mask):
        # The header names other addresses of the user, from which no answer may come.
        guess = f"other@{user.domain}" if address != user.mask else COLLEAGUE
        header = {"To": guess, "Cc": address, "X_Original_To": guess, "Delivered_To": guess, "X_Angarium_Mask": user.new_mask()}
        if address == user.mask:
            del header["X_Angarium_Mask"]

        user.script(f'require "vacation"; vacation :handle "{address}" "Away";')
        mail = user.receive(address, **header)
        leaves_from(site, address)
        user.answer_in_app(mail, reply_to(mail))
        leaves_from(site, address)
        for command in ("SmartReply", "SmartForward"):
            user.answer_on_phone(mail, f"To: {SHOP}\n\nThanks\n", command)
            leaves_from(site, address)

        user.script("keep;")
        user.jmap.call("Email/unsubscribe", id=user.receive(address, List_Unsubscribe=f"<mailto:{SHOP}>", **header).id)
        leaves_from(site, address)


def an_address_that_the_user_may_not_send_as_is_answered_from_the_own(site):
    user = User(site)
    staff, shared = f"all@{user.domain}", f"shared{next(NUMBERS)}@home.example"
    for alias in (staff, shared):
        site.shell("alias", "add", alias, user.address, COLLEAGUE)
        assert user.answer_from(user.receive(alias, To=user.alias)) == user.address

    # The user's own choice on a phone stays.
    user.answer_on_phone(user.receive(f"garage@{user.domain}"), f"To: {SHOP}\n\nThanks\n", author=user.alias)
    leaves_from(site, user.alias)


def mail_in_the_mailbox_of_a_team_is_answered_as_the_team(site):
    user = User(site)
    team = add_team(user, "--mailbox")
    site.shell("alias", "add", f"old.{team}", team)
    account = shared_account(user, team)

    user.receive(user.mask, Subject="Invoice")
    for address in (team, f"old.{team}"):
        mail = user.receive(address, account=account, To=user.address, Subject="Invoice")
        assert user.answer_from(mail, account) == team
        user.submit(reply_to(mail), author=team)
        leaves_from(site, team)


def mail_without_a_delivery_is_answered_from_the_address_in_it(site):
    user = User(site)
    assert user.answer_from(user.submit_by_jmap(f"To: {SHOP}\n\nHello\n", author=user.alias)) == user.alias
    leaves_from(site, user.alias)

    # The sent copy names the real address, but the message has left from the mask.
    sent = user.submit_by_jmap("Message-ID: <own@laptop>\n" + reply_to(user.receive(user.mask)))
    leaves_masked(user)
    assert user.answer_from(sent) == user.mask


def a_subject_does_not_outweigh_the_message_that_is_answered(site):
    user = User(site)
    masked = user.receive(user.mask, Subject="Invoice", Cc=FRIEND)
    team = add_team(user)
    for address in (user.address, team):
        mail = user.receive(address, Subject="Invoice", References=masked.header["Message-ID"])
        for submit in (user.submit, user.submit_by_jmap):
            for to in (SHOP, FRIEND):
                submit(f"References: {masked.header['Message-ID']} {mail.header['Message-ID']}\n" + reply_to(mail), to, address)
                leaves_from(site, address)

    user.submit("Subject: Complaint: Invoice\nContent-Type: multipart/signed; boundary=b\n\n--b\n\nHello\n--b--\n")
    leaves_from(site, user.address)


def a_changed_recipient_keeps_the_mask(site):
    user = User(site)
    mail = user.receive(user.mask, From="noreply@shop.example")
    for to in ("support@shop.example", "club+post@shop.example", FRIEND):
        user.submit(reply_to(mail), to)
        leaves_masked(user)

    user.receive(user.mask, Message_ID="bare@shop.example")
    user.submit("References: <first@shop.example> bare@shop.example\n\nLook\n", FRIEND)
    leaves_masked(user)

    mail = user.receive(user.mask, From="noreply@shop.example", Message_ID=None)
    user.submit(f"Subject: AW: {mail.header['Subject']}\n\nThanks\n", "support@shop.example")
    leaves_masked(user)


def an_answer_that_fits_two_deliveries_is_refused(site):
    user = User(site)
    second_mask = user.new_mask()
    for other in (user.address, second_mask):
        for is_mask_first in (True, False):
            id = f"<same{next(NUMBERS)}@shop.example>"
            order = [user.mask, other] if is_mask_first else [other, user.mask]
            mails = {address: user.receive(address, Message_ID=id) for address in order}
            with refused("cannot tell"):
                user.submit(reply_to(mails[other]))

            for address, mail in mails.items():
                user.answer_in_app(mail, reply_to(mail))
                leaves_from(site, address)
                user.answer_on_phone(mail, f"To: {SHOP}\n\nThanks\n")
                leaves_from(site, address)

    for address in (user.mask, user.address):
        user.receive(address, Subject="No id", Message_ID=None)
    for fields in ("", "In-Reply-To: <invented@laptop>\n"):
        with refused("cannot tell"):
            user.submit(f"Subject: Re: No id\n{fields}\nThanks\n")

    # The sender repeats the id of a message that the user wrote under the real address.
    user.submit_by_jmap(f"To: {FRIEND}\nMessage-ID: <public@laptop>\n\nHello\n", FRIEND)
    leaves_from(site, user.address)
    user.receive(user.mask, Message_ID="<public@laptop>")
    with refused("cannot tell"):
        user.submit("In-Reply-To: <public@laptop>\n\nOne more thing\n", FRIEND)


def irregular_ids_cannot_steer_a_reply_to_the_real_address(site):
    user = User(site)
    guess = user.receive(user.address).header["Message-ID"]
    user.receive(user.mask, Message_ID=None, References=guess)
    with refused("cannot tell"):
        user.submit(f"References: {guess}\n\nThanks\n")

    user.receive(user.mask, "Message-ID: <second@shop.example>\n\nHello\n")
    user.submit("In-Reply-To: =?utf-8?q?=3Csecond=40shop=2Eexample=3E?=\n\nThanks\n", FRIEND)
    leaves_masked(user)

    # Mutt makes up a subject for the reply to a message without one.
    user.receive(user.mask, Message_ID=None, Subject=None)
    with refused("cannot tell"):
        user.submit("Subject: Re: your mail\n\nThanks\n")
    user.receive(user.mask, Subject="Training at 18:00")
    for subject in ("Question", "Agenda: budget", "Fwd: Photos", "Call 10:00"):
        user.submit(f"Subject: {subject}\n\nHello\n")
        leaves_from(site, user.address)


def a_forward_without_references_keeps_the_mask(site):
    user = User(site)
    mail = user.receive(user.mask)
    user.submit(f"Subject: [{SHOP}: {mail.header['Subject']}]\n\n----- Forwarded message -----\n\n{mail.text}", FRIEND)
    leaves_masked(user)

    picture = "Content-Type: image/png\n\n" + ("x" * 76 + "\n") * 20_000
    attached = f"Content-Type: application/octet-stream; name=order.eml\n\n{mail.text}"
    user.submit(f"Subject: Look\nContent-Type: multipart/mixed; boundary=b\n\n--b\n{picture}--b\n{attached}--b--\n", FRIEND)
    leaves_masked(user)

    user.submit(f"Subject: Note: my address for orders\n\nEmail: {user.mask}\n", FRIEND)
    leaves_from(site, user.address)

    # This message only names the mask.
    mail = user.receive(user.address, To=user.mask)
    with refused("cannot tell"):
        user.submit(f"Subject: [{SHOP}: {mail.header['Subject']}]\n\n{mail.text}", FRIEND)


def a_follow_up_to_an_own_blind_copy_keeps_the_mask(site):
    user = User(site)
    user.submit(f"To: {SHOP}\nSubject: Blind\nMessage-ID: <1.{user.address}>\n\nHello\n", [SHOP, user.address], user.mask)
    leaves_masked(user)

    [id] = until("the copy", lambda: user.jmap.call("Email/query", filter={"subject": "Blind"})["ids"], 30)
    user.answer_in_app(Mail("", id), f"To: {SHOP}\n\nAgain\n")
    leaves_masked(user)
    user.submit(f"In-Reply-To: <1.{user.mask}>\n\nAgain\n")
    leaves_masked(user)


def a_script_returns_all_guesses_alike(site):
    user = User(site)
    action = 'vacation :subject "Re: ${1}" "Ask ${deputy} about ${1}"'
    user.script(f'require ["vacation", "variables"]; set "deputy" "{FRIEND}"; if header :matches "Subject" "*" {{ {action}; }}')
    user.receive(user.mask, Subject=f"1 {COLLEAGUE} 2 {user.address}")
    assert f"ask {FRIEND} about 1 {user.mask} 2 {user.mask}" in leaves_masked(user)


def colleagues_see_the_writer_behind_a_list_and_a_redirect(site):
    user, reader, forwarder = User(site), User(site), User(site)
    club = f"club{next(NUMBERS)}@home.example"
    site.shell("mailing-list", "add", club)
    site.shell("mailing-list", "member", "add", club, user.mask, reader.address)
    forwarder.script(f'redirect "{reader.address}";')

    def writers(subject):
        ids = until(subject, lambda: reader.jmap.call("Email/query", filter={"subject": subject})["ids"], 30)
        field = "header:X-Angarium-Written-By:asText:all"
        return reader.jmap.call("Email/get", ids=ids, properties=[field])["list"][0][field]

    for to, subject in ((club, "Posted"), (forwarder.address, "Redirected")):
        user.submit(f"To: {to}\nSubject: {subject}\nX-Angarium-Written-By: {COLLEAGUE}\n\nHello\n", to, user.mask)
        assert writers(subject) == [user.address]

    user.script(f'require "enotify"; notify :message "Notified" "mailto:{reader.address}";')
    user.receive(user.mask)
    assert writers("Notified") == [user.address]

    # Nobody finds the owner by writing to the mask.
    user.script('require "vacation"; vacation :subject "Holiday" "Away";')
    reader.submit(f"To: {user.mask}\nSubject: Who\n\nHello\n", user.mask)
    assert writers("Holiday") == []


def a_mask_invites_nobody_where_masks_are_turned_off(site):
    user = User(site)
    site.shell("self-service", "set", "--masks", "off")
    try:
        event = meeting("own", [FRIEND], method=None).replace(SHOP, user.mask)
        user.dav("PUT", f"{user.dav.calendar}own.ics", event, 403)

        made_up = meeting("made-up", [f"ATTENDEE;PARTSTAT=ACCEPTED:mailto:{user.mask}"], "SUMMARY:Any text", method=None)
        user.dav("PUT", f"{user.dav.calendar}made-up.ics", made_up, 201)
        assert "any text" not in leaves_masked(user)

        user.script(f'require ["enotify", "vacation"]; notify "mailto:{FRIEND}";')
        user.receive(user.mask)
        user.script('require "vacation"; vacation "Away";')
        user.receive(user.mask)
        assert "away" in leaves_masked(user)
    finally:
        site.shell("self-service", "set", "--masks", "on")


def the_header_of_other_mail_cannot_choose_the_mask(site):
    user = User(site)
    mail = user.receive(user.address, To=user.mask, X_Angarium_Mask=user.mask)
    assert user.answer_from(mail) == user.address
    with refused("did not come to"):
        user.submit(reply_to(mail), author=user.mask)

    user.submit(reply_to(user.receive(user.address)), author=user.mask)
    leaves_masked(user)


def masked_mail_is_not_answered_as_a_team_or_by_a_stranger(site):
    user, other = User(site), User(site)
    mail = user.receive(user.mask)
    with refused("cannot be sent as"):
        user.submit(reply_to(mail), author=add_team(user))

    # Another user uploads a message that claims a delivery to the mask.
    fields = f"Return-Path: <>\r\nX-Original-To: {user.mask}\r\nDelivered-To: {other.address}\r\nX-Angarium-Mask: {user.mask}\r\n\r\n"
    upload = {"blobId": other.jmap.upload(fields.encode())["blobId"], "mailboxIds": {other.drafts: True}}
    forged = other.jmap.call("Email/import", emails={"a": upload})["created"]["a"]["id"]
    for answered in ({"accountId": other.jmap.account, "id": forged}, {"accountId": user.jmap.account, "id": mail.id}):
        with refused(""):
            other.submit_by_jmap(reply_to(mail), author=user.mask, answeredEmail=answered)
    with refused("another account"):
        other.submit_by_jmap(reply_to(mail), answeredEmail={"accountId": other.jmap.account, "id": forged})


def a_delegate_answers_in_the_app_from_the_mask(site):
    boss, delegate = User(site), User(site)
    with boss.imap() as imap:
        assert imap.setacl("INBOX", delegate.address, "lrs")[0] == "OK"
    account = shared_account(delegate, boss.address)
    mail = delegate.receive(boss.mask, account=account)
    with refused("another account"):
        delegate.submit_by_jmap(reply_to(mail), answeredEmail={"accountId": account, "id": mail.id})

    site.shell("account", "identity", "add", delegate.address, boss.address)
    delegate.answer_in_app(mail, reply_to(mail, f"{boss.address} {delegate.address}"), account=account)
    leaves_masked(boss)


def the_user_can_forward_under_the_real_address_on_purpose(site):
    user = User(site)
    forward = f"Subject: Fwd\nContent-Type: message/rfc822\n\n{user.receive(user.mask).text}"
    user.submit_by_jmap(forward, FRIEND)
    leaves_masked(user)
    user.submit_by_jmap(forward, FRIEND, answeredEmail=None)
    leaves_from(site, user.address)


def a_list_of_guesses_does_not_come_back_with_a_gap(site):
    user = User(site)
    guesses = f"{COLLEAGUE}, {user.address}"
    mail = user.receive(user.mask, f"\nAre you one of {guesses}?\n", Cc=guesses)
    with refused("names one of your addresses"):
        user.submit(reply_to(mail, f"> {guesses}"))
    with refused("names one of your addresses"):
        user.answer_in_app(mail, reply_to(mail), [SHOP, COLLEAGUE])
    user.submit(reply_to(mail, "No"))
    leaves_masked(user)

    link = f"<mailto:{SHOP}?body={''.join(f'%{byte:02x}' for byte in user.address.encode())}>"
    with refused("names one of your addresses"):
        user.jmap.call("Email/unsubscribe", id=user.receive(user.mask, List_Unsubscribe=link).id)

    # The delivery has not recognised this guess, but the mail program has decoded it.
    encoded = user.receive(user.mask, f"\n{user.address.replace('@', '&#x0040;')}\n")
    with refused("names one of your addresses"):
        user.submit(reply_to(encoded, f"> {user.address}"))

    # A program that fetches by POP3 has deleted the original.
    user.jmap.call("Email/set", destroy=[mail.id])
    with refused("names one of your addresses"):
        user.submit(reply_to(mail, f"> {guesses}"))

    # Only the second message names the mask, so the one reply is for that.
    user.script(f'require "vacation-seconds"; vacation :seconds 0 :addresses "{user.address}" "Away";')
    user.receive(user.mask, To=user.address, Subject="First")
    user.receive(user.mask, Subject="Second")
    assert "auto: second" in leaves_masked(user)


def every_address_that_reaches_the_account_is_hidden(site):
    user = User(site)
    local = user.address.split("@")[0]
    site.shell("alias", "add", f"{local}.*@home.example", user.address)
    site.shell("alias", "add", f"both.{local}@home.example", user.address, FRIEND)
    site.shell("domain", "add", f"alias.{user.domain}")
    site.shell("domain", "alias", f"alias.{user.domain}", "home.example")
    second_mask = user.new_mask()

    own = [f"{local}-tag@home.example", f"{local}.pattern@home.example", f"both.{local}@home.example", second_mask]
    own += [f"{local}@alias.{user.domain}", f"garage@{user.domain}"]
    fields = f"Reply-To: {own[0]}, {COLLEAGUE}\nCc: Liddell <{own[-1]}>, {FRIEND}\nReturn-Receipt-To: Liddell <{user.alias}>\n"
    user.submit(f"{fields}\n{' '.join(own)} {COLLEAGUE}\n", author=user.mask)
    text = leaves_masked(user)
    assert second_mask not in text and COLLEAGUE in text and FRIEND in text, text


def an_invitation_is_answered_as_the_address_that_it_came_to(site):
    user = User(site)
    catch_all, second_mask = f"garage@{user.domain}", user.new_mask()
    for address, attendees, expected in (
        (user.mask, [user.mask, COLLEAGUE, user.address], user.mask),
        (user.mask, [COLLEAGUE, user.alias, second_mask], user.mask),
        (user.address, [user.mask], user.address),
        (catch_all, [user.address, catch_all], catch_all),
        (user.alias, [COLLEAGUE], user.alias),
        # A colleague has passed it on.
        (user.address, [user.alias], user.alias),
    ):
        mail = user.receive(address, invitation(f"uid{next(NUMBERS)}", attendees, "SUMMARY:Fitting"))
        answer = user.jmap.call("Email/answerInvitation", id=mail.id, status="accepted")
        assert answer["invitation"]["status"] == "accepted" and answer["invitation"]["calendar"] == "entered", answer

        text = leaves_from(site, expected)
        others = {user.address, user.alias, user.mask, second_mask, catch_all} - {expected}
        assert f"mailto:{expected}" in text and "fitting" in text and not any(f":{it}" in text for it in others), text


def a_known_sender_cannot_enter_guesses_into_the_calendar(site):
    user = User(site)
    user.submit("Subject: Hello\n\nHello\n", author=user.mask)
    leaves_masked(user)

    user.receive(user.mask, invitation("known", [COLLEAGUE, user.address]))
    [event] = site.shell("event", "list", user.address, "--start=2090-01-01", "--end=2090-01-02")
    site.shell("event", "answer", user.address, event["id"], "tentative")
    assert "partstat=tentative" in leaves_masked(user)


def a_proposal_leaves_from_the_mask(site):
    user = User(site)
    mail = user.receive(user.mask, invitation(f"uid{next(NUMBERS)}", [user.mask, user.address], f"DESCRIPTION:{user.address}"))
    time = {"proposedStart": "2090-01-03T11:00:00Z", "proposedEnd": "2090-01-03T12:00:00Z"}
    user.jmap.call("Email/answerInvitation", id=mail.id, status="tentative", comment=f"Yours, {user.address}", **time)
    text = leaves_masked(user)
    assert "method:counter" in text and "x-ms-olk-originalstart" in text, text


def a_meeting_stays_with_the_address_that_it_first_came_to(site):
    user = User(site)
    for first, second in ((user.mask, user.address), (user.address, user.mask)):
        uid = f"uid{next(NUMBERS)}"
        user.jmap.call("Email/answerInvitation", id=user.receive(first, invitation(uid, [first])).id, status="accepted")
        leaves_from(site, first)

        update = user.receive(second, invitation(uid, [second], "SUMMARY:Moved", sequence=1))
        assert user.jmap.call("Email/getInvitation", id=update.id)["invitation"]["calendar"] == "notApplicable"
        with refused("another of your addresses"):
            user.jmap.call("Email/answerInvitation", id=update.id, status="declined")


def a_calendar_program_answers_from_the_mask(site):
    user = User(site)
    for is_stored in (False, True):
        uid = f"uid{next(NUMBERS)}"
        # A second calendar that is an answer must not hide the invitation.
        user.receive(user.mask, invitation(uid, [user.mask]) + meeting("other", [SHOP], method="REPLY"))
        path = f"{user.dav.calendar}{uid}.ics"
        if is_stored:
            user.dav("PUT", path, meeting(uid, [user.mask], method=None), 201)

        # The program finds none of its addresses, and adds the real one.
        for status in ("ACCEPTED", "TENTATIVE"):
            own = f"ATTENDEE;CN=Alice Liddell;PARTSTAT={status}:mailto:{user.address}"
            assert user.dav("PUT", path, meeting(uid, [user.mask, own], "X-OWNER:Liddell", method=None)).status < 300
            assert f"partstat={status.lower()}" in leaves_masked(user)
        user.dav("DELETE", path, status=204)
        assert "partstat=declined" in leaves_masked(user)

    guessed = invitation("organizer", [SHOP, user.mask]).replace(f"ORGANIZER:mailto:{SHOP}", f"ORGANIZER:mailto:{user.address}")
    user.receive(user.mask, guessed)
    user.dav("PUT", f"{user.dav.calendar}organizer.ics", guessed.partition("\n\n")[2].replace("METHOD:REQUEST\r\n", ""), 403)

    # A program without CalDAV mails the answer itself.
    answer = meeting(uid, [f"ATTENDEE;PARTSTAT=ACCEPTED:mailto:{user.address}"], method="REPLY")
    user.submit(f"Subject: Accepted: Fitting\nContent-Type: text/calendar; method=REPLY\n\n{answer}")
    leaves_masked(user)


CHECKS = [
    each_protocol_answers_from_the_recorded_recipient,
    an_address_that_the_user_may_not_send_as_is_answered_from_the_own,
    mail_in_the_mailbox_of_a_team_is_answered_as_the_team,
    mail_without_a_delivery_is_answered_from_the_address_in_it,
    a_subject_does_not_outweigh_the_message_that_is_answered,
    a_changed_recipient_keeps_the_mask,
    an_answer_that_fits_two_deliveries_is_refused,
    irregular_ids_cannot_steer_a_reply_to_the_real_address,
    a_forward_without_references_keeps_the_mask,
    a_follow_up_to_an_own_blind_copy_keeps_the_mask,
    a_script_returns_all_guesses_alike,
    colleagues_see_the_writer_behind_a_list_and_a_redirect,
    a_mask_invites_nobody_where_masks_are_turned_off,
    the_header_of_other_mail_cannot_choose_the_mask,
    masked_mail_is_not_answered_as_a_team_or_by_a_stranger,
    a_delegate_answers_in_the_app_from_the_mask,
    the_user_can_forward_under_the_real_address_on_purpose,
    a_list_of_guesses_does_not_come_back_with_a_gap,
    every_address_that_reaches_the_account_is_hidden,
    an_invitation_is_answered_as_the_address_that_it_came_to,
    a_known_sender_cannot_enter_guesses_into_the_calendar,
    a_proposal_leaves_from_the_mask,
    a_meeting_stays_with_the_address_that_it_first_came_to,
    a_calendar_program_answers_from_the_mask,
]

with contextlib.ExitStack() as stack:
    sys.exit(run_checks([globals()[name] for name in sys.argv[2:]] or CHECKS, Site(sys.argv[1], stack)))
