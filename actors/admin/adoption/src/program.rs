//! Runs the programs of the old site. They know how to read their own files.

use std::{
    env,
    ffi::OsStr,
    io::{Read, Seek as _, Write as _},
    path::PathBuf,
    process::{Command, Output, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use anyhow::{Context as _, ensure};

/// Where the programs of administrators are, which the PATH of cron or sudo may lack.
const SYSTEM_DIRECTORIES: [&str; 3] = ["/usr/sbin", "/usr/local/sbin", "/sbin"];

/// How long a lookup or a dialogue may take, and how much it may print. A database or a filter may be frozen.
const QUESTION_TIME: Duration = Duration::from_secs(300);
const MAX_ANSWER_BYTES: u64 = 256 << 20;

/// The program and the arguments of a command line, which may have quotes. No shell is involved.
pub(crate) fn split(line: &str) -> anyhow::Result<(String, Vec<String>)> {
    let mut words = operation_schema::words::split(line)
        .map_err(|problem| anyhow::anyhow!("{line}: {}", problem.message))?;
    ensure!(!words.is_empty(), "a command is empty");
    Ok((words.remove(0), words))
}

/// The path of a program, if it is installed.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain(SYSTEM_DIRECTORIES.map(PathBuf::from));
    directories
        .map(|directory| directory.join(name))
        .find(|file| file.is_file())
}

/// Fails if the program of a command line is missing.
pub(crate) fn check_installed(line: &str) -> anyhow::Result<()> {
    let (name, _) = split(line)?;
    ensure!(
        find(&name).is_some() || PathBuf::from(&name).is_file(),
        "there is no program {name}"
    );
    Ok(())
}

/// A call of a program, which gets no input unless it is given some.
pub(crate) fn command<A: AsRef<OsStr>>(name: &str, arguments: impl IntoIterator<Item = A>) -> Command {
    let mut command = Command::new(find(name).unwrap_or_else(|| name.into()));
    command.args(arguments).env("LC_ALL", "C").stdin(Stdio::null());
    command
}

/// Runs a program with this input, and returns its output whatever its exit code is.
pub(crate) fn attempt(mut command: Command, input: &[u8]) -> anyhow::Result<Output> {
    let name = command.get_program().display().to_string();
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot run {name}"))?;
    let mut stdin = child.stdin.take().context("no pipe")?;

    thread::scope(|scope| {
        // Ignore a failed write: if the program does not read all its input, its output tells why.
        scope.spawn(move || drop(stdin.write_all(input)));
        child
            .wait_with_output()
            .with_context(|| format!("cannot run {name}"))
    })
}

/// Like [`attempt`], with limits on time and output, for a program that waits for others such as a database.
pub(crate) fn ask(mut command: Command, input: Vec<u8>) -> anyhow::Result<Output> {
    let name = command.get_program().display().to_string();
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("cannot run {name}"))?;

    // These threads are not joined: a process in a container can outlive the kill, and keep its pipes open.
    let mut stdin = child.stdin.take().context("no pipe")?;
    #[expect(
        clippy::disallowed_methods,
        reason = "only the command line runs this, and the thread cannot be joined"
    )]
    thread::spawn(move || stdin.write_all(&input));
    let stdout = read_in_background(child.stdout.take().context("no pipe")?);
    let stderr = read_in_background(child.stderr.take().context("no pipe")?);

    let Ok(stdout) = stdout.recv_timeout(QUESTION_TIME) else {
        child.kill()?;
        child.wait()?;
        anyhow::bail!(
            "{name} has not answered in {} s, or with more than {} MiB",
            QUESTION_TIME.as_secs(),
            MAX_ANSWER_BYTES >> 20
        );
    };
    Ok(Output {
        status: child.wait()?,
        stdout,
        stderr: stderr.recv_timeout(QUESTION_TIME).unwrap_or_default(),
    })
}

/// Reads a pipe on a thread, and sends its content to the returned channel. Sends nothing if the content exceeds the size limit.
fn read_in_background(pipe: impl Read + Send + 'static) -> mpsc::Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    #[expect(
        clippy::disallowed_methods,
        reason = "only the command line runs this, and the thread cannot be joined"
    )]
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if pipe
            .take(MAX_ANSWER_BYTES)
            .read_to_end(&mut bytes)
            .is_ok_and(|length| (length as u64) < MAX_ANSWER_BYTES)
        {
            let _ = sender.send(bytes);
        }
    });
    receiver
}

/// Runs a program with some input, and returns its output. Fails unless the program succeeds.
pub(crate) fn bytes(command: Command, input: &[u8]) -> anyhow::Result<Vec<u8>> {
    let name = PathBuf::from(command.get_program());
    let output = attempt(command, input)?;
    ensure!(
        output.status.success(),
        "{} has failed: {}",
        name.file_name().unwrap_or_default().display(),
        complaint(&output.stderr)
    );
    Ok(output.stdout)
}

/// Like [`bytes`], but without input, and with the output as text.
pub(crate) fn text(command: Command) -> anyhow::Result<String> {
    Ok(String::from_utf8_lossy(&bytes(command, b"")?).into_owned())
}

/// Runs a program that leaves a daemon behind, which would keep a pipe open.
pub(crate) fn start_daemon(mut command: Command) -> anyhow::Result<()> {
    let name = command.get_program().display().to_string();
    let mut log = tempfile::tempfile()?;
    let status = command
        .stdout(Stdio::null())
        .stderr(log.try_clone()?)
        .status()
        .with_context(|| format!("cannot run {name}"))?;

    let mut messages = Vec::new();
    log.rewind()?;
    log.read_to_end(&mut messages)?;
    ensure!(
        status.success(),
        "{name} has failed: {}; see its log",
        complaint(&messages)
    );
    Ok(())
}

/// The line of a program's messages that says what is wrong.
pub(crate) fn complaint(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let is_error = |line: &&str| {
        ["Error", "Fatal", "fatal", "error"]
            .iter()
            .any(|word| line.contains(word))
    };
    let line = text.lines().find(is_error).or(text.lines().last());
    // Replace control characters: the line may quote a name that a user has chosen, which must not control the terminal.
    format!("{:.400}", line.unwrap_or("it gave no reason")).replace(char::is_control, " ")
}

/// Runs a function for each thing, in the given number of threads. The results are in the order of the things.
pub(crate) fn in_parallel<T: Sync, R: Send>(
    things: &[T],
    threads: usize,
    each: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let waiting = parking_lot::Mutex::new(things.iter().enumerate());
    let results = parking_lot::Mutex::new(Vec::with_capacity(things.len()));
    let next = || waiting.lock().next();

    thread::scope(|scope| {
        for _ in 0..threads.min(things.len()) {
            scope.spawn(|| {
                while let Some((index, thing)) = next() {
                    let result = each(thing);
                    results.lock().push((index, result));
                }
            });
        }
    });

    let mut results = results.into_inner();
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
