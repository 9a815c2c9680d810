"""Says what a long queue costs: deep_queue.py PROGRAM [MESSAGES [DOMAINS [SETTING...]]], by default 1,000,000 and 10,000.

A user sends unsigned messages of 4 KiB while the smart host refuses connections. Prints the rate and the memory (PSS) for each tenth of
them, and again after a kill and a start.
"""
import asyncio
import base64
import json
import pathlib
import random
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "interop"))
from server import PASSWORD, Server  # noqa: E402

PROGRAM = sys.argv[1]
MESSAGES = int(sys.argv[2]) if len(sys.argv) > 2 else 1_000_000
DOMAINS = int(sys.argv[3]) if len(sys.argv) > 3 else 10_000
SESSIONS, PER_SESSION, REST = 20, 100, 30
USER = "user@bench.test"
SETTINGS = ['routes."*".host=127.0.0.1', 'routes."*".port=1', 'routes."*".tls=none', "log.level=warn", *sys.argv[4:]]
LIMITS = ["messages_per_account", "recipients_per_account", "recipients_per_tenant", "sent_per_account", "sent_per_tenant"]
SETTINGS += [f"limits.{name}=0" for name in LIMITS]
WORDS = [base64.b32encode(random.randbytes(5)).decode() for _ in range(200)]
TEXT = f"From: {USER}\r\nSubject: test\r\n\r\n" + "".join(" ".join(random.choices(WORDS, k=8)) + "\r\n" for _ in range(55))


async def send(port, numbers):
    while numbers:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)

        async def ask(text, replies=1):
            writer.write(text.encode())
            while replies:
                line = await reader.readline()
                assert line[:1] in (b"2", b"3"), line
                replies -= line[3:4] == b" "

        await ask("")
        await ask("EHLO bench.test\r\n")
        await ask("AUTH PLAIN " + base64.b64encode(f"\0{USER}\0{PASSWORD}".encode()).decode() + "\r\n")
        for number in [numbers.pop() for _ in range(min(PER_SESSION, len(numbers)))]:
            await ask(f"MAIL FROM:<{USER}>\r\nRCPT TO:<friend@d{number % DOMAINS}.example>\r\nDATA\r\n", 3)
            await ask(TEXT + ".\r\n")
        await ask("QUIT\r\n")
        writer.close()


async def send_all(port, numbers):
    await asyncio.gather(*(send(port, numbers) for _ in range(SESSIONS)))


def report(server, what):
    with open(f"/proc/{server.process.pid}/smaps_rollup") as rollup:
        sizes = {line.split()[0]: int(line.split()[1]) >> 10 for line in rollup if line.startswith("Pss")}
    print(f"{what}\t{sizes['Pss:']} MiB\t{sizes['Pss_Anon:']} MiB without files", flush=True)


def run(server, *words):
    return json.loads(subprocess.check_output([PROGRAM, *words, "--json", "--data", server.data]))


with tempfile.TemporaryDirectory() as directory:
    server = Server(PROGRAM, directory, [USER], *SETTINGS)
    try:
        keys = run(server, "domain", "key", "list", "bench.test")
        run(server, "domain", "key", "retire", "bench.test", *(key["selector"] for key in keys))
        report(server, "empty")
        step = MESSAGES // 10
        for done in range(0, MESSAGES, step):
            began = time.monotonic()
            asyncio.run(send_all(server.ports["submission"], list(range(done, done + step))))
            report(server, f"{done + step} messages, {step / (time.monotonic() - began):.0f}/s")
        time.sleep(REST)
        report(server, f"{REST} s later")
        server.process.kill()
        server.process.wait()
        began = time.monotonic()
        server = Server(PROGRAM, directory, [], *SETTINGS)
        report(server, f"started in {time.monotonic() - began:.1f} s")
        time.sleep(REST)
        report(server, f"{REST} s later")
    finally:
        server.end()
