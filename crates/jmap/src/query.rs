//! What all `/query` and `/queryChanges` methods share. RFC 8620 §5.5, §5.6

use serde_json::{Value, json};

use crate::{
    arguments::MethodArguments,
    error::{JmapError, Result},
    json::JsonObject,
    limits::{COLLATIONS, MAX_QUERY_LIMIT},
};

/// The limits for a filter: its nesting depth, and the number of its operators and conditions together.
const MAX_FILTER_DEPTH: usize = 16;
const MAX_FILTER_NODES: usize = 256;
const MAX_COMPARATORS: usize = 16;

/// A filter whose conditions are of the type `C`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryFilter<C = JsonObject> {
    /// All of these filters must match. An empty list stands for a query without a filter.
    And(Vec<Self>),
    /// At least one of these filters must match.
    Or(Vec<Self>),
    /// None of these filters may match.
    Not(Vec<Self>),
    /// A single condition, whose meaning the data type defines.
    Condition(C),
}

impl QueryFilter {
    /// Takes the argument `filter`.
    pub fn parse(args: &mut MethodArguments) -> Result<Self> {
        let filter = args.take("filter")?;
        filter.map_or(Ok(Self::And(Vec::new())), Self::from_value)
    }

    /// Reads a filter that is not an argument.
    pub fn from_value(filter: Value) -> Result<Self> {
        Self::of(filter, 1, &mut 0)
    }

    fn of(filter: Value, depth: usize, nodes: &mut usize) -> Result<Self> {
        *nodes += 1;
        if depth > MAX_FILTER_DEPTH || *nodes > MAX_FILTER_NODES {
            let why = format!("a filter may have {MAX_FILTER_DEPTH} levels and {MAX_FILTER_NODES} parts");
            return Err(JmapError::new("unsupportedFilter").because(why));
        }
        let Value::Object(mut filter) = filter else {
            return Err(JmapError::invalid_arguments("a filter is an object"));
        };
        let Some(operator) = filter.remove("operator") else {
            return Ok(Self::Condition(filter));
        };
        let operator = match operator.as_str() {
            Some("AND") => Self::And,
            Some("OR") => Self::Or,
            Some("NOT") => Self::Not,
            _ => return Err(JmapError::invalid_arguments("the operators are AND, OR and NOT")),
        };
        let Some(Value::Array(conditions)) = filter.remove("conditions") else {
            return Err(JmapError::invalid_arguments(
                "an operator needs a list of conditions",
            ));
        };
        let conditions = conditions.into_iter().map(|it| Self::of(it, depth + 1, nodes));
        conditions.collect::<Result<_>>().map(operator)
    }
}

impl<C> QueryFilter<C> {
    /// The same filter with its conditions converted.
    pub fn try_map<D, E>(self, convert: &mut impl FnMut(C) -> Result<D, E>) -> Result<QueryFilter<D>, E> {
        let (operator, filters): (fn(_) -> _, _) = match self {
            Self::And(filters) => (QueryFilter::And, filters),
            Self::Or(filters) => (QueryFilter::Or, filters),
            Self::Not(filters) => (QueryFilter::Not, filters),
            Self::Condition(condition) => return convert(condition).map(QueryFilter::Condition),
        };
        let filters = filters.into_iter().map(|filter| filter.try_map(convert));
        filters.collect::<Result<_, E>>().map(operator)
    }

    /// Evaluates the filter for one object. `test` tells whether that object meets a single condition.
    pub fn matches(&self, test: &mut impl FnMut(&C) -> bool) -> bool {
        match self {
            Self::And(filters) => filters.iter().all(|filter| filter.matches(test)),
            Self::Or(filters) => filters.iter().any(|filter| filter.matches(test)),
            Self::Not(filters) => !filters.iter().any(|filter| filter.matches(test)),
            Self::Condition(condition) => test(condition),
        }
    }
}

/// One sort criterion of a `/query`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparator {
    /// The name of the property to sort by.
    pub property: String,
    /// Whether the order is ascending.
    pub is_ascending: bool,
    /// One of [`COLLATIONS`].
    pub collation: Option<String>,
    /// The members that the data type defines.
    pub other: JsonObject,
}

fn comparators(args: &mut MethodArguments) -> Result<Vec<Comparator>> {
    let unsupported = |why: &str| JmapError::new("unsupportedSort").because(why);
    let all: Vec<JsonObject> = args.take("sort")?.unwrap_or_default();
    if all.len() > MAX_COMPARATORS {
        return Err(unsupported("too many comparators"));
    }
    let parse = |members| {
        let mut args = MethodArguments::new(members, args.created.clone());
        let collation: Option<String> = args.take("collation")?;
        if collation.as_deref().is_some_and(|it| !COLLATIONS.contains(&it)) {
            return Err(unsupported("unknown collation"));
        }
        Ok(Comparator {
            property: args.require("property")?,
            is_ascending: args.take("isAscending")?.unwrap_or(true),
            collation,
            other: args.members,
        })
    };
    all.into_iter().map(parse).collect()
}

