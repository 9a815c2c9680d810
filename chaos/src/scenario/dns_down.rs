//! The DNS server does not answer: mail that needs it waits, and other mail keeps its rate.

use testdns::DnsServer;

use crate::{accounts::domain, destination::Destination, run::Run, scenario::dead_mx::check_live_domain};

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let mut other = Destination::new(&run.home, 1).await?;
    other.start(|_| None).await?;
    let name = domain(other.account);
    let sockets = testdns::sockets().await;
    let address = sockets.0.local_addr()?;
    for setting in ["host", "port", "tls"] {
        run.home.unset(&format!("routes.\"{name}\".{setting}"));
    }
    run.home.set(&[
        &format!("routes.\"{name}\".kind=mx"),
        &format!("outbound.port={}", other.port),
        &format!("outbound.dns=[\"{address}\"]"),
        "outbound.allow_private=true",
    ]);
    let mut server = None;
    check_live_domain(run, &[other.account], async || {
        let zone = format!("{name}. MX 10 mx.{name}.\nmx.{name}. A 127.0.0.1\n");
        server = Some(DnsServer::start_on(sockets, &zone).await);
        Ok(vec![other])
    })
    .await
}
