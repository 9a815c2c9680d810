//! Operations on models. The client reads files and sends their tokens: the server may have no access to them.

use directory::accounts;
use message::{EmailAddress, MessageId};
use operation_schema::{Problem, Spec, command::FILE, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use spam_classifier::Tokens;
use spam_signals::{Points, Report};
use store::{
    command::TrainingChange,
    key::filter::ModelKey,
    read::filter::training,
    record::filter::{Label, LabelSource},
    store::Store,
};

use crate::{
    SpamFilter, is_enabled,
    models::is_trained,
    training::{forget, learn, train},
};

pub(crate) async fn model_of(context: &AdminContext, address: &EmailAddress) -> Result<ModelKey, Problem> {
    let found = accounts::find(context, address).await?;
    Ok(ModelKey {
        tenant: found.tenant,
        account: found.id,
    })
}

/// The cache of the running server, or an empty one.
pub(crate) fn filter_of(context: &AdminContext) -> SpamFilter {
    context.service().cloned().unwrap_or_default()
}

async fn enabled_model_of(context: &AdminContext, address: &EmailAddress) -> Result<ModelKey, Problem> {
    let model = model_of(context, address).await?;
    match context
        .read(move |store| is_enabled(&store.snapshot(), model))
        .await?
    {
        true => Ok(model),
        false => Err(Problem::not_allowed(
            "the tier of the tenant lacks the feature \"spam-filter\"; an operator can add it",
        )),
    }
}

/// What a spam filter has learned.
#[derive(Serialize, JsonSchema)]
pub struct FilterState {
    /// Good messages.
    ham: u32,
    /// Junk messages.
    spam: u32,
    /// Whether the model gives verdicts. It needs 30 good and 10 junk messages, and the feature spam-filter.
    active: bool,
    /// Whether the model of the server may use the messages that this filter has learned.
    shared: bool,
}

impl FilterState {
    pub(crate) async fn read(context: &AdminContext, model: ModelKey) -> Result<Self, Problem> {
        let filter = filter_of(context);
        let read = move |store: &Store| {
            let (view, is_server) = (store.snapshot(), model == ModelKey::SERVER);
            let training = training(&view, model)?;
            let active = match is_trained(&training) {
                true => is_enabled(&view, model)?,
                false => is_server && filter.server_model(store)?.is_some(),
            };
            Ok::<_, Problem>(Self {
                ham: training.ham,
                spam: training.spam,
                active,
                shared: training.is_shared || is_server,
            })
        };
        context.read(read).await
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum MailClass {
    Ham,
    Spam,
}

/// Train a spam filter with files of one message each; a file that was learned before changes its class
#[derive(Deserialize, JsonSchema)]
pub struct FilterLearn {
    /// Whether they are good mail or spam
    class: MailClass,
    /// The files
    #[schemars(extend("format" = FILE))]
    #[expect(dead_code, reason = "the client reads it")]
    files: Vec<String>,
    /// Train the model of this account
    #[schemars(extend("format" = "account"))]
    account: Option<Arg<EmailAddress>>,
    /// Train the model of the server, which all accounts use
    #[serde(default)]
    server: bool,
    /// A hash and the tokens of each file.
    #[schemars(skip)]
    messages: Vec<([u8; 16], Vec<u32>)>,
}

impl Operation for FilterLearn {
    const SPEC: Spec = Spec::change("filter learn", "filter forget");
    type Answer = Changed<FilterState>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (model, whose) = match (&self.account, self.server) {
            (Some(Arg(address)), false) => (enabled_model_of(context, address).await?, address.to_string()),
            (None, true) => (ModelKey::SERVER, "the server".to_owned()),
            _ => return Err(Problem::usage("give either --account or --server")),
        };
        let is_spam = self.class == MailClass::Spam;
        let label = Label {
            is_spam,
            source: LabelSource::File,
            at: context.clock.timestamp(),
        };
        let labelled = |(hash, tokens)| {
            (
                MessageId::from_bytes(hash),
                label,
                Tokens::from_iter(tokens).encode().into(),
            )
        };
        let messages: Vec<_> = self.messages.into_iter().map(labelled).collect();
        let class = if is_spam { "spam" } else { "good mail" };
        let change = call
            .change(format!("train the spam filter of {whose} with {class}"))
            .touching(messages.len());
        let own = context.clone();
        let apply = async move {
            learn(&own, model, &messages).await?;
            FilterState::read(&own, model).await
        };
        change.make(context, apply).await
    }
}

/// Print the probability that a message is spam, between 0 and 1; without a model 0.5
#[derive(Deserialize, JsonSchema)]
pub struct FilterScore {
    /// The message; standard input unless given
    #[schemars(extend("format" = FILE))]
    #[expect(dead_code, reason = "the client reads it")]
    file: Option<String>,
    /// Use the models of this account (required)
    #[schemars(extend("format" = "account"))]
    account: Option<Arg<EmailAddress>>,
    #[schemars(skip)]
    tokens: Vec<u32>,
}

impl Operation for FilterScore {
    // Only administrators may ask, because a score reveals which words are in the mail of the account.
    const SPEC: Spec = Spec::read("filter score").argument("file").administrators();
    type Answer = f64;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<f64, Problem> {
        let address = self
            .account
            .ok_or_else(|| Problem::usage("--account is required"))?;
        let model = enabled_model_of(context, &address).await?;
        let (filter, budget) = (filter_of(context), context.config().queue.filter_cache);
        let classifier = context
            .read(move |store| filter.classifier(store, model, budget))
            .await?;
        let score = classifier.score(&Tokens::from_iter(self.tokens));
        Ok(score.map_or(0.5, |(score, _)| score.probability()))
    }
}

/// Show the built-in signals of a message, without those that need DNS or the directory; 5 points mean Junk
#[derive(Deserialize, JsonSchema)]
pub struct FilterSignals {
    /// The message; standard input unless given
    #[schemars(extend("format" = FILE))]
    #[expect(dead_code, reason = "the client reads it")]
    file: Option<String>,
    /// The header field with what the client has found.
    #[schemars(skip)]
    field: String,
}

/// The built-in signals of a message.
#[derive(Serialize, JsonSchema)]
pub struct SignalsOfFile {
    points: f64,
    junk: bool,
    /// The signals, each with its points and its name, the strongest first.
    signals: Vec<String>,
}

impl Operation for FilterSignals {
    const SPEC: Spec = Spec::read("filter signals").argument("file").administrators();
    type Answer = SignalsOfFile;

    async fn run(self, _: &AdminContext, _: &Call) -> Result<SignalsOfFile, Problem> {
        let report = Report::of_fields(self.field.as_bytes())
            .ok_or_else(|| Problem::usage("the client has sent no signals"))?;
        Ok(SignalsOfFile {
            points: report.points().as_f64(),
            junk: report.points() >= Points::JUNK,
            signals: report.reasons().iter().map(ToString::to_string).collect(),
        })
    }
}

/// Show how much the spam filter of an account has learned
#[derive(Deserialize, JsonSchema)]
pub struct FilterShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for FilterShow {
    const SPEC: Spec = Spec::read("filter show");
    type Answer = FilterState;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<FilterState, Problem> {
        FilterState::read(context, model_of(context, &self.address).await?).await
    }
}

/// Show how much the spam filter of the server has learned from files, and whether it gives verdicts
#[derive(Deserialize, JsonSchema)]
pub struct FilterServerShow {}

impl Operation for FilterServerShow {
    const SPEC: Spec = Spec::read("filter server show");
    type Answer = FilterState;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<FilterState, Problem> {
        FilterState::read(context, ModelKey::SERVER).await
    }
}

/// Delete all that the spam filter of an account has learned
#[derive(Deserialize, JsonSchema)]
pub struct FilterForget {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for FilterForget {
    const SPEC: Spec = Spec::permanent("filter forget", "the filter has to learn again");
    type Answer = Changed<FilterState>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let model = model_of(context, &self.address).await?;
        let change = call.change(format!(
            "delete the training of the spam filter of {}",
            self.address.0
        ));
        change.make(context, forgotten(context.clone(), model)).await
    }
}

/// Delete all that the spam filter of the server has learned from files
#[derive(Deserialize, JsonSchema)]
pub struct FilterServerForget {}

impl Operation for FilterServerForget {
    const SPEC: Spec = Spec::permanent("filter server forget", "the filter has to learn again");
    type Answer = Changed<FilterState>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let change = call.change("delete the training of the spam filter of the server");
        change
            .make(context, forgotten(context.clone(), ModelKey::SERVER))
            .await
    }
}

async fn forgotten(context: AdminContext, model: ModelKey) -> Result<FilterState, Problem> {
    forget(&context, model).await?;
    FilterState::read(&context, model).await
}

/// Record the consent of an account that the spam filter of the server, which all tenants use, learns from its mail
#[derive(Deserialize, JsonSchema)]
pub struct FilterShare {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for FilterShare {
    const SPEC: Spec = Spec::change("filter share", "filter unshare");
    type Answer = Changed<FilterState>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        share(context, call, &self.address, true).await
    }
}

/// Withdraw the consent of an account; within ten minutes the spam filter of the server no longer uses its mail
#[derive(Deserialize, JsonSchema)]
pub struct FilterUnshare {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for FilterUnshare {
    const SPEC: Spec = Spec::change("filter unshare", "filter share");
    type Answer = Changed<FilterState>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        share(context, call, &self.address, false).await
    }
}

async fn share(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    is_shared: bool,
) -> Result<Changed<FilterState>, Problem> {
    let (model, own) = (model_of(context, address).await?, context.clone());
    let (verb, undo) = if is_shared {
        ("share", "unshare")
    } else {
        ("stop sharing", "share")
    };
    let change = call
        .change(format!(
            "{verb} the training of {address} with the spam filter of the server"
        ))
        .undone_by(format!("filter {undo} {}", quoted(&address.to_string())));
    let apply = async move {
        train(&own, model, TrainingChange::Share(is_shared)).await?;
        FilterState::read(&own, model).await
    };
    change.make(context, apply).await
}
