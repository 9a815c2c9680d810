#!/usr/bin/env python3
"""Measures an edge: its memory for idle connections, delivery through it, and commands beside a large transfer on a slow link.

    tests/bench/edge.py target/dist/angarium [--rounds 3] [--megabits 1000 50 20] [--edge PROGRAM] [--only-lines]

It needs root: it runs in a network namespace, whose loopback gets public addresses. Home, the edge and the load share the cores.
"""

import argparse
import asyncio
import concurrent.futures
import contextlib
import imaplib
import multiprocessing
import os
import pathlib
import re
import resource
import socket
import statistics
import subprocess
import sys
import threading
import time

import smtp
from servers import PASSWORD, TLS, USERS, Angarium, milliseconds, percentile, until

# The load generator connects to 127.0.0.1 from 127.0.0.0/8, so the kernel changes both addresses for it.
HOME, EDGE, CLIENT = "192.0.2.10", "203.0.113.10", "198.51.100.7"
LINK_PORT, THROUGH_EDGE = 2481, 25
RULES = """
table ip bench {{
    chain to {{ type nat hook output priority -100; ip daddr 127.0.0.1 tcp dport {THROUGH_EDGE} dnat to {EDGE}:{edge_port}; }}
    chain from {{ type nat hook postrouting priority 100; ip daddr {EDGE} tcp dport {edge_port} snat to {CLIENT}; }}
}}
"""
IDLE_CONNECTIONS = 5000
ROUND_TRIP = 0.030
LARGE = 20_000_000
LARGE_MESSAGE = b"Subject: large\r\n\r\n" + (b"x" * 98 + b"\r\n") * (LARGE // 100)


def run(command, text=""):
    subprocess.run(command.split(), input=text, text=True, check=True)


def slow_line(bytes_per_second, is_ready):
    """Passes the link on with a delay, and at this rate in each direction. Its queue has no limit, like that of a cheap router."""

    async def carry(reader, writer):
        loop, queue, free_at = asyncio.get_running_loop(), asyncio.Queue(), 0

        async def deliver():
            while item := await queue.get():
                arrival, packet = item
                # Even a sleep of no time costs a pass of the event loop, and a fast line has no time for that.
                if arrival > loop.time():
                    await asyncio.sleep(arrival - loop.time())
                writer.write(packet)
            writer.close()

        delivery = asyncio.create_task(deliver())
        with contextlib.suppress(OSError):
            while data := await reader.read(16384):
                free_at = max(free_at, loop.time()) + len(data) / bytes_per_second
                queue.put_nowait((free_at + ROUND_TRIP / 2, data))
        queue.put_nowait(None)
        await delivery

    async def serve(from_home, to_home):
        with contextlib.suppress(OSError), contextlib.closing(to_home):
            from_edge, to_edge = await asyncio.open_connection(EDGE, LINK_PORT)
            await asyncio.gather(carry(from_home, to_edge), carry(from_edge, to_home))

    async def listen():
        server = await asyncio.start_server(serve, HOME, LINK_PORT)
        is_ready.set()
        await server.serve_forever()

    asyncio.run(listen())


@contextlib.contextmanager
def edge_of(home, program, address):
    """Home connects to this address. Yields the process of the edge, and its port for each listener."""
    file = f"--file={home.directory}/edge.json"
    token = home.command("edge", "add", address, "--listener=mx", "--listener=imap")["token"]
    subprocess.run([program, "edge", "join", token, "--no-start", f"--address={EDGE}", file], check=True, capture_output=True)
    until("the first link has ended", lambda: home.command("edge", "list")[0]["state"] == "disconnected")

    with subprocess.Popen([program, "edge", "serve", file], stderr=subprocess.DEVNULL) as edge:
        try:
            ports = {}
            for port in until("the edge is connected", lambda: home.command("edge", "list")[0]["ports"]):
                with socket.create_connection((EDGE, port)) as client:
                    ports["mx" if client.recv(100).startswith(b"220") else "imap"] = port
            yield edge, ports
        finally:
            edge.terminate()
            home.command("edge", "remove", address)
            (home.directory / "edge.json").unlink()


def memory_mib(process):
    return int(re.search(r"Rss: +(\d+)", pathlib.Path(f"/proc/{process.pid}/smaps_rollup").read_text())[1]) / 1024


def idle_connections(edge, port):
    before, clients = memory_mib(edge), []
    for _ in range(IDLE_CONNECTIONS):
        clients.append(socket.create_connection((EDGE, port)))
        clients[-1].recv(1000)
        clients[-1].sendall(b"a CAPABILITY\r\n")
        assert clients[-1].recv(1000).startswith(b"* CAPABILITY")
    print(f"resident memory of the edge: {before:.0f} MiB; with {IDLE_CONNECTIONS} idle connections {memory_mib(edge):.0f} MiB")
    for client in clients:
        client.close()


def delivery(home, edge_port, rounds):
    run("nft -f -", RULES.format(**globals(), edge_port=edge_port))
    ports, rates = {"directly": home.ports["mx"], "through the edge": THROUGH_EDGE}, {}
    for _ in range(rounds):
        for name, port in ports.items():
            home.ports["mx"] = port
            rates.setdefault(name, []).append(next(smtp.delivery(home))[1])

    for name, values in rates.items():
        print(f"deliveries/s {name}: {statistics.median(values):.0f} ({min(values):.0f} to {max(values):.0f})")
    direct, through = map(statistics.median, rates.values())
    print(f"through the edge: {through / direct:.0%}")


def logged_in(port, user):
    client = imaplib.IMAP4(EDGE, port)
    client.starttls(TLS)
    client.login(user, PASSWORD)
    client.select()
    return client


def commands_beside(client, transfer):
    """Runs commands for as long as the transfer of the large message takes, and describes both."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        transferred, times = pool.submit(milliseconds, transfer), []
        while not transferred.done():
            times.append(milliseconds(client.noop))

    commands = f"{statistics.median(times):.0f} ms (p95 {percentile(times, 95):.0f}, slowest {max(times):.0f})"
    return f"{LARGE / transferred.result() / 1000:.1f} MB/s; a command beside it {commands}"


def transfers(port, name):
    mover, other = logged_in(port, USERS[0]), logged_in(port, USERS[1])

    def download():
        assert mover.fetch("*", "BODY.PEEK[]")[1][0][1].endswith(LARGE_MESSAGE)

    def upload():
        # `append` would spend longer on the line ends than a fast line on the message.
        mover.literal = LARGE_MESSAGE
        assert mover.xatom("APPEND", "INBOX")[0] == "OK"

    print(f"{name}: a command alone {statistics.median(milliseconds(other.noop) for _ in range(30)):.0f} ms")
    print(f"  the first download: {commands_beside(other, download)}")
    print(f"  the second download: {commands_beside(other, download)}")
    print(f"  an upload: {commands_beside(other, upload)}")


def line_alone():
    """The MB/s of the large message on the bare line, from the request to the last byte. No download can be faster."""
    with socket.create_server((EDGE, LINK_PORT)) as server, socket.create_connection((HOME, LINK_PORT)) as home, server.accept()[0] as edge:
        started = time.monotonic()
        edge.sendall(b"?")
        home.recv(1)
        threading.Thread(target=home.sendall, args=[LARGE_MESSAGE]).start()
        edge.recv(len(LARGE_MESSAGE), socket.MSG_WAITALL)
        return LARGE / (time.monotonic() - started) / 1e6


def slow_links(home, edge_program, speeds):
    with imaplib.IMAP4_SSL("127.0.0.1", home.ports["imaps"], ssl_context=TLS) as client:
        client.login(USERS[0], PASSWORD)
        client.append("INBOX", None, None, LARGE_MESSAGE)

    for megabits in speeds:
        is_ready = multiprocessing.Event()
        line = multiprocessing.Process(target=slow_line, args=[megabits * 1e6 / 8, is_ready], daemon=True)
        line.start()
        is_ready.wait()
        name = f"30 ms and {megabits} Mbit/s (the bare line has {line_alone():.1f} MB/s)"
        with edge_of(home, edge_program, HOME) as (_, ports):
            transfers(ports["imap"], name)
        line.kill()
        line.join()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--megabits", type=int, nargs="+", default=[1000, 50, 20], help="the speeds of the line")
    parser.add_argument("--edge", type=os.path.abspath, help="another program for the edge, such as the last release")
    parser.add_argument("--only-lines", action="store_true", help="skip the idle connections and the deliveries")
    options = parser.parse_args()
    if "ANGARIUM_TEST_INSIDE" not in os.environ:
        os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv], os.environ | {"ANGARIUM_TEST_INSIDE": "1"})

    run("ip -batch -", "link set lo up\n" + "".join(f"address add {address} dev lo\n" for address in (HOME, EDGE, CLIENT)))
    pathlib.Path("/proc/sys/net/ipv4/conf/all/route_localnet").write_text("1")
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))

    # Both ways get the same checks of senders: none.
    settings = ['limits.allow=["0.0.0.0/0"]', "inbound.trusted=[]", "inbound.authentication=false"]
    with Angarium("home", options.program, settings).running() as home:
        edge_program = options.edge or options.program
        if not options.only_lines:
            with edge_of(home, edge_program, EDGE) as (edge, ports):
                idle_connections(edge, ports["imap"])
                delivery(home, ports["mx"], options.rounds)
        slow_links(home, edge_program, options.megabits)


if __name__ == "__main__":
    main()
