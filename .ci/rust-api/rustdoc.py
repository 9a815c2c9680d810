"""Has rustdoc describe the libraries of one revision in JSON.

All revisions are copied to the same directory and built in the same target directory, so cargo repeats only what differs.
"""

import json
import os
import shutil
import subprocess
import tomllib
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The packages in these directories only test the others, and are not promised. Only 1.0.0 has the last.
TEST_DIRECTORIES = ("tests/", "chaos/", "actors/fixture/")

ENVIRONMENT = {
    "RUSTC_BOOTSTRAP": "1",  # JSON is an unstable output of rustdoc.
    "RUSTDOCFLAGS": "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow",
    # These two replace what .cargo/config.toml says, which differs between revisions.
    "RUSTFLAGS": "",
    "HOST_CFLAGS": "",
    "ANGARIUM_PAGES": "none",
    "CARGO_INCREMENTAL": "0",
    "CARGO_PROFILE_DEV_DEBUG": "false",
}


def copy_sources(tree: Path, sources: Path, output: Path) -> None:
    # Builds with different dependencies write to the same file, and cargo would take the file of another for its own.
    lock = sources / "Cargo.lock"
    if output.exists() and (not lock.exists() or lock.read_bytes() != (tree / "Cargo.lock").read_bytes()):
        shutil.rmtree(output)

    # Only files with new content get a new time.
    excluded = ["--exclude=/.git", "--exclude=/target", "--exclude=node_modules"]
    subprocess.run(["rsync", "--recursive", "--links", "--checksum", "--delete", *excluded, f"{tree}/", sources], check=True)


def libraries(sources: Path) -> dict[str, str]:
    """The names of the crates, by the names of their packages."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=sources))

    found = {}
    for package in metadata["packages"]:
        if Path(package["manifest_path"]).relative_to(sources).as_posix().startswith(TEST_DIRECTORIES):
            continue
        for target in package["targets"]:
            if target["crate_types"] != ["bin"]:
                found[package["name"]] = target["name"]
    return found


def describe(tree: Path, cache: Path) -> dict[str, Path]:
    """The JSON file of each library, by the name of its package. The next call overwrites the files."""
    sources = cache / "sources"
    target = cache / "target"
    copy_sources(tree, sources, target / "doc")
    crates = libraries(sources)

    command = ["cargo", "doc", "--locked", "--lib", "--no-deps", f"--target-dir={target}"]
    command += [f"--package={package}" for package in crates]
    manifest = tomllib.loads((sources / "Cargo.toml").read_text())
    for optimised in manifest.get("profile", {}).get("dev", {}).get("package", {}):
        command.append(f'--config=profile.dev.package."{optimised}".opt-level=0')
    subprocess.run(command, cwd=sources, env=os.environ | ENVIRONMENT, check=True)

    # Cargo expects HTML, and runs rustdoc again for each crate that has no such page.
    for crate in crates.values():
        (target / "doc" / crate).mkdir(exist_ok=True)
        (target / "doc" / crate / "index.html").touch()

    return {package: target / "doc" / f"{crate}.json" for package, crate in crates.items()}
