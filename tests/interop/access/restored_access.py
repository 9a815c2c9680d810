#!/usr/bin/env python3
"""A restore keeps ended what was ended since the backup, or says what is back: restored_access.py PROGRAM [CHECK...]"""

import base64
import contextlib
import imaplib
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import eas
from lib.database import Postgres
from lib.database_node import ALICE, Node
from lib.relay import Relay
from lib.web_client import send_json
from login_client import Refused
from revocation_events import one_time_code
from revocation_kinds import NEW_PASSWORD, Passkey, cookie_of
from revocation_sites import request, rest
from server import PASSWORD, run_checks

PROGRAM = os.path.abspath(sys.argv[1])
SETTINGS = ["auth.failure_delay=0s", "auth.free_failures=1000", "limits.auth_failures=1000", 'routes."outside.example".kind=discard']
FILE_SECRET = "s" * 32


def at(name):
    return name if "@" in name else f"{name}@example.org"


def basic(name):
    return {"authorization": "Basic " + base64.b64encode(f"{at(name)}:{PASSWORD}".encode()).decode()}


def is_accepted(action):
    try:
        action()
    except Refused:
        return False
    return True


def contents(directory):
    return {path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes()) for path in directory.rglob("*")}


def kinds(report):
    return {entry["holder"]: set(entry["kinds"]) for entry in report["kept_ended"]}


class Site(Node):
    def __init__(self, url=None, *settings):
        super().__init__(PROGRAM, url, *SETTINGS, *settings)
        self.data, self.old, self.backups = (self.directory / name for name in ("data", "data.old", "backups"))

    def attempt(self, line, text=PASSWORD):
        return subprocess.run(self.command(*shlex.split(line)), input=text + "\n", capture_output=True, text=True, timeout=300)

    def run(self, line, text=PASSWORD, status=0):
        done = self.attempt(line + " --json", text)
        assert done.returncode == status, f"{line}: {done.stdout}{done.stderr}"
        return json.loads(done.stdout)

    def begin(self, *names):
        for name in (ALICE, *names):
            self.run(f"account add {at(name)}")
        return self.start()

    def back_up(self):
        self.run(f"backup {self.backups}")

    def move_aside(self):
        """The first steps of the manual's restore."""
        self.stop()
        shutil.move(self.data, self.old)

    def restore(self, options="", status=0):
        return self.run(f"restore {self.backups} {options}", status=status)

    def logs_in(self, name, password=PASSWORD):
        with imaplib.IMAP4(*self.addresses["imap"], timeout=180) as client:
            try:
                client.login(at(name), password)
            except imaplib.IMAP4.error as error:
                assert "UNAVAILABLE" not in str(error), error
                return False
        return True

    def session(self, name, **more):
        return cookie_of(request(self, "POST", "/api/v1/session", body={"address": at(name), "password": PASSWORD, **more}))

    def token(self, name):
        added = self.run(f"token add script --expires 1d --account {at(name)}")
        return added["id"], {"authorization": "Bearer " + added["token"]}

    def opens(self, name, headers):
        return is_accepted(lambda: rest(self, "GET", f"/accounts/{at(name)}", headers))

    def app_password(self, name, device):
        return self.run(f"account app-password add {at(name)} {device}")["app_password"]

    def status_of(self, method, path, body=None):
        return send_json(self.addresses["web"], method, path, body).status

    def add_second_factor(self, name):
        """Returns its recovery codes."""
        browser = self.session(name)
        secret = rest(self, "POST", "/session/totp", browser)["secret"]
        proof = {"password": PASSWORD, "secret": secret, "code": one_time_code(secret)}
        return rest(self, "PUT", "/session/totp", browser, proof)["recovery_codes"]

    def takes_code(self, name, code):
        return is_accepted(lambda: self.session(name, code=code))

    def publish_file(self, name, file):
        """Returns the path of its link."""
        path = f"/dav/files/{at(name)}/{file}"
        request(self, "PUT", path, basic(name) | {"content-type": "text/plain"}, "text")
        change = f'<propertyupdate xmlns="DAV:"><set><prop><link xmlns="urn:angarium">{FILE_SECRET}</link></prop></set></propertyupdate>'
        request(self, "PROPPATCH", path, basic(name) | {"content-type": "application/xml"}, change)
        return f"/dav/public/files/{at(name)}/{FILE_SECRET}/{file}"

    def publish_calendar(self, name):
        return "/" + self.run(f"collection publish {at(name)} Calendar")["link"].split("/", 3)[3]

    def roles(self):
        return {row["address"]: row["role"] for row in self.run("role list")}


