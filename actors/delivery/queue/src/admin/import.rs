//! Imports a message that another server has accepted but not delivered. That server has checked the message, so it is not checked
//! again.

use std::time::Duration;

use directory::{DirectorySnapshot, Resolution, current_snapshot};
use message::{BodyKind, EmailAddress, MessageId, RecipientOptions, ReversePath};
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, DEFAULT_TENANT, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Accept, Addressee, Batch, Command, Save, Spooled},
    key::trail::TRACKED,
    read::outbound::saved,
    record::{marks::Mark, spool::Route, trail::Tracked},
};

/// How long the id of an imported message is remembered, so that importing it again does nothing.
const DUPLICATE_WINDOW: Duration = Duration::from_hours(30 * 24);

/// Take over a message from the queue of another server; its text follows the request
#[derive(Deserialize, JsonSchema)]
pub struct QueueImport {
    /// Id of the message on the other server; a message is taken only once
    id: String,
    /// The sender; <> if there is none
    from: Option<Arg<ReversePath>>,
    /// The recipients that still wait for the message
    #[serde(default)]
    to: Vec<Arg<EmailAddress>>,
    /// Size of the text in bytes; its lines end with CRLF
    size: u64,
}

impl Operation for QueueImport {
    const SPEC: Spec = Spec::permanent("queue import", "the message is delivered")
        .on(Server::Running)
        .hidden();
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = format!("imported/{}", self.id);
        let wanted = name.clone();
        let previous = context.read(move |store| saved(&store.snapshot(), &TRACKED, DEFAULT_TENANT, &wanted));
        if previous.await?.is_some() {
            return Ok(Changed {
                receipt: None,
                answer: Some(Notes::default()),
            });
        }

        let id: MessageId = context.ids.id();
        let mut writer = context.store.blob_writer(DEFAULT_TENANT, id.id().into());
        let mut input = call.input()?;
        let mut left = self.size;
        let mut is_ascii = true;
        while left > 0 {
            let piece = input.recv().await.ok_or_else(|| Problem::failed("interrupted"))?;
            left = left
                .checked_sub(piece.len() as u64)
                .ok_or_else(|| Problem::malformed("the text is longer than its size"))?;
            is_ascii &= piece.is_ascii();
            writer.push(&piece).await?;
        }
        let blob = writer.seal_pending();

        let mut spooled = context.generated_message(DEFAULT_TENANT, id, &blob.sealed.blob);
        spooled.reverse_path = self.from.map_or(ReversePath::Null, |from| from.0);
        spooled.body = if is_ascii {
            BodyKind::SevenBit
        } else {
            BodyKind::EightBitMime
        };
        spooled.arrival.add_mark(Mark::Imported(&self.id));

        let directory = current_snapshot(context).await?;
        for to in &self.to {
            add_recipient(&mut spooled, &directory, to)?;
        }
        if let ReversePath::Address(sender) = &spooled.reverse_path {
            spooled.options.utf8 |= sender.needs_utf8();
        }

        let taken = Save::new(
            &TRACKED,
            DEFAULT_TENANT,
            &name,
            &Tracked {
                expires: context.clock.latest() + DUPLICATE_WINDOW,
            },
        )?
        .replacing::<Tracked>(None)?;
        let accept = Accept::generated(spooled, blob.sealed.clone(), "/shell");

        let at = context.clone();
        let work = async move {
            at.propose_until_taken(Command::Batch(Batch(vec![
                Command::Save(taken),
                Command::Accept(accept),
            ])))
            .await?;
            // `blob` guards the stored text of the message, and must live until here: dropping it before the commit would delete
            // that text.
            drop(blob);
            Ok(Notes::default())
        };
        call.change(format!("take over the message {} as {id}", self.id))
            .make(context, work)
            .await
    }
}

/// Adds the routes for one recipient address to an imported message. A local address that accepts no mail is still routed to its
/// tenant, whose queue then bounces the message.
fn add_recipient(
    spooled: &mut Spooled,
    directory: &DirectorySnapshot,
    to: &EmailAddress,
) -> Result<(), Problem> {
    let domain = to
        .domain()
        .name()
        .ok_or_else(|| Problem::usage(format!("{to} has no domain name")))?;
    let routes = match (directory.resolve(to), directory.tenant_of_domain(domain)) {
        (Resolution::Local(tenant, routes), _) if tenant == spooled.tenant => routes,
        (Resolution::Discard, _) => vec![(to.clone(), Route::Discard)],
        (Resolution::Foreign | Resolution::Relay, _) | (_, None) => {
            vec![(to.clone(), Route::Remote(domain.clone()))]
        }
        (_, Some(tenant)) => vec![(to.clone(), Route::Tenant(tenant))],
    };

    for (address, route) in routes {
        let is_same = |known: &Addressee| {
            known.route == route && (matches!(route, Route::Local(_)) || known.address == address)
        };
        if !spooled.recipients.iter().any(is_same) {
            spooled.options.utf8 |= address.needs_utf8();
            spooled.recipients.push(Addressee {
                address,
                original: to.to_string(),
                route,
                options: RecipientOptions::default(),
            });
        }
    }
    Ok(())
}
