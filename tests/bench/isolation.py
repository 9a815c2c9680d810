"""A network without a way out, and with a name server of its own. The day and the other benchmarks share it."""

import multiprocessing
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "interop"))
from nameserver import A, serve_dns  # noqa: E402

# Stalwart sends no mail to a loopback address, so the next server also has this one. RFC 5737 reserves it.
SINK_ADDRESS = "192.0.2.25"
# mox takes only a name for its smart host.
SINK_RECORDS = {("sink.test", A): socket.inet_aton("127.0.0.1")}


def enter_namespace():
    """Starts this program again, with a network and mounts of its own. Returns only there."""
    if os.environ.get("BENCH_NAMESPACE") != str(os.getpid()):
        os.environ["BENCH_NAMESPACE"] = str(os.getpid())
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.orig_argv[1:]])

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", SINK_ADDRESS, "dev", "lo"], check=True)


def start_name_server(records):
    """`records` has the data for a name and a type. The server has its own process, so that its answers do not wait for the clients."""
    records = records | SINK_RECORDS
    with tempfile.NamedTemporaryFile("w") as resolver:
        resolver.write("nameserver 127.0.0.1\n")
        resolver.flush()
        os.chmod(resolver.name, 0o644)
        subprocess.run(["mount", "--bind", resolver.name, "/etc/resolv.conf"], check=True)

    def serve():
        serve_dns(lambda *question: [records[question]] if question in records else [], ("127.0.0.1", 53))
        threading.Event().wait()

    multiprocessing.get_context("fork").Process(target=serve, daemon=True).start()
