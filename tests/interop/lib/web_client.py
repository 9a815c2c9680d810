"""The HTTP client of the test scripts, for the REST API and for single requests in other protocols of the web listener."""

import base64
import contextlib
import dataclasses
import http.client
import json

# The header fields of a request from the web app. The server accepts a session cookie only from its own origin.
FROM_THE_APP = {"content-type": "application/json", "sec-fetch-site": "same-origin"}


@dataclasses.dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def json(self):
        """The parsed body, or None if the body is empty."""
        return json.loads(self.body or "null")


def send_request(address, method, path, body, headers, timeout=180, source=None):
    """Sends one request on a new connection, and returns the answer whatever its status.

    `address` is a host and a port, `timeout` is in seconds, and `source` is the IP address from which the client connects.
    """
    source_address = (source, 0) if source else None
    with contextlib.closing(http.client.HTTPConnection(*address, timeout, source_address)) as connection:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        return Answer(response.status, response.headers, response.read())


def send_json(address, method, path, body=None, headers=None, timeout=180):
    """Sends a request as the web app does, with `body` as JSON. A field of `headers` with a lowercase name replaces the app's."""
    text = None if body is None else json.dumps(body)
    return send_request(address, method, path, text, FROM_THE_APP | (headers or {}), timeout)


def basic(user, password):
    """The header field for HTTP Basic authentication."""
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def bearer(token):
    """The header field for authentication with a token."""
    return {"Authorization": f"Bearer {token}"}
