//! SUBSCRIBE and UNSUBSCRIBE. A subscription is a name, whether or not a mailbox has it. RFC 9051 §6.3.7, §6.3.8

use crate::{
    backend::ListChange,
    context::{COMPLETED, CommandContext, Completion},
    parser::Parser,
};

pub(super) async fn subscribe(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    is_subscribed: bool,
) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    args.end()?;

    let change = ListChange::Subscribe(namespace.parse_name(&name)?, is_subscribed);
    cx.backend.change(change).await?;
    COMPLETED
}
