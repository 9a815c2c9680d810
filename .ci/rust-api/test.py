#!/usr/bin/env python3
"""Plants breaks in a small workspace, and expects check.py to find exactly those. They are behind an alias, like those in compat/."""

import shutil
import subprocess
import tempfile
from pathlib import Path

# The code of the release, that of the working tree, and the findings.
CASES = [
    ("pub fn gone() {}", "fn gone() {}", ["lost: old::gone"]),
    ("pub fn takes(_: u8) {}", "pub fn takes(_: u16) {}", ["changed: old::takes"]),
    ("pub fn gives() -> Option<()> { None }", "pub fn gives() -> Option<u8> { None }", ["changed: old::gives"]),
    ("pub fn borrows(_: &u8) {}", "pub fn borrows(_: &mut u8) {}", ["changed: old::borrows"]),
    ("pub fn unit() {}", "pub fn unit(_: ()) {}", ["changed: old::unit"]),
    ("pub fn bound<T>() {}", "pub fn bound<T: Copy>() {}", ["changed: old::bound"]),
    ("pub fn waits() {}", "pub async fn waits() {}", ["changed: old::waits"]),
    ("pub fn foreign() {}", 'pub extern "C" fn foreign() {}', ["changed: old::foreign"]),
    ("pub const fn early() {}", "pub fn early() {}", ["lost: const fn old::early"]),
    ("pub const LIMIT: u8 = 1;", "pub const LIMIT: u16 = 1;", ["changed: old::LIMIT"]),
    ("#[doc(hidden)] pub type Hidden = u8;", "pub type Hidden = u16;", ["changed: old::Hidden"]),
    ("pub use std::rc::Rc;", "pub use std::sync::Arc as Rc;", ["changed: old::Rc"]),
    ("pub struct A { pub a: u8 }", "pub struct A { pub a: u16, pub b: u8 }", ["changed: old::A.a", "added: old::A.b"]),
    ("pub struct B { pub a: u8 }", "pub struct B { pub a: u8, b: u8 }", ["lost: exhaustive old::B"]),
    ("pub enum C { A(u8), B }", "pub enum C { A(u8, u8), B, C }", ["added: old::C::A.1", "added: old::C::C"]),
    ("pub enum D { A }", "#[non_exhaustive] pub enum D { A }", ["lost: exhaustive old::D"]),
    ("#[derive(Clone)] pub struct E;", "pub struct E;", ["lost: <old::E as core::Clone>"]),
    ("pub struct F(u8);", "pub struct F(*const u8);", ["lost: <old::F as core::Send>", "lost: <old::F as core::Sync>"]),
    ("pub struct G; impl G { pub fn a() {} }", "pub struct G {}", ["lost: old::G::a", "changed: exhaustive old::G"]),
    ("pub trait H { fn a(&self) {} }", "pub trait H { fn a(&self); fn b() {} }", ["added: old::H::a", "lost: dyn old::H"]),
    ("pub trait I {} impl I for u8 {}", "pub trait I: Send {}", ["changed: old::I", "lost: <u8 as old::I>"]),
    ("pub struct J; pub use J as K;", "pub struct J; pub struct K;", ["split: old::K"]),
    ("pub trait L {} impl<T> L for T {}", "pub trait L {} impl<T: Copy> L for T {}", ["changed: <T as old::L>"]),
    ("#[non_exhaustive] pub enum M { A }", "#[non_exhaustive] pub enum M { A, B }", []),
    ("pub struct N { a: u8 }", "pub struct N { a: u16, pub b: u8 }", []),
    ("pub struct O; pub fn moved(a: O) {}", "mod m { pub struct P; } pub use m::P as O; pub const fn moved(b: O) {}", []),
    ("pub fn aliased(_: Option<u8>) {}", "type Maybe<T> = Option<T>; pub fn aliased(_: Maybe<u8>) {}", []),
    ("pub struct Q { pub a: u8 }", "pub struct R { pub a: u8 } pub type Q = R;", []),
    ("", "pub enum Fresh { A }", []),
    ("pub struct S;", "pub struct S; impl S { pub fn fresh() {} #[doc(hidden)] pub fn marked() {} }", []),
    ("", "#[doc(hidden)] pub fn marked() {} #[doc(hidden)] pub mod marked { pub fn inside() {} }", []),
    ("pub fn withdrawn() {}", "#[doc(hidden)] pub fn withdrawn() {}", ["lost: old::withdrawn"]),
    # What a release has marked as internal may go.
    ("#[doc(hidden)] pub mod internal { pub fn inside() {} }", "", []),
    ("pub struct U; impl U { #[doc(hidden)] pub fn a() {} }", "pub struct U;", []),
    ("pub struct V; #[doc(hidden)] pub struct W; impl From<W> for V { fn from(_: W) -> V { V } }", "pub struct V;", []),
]