def a_break_in_stays_ended(_):
    with Site().begin("bystander") as site:
        _, token = site.token(ALICE)
        session, phone = site.session(ALICE), site.app_password(ALICE, "phone")
        site.run(f"forwarding set {ALICE} thief@outside.example")
        with site.submission(ALICE) as client:
            client.sendmail(ALICE, "victim@outside.example", f"From: {ALICE}\r\nSubject: Spam\r\n\r\nBuy\r\n", ["HOLDFOR=86400"])
        site.run("forwarding set bystander@example.org home@outside.example")
        _, other_token = site.token("bystander")
        site.back_up()

        site.run(f"account secure {ALICE}")
        site.run(f"account password {ALICE}", NEW_PASSWORD)
        site.move_aside()
        before = contents(site.old)
        report = site.restore()
        assert contents(site.old) == before, "the newer store was written to"

        assert report["compared_with"] == str(site.old) and report["not_checked"] == report["brought_back"] == [], report
        assert kinds(report) == {ALICE: {"password", "app password", "token", "session", "secured", "forwarding", "queued mail"}}, report
        site.start()
        assert not any(site.logs_in(ALICE, password) for password in (PASSWORD, NEW_PASSWORD, phone))
        assert not site.opens(ALICE, token) and not site.opens(ALICE, session)
        assert site.run(f"forwarding show {ALICE}")["to"] is None
        assert "victim@outside.example" in str(site.run("queue list --held"))

        assert site.logs_in("bystander") and site.opens("bystander", other_token)
        assert site.run("forwarding show bystander@example.org")["to"] == "home@outside.example"

        [command] = report["kept_ended"][0]["to_give_back"]
        invitation = site.run(command)["link"].partition("=")[2]
        rest(site, "POST", "/session/invitation", body={"invitation": invitation, "password": NEW_PASSWORD})
        assert site.logs_in(ALICE, NEW_PASSWORD)
        assert site.run("check store")["findings"] == []


def single_credentials_stay_ended_and_their_siblings_work(_):
    with Site().begin("enrolled", "reset", "coded") as site:
        (ended_id, ended_token), (_, kept_token) = site.token(ALICE), site.token(ALICE)
        ended_session, kept_session = site.session(ALICE), site.session(ALICE)
        ended_phone, kept_phone = site.app_password(ALICE, "lost"), site.app_password(ALICE, "kept")
        ended_key, kept_key = Passkey(site, kept_session), Passkey(site, kept_session)
        ended_links = [site.publish_calendar(ALICE), site.publish_file(ALICE, "ended.txt")]
        kept_links = [site.publish_calendar("coded"), site.publish_file(ALICE, "kept.txt")]
        assert all(site.status_of("GET", link) == 200 for link in ended_links)
        invitation = site.run("account invite invited@example.org")["link"].partition("=")[2]
        lost_codes, codes = site.add_second_factor("reset"), site.add_second_factor("coded")
        eas.Phone(site.addresses["web"][1], ALICE, PASSWORD, host="127.0.0.1").provision()
        site.back_up()

        site.run(f"token delete {ended_id}")
        rest(site, "DELETE", "/session", ended_session)
        site.run(f"account app-password remove {ALICE} lost")
        later_phone = site.app_password(ALICE, "later")
        rest(site, "DELETE", "/session/passkeys", kept_session, {"id": ended_key.id})
        site.run(f"collection unpublish {ALICE} Calendar")
        request(site, "DELETE", f"/dav/files/{ALICE}/ended.txt", basic(ALICE))
        site.run(f"device block {ALICE} phone1")
        site.run("account invite invited@example.org")
        later_codes = site.add_second_factor("enrolled")
        site.run("account totp reset reset@example.org")
        assert site.takes_code("coded", codes[0])
        site.move_aside()
        found = kinds(site.restore())

        assert found[ALICE] == {"token", "session", "app password", "passkey", "public link", "device"}, found
        assert found[at("invited")] == {"invitation"} and "recovery code" in found[at("coded")], found
        site.start()
        assert site.logs_in(ALICE)
        assert [site.logs_in(ALICE, phone) for phone in (ended_phone, later_phone, kept_phone)] == [False, False, True]
        assert [site.opens(ALICE, it) for it in (ended_token, ended_session, kept_token, kept_session)] == [False, False, True, True]
        assert [is_accepted(lambda key=key: key.log_in(site)) for key in (ended_key, kept_key)] == [False, True]
        assert [site.status_of("GET", link) for link in ended_links + kept_links] == [404, 404, 200, 200]
        assert "blocked" in str(site.run(f"device list {ALICE}"))
        assert site.status_of("POST", "/api/v1/session/invitation", {"invitation": invitation, "password": NEW_PASSWORD}) >= 400

        assert not site.takes_code("coded", codes[0]) and site.takes_code("coded", codes[1])
        assert not site.takes_code("reset", lost_codes[0]) and not site.takes_code("enrolled", later_codes[0])
        assert not site.logs_in("enrolled")
        site.run("account totp reset enrolled@example.org")
        assert site.logs_in("enrolled")


