#!/usr/bin/env python3
"""Users log in through a real OpenID provider, npm's oidc-provider: tests/interop/people/single_sign_on.py PROGRAM"""

import json
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.ldap_servers import make_certificates
from lib.organisation import Organisation, at
from server import run_checks


def log_in(site, name, page="mail"):
    """Goes through the forms of the provider. Returns where the browser ends, and its session.

    A browser needs TLS, cookies and redirects, which `urllib` has and `lib/web_client.py` lacks.
    """
    browser = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(), urllib.request.HTTPSHandler(context=site.trust)
    )
    response = browser.open(f"{site.origin}/api/v1/session/oidc?page={page}")
    while not response.url.startswith(site.origin):
        form = response.read().decode()
        fields = {"prompt": re.search(r'name="prompt" value="(\w+)"', form)[1], "login": at(name), "password": "any"}
        response = browser.open(re.search(r'action="([^"]+)"', form)[1], urllib.parse.urlencode(fields).encode())

    asking = urllib.request.Request(f"{site.origin}/api/v1/session?optional=true", headers={"sec-fetch-site": "same-origin"})
    return response.url.removeprefix(site.origin), json.load(browser.open(asking))


def a_user_without_a_password_returns_to_its_page(site):
    site.run(f"account add {at('sso')} --no-password")
    for page, expected in [("mail", "/mail"), ("account", "/account"), ("", "/"), ("//elsewhere.example", "/")]:
        path, session = log_in(site, "sso", page)
        assert (path, session["address"], session["role"]) == (expected, at("sso"), "owner"), (path, session)
    history = str(site.run(f"account history {at('sso')}"))
    assert "single sign-on" in history, history


def others_get_no_session(site):
    site.add("unverified", "locked")
    site.run(f"account suspend {at('locked')}")
    site.run(f"group add {at('group')} --mailbox")
    for name in ["unverified", "locked", "group", "nobody"]:
        assert log_in(site, name) == ("/mail?login=failed", None), name


def main(program):
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        make_certificates(directory)
        command = ["node", pathlib.Path(__file__).with_name("oidc_provider.mjs"), directory]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as provider:
            issuer = next(line for line in provider.stdout if line.startswith("https")).strip()
            settings = [f"issuer={issuer}", "client_id=angarium", f"ca_file={directory}/ca.pem", "account_claim=email"]
            site = Organisation(program, directory, *(f"oidc.{it}" for it in settings))
            site.origin, site.trust = f"http://127.0.0.1:{site.ports['web']}", ssl.create_default_context(cafile=directory / "ca.pem")

            print(f"{site.origin}/api/v1/session/oidc/callback", file=provider.stdin, flush=True)
            next(line for line in provider.stdout if line == "ready\n")
            try:
                return run_checks([a_user_without_a_password_returns_to_its_page, others_get_no_session], site)
            finally:
                site.end()
                provider.terminate()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