# What promised.txt lists from the start, and the new items of the working tree that are not marked as internal.
PROMISED = ["old::Hidden"]
ADDITIONS = ["new", "new::Fresh", "new::S::fresh"]


def write_crate(repository: Path, name: str, code: str, dependencies: str = "") -> None:
    package = repository / "crates" / name
    (package / "src").mkdir(parents=True, exist_ok=True)
    (package / "src/lib.rs").write_text(code)
    (package / "Cargo.toml").write_text(f'[package]\nname = "{name}"\nedition = "2024"\n[dependencies]\n{dependencies}')
    subprocess.run(["cargo", "generate-lockfile", "--quiet", "--offline"], cwd=repository, check=True)


def release(repository: Path) -> str:
    shutil.copytree(Path(__file__).parent, repository / ".ci/rust-api")
    (repository / "Cargo.toml").write_text('[workspace]\nmembers = ["crates/*"]\nresolver = "3"\n')
    write_crate(repository, "old", "\n".join(before for before, _, _ in CASES))

    git = ["git", "-C", str(repository), "-c", "user.name=Test", "-c", "user.email=test@example.org"]
    for arguments in (["init", "--quiet"], ["add", "."], ["commit", "--quiet", "--no-gpg-sign", "--message=Release"]):
        subprocess.run(git + arguments, check=True)
    return subprocess.check_output([*git, "rev-parse", "HEAD"], text=True).strip()


def promise(repository: Path, paths: list[str]) -> None:
    (repository / ".ci/rust-api/promised.txt").write_text("\n".join(["# A comment", *paths]))


def expect(repository: Path, commit: str, known: list[str], status: int, *texts: str) -> None:
    (repository / ".ci/rust-api/known-breaks.toml").write_text(f"{commit} = {known}")
    result = subprocess.run([repository / ".ci/rust-api/check.py", commit, repository.parent / "cache"], capture_output=True, text=True)

    output = result.stderr + result.stdout
    missing = [text for text in texts if text not in output]
    if result.returncode != status or missing:
        raise SystemExit(f"{output}\nexpected status {status}, got {result.returncode}; not in the output: {missing}")


def test(repository: Path) -> None:
    commit = release(repository)
    promise(repository, PROMISED)
    expect(repository, commit, [], 0, "are kept")
    expect(repository, commit, ["lost: old::gone"], 1, "STALE")

    write_crate(repository, "new", "\n".join(after for _, after, _ in CASES))
    write_crate(repository, "old", "pub use new::*;", 'new.path = "../new"')
    breaks = [finding for _, _, findings in CASES for finding in findings]
    expect(repository, commit, [], 1, *(f"BROKEN {finding}" for finding in breaks))
    expect(repository, commit, breaks, 1, *(f"UNMARKED {path} is new" for path in ADDITIONS))
    promise(repository, PROMISED + ADDITIONS)
    expect(repository, commit, breaks, 0, "NOTE new::Fresh is pub", "NOTE new::Fresh can never grow")

    for code in ("not Rust", "pub use std::fs::*;"):
        write_crate(repository, "old", code)
        expect(repository, commit, breaks, 1, "cannot check")

    shutil.rmtree(repository / "crates/old")
    write_crate(repository, "new", "")
    expect(repository, commit, breaks, 1, "BROKEN lost: old\n")
    print(f"{len(breaks)} planted breaks were found")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        test(Path(directory) / "repository")
