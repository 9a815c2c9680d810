#!/usr/bin/env python3
"""Mail from a connected account leaves through its provider, a real Postfix with Dovecot: tests/interop/outbound/send_through.py PROGRAM"""

import pathlib
import shutil
import smtplib
import ssl
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from lib.organisation import at
from lib.outside import arrives, run_each_on_a_new_server
from lib.providers import NOBODY, PROVIDER_PASSWORD, Provider, make_certificate
from lib.scripted_server import USER, ScriptedServer, answers
from outcomes import report, suppressed
from server import PASSWORD, until

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "differential"))
from postfix import Postfix  # noqa: E402

OLD = "alice@provider.test"
DAVE = "dave@far.example"

DOVECOT = """
auth_mechanisms = plain login
service auth {
  unix_listener postfix-auth {
    mode = 0666
  }
}
"""

POSTFIX = """
smtpd_tls_chain_files = {provider}/key.pem, {provider}/certificate.pem
smtpd_tls_wrappermode = {is_implicit}
smtpd_tls_auth_only = yes
smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_sasl_path = {provider}/run/postfix-auth
smtpd_sasl_authenticated_header = yes
smtpd_relay_restrictions = permit_sasl_authenticated, reject
virtual_mailbox_domains = example.org, far.example
virtual_transport = virtual
virtual_mailbox_base = {{directory}}/mail
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
"""


def start_provider(site):
    provider = Provider(site.directory / "provider", DOVECOT)
    site.stack.callback(provider.end)
    site.configure(*("{} = '{}'".format(*setting.split("=")) for setting in provider.settings))
    return provider


def start_postfix(site, provider, tls):
    directory = site.directory / f"postfix-{tls}"
    (directory / "mail").mkdir(parents=True)
    shutil.chown(directory / "mail", NOBODY, NOBODY)
    settings = POSTFIX.format(provider=provider.directory, is_implicit="yes" if tls == "tls" else "no")
    postfix = Postfix(directory, [DAVE, at("bob")], settings=settings)
    site.stack.callback(postfix.end)
    return postfix


def scripted(certificate_directory):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate_directory / "certificate.pem", certificate_directory / "key.pem")
    return ScriptedServer(tls=tls, mechanisms="PLAIN")


def fetch_add(provider, server):
    provider.add_user(USER, PASSWORD)
    return f"fetch add {at('alice')} {provider.host()} --user {USER} --source {OLD} --send-through {server.host}:{server.port}/starttls"


def connect_scripted(site):
    provider = start_provider(site)
    server = scripted(provider.directory)
    site.run(fetch_add(provider, server))
    return server


def delivered_by(postfix, count):
    inbox = postfix.directory / "mail/inbox/new"
    until("the deliveries of Postfix", lambda: len(list(inbox.glob("*"))) == count, 60)
    return [file.read_text() for file in inbox.glob("*")]


def is_refused(site, name, sender, author):
    with smtplib.SMTP("127.0.0.1", site.ports["submission"], "laptop.example") as client:
        client.starttls()
        client.login(at(name), PASSWORD)
        try:
            client.sendmail(sender, DAVE, f"From: {author}\nSubject: forged\n\nHello\n")
        except smtplib.SMTPResponseException as error:
            return error.smtp_code >= 500
    return False


def postfix_gets_the_mail_for_all_recipients_with_a_login_and_without_our_signature(site):
    provider = start_provider(site)
    provider.add_user(OLD)
    for tls in ("starttls", "tls"):
        postfix = start_postfix(site, provider, tls)
        site.run(f"fetch add {at('alice')} {provider.host()} --user {OLD} --send-through 127.0.0.1:{postfix.port}/{tls}", PROVIDER_PASSWORD)
        assert OLD in [it["email"] for it in Jmap(site.ports["web"], at("alice")).call("Identity/get")["list"]]

        message = site.send(f"{DAVE} bob", "by-smtp", sender=OLD)
        site.run(f"mail send {at('alice')} --from {OLD} --to {DAVE} --subject by-api")
        for text in delivered_by(postfix, 3):
            assert f"Return-Path: <{OLD}>" in text and f"Authenticated sender: {OLD}" in text, text
            assert "DKIM-Signature" not in text and at("alice") not in text, text
        site.trail_says(message, "the provider of a connected account")
        site.run(f"fetch delete {at('alice')} {OLD}")

    assert (site.subjects("bob"), site.mx.taken) == ([], [])
    assert is_refused(site, "alice", OLD, OLD)


