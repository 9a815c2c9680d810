"""Runs Angarium under Valgrind's tool Callgrind, which counts instructions and calls without hardware counters."""

import collections
import ctypes
import dataclasses
import errno
import functools
import os
import pathlib
import platform
import re
import struct
import subprocess
import time

import syncs
from servers import USERS, Angarium, Server

# The entry points of mimalloc, which Rust code calls, and those of libc, which libraries in C call. None can be inlined into Rust.
ALLOCATES = re.compile(r"(mi_\w*)?(malloc|calloc|zalloc|realloc|memalign|aligned_alloc)\w*")
# The allocator's own instructions are left out: they depend on which thread frees a block, and when.
ALLOCATOR = re.compile(r"_?mi_.*|_int_(malloc|realloc|free)|malloc_consolidate|malloc|calloc|realloc|free")
# The functions through which Rust code allocates. The compiler may inline them, so their calls are only a lower bound.
RUST_ALLOCATES = re.compile(r".*__rust_(alloc|alloc_zeroed|realloc)")
SYNC = re.compile(rf"\bsys_({syncs.CALLS.replace(',', '|')}) ?\(".encode())

# IDLE_THREAD_LIFETIME in src/allocator.rs.
IDLE_THREAD_SECONDS = 0.1


@dataclasses.dataclass
class Work:
    """What a server has done in some time. The counters have the names of functions, or of system calls, as keys."""

    instructions: collections.Counter
    # The calls of each function, which explain a rise of the allocations.
    calls: collections.Counter
    # By the entry point of the allocator.
    allocations: collections.Counter
    syncs: collections.Counter


def function_name(line):
    """The name in a line `fn=NAME`, without the parts that differ between builds. Code in assembly has only an address."""
    name = line.partition("=")[2]
    return "(without a name)" if name.startswith("0x") else name.partition(".llvm.")[0]


def read_profile(path):
    """Reads a file in Callgrind's format, without compressed names: https://valgrind.org/docs/manual/cl-format.html"""
    work = Work(*(collections.Counter() for _ in dataclasses.fields(Work)))
    function = callee = total = None

    lines = iter(path.read_text(errors="replace").splitlines())
    for line in lines:
        if line.startswith("fn="):
            function = function_name(line)
        elif line.startswith("cfn="):
            callee = function_name(line)
        elif line.startswith("calls="):
            calls = int(line.removeprefix("calls=").split()[0])
            work.calls[callee] += calls
            if ALLOCATES.fullmatch(callee) and not ALLOCATOR.fullmatch(function):
                work.allocations[callee] += calls
            # The next line has the instructions of the callee, which are also listed under its own name.
            next(lines)
        elif line[:1].isdigit():
            work.instructions[function] += int(line.split()[1])
        elif line.startswith("totals:"):
            total = int(line.split()[1])

    assert work.instructions.total() == total, f"the instructions in {path} do not add up to {total}"
    of_mimalloc = sum(calls for name, calls in work.allocations.items() if name.startswith("mi_"))
    of_rust = sum(calls for name, calls in work.calls.items() if RUST_ALLOCATES.fullmatch(name))
    # Each thread may be between the two calls when the profile is written, so the numbers need not be equal.
    assert of_mimalloc >= 0.98 * of_rust, f"an entry point of mimalloc is missing among {set(work.allocations)}"

    for function in list(filter(ALLOCATOR.fullmatch, work.instructions)):
        del work.instructions[function], work.calls[function]
    return work


@functools.cache
def hide_auxiliary_vector():
    """Makes prctl(PR_GET_AUXV) fail in this process and its children, as it does before Linux 6.4.

    The crate rustix asks it for the address of the vDSO, which Valgrind 3.19 has unmapped, so the server would crash when it reads its
    CPU time. After a failure, rustix reads /proc/self/auxv, which Valgrind corrects.
    """
    prctl_number = {"x86_64": 157, "aarch64": 167}[platform.machine()]
    get_auxv, set_no_new_privileges, set_seccomp, filter_mode = 0x41555856, 38, 22, 2

    # Each instruction of classic BPF has a code, how many instructions it skips if true and if false, and a constant. See seccomp(2).
    load, compare, answer = 0x20, 0x15, 0x06
    instructions = [
        (load, 0, 0, 0),  # the number of the system call
        (compare, 0, 3, prctl_number),
        (load, 0, 0, 16),  # its first argument
        (compare, 0, 1, get_auxv),
        (answer, 0, 0, 0x0005_0000 | errno.EINVAL),  # SECCOMP_RET_ERRNO
        (answer, 0, 0, 0x7FFF_0000),  # SECCOMP_RET_ALLOW
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))

    prctl, zero = ctypes.CDLL(None).prctl, ctypes.c_ulong(0)
    assert prctl(set_no_new_privileges, ctypes.c_ulong(1), zero, zero, zero) == 0
    assert prctl(set_seccomp, ctypes.c_ulong(filter_mode), program, zero, zero) == 0, "the system does not allow a seccomp filter"