/// A call of `/query`.
#[derive(Clone, Debug)]
pub struct QueryCall {
    /// The filter that selects the objects.
    pub filter: QueryFilter,
    /// The sort order of the results.
    pub sort: Vec<Comparator>,
    /// The index of the first id to return; from the end if negative.
    pub position: i64,
    /// The id from which `anchor_offset` counts, instead of `position`.
    pub anchor: Option<String>,
    /// The index of the first id to return, relative to the anchor.
    pub anchor_offset: i64,
    /// How many ids to return.
    pub limit: usize,
    /// Whether the client wants to know how many objects match.
    pub calculate_total: bool,
    is_limited_by_server: bool,
}

impl QueryCall {
    /// Parses the arguments of a `/query` call.
    pub fn parse(args: &mut MethodArguments) -> Result<Self> {
        let limit = args.take("limit")?.unwrap_or(usize::MAX);
        Ok(Self {
            filter: QueryFilter::parse(args)?,
            sort: comparators(args)?,
            position: args.take("position")?.unwrap_or(0),
            anchor: args.take::<String>("anchor")?.map(|id| args.created.resolve(&id)),
            anchor_offset: args.take("anchorOffset")?.unwrap_or(0),
            limit: limit.min(MAX_QUERY_LIMIT),
            calculate_total: args.flag("calculateTotal")?,
            is_limited_by_server: limit > MAX_QUERY_LIMIT,
        })
    }

    /// Builds the `/query` response. `ids` has the ids of all matching objects, in sort order.
    pub fn respond(&self, state: &str, can_calculate_changes: bool, ids: &[String]) -> Result<Value> {
        let index_of = |wanted: &str| ids.iter().position(|id| id == wanted);
        let id_at = |index: usize| ids.get(index).cloned().unwrap_or_default();
        self.respond_by_index(state, can_calculate_changes, ids.len(), &index_of, &id_at)
    }

    /// Like [`Self::respond`], for a result list that is too long to build all its ids. Ids are looked up by their index.
    pub fn respond_by_index(
        &self,
        state: &str,
        can_calculate_changes: bool,
        total: usize,
        index_of: &dyn Fn(&str) -> Option<usize>,
        id_at: &dyn Fn(usize) -> String,
    ) -> Result<Value> {
        let (base, offset) = match &self.anchor {
            Some(anchor) => (
                index_of(anchor).ok_or(JmapError::new("anchorNotFound"))?,
                self.anchor_offset,
            ),
            None if self.position < 0 => (total, self.position),
            None => (0, self.position),
        };
        let first = base.saturating_add_signed(offset as isize);
        let mut members = vec![
            ("queryState", Value::from(state)),
            ("canCalculateChanges", can_calculate_changes.into()),
            ("position", first.into()),
            ("ids", (first..total).take(self.limit).map(id_at).collect()),
        ];
        members.extend(self.calculate_total.then(|| ("total", total.into())));
        members.extend(self.is_limited_by_server.then(|| ("limit", self.limit.into())));
        Ok(Value::from_iter(members))
    }
}

/// A call of `/queryChanges`.
#[derive(Clone, Debug)]
pub struct QueryChangesCall {
    /// The filter of the original `/query`.
    pub filter: QueryFilter,
    /// The sort order of the original `/query`.
    pub sort: Vec<Comparator>,
    /// The state that the client has.
    pub since_query_state: String,
    /// How many ids may be removed and added.
    pub max_changes: Option<usize>,
    /// The last id that the client has.
    pub up_to_id: Option<String>,
    /// Whether the client wants to know how many objects match.
    pub calculate_total: bool,
}

impl QueryChangesCall {
    /// Parses the arguments of a `/queryChanges` call.
    pub fn parse(args: &mut MethodArguments) -> Result<Self> {
        Ok(Self {
            filter: QueryFilter::parse(args)?,
            sort: comparators(args)?,
            since_query_state: args.require("sinceQueryState")?,
            max_changes: args.take("maxChanges")?,
            up_to_id: args.take("upToId")?,
            calculate_total: args.flag("calculateTotal")?,
        })
    }

    /// The response. `added` has the new index of each id.
    pub fn respond(
        &self,
        new_state: &str,
        total: usize,
        removed: Vec<String>,
        mut added: Vec<(usize, String)>,
    ) -> Result<Value> {
        let changes = removed.len() + added.len();
        if self.max_changes.is_some_and(|limit| changes > limit) {
            return Err(JmapError::new("tooManyChanges"));
        }
        if changes > 2 * MAX_QUERY_LIMIT {
            return Err(JmapError::new("cannotCalculateChanges"));
        }
        added.sort_unstable();
        let mut members = vec![
            ("oldQueryState", Value::from(self.since_query_state.as_str())),
            ("newQueryState", new_state.into()),
            ("removed", removed.into()),
            (
                "added",
                added
                    .iter()
                    .map(|(index, id)| json!({"id": id, "index": index}))
                    .collect(),
            ),
        ];
        members.extend(self.calculate_total.then(|| ("total", total.into())));
        Ok(Value::from_iter(members))
    }

    /// The response for a type whose earlier states are not kept.
    pub fn respond_if_unchanged(&self, state: &str, total: usize) -> Result<Value> {
        match self.since_query_state == state {
            true => self.respond(state, total, Vec::new(), Vec::new()),
            false => Err(JmapError::new("cannotCalculateChanges")),
        }
    }
}
