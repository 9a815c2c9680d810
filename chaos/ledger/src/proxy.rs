//! `ledger proxy`: relays SMTP, but answers 250 to some messages itself and drops them.

use std::{
    net::{SocketAddr, TcpListener},
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    thread,
};

use anyhow::Result;

use crate::{
    smtp::{connect, expect, reply},
    wire::{Network, Server, Wire, stuff},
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

fn relay(options: &Options, mut client: Wire, count: &AtomicU64) -> Result<()> {
    let mut server = connect(&options.network, &options.smtp)?;
    client.send("220 ledger.invalid\r\n")?;
    loop {
        let command = client.line()? + "\r\n";
        let verb = command.get(..4).unwrap_or_default().to_ascii_uppercase();
        if verb == "DATA" {
            client.send("354 Go on\r\n")?;
            let message = client.dotted()?;
            if count.fetch_add(1, SeqCst) % options.drop_one_in == options.drop_one_in / 2 {
                expect(&mut server, "RSET\r\n", "250")?;
                let text = String::from_utf8_lossy(&message);
                println!(
                    "dropped {}",
                    text.lines()
                        .find(|line| line.starts_with("X-Ledger:"))
                        .unwrap_or("a message")
                );
                client.send("250 Accepted\r\n")?;
                continue;
            }
            expect(&mut server, &command, "354")?;
            server.send(stuff(&message))?;
        } else {
            server.send(&command)?;
        }
        let reply = reply(&mut server)?;
        // The proxy must see where a message ends, so it offers neither STARTTLS nor CHUNKING.
        let is_hello = verb == "EHLO" && reply.starts_with("250");
        client.send(if is_hello {
            "250-ledger.invalid\r\n250 AUTH PLAIN\r\n"
        } else {
            &reply
        })?;
        if verb == "QUIT" {
            return Ok(());
        }
    }
}
