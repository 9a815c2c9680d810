//! The mail server of one domain accepts connections and says nothing, and that of another stops in the middle of a transaction.
//! The mail of a third keeps its rate.

use testkit::MailAnswer;

use crate::{destination::Destination, run::Run, scenario::dead_mx::check_live_domain};

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let (mut silent, mut slow) = (
        Destination::new(&run.home, 1).await?,
        Destination::new(&run.home, 2).await?,
    );
    silent.start(|_| Some(MailAnswer::Silence)).await?;
    slow.start(|line| line.starts_with("RCPT").then_some(MailAnswer::Silence))
        .await?;
    check_live_domain(run, &[silent.account, slow.account], async || {
        silent.start(|_| None).await?;
        slow.start(|_| None).await?;
        Ok(vec![silent, slow])
    })
    .await
}
