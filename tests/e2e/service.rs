//! The program from its first start to its end: accounts, signals, service managers and users.

use std::{
    fs,
    net::TcpListener,
    os::{
        fd::OwnedFd,
        unix::{
            fs::{MetadataExt as _, PermissionsExt as _},
            net::UnixDatagram,
        },
    },
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::{Result, ensure};
use rustix::process::{Signal, geteuid};
use testkit::{Client, DEADLINE, Process, run};

const TEXT: &str = "Subject: x\r\n\r\n";
const NOBODY: u32 = 65534;

#[tokio::test]
async fn the_first_start_makes_an_account_and_shows_its_password_once() -> Result<()> {
    let program = crate::program(&["server.hostname=localhost"])?;
    // A store without accounts, as a first start leaves it that is killed early.
    program.run("account add alice@example.org --dry-run").await?;
    let server = program.serve().await?;
    server.smtp().await?.deliver("postmaster@localhost", TEXT).await?;
    let mode = fs::metadata(program.home.data().join("development-key.pem"))?
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    let log = server.stop().await?;
    for hint in ["swaks ", "curl ", "account add", "postmaster@localhost"] {
        assert!(log.contains(hint), "no {hint:?} in {log}");
    }
    let password = log
        .lines()
        .find_map(|line| line.trim().strip_prefix("postmaster@localhost    password "));
    let certificate = fs::read(program.home.certificate())?;
    let server = program.serve().await?;
    server
        .messages("postmaster@localhost", password.unwrap(), 1)
        .await?;
    // Another server on the same data, or with an address that is taken, says why it does not start.
    program.fails("serve", 1, "has it open").await?;
    assert!(!server.stop().await?.contains("password"));
    assert_eq!(fs::read(program.home.certificate())?, certificate);
    let taken = TcpListener::bind("127.0.0.1:0")?;
    program
        .home
        .set(&[&format!("listeners.mx.bind={}", taken.local_addr()?)]);
    program.fails("serve", 1, "listeners.mx.bind").await.map(drop)
}

#[tokio::test]
async fn help_and_version_make_no_files() -> Result<()> {
    let program = crate::program(&[])?;
    for arguments in [
        &["help"][..],
        &["--help"],
        &["help", "serve"],
        &["account", "--help"],
        &["sendmail", "--help"],
    ] {
        let output = run(program.bare(arguments), "").await?;
        assert!(
            output.status.success() && String::from_utf8(output.stdout)?.contains("Usage: "),
            "{arguments:?}"
        );
    }
    let number = env!("CARGO_PKG_VERSION");
    let version = run(program.bare(&["--version"]), "").await?;
    assert_eq!(String::from_utf8(version.stdout)?, format!("angarium {number}\n"));
    let version = run(program.bare(&["version"]), "").await?;
    assert_eq!(
        String::from_utf8(version.stdout)?,
        format!("angarium {number} (commit {})\n", env!("BUILT_COMMIT"))
    );
    for arguments in [&["serv"][..], &[], &["account"], &["trace"]] {
        assert_eq!(
            run(program.bare(arguments), "").await?.status.code(),
            Some(2),
            "{arguments:?}"
        );
    }
    assert_eq!(fs::read_dir(program.home.path())?.count(), 0);
    Ok(())
}

#[tokio::test]
async fn signals_stop_the_server_in_order() -> Result<()> {
    let program = crate::program(&["server.drain_deadline=20s"])?;
    program
        .run_with("account add alice@example.org", "secret\n")
        .await?;
    for signal in [Signal::TERM, Signal::INT] {
        let mut server = program.serve().await?;
        let (mut idle, mut sending) = (server.smtp().await?, server.smtp().await?);
        sending.begin("a@client.example", &["alice@example.org"]).await?;
        server.signal(signal)?;
        idle.expect("421 4.3.2").await?;
        sending.send(format!("{TEXT}.\r\n")).await?;
        sending.expect("250 2.0.0").await?;
        assert_eq!(server.ended().await?.code(), Some(0));
    }
    Ok(())
}

/// What chaos does for longer and with more sessions: every message that was answered 250 is there, and no other.
#[tokio::test]
async fn a_service_manager_is_notified() -> Result<()> {
    let program = crate::program(&[])?;
    let path = program.home.path().join("notify");
    let socket = UnixDatagram::bind(&path)?;
    socket.set_read_timeout(Some(DEADLINE))?;
    let wait_for = |line: &str| {
        let started = Instant::now();
        let mut datagram = [0; 4096];
        loop {
            ensure!(started.elapsed() < DEADLINE, "no {line:?}");
            let length = socket.recv(&mut datagram)?;
            let message = String::from_utf8_lossy(&datagram[..length]).into_owned();
            if message.lines().any(|received| received == line) {
                return Ok(message);
            }
        }
    };
    let mut command = program.command("serve")?;
    command.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "100000");
    let mut server = Process::start(command, &program.home).await?;
    assert!(wait_for("READY=1")?.contains(&format!("mx={}", server.of("mx")?)));
    for _ in 0..3 {
        wait_for("WATCHDOG=1")?;
    }
    server.signal(Signal::HUP)?;
    assert!(wait_for("RELOADING=1")?.contains("MONOTONIC_USEC="));
    wait_for("READY=1")?;
    server.signal(Signal::TERM)?;
    wait_for("STOPPING=1")?;
    assert!(server.ended().await?.success());
    Ok(())
}

