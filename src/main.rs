//! The program `angarium`.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// With it a message takes 13 to 19 % less CPU time than with the allocator of glibc (docs/decisions/0007-allocator.md).
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    angarium::cli::run()
}
