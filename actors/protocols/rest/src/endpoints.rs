//! Finds the operation for a path and a method.

use std::sync::Arc;

use operation_schema::{HttpRoute, Level, Problem, Scope, command::Field, protocol::MAX_TEXT};
use percent_encoding::percent_decode_str;
use runtime::admin::{Registered, Sensitivity};

use super::paging::Paging;

/// An operation that has a route.
pub(crate) struct Endpoint {
    pub(crate) operation: &'static Registered,
    pub(crate) route: HttpRoute,
    /// The fields of the operation's request. For a list they include `limit` and `after`.
    pub(crate) fields: Vec<Field>,
    /// How the answer is paged; `None` unless the operation answers with a list.
    pub(crate) paging: Option<Paging>,
    segments: Vec<&'static str>,
}

/// All operations that have a route.
pub(crate) struct Endpoints(pub(crate) Vec<Arc<Endpoint>>);

/// A path that exists.
pub(crate) struct Resource {
    /// The name in `/tenants/{tenant}/` before the path of a route.
    pub(crate) tenant: Option<String>,
    segments: Vec<String>,
    targets: Vec<Target>,
}

/// What answers a request.
#[derive(Clone)]
pub(crate) enum Target {
    Operation(Arc<Endpoint>),
    /// The operation of a command line in the body.
    Command,
    /// The operation that undoes the change with this id in the audit log (its receipt).
    Undo(String),
}

impl Endpoints {
    pub(crate) fn new(operations: &'static [Registered]) -> Self {
        Self(operations.iter().filter_map(Endpoint::of).map(Arc::new).collect())
    }

    pub(crate) fn resource(&self, path: &str) -> Result<Resource, Problem> {
        let unknown = || Problem::not_found("the API has no such path; /api/v1/docs lists them");
        let decode = |segment| {
            let segment = percent_decode_str(segment).decode_utf8().ok()?;
            (1..=MAX_TEXT)
                .contains(&segment.len())
                .then(|| segment.into_owned())
        };
        let segments: Option<Vec<String>> = path.split('/').map(decode).collect();
        let (mut segments, mut tenant) = (segments.ok_or_else(unknown)?, None);
        let mut found = self.at(&segments);
        if found.is_empty()
            && let [first, name, rest @ ..] = segments.as_slice()
            && first == "tenants"
        {
            (tenant, segments) = (Some(name.clone()), rest.to_vec());
            found = self.at(&segments);
            found.retain(|endpoint| endpoint.route.level < Level::Server);
        }
        let targets = match segments.as_slice() {
            [only] if only == "commands" => vec![Target::Command],
            [first, receipt, last] if first == "changes" && last == "undo" => {
                vec![Target::Undo(receipt.clone())]
            }
            _ if found.is_empty() => return Err(unknown()),
            _ => found.into_iter().map(Target::Operation).collect(),
        };
        Ok(Resource {
            tenant,
            segments,
            targets,
        })
    }

    /// The endpoint that reads the object which a change is about: GET of the same path, or of the nearest parent path.
    pub(crate) fn reader(&self, resource: &Resource) -> Option<Arc<Endpoint>> {
        let lengths = (1..=resource.segments.len()).rev();
        let mut endpoints = lengths
            .filter_map(|length| resource.segments.get(..length))
            .flat_map(|path| self.at(path));
        endpoints.find(|endpoint| endpoint.is_read() && endpoint.route.produces.is_none())
    }

    /// The endpoints that match a path. Fixed segments win over parameters: `/queue/hold` does not match `/queue/{message}`.
    fn at(&self, segments: &[String]) -> Vec<Arc<Endpoint>> {
        let fitting = self.0.iter().filter(|endpoint| endpoint.fits(segments));
        let mut found: Vec<_> = fitting.cloned().collect();
        let fewest = found.iter().map(|endpoint| endpoint.parameters().count()).min();
        found.retain(|endpoint| Some(endpoint.parameters().count()) == fewest);
        found
    }
}

impl Endpoint {
    fn of(operation: &'static Registered) -> Option<Self> {
        let route = operation.route?;
        let mut fields = operation.command.request_fields();
        let may_be_list = route.method == "GET" && route.produces.is_none();
        let paging = may_be_list.then(|| Paging::of(&operation.command.answer(), &mut fields));
        Some(Self {
            operation,
            route,
            paging: paging.flatten(),
            fields,
            segments: route.path.split('/').skip(1).collect(),
        })
    }

    pub(crate) fn name(&self) -> &'static str {
        self.operation.command.spec.name
    }

    pub(crate) fn is_read(&self) -> bool {
        self.route.method == "GET"
    }

    /// Whether the operation creates something, and so answers with 201.
    pub(crate) fn creates(&self) -> bool {
        self.name().ends_with(" add")
    }

    /// The names of the fields that are parameters in the endpoint's path.
    pub(crate) fn parameters(&self) -> impl Iterator<Item = &'static str> {
        self.segments.iter().copied().filter_map(parameter)
    }

    /// The path parameters with their values in a request's path.
    pub(crate) fn arguments<'r>(
        &self,
        resource: &'r Resource,
    ) -> impl Iterator<Item = (&'static str, &'r String)> {
        let pairs = self.segments.iter().zip(&resource.segments);
        pairs.filter_map(|(own, given)| Some((parameter(own)?, given)))
    }

    fn fits(&self, segments: &[String]) -> bool {
        let mut pairs = self.segments.iter().zip(segments);
        self.segments.len() == segments.len()
            && pairs.all(|(own, given)| own == given || parameter(own).is_some())
    }
}

fn parameter(segment: &'static str) -> Option<&'static str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}

impl Resource {
    pub(crate) fn target(&self, method: &str) -> Option<Target> {
        self.targets
            .iter()
            .find(|target| target.method() == method)
            .cloned()
    }

    pub(crate) fn methods(&self) -> Vec<&'static str> {
        self.targets.iter().map(Target::method).collect()
    }
}

impl Target {
    /// Whether a web session may have to re-authenticate for this request.
    pub(crate) fn may_be_sensitive(&self) -> bool {
        match self {
            Self::Operation(endpoint) => {
                endpoint.operation.sensitivity(&serde_json::Map::new()) != Sensitivity::Ordinary
            }
            Self::Command | Self::Undo(_) => true,
        }
    }

    fn method(&self) -> &'static str {
        match self {
            Self::Operation(endpoint) => endpoint.route.method,
            Self::Command | Self::Undo(_) => "POST",
        }
    }

    /// Whether the request's body may be as large as a message: it sends mail, or takes a file.
    pub(crate) fn takes_large_body(&self) -> bool {
        matches!(self, Self::Operation(it) if it.route.scope == Scope::MailSend || it.route.consumes.is_some())
    }
}
