"""Runs Thunderbird without a display, and calls the functions of thunderbird.js in it by its remote protocol, Marionette."""

import json
import os
import pathlib
import socket
import subprocess

from server import until

SCRIPT = pathlib.Path(__file__).with_suffix(".js").read_text()

PREFERENCES = {
    "marionette.port": 0,
    "calendar.timezone.useSystemTimezone": False,
    "calendar.timezone.local": "Europe/Berlin",
    "mail.provider.suppress_dialog_on_startup": True,
    "mail.shell.checkDefaultClient": False,
    "mailnews.start_page.enabled": False,
    "datareporting.policy.dataSubmissionEnabled": False,
    # It is online with loopback alone, and reaches nothing else.
    "network.manage-offline-status": False,
    "offline.autoDetect": False,
    "network.dns.disabled": True,
}


class Thunderbird:
    def __init__(self, profile, stack):
        profile.mkdir()
        lines = [f'user_pref("{name}", {json.dumps(value)});\n' for name, value in PREFERENCES.items()]
        (profile / "user.js").write_text("".join(lines))
        log = stack.enter_context((profile / "log").open("w"))
        environment = {**os.environ, "HOME": str(profile), "MOZ_REMOTE_ALLOW_SYSTEM_ACCESS": "1"}
        command = ["thunderbird", "--headless", "--marionette", "--no-remote", "--profile", profile]
        process = stack.enter_context(subprocess.Popen(command, env=environment, stdout=log, stderr=log))
        stack.callback(process.kill)

        announced = profile / "MarionetteActivePort"
        port = until("Thunderbird", lambda: announced.exists() and announced.read_text())
        self.socket = stack.enter_context(socket.create_connection(("127.0.0.1", int(port)), timeout=180))
        self.input = self.socket.makefile("rb")
        self.receive()
        self.send("WebDriver:NewSession", timeouts={"script": 120_000})
        self.send("Marionette:SetContext", value="chrome")

    def receive(self):
        length = b""
        while (byte := self.input.read(1)).isdigit():
            length += byte
        return json.loads(self.input.read(int(length)))

    def send(self, command, **parameters):
        text = json.dumps([0, 1, command, parameters]).encode()
        self.socket.sendall(b"%d:%s" % (len(text), text))
        _, _, error, result = self.receive()
        assert error is None, error
        return result

    def call(self, name, *arguments):
        return self.send("WebDriver:ExecuteScript", script=f"{SCRIPT}\nreturn actions.{name}(...arguments);", args=arguments)["value"]
