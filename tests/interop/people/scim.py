#!/usr/bin/env python3
"""SCIM requests in the forms that Entra ID and Okta document: tests/interop/people/scim.py PROGRAM"""

import pathlib
import sys
import tempfile
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.organisation import Organisation, at
from server import run_checks

SCOPES = "--scope accounts:read --scope accounts:write --scope passwords:write"


class Provider:
    def __init__(self, site, options=SCOPES):
        self.site = site
        self.token = site.run(f"token add provider --expires 1d {options}")["token"]

    def send(self, method, path, body=None, status=200):
        headers = {"authorization": f"Bearer {self.token}", "content-type": "application/scim+json"}
        found, answer, _ = self.site.http(method, f"/scim/v2/{path}", body, headers)
        assert found == status, (method, path, found, answer)
        return answer

    def find(self, collection, wanted):
        return self.send("GET", f"{collection}?filter={urllib.parse.quote(wanted)}")["Resources"]

    def patch(self, path, *operations):
        return self.send("PATCH", path, {"Operations": [dict(zip(["op", "path", "value"], it, strict=False)) for it in operations]})

    def add_user(self, name, **more):
        return self.send("POST", "Users", {"userName": at(name), **more}, 201)["id"]


def a_user_of_entra_is_added_changed_and_disabled(provider):
    site = provider.site
    assert provider.find("Users", 'userName eq "ann@corp.onmicrosoft.com"') == []
    user = {
        "externalId": "ann", "userName": "ann@corp.onmicrosoft.com", "active": True, "roles": [], "password": "secret",
        "emails": [{"primary": True, "type": "work", "value": at("ann")}], "name": {"familyName": "Lee", "givenName": "Ann"},
        "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User": {"department": "Sales"},
    }  # fmt: skip
    path = "Users/" + provider.send("POST", "Users", user, 201)["id"]
    assert provider.send("POST", "Users", user, 409)["scimType"] == "uniqueness"
    assert len(provider.find("Users", 'userName eq "ANN@corp.onmicrosoft.com"')) == 1 and site.logs_in("ann")

    provider.patch(path, ("Replace", 'emails[type eq "work"].value', at("ann.park")), ("Replace", "name.familyName", "Park"))
    assert site.run(f"account show {at('ann.park')}")["name"] == "Ann Park"
    assert provider.patch(path, ("Replace", "active", "False"))["active"] is False and not site.logs_in("ann.park")
    provider.patch(path, ("Replace", "active", "True"))
    assert site.logs_in("ann.park")

    provider.send("DELETE", path, status=204)
    provider.send("GET", path, status=404)
    assert site.run(f"account show {at('ann.park')}")["suspended"]


def a_user_of_okta_is_replaced_and_nothing_is_written_twice(provider):
    user = {"userName": at("otto"), "displayName": "Otto Okta", "active": True, "emails": [{"value": at("otto"), "primary": True}]}
    path = "Users/" + provider.send("POST", "Users", user, 201)["id"]
    user["emails"].append({"value": at("o.o"), "type": "other"})
    provider.send("PUT", path, user)
    assert provider.site.refusal("o.o") == 250

    before = provider.site.run("audit list --limit 1")
    provider.send("PUT", path, user)
    assert provider.site.run("audit list --limit 1") == before
    assert provider.send("PATCH", path, {"Operations": [{"op": "replace", "value": {"active": False}}]})["active"] is False


def a_new_login_name_moves_no_address(provider):
    emails = [{"value": at("stay"), "primary": True}]
    path = "Users/" + provider.add_user("stay", emails=emails)
    provider.patch(path, ("Replace", "userName", at("u1001")))
    provider.send("PUT", path, {"userName": at("u1002"), "emails": emails})
    provider.patch(path, ("Replace", "userName", at("0" * 32 + "stay")), ("Replace", "active", "False"))
    assert provider.send("PUT", path, {"userName": at("1" * 32 + "stay"), "active": False})["emails"][0]["value"] == at("stay")


def a_deactivation_depends_on_nothing_else(provider):
    off = {"op": "Replace", "path": "active", "value": "False"}
    requests = [
        ("PATCH", {"Operations": [{"op": "move"}, off]}, 400),
        ("PATCH", {"Operations": [off, {"op": "Replace", "path": 'emails[type eq "work"].value', "value": at("admin")}]}, 409),
        ("PATCH", {"Operations": [off | {"value": [{"$ref": None, "value": "False"}]}]}, 200),
        ("PUT", {"active": False}, 400),
        ("DELETE", None, 204),
    ]
    for number, (method, body, status) in enumerate(requests):
        path = "Users/" + provider.add_user(f"leaver{number}")
        provider.site.run(f"role set {at(f'leaver{number}')} operator")
        provider.send(method, path, body, status)
        assert provider.site.run(f"account show {at(f'leaver{number}')}")["suspended"], body


