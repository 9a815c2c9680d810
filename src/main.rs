//! The program `angarium`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// With mimalloc, a message takes 13 to 19 % less CPU time than with glibc's allocator (measured in alternating runs with 50 sessions
/// and messages of 4 KiB).
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    angarium::cli::run()
}
