"""The events in revocation.py. Each happens to one person, on the node `back`.

An event is a generator. What comes before its `yield` prepares it, and the rest runs while the link to `front` is down.
"""

import base64
import hmac
import time

from revocation_kinds import NEW_PASSWORD, HelpDesk, LdapPassword, Passkey, PasskeySession
from revocation_peers import OUTSIDE
from revocation_sites import rest
from server import PASSWORD


def password_set(site, person):
    yield
    site.administer("PUT", f"{person.path}/password", {"password": NEW_PASSWORD})


def password_changed(site, person):
    browser = person.other_browser()
    yield
    rest(site.back, "PUT", "/session/password", browser, {"old_password": PASSWORD, "password": NEW_PASSWORD})


def password_reset(site, person):
    elsewhere = f"{person.name}@{OUTSIDE}"
    rest(site.back, "PUT", "/session/recovery", person.other_browser(), {"recovery_address": elsewhere, "password": PASSWORD})
    rest(site.back, "PUT", "/session/recovery-confirmation", body={"link": site.peers.mailed_link(elsewhere, "Confirm your recovery")})
    rest(site.back, "POST", "/session/reset-request", body={"address": person.address})
    form = {"link": site.peers.mailed_link(elsewhere, "Reset your password"), "password": NEW_PASSWORD}
    yield
    if isinstance(person, PasskeySession):
        form["credential"] = person.passkey.assertion(site.back)
    rest(site.back, "PUT", "/session/reset", Passkey.HOST, form)


def app_password_removed(site, person):
    name = person.app_password_name()
    yield
    site.administer("DELETE", f"{person.path}/app-passwords/{name}")


def token_deleted(site, person):
    token = person.token_id()
    yield
    site.administer("DELETE", f"/tokens/{token}")


def passkey_removed(site, person):
    passkey, browser = person.passkey_id(), person.other_browser()
    yield
    rest(site.back, "DELETE", "/session/passkeys", browser, {"id": passkey})


def logout(site, person):
    session = person.session()
    yield
    rest(site.back, "DELETE", "/session", session)


def session_end(site, person):
    session = rest(site.back, "GET", "/session", person.session())["id"]
    yield
    site.administer("DELETE", f"/sessions/{session}")


def expiry(*_):
    """Nobody does anything: the person has a credential with a short life."""
    yield


def factor_turned_on(site, person):
    browser = person.other_browser()
    secret = rest(site.back, "POST", "/session/totp", browser)["secret"]
    yield
    rest(site.back, "PUT", "/session/totp", browser, {"password": PASSWORD, "secret": secret, "code": one_time_code(secret)})


def one_time_code(secret):
    """RFC 6238"""
    digest = hmac.digest(base64.b32decode(secret), int(time.time() // 30).to_bytes(8), "sha1")
    start = digest[-1] & 15
    return f"{(int.from_bytes(digest[start : start + 4]) & 0x7FFFFFFF) % 1_000_000:06}"


def factor_enforced(site, _):
    yield
    site.administer_once("PUT", "/second-factor", {"tenant": "strict", "grace": "0s"})


def account_suspended(site, person):
    yield
    site.administer("POST", f"{person.path}/suspend", {})


def tenant_suspended(site, _):
    yield
    site.administer_once("POST", "/tenants/suspended/suspend", {})


def account_deleted(site, person):
    yield
    site.administer("DELETE", person.path)
    person.is_deleted = True


def account_secured(site, person):
    yield
    site.administer("POST", f"{person.path}/secure", {})


def entry_removed(_, person):
    yield
    person.change_entry("changetype: delete")


def role_lost(site, person):
    if not isinstance(person, HelpDesk):
        site.administer("PUT", f"{person.path}/role", {"role": "help-desk"})
    yield
    site.administer("PUT", f"{person.path}/role", {"role": "owner"})


def colleague_promoted(site, person):
    yield
    for colleague in person.colleagues:
        site.administer("PUT", f"/accounts/{colleague}/role", {"role": "tenant-admin"})


def renamed(site, person):
    """The old address stays as an alias: certificates, access tokens and scheduled mail name it."""
    address = "new-" + person.address
    yield
    if isinstance(person, LdapPassword):
        person.change_entry(f"changetype: modify\nreplace: mail\nmail: {address}\nmail: {person.address}")
    else:
        site.administer("POST", f"{person.path}/rename", {"new_address": address, "keep_alias": True})
    person.address = address


def other_app_passwords(site, person):
    path = f"{person.path}/app-passwords"
    site.administer("POST", path, {"name": "removed"})
    yield
    site.administer("POST", path, {"name": "added"})
    site.administer("DELETE", f"{path}/removed")


def quota_changed(site, person):
    yield
    site.administer("PATCH", person.path, {"size": "1GiB"})


EVENTS = {
    event.__name__: event
    for event in [
        password_set,
        password_changed,
        password_reset,
        app_password_removed,
        token_deleted,
        passkey_removed,
        logout,
        session_end,
        expiry,
        factor_turned_on,
        factor_enforced,
        account_suspended,
        tenant_suspended,
        account_deleted,
        account_secured,
        entry_removed,
        role_lost,
        colleague_promoted,
        renamed,
        other_app_passwords,
        quota_changed,
    ]
}

# These events act on a whole tenant, so they have one of their own. A synchronisation would bring deleted accounts back.
TENANTS = {"factor_enforced": "strict", "tenant_suspended": "suspended", "entry_removed": "synced", "renamed": "synced"}
