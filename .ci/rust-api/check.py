#!/usr/bin/env python3
"""Checks that the working tree keeps the Rust items of a release, and marks new items as internal. See compat/README.md."""

import argparse
import fcntl
import gc
import hashlib
import json
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

from api import Api, compare, unlisted_additions
from merge import merge
from rustdoc import describe

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
KNOWN_BREAKS = HERE / "known-breaks.toml"
PROMISED = HERE / "promised.txt"


def git(*arguments: str) -> bytes:
    return subprocess.check_output(["git", *arguments], cwd=REPOSITORY)


def write_description(tree: Path, cache: Path, file: Path) -> None:
    partial = cache / "partial.json"
    partial.write_text(json.dumps(merge(describe(tree, cache))))
    partial.replace(file)


def release_file(commit: str, cache: Path) -> Path:
    """Its name changes with the compiler, and with the code that writes it."""
    recipe = subprocess.check_output(["rustdoc", "--version"], cwd=cache)
    recipe += (HERE / "rustdoc.py").read_bytes() + (HERE / "merge.py").read_bytes()
    return cache / f"{commit}-{hashlib.sha256(recipe).hexdigest()[:12]}.json"


def words_by_crate() -> dict[str, set[str]]:
    """The words in the sources of each library. Those of programs, tests and examples are under the empty name."""
    words: dict[str, set[str]] = {}
    for name in git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.rs").decode().split("\0"):
        file = REPOSITORY / name
        if not file.is_file():
            continue

        package = next(directory for directory in file.parents if (directory / "Cargo.toml").exists())
        crate = ""
        if file.is_relative_to(package / "src") and file.name != "main.rs":
            crate = tomllib.loads((package / "Cargo.toml").read_text())["package"]["name"].replace("-", "_")
        words.setdefault(crate, set()).update(re.findall(r"\w+", file.read_text()))
    return words


def advice(old: Api, new: Api) -> Iterator[str]:
    """New items that may promise more than they need to."""
    released = {number for name, number in new.public.items() if name in old.public}
    words = words_by_crate()

    for number in (set(new.public.values()) - released) & new.items.keys():
        crate = new.summaries[number]["path"][0]
        if not any(new.items[number]["name"] in used for user, used in words.items() if user != crate):
            yield f"{new.labels[number]} is pub, but no other crate names it"
        if new.is_exhaustive(number) and new.members(number):
            yield f"{new.labels[number]} can never grow without #[non_exhaustive]"


def check(commit: str, known: set[str], is_newest: bool, cache: Path) -> bool:
    release = release_file(commit, cache)
    if not release.exists():
        with tempfile.TemporaryDirectory() as tree:
            subprocess.run(["tar", "--extract", "--directory", tree], input=git("archive", commit), check=True)
            write_description(Path(tree), cache, release)
    current = cache / "current.json"
    write_description(REPOSITORY, cache, current)

    listed = {line for line in PROMISED.read_text().splitlines() if line and not line.startswith("#")}
    old = Api(release, listed)
    new = Api(current, listed)
    breaks = compare(old, new)

    # Only the newest release can tell which items are new.
    unmarked = []
    if is_newest:
        unmarked = sorted(unlisted_additions(old, new))
        for line in sorted(advice(old, new)):
            print(f"NOTE {line}")
    for path in unmarked:
        print(f"UNMARKED {path} is new: mark it #[doc(hidden)], or list it in {PROMISED.name}")
    for line in sorted(breaks.keys() - known):
        print(f"BROKEN {line}{breaks[line]}")
    for line in sorted(known - breaks.keys()):
        print(f"STALE in {KNOWN_BREAKS.name}: {line}")
    if unmarked or breaks.keys() != known:
        print(f"The check against {commit[:8]} has failed. compat/README.md says what to do.")
        return False

    print(f"{commit[:8]}: {len(old.public)} public paths of {len(old.crates)} crates are kept, with {len(known)} known breaks")
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help=f"a commit that {KNOWN_BREAKS.name} lists")
    parser.add_argument("cache", type=Path, help="a directory for this check alone; it is created")
    arguments = parser.parse_args()

    try:
        commit = git("rev-parse", "--verify", "--quiet", f"{arguments.release}^{{commit}}").decode().strip()
    except subprocess.CalledProcessError:
        sys.exit(f"cannot check: this clone has no commit {arguments.release}; a shallow one needs git fetch --unshallow")

    releases = tomllib.loads(KNOWN_BREAKS.read_text())
    cache = arguments.cache.resolve()
    if commit not in releases:
        parser.error(f"{commit} is not a release in {KNOWN_BREAKS}")
    if cache.is_relative_to(REPOSITORY):
        parser.error("the cache gets a copy of the checkout, so it must be outside of it")
    if not shutil.which("rsync"):
        parser.error("rsync is not in PATH")

    # The descriptions are millions of objects without cycles, which the collector would search again and again.
    gc.disable()

    cache.mkdir(parents=True, exist_ok=True)
    with (cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not check(commit, set(releases[commit]), commit == list(releases)[-1], cache):
            sys.exit(1)


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(f"cannot check: {error.cmd[0]} {error.cmd[1]} has failed")
