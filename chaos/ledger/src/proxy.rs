//! `ledger proxy`: relays SMTP, but answers 250 to some messages itself and drops them.

use std::{
    mem::take,
    net::{SocketAddr, TcpListener},
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    thread,
};

use anyhow::{Context, Result, ensure};

use crate::{
    letter::Random,
    smtp::{Progress, Smtp},
    wire::{Network, Server, Wire},
};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Where to accept connections; the address is printed
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Where to relay them
    #[arg(long, value_name = "SERVER")]
    smtp: Server,
    /// Drop the middle one of every N messages, and print its X-Ledger field
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    drop_one_in: u64,
    #[command(flatten)]
    network: Network,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let (listener, count) = (TcpListener::bind(options.listen)?, &AtomicU64::new(0));
    println!("{}", listener.local_addr()?);
    thread::scope(|scope| {
        for socket in listener.incoming() {
            let socket = socket?;
            scope.spawn(move || {
                Wire::new(socket)
                    .and_then(|client| relay(options, client, count))
                    .map_err(crate::warn)
            });
        }
        Ok(())
    })
}

/// Takes any envelope, and passes a message on when it is complete. Unless the server accepts it for all recipients, the client
/// gets no reply, so that only the dropped messages are lost.
fn relay(options: &Options, mut client: Wire, count: &AtomicU64) -> Result<()> {
    let mut server = Smtp::open(&options.network, &options.smtp, None)?;
    let (mut addresses, mut replies) = (Vec::new(), String::from("220 ledger.invalid\r\n"));
    loop {
        if !client.has_input() {
            client.send(take(&mut replies))?;
        }
        let command = client.line()?;
        let reply = match command.get(..4).unwrap_or_default().to_ascii_uppercase().as_str() {
            "EHLO" => "250-ledger.invalid\r\n250 PIPELINING\r\n",
            "MAIL" | "RCPT" => {
                addresses.extend(command.split(['<', '>']).nth(1).map(str::to_owned));
                "250 OK\r\n"
            }
            "DATA" => {
                client.send(take(&mut replies) + "354 Go on\r\n")?;
                let (message, addresses) = (client.dotted()?, take(&mut addresses));
                let position = count.fetch_add(1, SeqCst);
                if position % options.drop_one_in == options.drop_one_in / 2 {
                    let text = String::from_utf8_lossy(&message);
                    println!(
                        "dropped {}",
                        text.lines()
                            .find(|line| line.starts_with("X-Ledger:"))
                            .unwrap_or_default()
                    );
                } else {
                    let addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
                    let (sender, recipients) = addresses.split_first().context("no sender")?;
                    ensure!((1..=64).contains(&recipients.len()), "not 1 to 64 recipients");
                    let mut progress = Progress::default();
                    server.send(
                        sender,
                        recipients,
                        &message,
                        &mut Random::new(&[position]),
                        &mut progress,
                    )?;
                    ensure!(progress.refused == 0, "the server refused a recipient");
                }
                "250 Accepted\r\n"
            }
            "QUIT" => return client.send("221 Bye\r\n").and(server.quit()),
            _ => "502 Not implemented\r\n",
        };
        replies += reply;
    }
}
