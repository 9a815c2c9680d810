"""A command on a terminal, whose questions a test answers."""

import os
import select
import subprocess
import termios

from server import until

PATIENCE_SECONDS = 120


class Terminal:
    def __init__(self, command: str) -> None:
        self.keyboard, device = os.openpty()
        self.process = subprocess.Popen(command.split(), stdin=device, stdout=device, stderr=device)
        os.close(device)
        self.shown, self.unread = "", ""

    def __enter__(self) -> "Terminal":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.keyboard)

    def read(self) -> bool:
        """False when the command has ended."""
        assert select.select([self.keyboard], [], [], PATIENCE_SECONDS)[0], f"nothing follows:\n{self.shown}"
        try:
            text = os.read(self.keyboard, 4096).decode(errors="replace")
        except OSError:
            return False
        self.shown += text
        self.unread += text
        return True

    def read_until(self, text: str) -> str:
        """Returns what was shown before it, since the last call."""
        while text not in self.unread:
            assert self.read(), f"it has ended without {text!r}:\n{self.shown}"
        before, self.unread = self.unread.split(text, 1)
        return before

    def answer(self, question: str, answer: str) -> None:
        self.read_until(question)
        os.write(self.keyboard, f"{answer}\n".encode())

    def answer_hidden(self, question: str, answer: str) -> None:
        """What is typed before the echo is off is discarded."""
        self.read_until(question)
        until("the echo is off", lambda: not termios.tcgetattr(self.keyboard)[3] & termios.ECHO)
        os.write(self.keyboard, f"{answer}\n".encode())

    def finish(self) -> None:
        while self.read():
            pass
        assert self.process.wait() == 0, self.shown