class ServerInValgrind(Server):
    def serve(self):
        hide_auxiliary_vector()
        directory = self.data.parent
        valgrind = ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--separate-recs=1", "--trace-syscalls=yes"]
        valgrind += ["--compress-strings=no", "--compress-pos=no", "--dump-line=yes"]
        valgrind += [f"--callgrind-out-file={directory}/profile", f"--log-file={directory}/valgrind", f"--vgdb-prefix={directory}/vgdb"]

        # With several workers, the instructions that they spend looking for tasks depend on the timing.
        self.serve_command = ["env", "TOKIO_WORKER_THREADS=1", *valgrind, *self.serve_command]
        try:
            super().serve()
        except SystemExit as failure:
            self.process.kill()
            log = (directory / "valgrind").read_text(errors="replace").splitlines()
            messages = [line for line in log if line and not line.startswith(("SYSCALL", " -->"))]
            raise SystemExit("\n".join([str(failure), *messages[-40:]])) from None


class CountedAngarium(Angarium):
    """A server with one account. Nothing is counted, and it runs faster, until `start_counting` is called."""

    def start(self):
        self.server = ServerInValgrind(self.program, self.directory, USERS[:1], *self.SETTINGS, *self.settings)
        self.pid, self.ports = self.server.process.pid, self.server.ports

    def stop(self):
        # The data is thrown away, and an orderly end takes long in Valgrind.
        self.server.process.kill()
        self.server.process.wait()

    def tell_callgrind(self, *command):
        vgdb = ["vgdb", f"--vgdb-prefix={self.directory}/vgdb", f"--pid={self.pid}", "--max-invoke-ms=10", *command]
        subprocess.run(vgdb, check=True, capture_output=True, timeout=120)

    def start_counting(self):
        self.tell_callgrind("instrumentation", "on")

    def work_of(self, action):
        """What the server does from the call of `action` until it is idle again."""
        self.wait_until_asleep()
        self.tell_callgrind("zero")
        with (self.directory / "valgrind").open("rb") as log:
            log.seek(0, os.SEEK_END)
            action()
            self.wait_until_idle()
            system_calls = log.read()
        self.tell_callgrind("dump")

        [profile] = self.directory.glob("profile.*")
        work = read_profile(profile)
        profile.unlink()
        work.syncs.update(name.decode() for name in SYNC.findall(system_calls))
        return work

    def is_asleep(self):
        """Whether no thread runs, waits for a processor or waits for the disk."""
        try:
            threads = [path.read_text() for path in pathlib.Path(f"/proc/{self.pid}/task").glob("*/stat")]
        except (FileNotFoundError, ProcessLookupError):
            # A thread has just ended.
            return False
        return all(thread.rsplit(")", 1)[1].split()[0] == "S" for thread in threads)

    def wait_until_idle(self):
        """Also waits for the end of the pool's threads, so that each operation that needs one has to start it."""
        self.wait_until_asleep()
        time.sleep(1.5 * IDLE_THREAD_SECONDS)
        self.wait_until_asleep()

    def wait_until_asleep(self):
        """Unlike a look at the CPU time, this is not deceived by a machine that is too busy to run the server."""
        deadline = time.monotonic() + 120
        looks = 0
        while looks < 3:
            assert self.server.process.poll() is None, f"the server has ended: {self.server.log_path.read_text()}"
            assert time.monotonic() < deadline, "the server does not come to rest"
            time.sleep(0.005)
            looks = looks + 1 if self.is_asleep() else 0