def fetched_mail_is_answered_from_the_connected_account(site):
    provider = start_provider(site)
    command = fetch_add(provider, scripted(provider.directory))
    provider.deliver(USER, f"From: {DAVE}\r\nTo: {at('alice')}\r\nSubject: Fetched\r\n\r\nHello\r\n".encode())
    site.run(command)
    jmap = Jmap(site.ports["web"], at("alice"))

    def sender():
        ids = until("the message is fetched", lambda: jmap.call("Email/query", filter={"subject": "Fetched"})["ids"], 60)
        return jmap.call("Email/get", ids=ids, properties=["answerFrom"])["list"][0]["answerFrom"]

    assert sender() == {"email": OLD, "isMask": False}
    site.run(f"fetch set {at('alice')} {OLD} --send-through none")
    assert sender() == {"email": at("alice"), "isMask": False}


def the_address_is_of_no_use_without_its_provider(site):
    server = connect_scripted(site)
    assert is_refused(site, "bob", OLD, OLD)
    assert is_refused(site, "alice", at("alice"), OLD)
    assert is_refused(site, "alice", "", OLD)
    assert is_refused(site, "alice", OLD, "boss@provider.test")

    # The name of the queue is no secret.
    server.rules = [answers("RCPT", "451 4.3.0 later")]
    message = site.send(DAVE, "waits", sender=OLD)
    site.trail_says(message, "later")
    [queue] = site.run("queue domains")["items"]
    site.trail_says(site.send(f"x@{queue['domain']}", "intrudes", "bob", "bob"), "no connected account")

    site.fails(f"queue reroute {message} far.example")
    site.run(f"account secure {at('alice')}")
    server.rules = []
    site.run(f"queue release {message}")
    site.trail_says(message, "no connected account")
    assert (server.taken, site.mx.taken) == ([], [])


def a_refusal_reaches_the_user_here_and_suppresses_nobody(site):
    server = connect_scripted(site)
    site.send("typo@far.example", "refused", sender=OLD)
    until("the bounce", lambda: site.subjects("alice"), 60)

    message = site.send(DAVE, "late", sender=OLD)
    header = arrives(server, "late").text.decode()
    report(site, header, DAVE, server.host)
    assert site.run(f"trail {message}")["state"] == "bounced"
    assert (suppressed(site), site.mx.taken) == ([], [])


def a_failing_provider_delays_only_its_own_mail_and_a_wrong_password_returns_it(site):
    server = connect_scripted(site)
    server.rules = [answers("login", "454 4.7.0 try later")]
    message = site.send(DAVE, "delayed", sender=OLD)
    site.trail_says(message, "try later")
    site.send(DAVE, "direct")
    arrives(site.mx, "direct")

    server.rules = []
    site.run(f"queue retry {message}")
    arrives(server, "delayed")

    server.rules = [answers("login", "535 5.7.8 wrong password")]
    server.commands.clear()
    site.trail_says(site.send(DAVE, "returned", sender=OLD), "wrong password")
    until("the bounce", lambda: site.subjects("alice"), 60)
    assert len([line for line in server.commands if line.startswith("AUTH")]) == 1


def the_password_goes_only_to_an_allowed_address_with_a_valid_certificate(site):
    provider = start_provider(site)
    make_certificate(site.directory)
    for server, word in [
        (ScriptedServer(mechanisms="PLAIN"), "TLS"),
        (scripted(site.directory), "certificate"),
        (ScriptedServer(address=("127.0.0.2", 0)), "private"),
    ]:
        error = site.fails(fetch_add(provider, server))
        assert word in error, error
        assert not [line for line in server.commands if line.startswith("AUTH")]

    server = scripted(provider.directory)
    site.run(fetch_add(provider, server))
    site.configure()
    site.trail_says(site.send(DAVE, "no-longer-allowed", sender=OLD), "private")
    assert not server.taken


CHECKS = [
    postfix_gets_the_mail_for_all_recipients_with_a_login_and_without_our_signature,
    fetched_mail_is_answered_from_the_connected_account,
    the_address_is_of_no_use_without_its_provider,
    a_refusal_reaches_the_user_here_and_suppresses_nobody,
    a_failing_provider_delays_only_its_own_mail_and_a_wrong_password_returns_it,
    the_password_goes_only_to_an_allowed_address_with_a_valid_certificate,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_server(CHECKS, sys.argv[1]))
