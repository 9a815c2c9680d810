//! The one place where a request over HTTP becomes a call of an operation: restriction, scope, tenant, rank and re-authentication
//! are checked here.

use std::sync::Arc;

use bytes::Bytes;
use directory::credentials::{Purpose, long_requests::RequestCredential};
use http_listener::http::{self, JSON, Response};
use hyper::{StatusCode, header::ETAG};
use message::address::{DomainName, EmailAddress};
use operation_schema::{
    Exit, HttpRoute, Level, Problem, ProblemKind, Scope, Scopes,
    command::TEXT,
    protocol::{Frame, join},
};
use runtime::admin::{Bodies, Call, Caller, Download, OperationFuture, Output, Reach};
use serde_json::{Map, Value};
use store::record::directory::Protocol;

use super::{
    ApiClient,
    endpoints::Endpoint,
    input::{Input, words},
    paging::PageCollector,
};

/// Fields with an address or a domain that the caller must be responsible for.
const OBJECT_FIELDS: [&str; 4] = ["domain", "address", "new_address", "identity"];

/// An operation with its request.
pub(crate) struct Invocation {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) input: Input,
}

/// What an operation has answered.
pub(crate) enum Answered {
    Json(Exit, String),
    File(Download),
}

impl Invocation {
    /// Runs the operation, and turns its answer into a response.
    pub(crate) async fn respond(self, client: &ApiClient) -> Result<Response, Problem> {
        let is_read = self.endpoint.is_read();
        let status = if self.endpoint.creates() && !self.input.is_dry_run {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        let name = self.endpoint.name();

        Ok(match self.run(client).await? {
            Answered::File(download) => http::file(download),
            Answered::Json(exit, answer) if exit == Exit::DONE || is_read => {
                let hash = is_read.then(|| blake3::hash(answer.as_bytes()).to_hex());
                let mut response = http::whole(status, JSON, Bytes::from(answer));
                if let Some(hash) = hash {
                    http::set(&mut response, ETAG, &format!("\"{:.32}\"", hash.as_str()));
                }
                response
            }
            Answered::Json(_, answer) => {
                let problem = Problem::failed(format!("{name} has found errors; the answer has the details"));
                http::problem_with(&problem, Some(serde_json::from_str(&answer)?))
            }
        })
    }

    /// Checks the caller's rights and the input, and runs the operation.
    pub(crate) async fn run(mut self, client: &ApiClient) -> Result<Answered, Problem> {
        let account = self.account();
        let caller = self
            .authorize(client, account.as_ref())
            .map_err(|refusal| self.unless_role_has_lapsed(client, refusal))?;
        if !self.input.is_dry_run {
            let sensitivity = self.endpoint.operation.sensitivity(&self.input.fields);
            client.credential.require_proof(sensitivity, account.as_ref())?;
        }
        if caller.reach.level() > Level::Account {
            client.credential.note_administration(&client.context);
        }
        self.input.check(&self.endpoint.fields)?;

        let Self { endpoint, input } = self;
        let Input {
            mut fields,
            reason,
            is_dry_run,
            upload,
        } = input;

        // Subjects and search terms do not belong in the audit log.
        let is_mail = Scopes::MAIL.has(endpoint.route.scope);
        let line = if endpoint.is_read() || is_mail {
            endpoint.name().to_owned()
        } else {
            endpoint
                .operation
                .command
                .line(&fields, reason.as_deref(), is_dry_run)
        };

        let page = endpoint
            .paging
            .map(|paging| paging.begin(&mut fields))
            .transpose()?;
        let bodies = Bodies::new(upload);
        let (output, parts) = Output::channel();
        let call = Call {
            caller,
            line,
            reason,
            is_dry_run: is_dry_run && !endpoint.is_read(),
            output,
            bodies: Some(bodies.clone()),
        };

        if is_mail && let Some(address) = account {
            let used = (endpoint.name(), endpoint.route.scope);
            let accesses = &client.api.mail_accesses;
            Box::pin(accesses.record(&client.context, &client.credential, &call, used, &address)).await?;
        }

        let running = endpoint.operation.start(&client.context, &call, &fields);
        // Free the content here: the operation has its own copy, and the content may be a whole message.
        for content in endpoint.fields.iter().filter(|field| field.has_format(TEXT)) {
            fields.remove(&content.name);
        }
        let answered = match running {
            Ok(running) => collect(running, parts, page).await,
            Err(problem) => Err(problem),
        };
        let answered = answered.map_err(|problem| name_field(problem, &fields))?;

        // The operation may have waited for a message, and the credential may have been revoked meanwhile.
        if is_mail && endpoint.is_read() && client.credential.current().is_none() {
            return Err(revoked());
        }
        if let Answered::Json(_, answer) = &answered
            && endpoint.is_read()
        {
            client.admission.take_answer(answer.len())?;
        }

        let Some(mut download) = bodies.take_download() else {
            return Ok(answered);
        };
        let purpose = Purpose::Live(Protocol::Web);
        if let Some(credential) = RequestCredential::of_caller(&client.context, &call.caller, purpose)? {
            download.content = credential.guard(download.content);
        }
        Ok(Answered::File(download))
    }

    /// The account that the request is about, if its path names one.
    fn account(&self) -> Option<EmailAddress> {
        if !self.endpoint.route.path.starts_with("/accounts/{address}") {
            return None;
        }

        let address = self.input.fields.get("address")?;
        EmailAddress::parse_utf8(address.as_str()?).ok()
    }

    /// Checks that the caller may run this operation, and returns the caller. A refusal never depends on what other tenants have.
    fn authorize(&self, client: &ApiClient, account: Option<&EmailAddress>) -> Result<Caller, Problem> {
        let route = self.endpoint.route;
        let name = self.endpoint.name();
        let credential = &client.credential;
        let may = |caller: &Caller| has_scope(caller, &route) && caller.reach.level() >= route.level;

        if !self.endpoint.operation.takes_restricted() {
            credential.access().require_unrestricted(name)?;
        }

        // Check the credential again, because the body may have taken long to arrive.
        let current = credential.current().ok_or_else(revoked)?;
        let owner = account.and_then(|address| credential.as_owner_of(address));
        let caller = owner.filter(may).unwrap_or(current);

        if !has_scope(&caller, &route) {
            return Err(Problem::not_allowed(format!(
                "{name} needs the scope {}",
                route.scope
            )));
        }
        if caller.reach.level() < route.level {
            return Err(Problem::not_allowed(match route.level {
                Level::Server => format!("{name} is only for operators"),
                Level::Tenant => format!("{name} is only for administrators of the whole tenant"),
                Level::Domain | Level::Account => format!("{name} is only for administrators"),
            }));
        }
        if route.level == Level::Server && client.context.store.tenant().is_some() {
            return Err(Problem::usage(format!("{name} is not about one tenant")));
        }

        self.check_objects(&caller)?;
        // Reading a recovery address needs the same check of the caller's rank against the account as a change, because the address tells
        // an attacker which mailbox to target.
        let shows_secrets = Scopes::MAIL.has(route.scope) || route.path.ends_with("/recovery");
        if let Some(address) = account
            && (!self.endpoint.is_read() || shows_secrets)
        {
            access::check_rank(&client.context, &caller, address)?;
        }
        Ok(caller)
    }

    /// Asks for re-authentication instead of refusing, if the session's administrator role has lapsed, and that role has the scope for
    /// this request.
    fn unless_role_has_lapsed(&self, client: &ApiClient, refusal: Problem) -> Problem {
        let lapsed = client.credential.lapsed_role();
        let could_be_allowed = lapsed.is_some_and(|role| role.scopes().has(self.endpoint.route.scope));
        if could_be_allowed && !matches!(refusal.kind, ProblemKind::Unauthorized) {
            return lapsed_role();
        }
        refusal
    }

    /// Checks that the caller is responsible for each address and domain that the request is about.
    fn check_objects(&self, caller: &Caller) -> Result<(), Problem> {
        // The address of a request about a domain is where its mail goes, which may be anywhere.
        let is_of_domain = self.endpoint.route.path.starts_with("/domains/");
        let fields = OBJECT_FIELDS
            .iter()
            .filter(|field| !is_of_domain || **field == "domain");
        let mut objects = fields
            .filter_map(|field| self.input.fields.get(*field))
            .flat_map(words);

        match objects.find(|object| !includes(&caller.reach, object)) {
            Some(foreign) => Err(Problem::not_found(format!(
                "{foreign:.320} is unknown or not yours"
            ))),
            None => Ok(()),
        }
    }
}

/// Administrators manage masked addresses as they do aliases. The account itself needs `masks:write` instead.
fn has_scope(caller: &Caller, route: &HttpRoute) -> bool {
    let is_own_mask = route.path.starts_with("/accounts/{address}/masks")
        && route.scope != Scope::MailRead
        && caller.reach.level() == Level::Account;
    caller.scopes.has(route.scope) || (is_own_mask && caller.scopes.allows_masks())
}

pub(crate) fn lapsed_role() -> Problem {
    access::proof::refusal("the administrative role of this session has lapsed")
}

pub(crate) fn revoked() -> Problem {
    Problem::unauthorized("the credential is no longer valid")
}

/// Whether a caller is responsible for an address or a domain, if its tenant has it.
fn includes(reach: &Reach, word: &str) -> bool {
    let domain = || DomainName::parse_utf8(word.strip_prefix('@').unwrap_or(word));
    reach.level() >= Level::Tenant
        || EmailAddress::parse_utf8(word).is_ok_and(|address| reach.has_address(&address))
        || domain().is_ok_and(|domain| reach.has_domain(&domain))
}

/// Joins the parts of an answer. A listing is stopped as soon as the page is full.
async fn collect(
    mut running: OperationFuture<'_>,
    mut parts: tokio::sync::mpsc::Receiver<String>,
    mut page: Option<PageCollector>,
) -> Result<Answered, Problem> {
    let mut whole = Value::Null;
    let mut end = None;
    let add = |part, page: &mut Option<PageCollector>, whole: &mut Value| match page {
        Some(page) => page.add(part),
        None => join(whole, part),
    };

    // Parts may still wait in the channel when the operation has ended.
    while (end.is_none() || !parts.is_empty()) && !page.as_ref().is_some_and(PageCollector::is_full) {
        tokio::select! {
            Some(frame) = parts.recv() => if let Frame::Part(part) = serde_json::from_str(&frame)? {
                add(part, &mut page, &mut whole);
            },
            ended = &mut running, if end.is_none() => end = Some(ended?),
        }
    }

    let exit = end.as_ref().map_or(Exit::DONE, |(exit, _)| *exit);
    if let Some((_, last)) = end {
        // An answer in one piece is passed on without being parsed.
        if page.is_none() && whole.is_null() {
            return Ok(Answered::Json(exit, last.get().to_owned()));
        }
        add(serde_json::from_str(last.get())?, &mut page, &mut whole);
    }

    let answer = page.map_or(whole, PageCollector::finish);
    Ok(Answered::Json(exit, answer.to_string()))
}

/// Adds the name of the faulty field to an error. The error for a word that cannot be parsed begins with that word in quotes, which
/// identifies the field.
fn name_field(problem: Problem, given: &Map<String, Value>) -> Problem {
    let is_quoted = |word: &str| problem.message.starts_with(&format!("{word:?}"));
    match given.iter().find(|(_, value)| words(value).any(is_quoted)) {
        Some((name, _)) if matches!(problem.kind, ProblemKind::Usage) && problem.field.is_none() => {
            problem.in_field(name)
        }
        _ => problem,
    }
}
