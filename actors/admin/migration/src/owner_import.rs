//! `mail import`: the import from another IMAP server as its owner may start it. The owner is not trusted with the operator's
//! network or files, and does not keep a page open for hours.

use std::time::Duration;

use auth::Secret;
use config::{Config, WebhookUrl};
use message::EmailAddress;
use net::{DnsSettings, WebClient, WebhookTarget};
use operation_schema::{Exit, Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Output};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::{sync::Semaphore, time::timeout};

use crate::{
    import::{self, Importer, LabelsAs},
    remote::{
        copy_account,
        session::{CheckedServer, ImportTls, Source},
    },
    report::TransferReport,
};

const STARTTLS_PORT: u16 = 143;
/// The time limit of an import, so that the other server cannot keep it running for ever.
const IMPORT_TIME: Duration = Duration::from_hours(12);
/// When a client may try again if too many imports run.
const RETRY: Duration = Duration::from_mins(10);

/// Limits the number of imports that run on this node at once. Each has a thread, and memory for the UIDs of a folder.
static RUNNING: Semaphore = Semaphore::const_new(8);

/// Import the mail of an account at another provider, over IMAP with TLS; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct MailImport {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the other server, whose addresses must be public
    host: String,
    /// Its port: 143 has STARTTLS, all others begin with TLS (default: 993)
    port: Option<u16>,
    /// The name for the login (default: the address)
    user: Option<String>,
    /// The password for the login
    password: Arg<Secret>,
    /// Keep Gmail's labels as labels; without this, each becomes a folder with copies of its messages
    #[serde(default)]
    labels: bool,
}

impl Operation for MailImport {
    const SPEC: Spec = import::spec("mail import");
    type Answer = Changed<TransferReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let config = context.config();
        let url = WebhookUrl::new(&format!("https://{}", self.host)).filter(|url| url.host == self.host);
        let url = url.ok_or_else(|| wrong_host("expected the name of a host, such as imap.example.com"))?;
        target(&url, &config).check().map_err(wrong_host)?;
        if self.port == Some(0) {
            return Err(Problem::usage("expected a port such as 993").in_field("port"));
        }

        let labels = LabelsAs::chosen(context, self.labels).await?;
        let too_many = |_| Problem::too_many("too many imports are running; try again later", RETRY);
        let permit = RUNNING.try_acquire().map_err(too_many)?;
        let address = self.address.clone();
        let what = format!("{} at {}", self.user(), self.host);

        let work = async move |importer: &mut Importer| {
            let _permit = permit;
            importer.treat_labels_as(labels)?;
            let source = self.source(resolve(&url, &config).await?);
            match timeout(IMPORT_TIME, copy_account(source, &[], importer)).await {
                Ok(copied) => copied.map_err(Problem::from),
                Err(_) => Err(Problem::failed("the import has taken 12 hours")),
            }
        };
        import::run(context, &detached(call), &address, what, work).await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        TransferReport::exit(answer)
    }
}

impl MailImport {
    fn user(&self) -> String {
        self.user.clone().unwrap_or_else(|| self.address.to_string())
    }

    fn source(&self, server: CheckedServer) -> Source {
        let tls = match self.port {
            Some(STARTTLS_PORT) => ImportTls::Starttls,
            _ => ImportTls::Implicit,
        };
        Source {
            host: self.host.clone(),
            port: self.port,
            tls,
            certificate: None,
            checked: Some(server),
            user: self.user(),
            master: None,
            password: Some(Secret::clone(&self.password)),
            password_from: None,
            is_token: false,
        }
    }
}

fn wrong_host(why: impl Into<String>) -> Problem {
    Problem::usage(why).in_field("host")
}

/// Describes the import's host as a webhook target, so that the same address checks apply as for other URLs that users name.
const fn target<'t>(url: &'t WebhookUrl, config: &'t Config) -> WebhookTarget<'t> {
    WebhookTarget {
        url,
        is_private: false,
        config,
    }
}

async fn resolve(url: &WebhookUrl, config: &Config) -> Result<CheckedServer, Problem> {
    let web = WebClient::new(&DnsSettings::of(config)).map_err(|why| Problem::failed(why.to_string()))?;
    resolve_with(web, url, config).await
}

pub(crate) async fn resolve_with(
    web: WebClient,
    url: &WebhookUrl,
    config: &Config,
) -> Result<CheckedServer, Problem> {
    let target = target(url, config);
    target.check().map_err(wrong_host)?;
    let addresses = target.resolve(&web).await.map_err(wrong_host)?;
    let own_tls = target.own_authorities().map_err(Problem::failed)?;

    Ok(CheckedServer {
        addresses,
        tls: own_tls.unwrap_or(web.tls),
    })
}

/// Returns a copy of the call with an output that stays open when the client goes away.
fn detached(call: &Call) -> Call {
    let (output, mut progress) = Output::channel();
    #[expect(
        clippy::disallowed_methods,
        reason = "it outlives the request, and ends with the last copy of the output"
    )]
    tokio::spawn(async move { while progress.recv().await.is_some() {} });
    Call {
        output,
        ..call.clone()
    }
}
