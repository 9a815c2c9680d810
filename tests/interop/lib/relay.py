"""A TCP relay on loopback, as the network between a server under test and its peers."""

import contextlib
import socket
import threading
import time
import weakref


class Relay:
    """Connects its clients to `target`, which may change. Each request is delayed by so many seconds."""

    def __init__(self, target=None, delay=0, host="127.0.0.1"):
        self.target, self.delay = target, delay
        self.is_passable = threading.Event()
        self.is_passable.set()
        # The next request with these bytes is lost, or its reply is. Its connection ends then.
        self.lose_request = self.lose_reply = None
        self.clients = weakref.WeakSet()
        self.lock = threading.Lock()
        self.listener = socket.create_server((host, 0), backlog=1024)
        self.name = f"{host}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    @contextlib.contextmanager
    def down(self):
        """Ends all connections, and refuses new ones meanwhile. What was on its way is lost."""
        with self.lock:
            target, self.target = self.target, None
            for client in self.clients:
                with contextlib.suppress(OSError):
                    client.shutdown(socket.SHUT_RDWR)
        try:
            yield
        finally:
            self.target = target

    def serve(self, client):
        with self.lock:
            target = self.target
            self.clients.add(client)
        if not target:
            return client.close()
        with contextlib.suppress(OSError), client, socket.create_connection(target) as server:
            is_reply_lost = threading.Event()
            replies = threading.Thread(target=self.copy, args=[server, client, lambda _: not is_reply_lost.is_set()], daemon=True)
            replies.start()
            self.copy(client, server, lambda request: self.admit(request, is_reply_lost))
            replies.join()

    def admit(self, request, is_reply_lost):
        if self.lose_request and self.lose_request in request:
            self.lose_request = None
            return False
        if self.lose_reply and self.lose_reply in request:
            self.lose_reply = None
            is_reply_lost.set()
        time.sleep(self.delay)
        return True

    def copy(self, source, sink, admit):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(1 << 20)) and admit(data):
                self.is_passable.wait()
                sink.sendall(data)

        self.is_passable.wait()
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