def ended_accounts_keep_their_mail_and_lost_roles_stay_lost(_):
    ended = ["suspended", "deleted", "erased"]
    with Site().begin("demoted", "promoted", *ended) as site:
        for tenant in "paused", "closed":
            site.run(f"tenant add {tenant}")
            site.run(f"domain add {tenant}.example --tenant {tenant} --no-keys")
            site.run(f"account add user@{tenant}.example")
        for name, role in (ALICE, "operator"), ("demoted", "operator"), ("promoted", "help-desk"):
            site.run(f"role set {at(name)} {role}")
        for name in ended:
            site.send("Kept", to=at(name))
            site.inbox(1, at(name))
        site.back_up()

        site.run("account suspend suspended@example.org")
        site.run("account delete deleted@example.org")
        site.run("account erase erased@example.org")
        site.run("tenant suspend paused")
        site.run("tenant delete closed")
        site.run("role set promoted@example.org operator")
        site.run("role set demoted@example.org help-desk")
        site.run(f"account password {ALICE}", NEW_PASSWORD)
        site.move_aside()
        report = site.restore()

        found = kinds(report)
        assert [found[at(name)] for name in ended] == [{"suspension"}, {"deletion"}, {"erasure", "password"}], found
        assert (found["tenant paused"], found["tenant closed"]) == ({"suspension"}, {"deletion"}), found
        assert "no operator is left" in str(report["warnings"]), report
        site.start()
        assert site.roles() == {ALICE: "operator", at("demoted"): "help-desk", at("promoted"): "help-desk"}
        assert not any(site.logs_in(name) for name in (*ended, "user@paused.example", "user@closed.example"))

        for entry in report["kept_ended"]:
            for command in entry["to_give_back"]:
                site.run(command)
        site.run("account password erased@example.org")
        for name in ended:
            site.inbox(1, at(name))
        assert site.logs_in("user@closed.example") and site.roles()[at("demoted")] == "operator"


