//! Who else can use a collection: accounts of the tenant, and everybody who has its link.

use directory::credentials::Purpose;
use groupware::{AccessLevel, Collection, CollectionKind, GroupwareError, User};
use message::EmailAddress;
use operation_schema::{Problem, Scope, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{changing, permanent},
    collections::{NamedCollection, link_url, make},
};

fn require_mail_read(call: &Call) -> Result<(), Problem> {
    if !call.caller.scopes.has(Scope::MailRead) {
        return Err(Problem::not_allowed(
            "this decides who can read a collection, so it needs the scope mail:read, too",
        ));
    }
    Ok(())
}

impl NamedCollection {
    /// Finds a collection that the account owns, for an operation that changes who can read it.
    async fn find_own(&self, context: &AdminContext, call: &Call) -> Result<(User, Collection), Problem> {
        let (account, collection) = self.find(context, call).await?;
        require_mail_read(call)?;
        match collection.access {
            AccessLevel::Owner => Ok((account.user, collection)),
            _ => Err(Problem::not_allowed("only its owner can share a collection")),
        }
    }
}

/// Let another account of the tenant use a collection, or end that
#[derive(Deserialize, JsonSchema)]
pub struct CollectionShare {
    #[serde(flatten)]
    target: NamedCollection,
    /// Address of the other account
    user: Arg<EmailAddress>,
    /// What it may do
    access: ShareWord,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum ShareWord {
    Read,
    Write,
    None,
}

impl Operation for CollectionShare {
    const SPEC: Spec = changing("collection share", "collection share");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (user, collection) = self.target.find_own(context, call).await?;
        let (directory, other) = (user.groupware.directory.snapshot(), &*self.user);
        let grantee = directory.account(&other.lookup_key());
        let grantee = grantee.filter(|it| *it != user.account && directory.tenant(*it) == Some(user.tenant));
        let missing =
            || Problem::not_found(format!("{other} is not another account of this tenant")).in_field("user");
        let (grantee, shared) = (grantee.ok_or_else(missing)?, self.target.describe(&collection));
        let (access, what) = match self.access {
            ShareWord::Read => (Some(AccessLevel::Read), format!("let {other} read {shared}")),
            ShareWord::Write => (
                Some(AccessLevel::Write),
                format!("let {other} read and change {shared}"),
            ),
            ShareWord::None => (None, format!("stop sharing {shared} with {other}")),
        };
        make(context, call, what, async move {
            user.share(&collection, grantee, access).await
        })
        .await
    }
}

/// Where a calendar is published.
#[derive(Serialize, JsonSchema)]
pub struct PublishedLink {
    link: Option<String>,
}

/// Make a link by which everybody can read a calendar; an earlier link ends, unless it is paused: then it works again
#[derive(Deserialize, JsonSchema)]
pub struct CollectionPublish {
    #[serde(flatten)]
    target: NamedCollection,
}

impl Operation for CollectionPublish {
    const SPEC: Spec = changing("collection publish", "collection unpublish");
    type Answer = Changed<PublishedLink>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (user, collection) = self.target.find_own(context, call).await?;
        if !matches!(collection.kind, CollectionKind::Calendar | CollectionKind::Tasks) {
            return Err(
                Problem::usage("only calendars and task lists can be published").in_field("collection")
            );
        }

        let directory = user.groupware.directory.snapshot();
        let credential = directory.credential_of_caller(&call.caller);
        let credential =
            credential.ok_or_else(|| Problem::unauthorized("the credential is no longer valid"))?;
        let user = user.with_credential(credential, Purpose::Deferred);

        let key = collection.key;
        let earlier = user
            .read(move |reader| reader.collection_link(&directory, key))
            .await;
        let is_paused = earlier
            .map_err(GroupwareError::problem)?
            .is_some_and(|link| link.pause.is_some());
        let verb = if is_paused {
            "resume the paused link to"
        } else {
            "publish"
        };
        let change = call.change(format!("{verb} {}", self.target.describe(&collection)));

        let own = context.clone();
        let publish = async move {
            let token = if is_paused {
                user.confirm_link(&collection).await.map(Some)
            } else {
                user.publish(&collection, true).await
            };
            Ok(PublishedLink {
                link: token
                    .map_err(GroupwareError::problem)?
                    .map(|token| link_url(&own, &token)),
            })
        };
        change.make(context, publish).await
    }
}

/// End the public link of a calendar, or those of all files with the id from account exposure
#[derive(Deserialize, JsonSchema)]
pub struct CollectionUnpublish {
    #[serde(flatten)]
    target: NamedCollection,
}

impl Operation for CollectionUnpublish {
    const SPEC: Spec = permanent("collection unpublish", "a new link is a different one");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        if let Some((user, files)) = self.target.find_files(context, call).await? {
            require_mail_read(call)?;
            let what = format!("remove the links to {}", self.target.describe(&files));
            return make(
                context,
                call,
                what,
                async move { user.unpublish_files(&files).await },
            )
            .await;
        }

        let (user, collection) = self.target.find_own(context, call).await?;
        let what = format!("remove the link to {}", self.target.describe(&collection));
        make(context, call, what, async move {
            user.publish(&collection, false).await.map(drop)
        })
        .await
    }
}