/// sd_listen_fds(3).
#[tokio::test]
async fn a_socket_of_the_service_manager_is_used() -> Result<()> {
    let program = crate::program(&[])?;
    let socket = TcpListener::bind("127.0.0.1:0")?;
    let address = socket.local_addr()?;
    program.home.set(&[&format!("listeners.mx.bind={address}")]);
    // This client connects before there is a server.
    let mut early = Client::connect(address).await?;
    let serve = program.command("serve")?;
    // The shell moves the socket to the descriptor where it is expected, and knows its own id.
    let mut command = Command::new("sh");
    command.args([
        "-c",
        "exec 3<&0 </dev/null; LISTEN_PID=$$ LISTEN_FDS=1 exec \"$0\" \"$@\"",
    ]);
    command
        .arg(serve.get_program())
        .args(serve.get_args())
        .current_dir(program.home.path());
    command.stdin(Stdio::from(OwnedFd::from(socket)));
    let server = Process::start(command, &program.home).await?;
    assert_eq!(server.of("mx")?, address);
    early.expect("220 ").await?;
    server.smtp().await?;
    server.stop().await.map(drop)
}

#[tokio::test]
async fn root_becomes_another_user_that_may_bind_low_ports() -> Result<()> {
    let program = crate::program(&[])?;
    program
        .fails("serve --user nobody-of-that-name", 1, "there is no user")
        .await?;
    if !geteuid().is_root() {
        prerequisite::missing("root, to become another user");
        return program
            .fails("serve --user nobody", 1, "only root can become")
            .await
            .map(drop);
    }
    program.fails("serve --user root", 1, "is root").await?;
    fs::set_permissions(program.home.path(), fs::Permissions::from_mode(0o711))?;
    // Addresses of loopback that nothing else is likely to use.
    program
        .home
        .write_config("listeners.mx.bind = \"127.43.25.1:25\"\n")?;
    program.home.unset("listeners.mx.bind");
    let server = Process::start(program.command("serve --user nobody")?, &program.home).await?;
    let owner = fs::metadata(program.home.data())?;
    assert_ne!(owner.uid(), 0);
    for (field, expected) in [
        (
            "Uid",
            [owner.uid().to_string(), owner.uid().to_string()].join("\t"),
        ),
        (
            "Gid",
            [owner.gid().to_string(), owner.gid().to_string()].join("\t"),
        ),
        // CAP_NET_BIND_SERVICE alone.
        ("CapEff", "0000000000000400".to_owned()),
        ("CapPrm", "0000000000000400".to_owned()),
        ("CapInh", "0000000000000000".to_owned()),
        ("CapAmb", "0000000000000000".to_owned()),
        ("NoNewPrivs", "1".to_owned()),
    ] {
        let status = server.status(field)?;
        assert!(status.starts_with(&expected), "{field}: {status}");
    }
    // Also at a reload; an address that is taken is refused.
    let mut open = server.smtp().await?;
    let taken = TcpListener::bind("127.43.25.3:25")?;
    for (address, code) in [("127.43.25.2:25", 0), ("127.43.25.3:25", 1)] {
        program
            .home
            .write_config(&format!("listeners.mx.bind = \"{address}\"\n"))?;
        assert_eq!(
            program.output("reload", "").await?.status.code(),
            Some(code),
            "{address}"
        );
    }
    drop(taken);
    Client::connect("127.43.25.2:25".parse()?)
        .await?
        .expect("220 ")
        .await?;
    open.ask("NOOP", "250").await?;
    server.stop().await.map(drop)
}

#[tokio::test]
async fn check_config_reads_secrets_and_keys_as_the_user_of_the_server() -> Result<()> {
    if !geteuid().is_root() {
        prerequisite::missing("root, to become another user");
        return Ok(());
    }
    let program = crate::program(&[])?;
    let here = program.home.path();
    fs::set_permissions(here, fs::Permissions::from_mode(0o711))?;
    fs::create_dir_all(program.home.data())?;
    std::os::unix::fs::chown(program.home.data(), Some(NOBODY), Some(NOBODY))?;

    let (secret, pem) = (here.join("heartbeat"), here.join("tls.pem"));
    let made = rcgen::generate_simple_self_signed([testkit::DOMAIN.to_owned()])?;
    fs::write(&secret, "https://heartbeat.example/")?;
    fs::write(&pem, made.cert.pem() + &made.signing_key.serialize_pem())?;
    program.home.set(&[
        &format!("alerts.heartbeat=file:{}", secret.display()),
        &format!("tls.certificate={}", pem.display()),
        &format!("tls.key={}", pem.display()),
    ]);

    let authority = here.join("authority.pem");
    fs::write(&authority, made.cert.pem())?;
    program
        .home
        .set(&[&format!("alerts.ca_file={}", authority.display())]);
    program.home.write_config("")?;

    for (mode, is_refused) in [(0o600, true), (0o644, false)] {
        for file in ["heartbeat", "tls.pem", "authority.pem", "angarium.toml"] {
            fs::set_permissions(here.join(file), fs::Permissions::from_mode(mode))?;
        }

        for command in ["check config", "serve --validate-only"] {
            let said = program.run(command).await?;
            for name in ["heartbeat", "tls.pem", "alerts.ca_file", "angarium.toml"] {
                let is_warning = |line: &str| line.contains(name) && line.contains("as the user nobody");
                assert_eq!(said.lines().any(is_warning), is_refused, "{name}: {said}");
            }
        }
    }
    Ok(())
}