def an_account_that_the_backup_has_as_deleted_comes_back_without_what_has_ended(_):
    with Site().begin("returned", "untouched") as site:
        ended_phone, kept_phone = site.app_password("returned", "phone"), site.app_password("returned", "tablet")
        links = site.publish_calendar("returned"), site.publish_file("returned", "plan.txt")
        site.run("role set returned@example.org help-desk")
        site.run("account invite returned@example.org")
        for name in "returned", "untouched":
            site.run(f"account delete {at(name)}")
        site.run("account add returned@example.org", "the-next-holder-has-another")
        site.back_up()

        moved = "moved@example.org"
        site.run(f"account undelete returned@example.org --new-address {moved}")
        request(site, "DELETE", f"/dav/files/{moved}/plan.txt", basic(moved))
        site.run(f"collection unpublish {moved} Calendar")
        site.run(f"account password {moved}", NEW_PASSWORD)
        site.run(f"account app-password remove {moved} phone")
        site.run(f"role set {moved} owner")
        site.run(f"account suspend {moved}")
        site.move_aside()
        report = site.restore()

        expected = {"password", "app password", "invitation", "role", "suspension", "public link"}
        assert kinds(report) == {"deleted account returned@example.org": expected}, report
        assert report["kept_ended"][0]["to_give_back"] == [], "these commands would change the next holder of the address"
        site.start()
        assert site.logs_in("returned", "the-next-holder-has-another")

        site.run("account undelete untouched@example.org")
        site.run(f"account undelete returned@example.org --new-address {moved}")
        assert site.logs_in("untouched") and not site.logs_in(moved, kept_phone)
        site.run(f"account resume {moved}")
        logins = [site.logs_in(moved, password) for password in (PASSWORD, NEW_PASSWORD, ended_phone, kept_phone)]
        assert logins == [False, False, False, True], logins
        assert [site.status_of("GET", link.replace("returned@", "moved@")) for link in links] == [404, 404]
        assert moved not in site.roles()


def without_a_newer_store_the_restore_counts_what_is_back(_):
    with Site().begin("bob") as site:
        site.token(ALICE)
        site.app_password(ALICE, "phone")
        site.add_second_factor("bob")
        site.publish_calendar(ALICE)
        site.run("account invite invited@example.org")
        site.run(f"role set {ALICE} operator")
        site.back_up()
        site.stop()
        shutil.rmtree(site.data)
        report = site.restore()

        assert report["compared_with"] is None and f"there is no {site.old}" in report["not_checked"][0], report
        counts = {row["kind"]: row["count"] for row in report["brought_back"]}
        single = ["app passwords", "tokens", "sessions", "second factors", "password links", "public links", "roles"]
        assert counts == {"accounts": 3, "passwords": 2} | dict.fromkeys(single, 1), counts
        for row in report["brought_back"]:
            words = " ".join(word for word in row["to_end"].split() if word.islower() and word != "owner")
            assert site.attempt(words + " --help").returncode == 0, row

        shutil.rmtree(site.data)
        said = site.attempt(f"restore {site.backups}").stdout
        assert "not checked" in said and "tokens\t1\ttoken delete ID" in said and "account secure" in said, said


def only_a_store_that_continues_the_backup_is_believed(_):
    def is_passed_over(reason):
        error = site.restore(f"--newer {site.old}", status=1)["error"]
        assert "not checked" in error and reason in error and not site.data.exists(), error

        report = site.restore()
        assert reason in report["not_checked"][0] and report["kept_ended"] == [] and report["brought_back"], report
        shutil.rmtree(site.data)
        shutil.rmtree(site.old)

    with Site().begin() as site, Site().begin() as stranger:
        site.stop()
        earlier, sibling, newer = (site.directory / name for name in ("earlier", "sibling", "newer"))
        shutil.copytree(site.data, earlier)

        # This copy gets more changes than the backup has, but never the account bob.
        for number in range(6):
            site.run(f"alias add alias{number}@example.org {ALICE}")
        site.data.rename(sibling)
        shutil.copytree(earlier, site.data)
        site.run("account add bob@example.org")
        site.back_up()
        site.run("account suspend bob@example.org")
        site.data.rename(newer)

        assert "has it open" in site.restore(f"--newer {stranger.data}", status=1)["error"]
        stranger.stop()
        for directory, reason in (stranger.data, "another server"), (earlier, "older than"), (sibling, "does not continue"):
            shutil.copytree(directory, site.old)
            is_passed_over(reason)
        site.old.mkdir()
        is_passed_over("has no store")
        shutil.copytree(newer, site.old, ignore=shutil.ignore_patterns("*.jnl"))
        is_passed_over("damaged")

        assert kinds(site.restore(f"--newer {newer}")) == {at("bob"): {"suspension"}}
        # A second restore by the manual moves the data directory into the one that the first has left.
        shutil.copytree(earlier, site.old)
        shutil.move(site.data, site.old)
        report = site.restore()
        assert report["compared_with"] == str(site.old / "data") and kinds(report) == {at("bob"): {"suspension"}}, report
        assert f"the older store in {site.old} was not read" in str(report["warnings"]), report


