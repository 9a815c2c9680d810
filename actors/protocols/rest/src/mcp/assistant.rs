//! The caller of the tools. A tool reaches the account only through an [`Invocation`], so it has the rights and limits of REST.

use std::sync::Arc;

use directory::{DirectorySnapshot, credentials::access::Access};
use futures_util::TryStreamExt as _;
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::Problem;
use runtime::admin::Reach;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use crate::{
    ApiClient,
    input::Input,
    invocation::{Answered, Invocation, revoked},
};

pub(super) struct Assistant {
    pub(super) client: ApiClient,
    pub(super) tenant: TenantId,
    pub(super) account: AccountId,
    pub(super) address: EmailAddress,
    /// The name of the assistant's token.
    pub(super) name: String,
    /// The beginning of links into the app, such as `https://mail.example.org`.
    pub(super) app_origin: String,
}

/// The answer of an operation that lists.
#[derive(Deserialize)]
pub(super) struct Page<T> {
    pub(super) items: Vec<T>,
    pub(super) next: Option<String>,
    /// The items of all pages, if the operation has counted them.
    pub(super) total: Option<usize>,
}

impl Assistant {
    pub(super) fn new(
        client: ApiClient,
        directory: &DirectorySnapshot,
        app_origin: String,
    ) -> Result<Self, Problem> {
        let Reach::Account(tenant, address) = client.credential.caller.reach.clone() else {
            return Err(Problem::not_allowed("the token does not belong to an account"));
        };
        let account = directory.account(&address.lookup_key()).ok_or_else(revoked)?;
        let token = directory.access.credentials.get(&client.credential.id);
        let name = token.ok_or_else(revoked)?.record.name.clone();

        Ok(Self {
            client,
            tenant,
            account,
            address,
            name,
            app_origin,
        })
    }

    pub(super) fn access(&self) -> &Access {
        self.client.credential.access()
    }

    pub(super) fn now(&self) -> Timestamp {
        self.client.context.clock.timestamp()
    }

    /// Runs an operation on the account. Fields that are null are left out.
    pub(super) async fn run<T: DeserializeOwned>(
        &self,
        operation: &str,
        fields: Value,
    ) -> Result<T, Problem> {
        match self.invoke(operation, fields, Input::default()).await? {
            Answered::Json(_, answer) => Ok(serde_json::from_str(&answer)?),
            Answered::File(_) => Err(Problem::failed(format!("{operation} has answered with a file"))),
        }
    }

    /// Checks that an operation would succeed, and changes nothing.
    pub(super) async fn dry_run(&self, operation: &str, fields: Value) -> Result<(), Problem> {
        let input = Input {
            is_dry_run: true,
            ..Input::default()
        };
        self.invoke(operation, fields, input).await.map(drop)
    }

    /// All items of an operation that lists.
    pub(super) async fn list_all<T: DeserializeOwned>(&self, operation: &str) -> Result<Vec<T>, Problem> {
        let mut items = Vec::new();
        let mut after = None;
        loop {
            let fields = serde_json::json!({"limit": crate::paging::MAX_LIMIT, "after": after});
            let page: Page<T> = self.run(operation, fields).await?;
            items.extend(page.items);

            after = page.next;
            if after.is_none() {
                return Ok(items);
            }
        }
    }

    /// Runs an operation that answers with a file. The caller must have checked its size.
    pub(super) async fn download(&self, operation: &str, fields: Value) -> Result<Vec<u8>, Problem> {
        let Answered::File(mut download) = self.invoke(operation, fields, Input::default()).await? else {
            return Err(Problem::failed(format!(
                "{operation} has answered without a file"
            )));
        };

        let mut content = Vec::new();
        while let Some(piece) = download.content.try_next().await? {
            content.extend_from_slice(&piece);
        }
        Ok(content)
    }

    /// Runs work that takes long on the tenant's threads.
    pub(super) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        Ok(self.client.context.node.reads.run(work).await?)
    }

    async fn invoke(&self, operation: &str, fields: Value, input: Input) -> Result<Answered, Problem> {
        let endpoint = self.client.endpoints().0.iter().find(|it| it.name() == operation);
        let endpoint =
            endpoint.ok_or_else(|| Problem::failed(format!("this server has no operation {operation}")))?;

        let mut fields: Map<String, Value> = serde_json::from_value(fields)?;
        fields.retain(|_, value| !value.is_null());
        fields.insert("address".to_owned(), self.address.to_string().into());

        let invocation = Invocation {
            endpoint: Arc::clone(endpoint),
            input: Input { fields, ..input },
        };
        Box::pin(invocation.run(&self.client)).await
    }
}