def a_deleted_user_comes_back_and_a_namesake_does_not(provider):
    first = provider.add_user("jo", externalId="7f3a" * 8, password="secret")
    provider.send("DELETE", f"Users/{first}", status=204)
    provider.send("POST", "Users", {"userName": at("jo"), "externalId": "9c1e" * 8}, 409)
    assert provider.add_user("jo", externalId="7f3a" * 8) == first and provider.site.logs_in("jo")

    provider.send("DELETE", "Users/" + provider.add_user("nick", externalId="nsmith"), status=204)
    provider.send("POST", "Users", {"userName": at("nick"), "externalId": "nsmith"}, 409)
    provider.site.run(f"directory release {at('nick')}")
    provider.site.run(f"account resume {at('nick')}")
    provider.add_user("nick", externalId="nsmith")


def a_placeholder_is_no_password(provider):
    provider.add_user("starred", password="********")
    path = "Users/" + provider.add_user("olga", externalId="00u" + "a1" * 8 + "Z", password="k3x9q2mz")
    assert not provider.site.logs_in("starred", "********") and not provider.site.logs_in("olga", "k3x9q2mz")
    provider.patch(path, ("replace", "password", "secret"))
    assert provider.site.logs_in("olga")


def a_family_name_is_replaced_whole(provider):
    for number, (old, new) in enumerate([("Miller, Ann", "Smith, Ann"), ("Ann van Berg", "Ann Smith"), ("Mary Ann Lee", "Mary Ann Smith")]):
        path = "Users/" + provider.add_user(f"named{number}", displayName=old)
        assert provider.patch(path, ("Replace", "name.familyName", "Smith"))["displayName"] == new

    path = "Users/" + provider.add_user("maria", displayName="Maria Garcia Lopez")
    assert provider.patch(path, ("Replace", "name.familyName", "Garcia Lopez"))["displayName"] == "Maria Garcia Lopez"


def groups_get_and_lose_members(provider):
    one, two = provider.add_user("one"), provider.add_user("two")
    path = "Groups/" + provider.send("POST", "Groups", {"displayName": at("crew"), "members": [{"value": one}]}, 201)["id"]
    provider.patch(path, ("Add", "members", [{"value": two}]))
    provider.site.deliver("crew", "To both")
    provider.site.gets("two", "To both")

    assert len(provider.patch(path, ("Remove", "members", [{"value": two}]))["members"]) == 1
    assert provider.patch(path, ("remove", f'members[value eq "{one}"]'))["members"] == []
    provider.send("DELETE", path, status=204)

    provider.send("POST", "Groups", {"displayName": "Sales Team", "members": [{"value": one}]}, 201)
    assert len(provider.find("Groups", 'displayName eq "Sales Team"')) == 1
    assert provider.site.run(f"account show {at('one')}")["groups"] == [at("group-sales-team")]
    assert provider.site.refusal("group-sales-team") == 550


def a_client_gets_only_what_is_its_own(provider):
    site, user = provider.site, provider.add_user("mine")
    site.run(f"role set {at('admin')} operator")
    provider.send("POST", "Users", {"userName": at("admin"), "password": "mine now"}, 409)
    provider.send("POST", "Users", {"userName": "someone@elsewhere.example"}, 400)

    site.run("tenant add other --tier professional --features all")
    other = Provider(site, f"--tenant other {SCOPES}")
    other.send("GET", f"Users/{user}", status=404)
    other.send("POST", "Users", {"userName": at("intruder")}, 400)
    assert other.send("GET", "Users")["totalResults"] == 0
    Provider(site, "--scope accounts:read").send("GET", "Users", status=403)
    assert site.http("GET", "/scim/v2/Users")[0] == 401


def the_server_describes_itself_and_pages(provider):
    assert provider.send("GET", "ServiceProviderConfig")["patch"]["supported"]
    assert [it["name"] for it in provider.send("GET", "Schemas")["Resources"]] == ["User", "Group"]
    assert provider.send("GET", "Users?startIndex=2&count=1")["Resources"] == provider.send("GET", "Users")["Resources"][1:2]
    assert provider.send("GET", "Users?filter=title%20pr", status=400)["scimType"] == "invalidFilter"


CHECKS = [
    a_user_of_entra_is_added_changed_and_disabled,
    a_user_of_okta_is_replaced_and_nothing_is_written_twice,
    a_new_login_name_moves_no_address,
    a_deactivation_depends_on_nothing_else,
    a_deleted_user_comes_back_and_a_namesake_does_not,
    a_placeholder_is_no_password,
    a_family_name_is_replaced_whole,
    groups_get_and_lose_members,
    a_client_gets_only_what_is_its_own,
    the_server_describes_itself_and_pages,
]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        organisation = Organisation(sys.argv[1], directory)
        try:
            sys.exit(run_checks(CHECKS, Provider(organisation)))
        finally:
            organisation.end()
