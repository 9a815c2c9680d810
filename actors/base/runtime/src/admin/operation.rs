//! Operations and their entries in the table of all operations.

use futures_util::future::BoxFuture;
use operation_schema::{
    CommandSchema, Exit, HttpRoute, Level, Problem, Scope, Spec,
    protocol::{self, JsonAnswer},
};
use schemars::JsonSchema;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use super::{AdminContext, Call, Sensitivity, receipts, remote};

/// An operation of administrators. Its type is its request: the doc comments are the help, the fields are arguments and options. An
/// operation that wraps the request of another needs `#[serde(transparent)]`.
pub trait Operation: DeserializeOwned + JsonSchema + Send + 'static {
    /// The operation's name, effect and permissions.
    const SPEC: Spec;
    /// The type of the operation's answer.
    type Answer: Serialize + JsonSchema + Send;

    /// Runs the operation. Changes go through [`Call::change`].
    fn run(
        self,
        context: &AdminContext,
        call: &Call,
    ) -> impl Future<Output = Result<Self::Answer, Problem>> + Send;

    /// The exit code for an answer: findings of a check are a failure.
    fn exit(_: &Self::Answer) -> Exit {
        Exit::DONE
    }
}

/// An entry in the table of all operations.
#[derive(Clone, Copy)]
pub struct Registered {
    /// The operation's name, help and schema.
    pub command: CommandSchema,
    /// The operation's route in the REST API, if it has one.
    pub route: Option<HttpRoute>,
    needs_leader: bool,
    has_input: bool,
    takes_restricted: bool,
    sensitivity: fn(&Map<String, Value>) -> Sensitivity,
    start: for<'a> fn(
        &'a AdminContext,
        &'a Call,
        &Map<String, Value>,
    ) -> serde_json::Result<OperationFuture<'a>>,
}

/// An operation in progress.
pub type OperationFuture<'a> = BoxFuture<'a, Result<(Exit, JsonAnswer), Problem>>;

impl Registered {
    /// The entry of an operation.
    pub const fn of<O: Operation>() -> Self {
        Self {
            command: CommandSchema::of::<O, O::Answer>(const { &O::SPEC }),
            route: None,
            needs_leader: false,
            has_input: false,
            takes_restricted: false,
            sensitivity: |_| Sensitivity::Ordinary,
            // This closure is compiled once for each operation, so it borrows the request: for an owned `Value`, serde would add
            // code for arrays and for dropping it.
            start: |context, call, request| {
                let request = O::deserialize(request)?;
                Ok(Box::pin(async move {
                    let answer = request.run(context, call).await?;
                    Ok((O::exit(&answer), protocol::answer(&answer)?))
                }))
            },
        }
    }

    /// Parses a request. The operation runs when the result is awaited.
    ///
    /// # Errors
    /// When a field is missing or has a wrong value.
    pub fn start<'a>(
        &self,
        context: &'a AdminContext,
        call: &'a Call,
        request: &Map<String, Value>,
    ) -> Result<OperationFuture<'a>, Problem> {
        let leader = context.cluster_state(|state| state.leader).flatten();
        match leader.filter(|leader| self.needs_leader && *leader != context.number()) {
            Some(leader) => Ok(Box::pin(remote::run_on(
                leader,
                context,
                call,
                self.command.spec.name,
                request.clone(),
            ))),
            None => self.start_here(context, call, request),
        }
    }

    /// Like [`Self::start`], but never on another node.
    ///
    /// # Errors
    /// When a field is missing or has a wrong value.
    pub fn start_here<'a>(
        &self,
        context: &'a AdminContext,
        call: &'a Call,
        request: &Map<String, Value>,
    ) -> Result<OperationFuture<'a>, Problem> {
        let started = (self.start)(context, call, request);
        let operation = started.map_err(|error| Problem::usage(error.to_string()))?;
        Ok(receipts::with_code(&self.command, request, operation))
    }

    /// Makes the operation run on the cluster's leader, if one is known.
    #[must_use]
    pub const fn on_leader(mut self) -> Self {
        self.needs_leader = true;
        self
    }

    /// Marks the operation as having input: on the socket, all that follows the request is its [input](Call::input), and the
    /// connection ends with the answer.
    #[must_use]
    pub const fn with_input(mut self) -> Self {
        self.has_input = true;
        self
    }

    /// Whether the operation was registered [`Self::with_input`].
    #[must_use]
    pub const fn has_input(&self) -> bool {
        self.has_input
    }

    /// Lets restricted tokens, which may use only a part of an account, call the operation. The operation must then keep to the caller's
    /// restriction itself.
    #[must_use]
    pub const fn for_restricted(mut self) -> Self {
        self.takes_restricted = true;
        self
    }

    /// Whether restricted tokens may call the operation; see [`Self::for_restricted`].
    #[must_use]
    pub const fn takes_restricted(&self) -> bool {
        self.takes_restricted
    }

    /// Marks the operation as sensitive: a web session needs a recent login or re-authentication to call it.
    #[must_use]
    pub const fn sensitive(self) -> Self {
        self.sensitive_by(|_| Sensitivity::Sensitive)
    }

    /// Lets `rule` decide from the fields of each request how sensitive it is. The rule sees the fields before they are validated.
    #[must_use]
    pub const fn sensitive_by(mut self, rule: fn(&Map<String, Value>) -> Sensitivity) -> Self {
        self.sensitivity = rule;
        self
    }

    /// Which re-authentication a web session needs for a request.
    #[must_use]
    pub fn sensitivity(&self, request: &Map<String, Value>) -> Sensitivity {
        (self.sensitivity)(request)
    }

    /// Gives the operation a GET route in the REST API.
    #[must_use]
    pub const fn get(self, path: &'static str, scope: Scope, level: Level) -> Self {
        self.at("GET", path, scope, level)
    }

    /// Gives the operation a POST route in the REST API.
    #[must_use]
    pub const fn post(self, path: &'static str, scope: Scope, level: Level) -> Self {
        self.at("POST", path, scope, level)
    }

    /// Gives the operation a PUT route in the REST API.
    #[must_use]
    pub const fn put(self, path: &'static str, scope: Scope, level: Level) -> Self {
        self.at("PUT", path, scope, level)
    }

    /// Gives the operation a PATCH route in the REST API.
    #[must_use]
    pub const fn patch(self, path: &'static str, scope: Scope, level: Level) -> Self {
        self.at("PATCH", path, scope, level)
    }

    /// Gives the operation a DELETE route in the REST API.
    #[must_use]
    pub const fn delete(self, path: &'static str, scope: Scope, level: Level) -> Self {
        self.at("DELETE", path, scope, level)
    }

    /// Sets the media type of the route's request body; see [`Call::upload`].
    #[must_use]
    pub const fn consumes(mut self, media_type: &'static str) -> Self {
        if let Some(route) = &mut self.route {
            route.consumes = Some(media_type);
        }
        self
    }

    /// Sets the media type of the route's response body; see [`Call::download`].
    #[must_use]
    pub const fn produces(mut self, media_type: &'static str) -> Self {
        if let Some(route) = &mut self.route {
            route.produces = Some(media_type);
        }
        self
    }

    const fn at(mut self, method: &'static str, path: &'static str, scope: Scope, level: Level) -> Self {
        self.route = Some(HttpRoute {
            method,
            path,
            scope,
            level,
            consumes: None,
            produces: None,
        });
        self
    }
}
