//! Builds the pages in `ui` with Node.js, compresses them, and writes the table of them that `src/assets.rs` includes.
//!
//! The packages and the bundles go into `OUT_DIR`, so the source tree is not changed.

use std::{
    collections::BTreeMap,
    env,
    error::Error,
    fs,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Contents by their path below the assets.
type Files = BTreeMap<String, Vec<u8>>;

const UI: &str = "../../../ui";

/// The directories in `ui` that exist only while somebody works on the pages. They are no sources.
const NOT_SOURCES: [&str; 3] = ["node_modules", "dist", "generated"];

/// The environment variable that controls the build of the pages. With the value `none`, the program has no pages and the build
/// needs no Node.js.
const PAGES_VARIABLE: &str = "ANGARIUM_PAGES";

/// The oldest major version of Node.js that builds the pages. Keep it equal to `engines` in `ui/package.json`.
const OLDEST_NODE: u32 = 26;

/// A gzip header for DEFLATE, without a file name or a time. RFC 1952 §2.3
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 2, 255];

fn main() -> ExitCode {
    let Err(why) = build() else {
        return ExitCode::SUCCESS;
    };

    for line in why.to_string().lines() {
        println!("cargo::error={line}");
    }
    println!("cargo::error=To build without the app and the console, set {PAGES_VARIABLE}=none.");
    ExitCode::FAILURE
}

fn build() -> Result<()> {
    let out = PathBuf::from(env::var("OUT_DIR")?);
    println!("cargo::rerun-if-env-changed={PAGES_VARIABLE}");

    let files = match env::var(PAGES_VARIABLE).as_deref() {
        Ok("none") => Files::new(),
        Ok("") | Err(_) => bundle(&out)?,
        Ok(other) => return Err(format!("{PAGES_VARIABLE} is {other:?}, but can only be none.").into()),
    };
    Ok(fs::write(out.join("assets.rs"), table(files)?)?)
}

fn bundle(out: &Path) -> Result<Files> {
    let ui = fs::canonicalize(UI)?;
    for entry in fs::read_dir(&ui)? {
        let path = entry?.path();
        if !NOT_SOURCES.iter().any(|name| path.ends_with(name)) {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }

    require_node()?;
    let packages = out.join("packages");
    install_packages(&ui, &packages)?;

    let pages = out.join("pages");
    run(Command::new("node")
        .arg(ui.join("build.mjs"))
        .arg(&pages)
        .arg(&packages))?;
    read_files(&pages)
}

fn require_node() -> Result<()> {
    let advice = format!(
        "The pages are built with Node.js {OLDEST_NODE} or later, and npm. Install them from https://nodejs.org; \
         those of Debian 12 are too old."
    );

    let version = run(Command::new("node").arg("--version"));
    let version = version.map_err(|why| format!("{why}\n{advice}"))?;
    let major = version.trim_start_matches('v').split('.').next();
    if major.and_then(|number| number.parse().ok()) < Some(OLDEST_NODE) {
        return Err(format!("This Node.js is {}.\n{advice}", version.trim()).into());
    }

    run(Command::new("npm").arg("--version")).map_err(|why| format!("{why}\n{advice}"))?;
    Ok(())
}

/// Installs what the lock file names, unless that was done.
fn install_packages(ui: &Path, packages: &Path) -> Result<()> {
    let lock = fs::read(ui.join("package-lock.json"))?;
    let installed = packages.join("installed.json");
    if fs::read(&installed).is_ok_and(|before| before == lock) {
        return Ok(());
    }

    fs::create_dir_all(packages)?;
    fs::write(&installed, "")?;
    for name in ["package.json", "package-lock.json"] {
        fs::write(packages.join(name), fs::read(ui.join(name))?)?;
    }

    let options = [
        "--omit=dev",
        "--ignore-scripts",
        "--prefer-offline",
        "--no-audit",
        "--no-fund",
    ];
    run(Command::new("npm").arg("ci").args(options).current_dir(packages))?;
    Ok(fs::write(installed, lock)?)
}

/// Runs a program, and returns what it has printed.
fn run(command: &mut Command) -> Result<String> {
    let name = command.get_program().display().to_string();
    let output = command
        .output()
        .map_err(|why| format!("{name} cannot be run: {why}"))?;
    if !output.status.success() {
        return Err(format!("{name} has failed:\n{}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

fn read_files(top: &Path) -> Result<Files> {
    let mut files = Files::new();
    let mut directories = vec![top.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                files.insert(path.strip_prefix(top)?.display().to_string(), fs::read(&path)?);
            }
        }
    }
    Ok(files)
}

/// Generates the Rust code with the table of the files and their URL prefix. The prefix has a hash, so it changes when a file does.
fn table(files: Files) -> Result<String> {
    let mut hasher = DefaultHasher::new();
    files.hash(&mut hasher);
    let prefix = format!("/assets/{:016x}", hasher.finish());

    let mut code = format!("const PREFIX: &str = {prefix:?};\nstatic FILES: &[(&str, &[u8])] = &[\n");
    for (name, mut content) in files {
        if name.ends_with(".html") {
            content = String::from_utf8(content)?.replace("{assets}", &prefix).into();
        }

        let mut gzip = GZIP_HEADER.to_vec();
        gzip.extend(miniz_oxide::deflate::compress_to_vec(&content, 9));
        gzip.extend(crc32fast::hash(&content).to_le_bytes());
        gzip.extend(u32::try_from(content.len())?.to_le_bytes());
        code += &format!("({name:?}, b\"{}\"),\n", gzip.escape_ascii());
    }
    Ok(code + "];\n")
}