def a_restore_says_when_it_cannot_use_the_store_that_was_in_use_last(_):
    with Site().begin() as site:
        site.back_up()
        [first] = site.run(f"backup list {site.backups}")["items"]
        site.run("account add bob@example.org")
        site.back_up()
        site.move_aside()
        site.restore(f"--name {first['name']}")
        site.start()
        site.run(f"account secure {ALICE}")

        # The store that has the secured account never had the state of the second backup.
        site.move_aside()
        report = site.restore()
        assert str(site.old / "data") in report["not_checked"][0] and report["brought_back"], report
        assert "not everything could be checked" in report["result"] and "account secure" in str(report["warnings"]), report


def what_refused_mail_since_the_backup_still_refuses_it(_):
    def takes_mail(address):
        with site.smtp() as client:
            client.ehlo()
            client.mail("a@client.example")
            return client.rcpt(address)[0] == 250

    addresses = ["bob@example.org", "user@closed.example"]
    with Site().begin("bob") as site:
        site.run("tenant add closed")
        site.run("domain add closed.example --tenant closed --no-keys")
        site.run("account add user@closed.example")
        site.run("tenant suspend closed")
        site.run("account suspend bob@example.org")
        site.back_up()
        assert all(map(takes_mail, addresses))

        site.run("tenant delete closed")
        site.run("account resume bob@example.org")
        site.run("account suspend bob@example.org --refuse-mail")
        site.move_aside()
        assert kinds(site.restore()) == {"tenant closed": {"deletion"}, "bob@example.org": {"suspension"}}
        site.start()
        assert not any(map(takes_mail, addresses))


def a_restore_names_the_legal_holds_that_it_lacks(_):
    with Site().begin() as site:
        site.run(f"hold add older --account {ALICE}")
        site.back_up()
        site.run(f"hold add 'case 7' --account {ALICE}")
        site.run("hold add audit")
        site.move_aside()

        commands = [warning.split("`")[1] for warning in site.restore()["warnings"] if "legal hold" in warning]
        assert len(commands) == 2, commands
        for command in commands:
            site.run(command)
        assert {hold["name"] for hold in site.run("hold list")} == {"older", "case 7", "audit"}


def a_restore_names_the_deletions_that_were_undone(_):
    with Site().begin("bob", "gone") as site:
        site.run("tenant add closed")
        site.run("domain add closed.example --tenant closed --no-keys")
        site.run("account add user@closed.example")
        for deletion in "tenant delete closed", "account delete bob@example.org", "account delete gone@example.org":
            site.run(deletion)
        site.back_up()
        site.run("tenant restore closed")
        site.run("account undelete bob@example.org")
        site.move_aside()

        commands = [warning.split("`")[1] for warning in site.restore()["warnings"] if "brought back since" in warning]
        assert len(commands) == 2, commands
        for command in commands:
            site.run(command)
        site.start()
        assert site.logs_in("bob") and site.logs_in("user@closed.example")


def the_restore_of_an_account_that_is_gone_says_that_its_passwords_are_back(_):
    with Site().begin("bob") as site:
        site.back_up()
        assert "account secure" not in str(site.restore("--account bob@example.org"))

        site.run("account secure bob@example.org")
        site.run("account delete bob@example.org --now")
        assert "`account secure bob@example.org`" in str(site.restore("--account bob@example.org")["notes"])
        assert site.logs_in("bob")


def an_encrypted_store_is_compared_with_its_key(_):
    key = pathlib.Path("key").resolve()
    key.write_text("a master key that only tests ever use")
    with Site(None, f"encryption.master_key=file:{key}").begin() as site:
        site.back_up()
        site.run("encryption enable")
        clear_backups, site.backups = site.backups, site.directory / "encrypted"
        site.back_up()
        site.run(f"account suspend {ALICE}")
        site.move_aside()

        for backups in clear_backups, site.backups:
            assert kinds(site.run(f"restore {backups}")) == {ALICE: {"suspension"}}
            assert not site.start().logs_in(ALICE)
            site.stop()
            shutil.rmtree(site.data)

        key.write_text("another master key that only tests ever use")
        report = site.restore()
        assert "encrypted" in report["not_checked"][0] and "passwords" in report["warnings"][0], report


