"""Evolution's WebDAV library, under the Python of the system. dav_clients.py starts it: evolution.py URL USER PASSWORD"""

import sys

import gi

gi.require_version("EDataServer", "1.2")
from gi.repository import EDataServer as Eds, GLib  # noqa: E402
from webdav import card, event  # noqa: E402

url, user, password = sys.argv[1:]
source = Eds.Source.new(None, None)
source.get_extension(Eds.SOURCE_EXTENSION_WEBDAV_BACKEND).set_uri(GLib.Uri.parse(url, GLib.UriFlags.NONE))
source.get_extension(Eds.SOURCE_EXTENSION_AUTHENTICATION).set_user(user)
credentials = Eds.NamedParameters.new()
credentials.set(Eds.SOURCE_CREDENTIAL_USERNAME, user)
credentials.set(Eds.SOURCE_CREDENTIAL_PASSWORD, password)

# Zero stands for all kinds.
found = Eds.webdav_discover_sources_sync(source, url, 0, credentials, None)
assert found.out_calendar_user_addresses == [user], found
Supports = Eds.WebDAVDiscoverSupports
urls = {it.supports & (Supports.EVENTS | Supports.TASKS | Supports.MEMOS | Supports.CONTACTS): it.href for it in found.out_discovered_sources}

session = Eds.WebDAVSession.new(source)
session.set_credentials(credentials)
objects = [
    (Supports.EVENTS, "text/calendar", event("e")),
    (Supports.TASKS, "text/calendar", event("t", kind="VTODO")),
    (Supports.CONTACTS, "text/vcard", card("c", "Ada")),
]
for kind, media_type, text in objects:
    before = session.getctag_sync(urls[kind], None).out_ctag
    tag = session.put_data_sync(urls[kind] + "eds", "", media_type, None, text, len(text), None).out_etag
    assert session.getctag_sync(urls[kind], None).out_ctag != before
    listed = session.list_sync(urls[kind], "1", Eds.WebDAVListFlags.ALL, None).out_resources
    assert [it.etag for it in listed if it.href.endswith("/eds")] == [tag]
    assert session.get_data_sync(urls[kind] + "eds", None).out_bytes == text
    session.delete_sync(urls[kind] + "eds", None, tag, None)
assert "write" in [it.name for it in session.get_current_user_privilege_set_sync(urls[Supports.EVENTS], None).out_privileges]
