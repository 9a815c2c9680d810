//! Makes the linker put the functions that every server runs next to each other. Linux maps a program in pieces of at least 64 KiB,
//! so scattered functions would bring much of it into memory: `docs/decisions/0253-memory-of-an-idle-server.md`.

use std::{env, fs, io, path::Path};

/// Patterns of symbols, in groups that empty lines separate. `packaging/order.py` writes it.
const ORDER: &str = "packaging/functions.order";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={ORDER}");
    let variable = |name| env::var(name).unwrap_or_default();
    // Only for this target does Rust link with LLD. With so many patterns, GNU ld is more than fifty times as slow as usual.
    if variable("PROFILE") != "release" || variable("TARGET") != "x86_64-unknown-linux-gnu" {
        return Ok(());
    }
    // Flags of the user replace those of .cargo/config.toml, and may choose a linker that does not know INSERT.
    if !variable("CARGO_ENCODED_RUSTFLAGS").contains("symbol-mangling-version=v0") {
        println!("cargo::warning=without -Csymbol-mangling-version=v0, an idle server takes more memory");
        return Ok(());
    }
    let mut script = "SECTIONS {\n".to_owned();
    for (number, group) in fs::read_to_string(ORDER)?.split("\n\n").enumerate() {
        let patterns = group.lines().filter(|line| !line.starts_with('#'));
        let sections: String = patterns
            .map(|symbol| format!(".text.{symbol} .text.unlikely.{symbol}\n"))
            .collect();
        script += &format!(".text.group{number} : {{ *(\n{sections}) }}\n");
    }
    let path = Path::new(&variable("OUT_DIR")).join("order.ld");
    fs::write(&path, script + "} INSERT BEFORE .text;\n")?;
    println!("cargo::rustc-link-arg-bins=-T{}", path.display());
    Ok(())
}