def a_killed_restore_leaves_no_store_with_ended_credentials(_):
    with Site().begin() as site:
        site.back_up()
        site.run(f"account secure {ALICE}")
        site.move_aside()

        # From the moment at which the records of the backup are complete, and nothing has been ended yet.
        staged = site.directory / "data.unfinished/data/format"
        with subprocess.Popen(site.command("restore", site.backups), stdout=subprocess.DEVNULL) as restoring:
            while restoring.poll() is None and not staged.exists() and not site.data.exists():
                time.sleep(0.002)
            restoring.kill()

        if not site.data.exists():
            site.restore()
        assert not site.start().logs_in(ALICE)


def a_newer_database_is_read_and_a_restore_into_one_is_whole_or_absent(postgres):
    newer_url = postgres.create("newer")
    with Site(newer_url).begin("bob") as site:
        site.run("role set bob@example.org operator")
        site.back_up()
        site.run(f"account secure {ALICE}")
        site.run("domain add later.example --no-keys")
        site.run("role set bob@example.org domain-admin --domain later.example")
        site.move_aside()

        def dump():
            return [line for line in subprocess.check_output(["pg_dump", newer_url], text=True).splitlines() if "restrict " not in line]

        # Only the write that lowers the role has the later domain.
        url, relay, before = postgres.create("restored"), Relay(postgres.address), dump()
        site.url, relay.lose_request = f"postgresql://admin@{relay.name}/restored", b"later.example"
        option = "--newer-postgres " + newer_url.replace("admin@", "admin:unlogged@")
        assert "cannot be kept ended" in site.restore(option, status=1)["error"]
        Site(url).refuses("serve", "was interrupted")

        site.url = url
        assert "no store" in site.restore(f"--newer-postgres {postgres.create('empty')}", status=1)["error"]
        report = site.restore(option)
        assert kinds(report) == {ALICE: {"password", "secured"}, at("bob"): {"role"}} and dump() == before, report
        assert not site.start().logs_in(ALICE) and site.roles() == {at("bob"): "domain-admin"}
        assert "unlogged" not in str([report, site.run("audit list")])

        site.stop()
        shutil.rmtree(site.data)
        site.url = None
        assert "its records are in PostgreSQL" in site.restore()["not_checked"][0]


def a_loss_fails_the_restore_and_another_server_is_named(_):
    with Site().begin() as site:
        site.back_up()
        site.stop()
        copy = Site(None, "server.hostname=other.example")
        assert "its host name is example.org" in str(copy.run(f"restore {site.backups}")["warnings"])
        assert "another server" not in str(Site().run(f"restore {site.backups}"))

        [configuration] = site.backups.glob("configuration/*/angarium.toml")
        configuration.write_text("damaged")
        copy = Site()
        done = copy.attempt(f"restore {site.backups}")
        assert done.returncode == 1 and "lost\t" in done.stdout and "incomplete: restore" in done.stdout, done
        assert copy.start().logs_in(ALICE)
        copy.stop()


CHECKS = [
    a_break_in_stays_ended,
    single_credentials_stay_ended_and_their_siblings_work,
    ended_accounts_keep_their_mail_and_lost_roles_stay_lost,
    an_account_that_the_backup_has_as_deleted_comes_back_without_what_has_ended,
    without_a_newer_store_the_restore_counts_what_is_back,
    only_a_store_that_continues_the_backup_is_believed,
    a_restore_says_when_it_cannot_use_the_store_that_was_in_use_last,
    what_refused_mail_since_the_backup_still_refuses_it,
    a_restore_names_the_legal_holds_that_it_lacks,
    a_restore_names_the_deletions_that_were_undone,
    the_restore_of_an_account_that_is_gone_says_that_its_passwords_are_back,
    an_encrypted_store_is_compared_with_its_key,
    a_killed_restore_leaves_no_store_with_ended_credentials,
    a_newer_database_is_read_and_a_restore_into_one_is_whole_or_absent,
    a_loss_fails_the_restore_and_another_server_is_named,
]

if __name__ == "__main__":
    chosen = [globals()[name] for name in sys.argv[2:]] or CHECKS
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False) as server:
        sys.exit(run_checks(chosen, server))
