//! Types with few objects, which are all read for each method. Their state is a hash of the objects, so it has no history.

use std::cmp::Ordering;

use jmap::{
    ChangesCall, Comparator, GetCall, JmapError, MethodArguments, PatchObject, QueryCall, QueryChangesCall,
    QueryFilter, SetCall,
};
use jmap_server::{JmapCall, Result};
use serde_json::Value;
use store::store::Store;

/// Tests an object against the value of a filter condition; `None` if the value has the wrong type.
pub(crate) type ConditionTest = fn(object: &Value, wanted: &Value) -> Option<bool>;

/// The filter conditions and sort properties that a query of this type supports.
pub(crate) struct QueryTerms {
    pub(crate) conditions: &'static [(&'static str, ConditionTest)],
    /// Sort properties, with the property of the object that each compares.
    pub(crate) sorts: &'static [(&'static str, &'static str)],
}

/// A type with few objects.
pub(crate) struct ListedType {
    pub(crate) name: &'static str,
    pub(crate) properties: &'static [&'static str],
    /// Reads all objects. Blocks.
    pub(crate) list: fn(&JmapCall, &Store) -> Result<Vec<Value>>,
    pub(crate) terms: QueryTerms,
}

impl ListedType {
    /// The type's name and current state, for push. Blocks.
    pub(crate) fn state(&self, call: &JmapCall, store: &Store) -> Result<(&'static str, String)> {
        Ok((self.name, state_of(&(self.list)(call, store)?)))
    }

    /// The state and the objects.
    pub(crate) async fn read(&self, call: &JmapCall) -> Result<(String, Vec<Value>)> {
        let list = self.list;
        call.read(move |call, store| list(call, store).map(|all| (state_of(&all), all)))
            .await
    }

    pub(crate) async fn get(&self, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
        let get = GetCall::parse(&mut args, self.properties, &|_| false)?;
        let (state, all) = self.read(&call).await?;
        Ok(get.respond_from(&state, all)?)
    }

    pub(crate) async fn changes(&self, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
        Ok(ChangesCall::parse(&mut args)?.respond_if_unchanged(&self.read(&call).await?.0)?)
    }

    pub(crate) async fn query(&self, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
        let (query, (state, all)) = (QueryCall::parse(&mut args)?, self.read(&call).await?);
        let ids = self.terms.select(&query.filter, &query.sort, all)?;
        Ok(query.respond(&state, false, &ids)?)
    }

    pub(crate) async fn query_changes(&self, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
        let (query, (state, all)) = (QueryChangesCall::parse(&mut args)?, self.read(&call).await?);
        let ids = self.terms.select(&query.filter, &query.sort, all)?;
        Ok(query.respond_if_unchanged(&state, ids.len())?)
    }

    pub(crate) async fn begin_set(&self, call: &JmapCall, args: &mut MethodArguments) -> Result<SetCall> {
        Ok(SetCall::parse(args, &self.read(call).await?.0)?)
    }

    pub(crate) async fn end_set(&self, call: &JmapCall, set: SetCall) -> Result<Value> {
        Ok(set.respond(&self.read(call).await?.0))
    }

    /// The object with this id.
    pub(crate) async fn find(&self, call: &JmapCall, id: &str) -> Result<Value> {
        let mut all = self.read(call).await?.1.into_iter();
        Ok(all
            .find(|object| text(object, "id") == id)
            .ok_or(JmapError::not_found())?)
    }
}

impl QueryTerms {
    pub(crate) const NONE: Self = Self {
        conditions: &[],
        sorts: &[],
    };

    /// The ids of the objects that match, in order.
    pub(crate) fn select(
        &self,
        filter: &QueryFilter,
        sort: &[Comparator],
        mut all: Vec<Value>,
    ) -> Result<Vec<String>> {
        let parse = |(name, wanted): (String, Value)| {
            let known = self.conditions.iter().find(|(known, _)| *known == name);
            let (_, test) = known.ok_or_else(|| JmapError::new("unsupportedFilter").because(&name))?;
            let checked = test(&Value::Null, &wanted).map(|_| (*test, wanted));
            checked.ok_or_else(|| {
                JmapError::invalid_arguments(format!("the condition {name} has the wrong type"))
            })
        };
        let filter = filter.clone().try_map(&mut |condition| {
            let given = condition.into_iter().filter(|(_, wanted)| !wanted.is_null());
            given.map(parse).collect::<Result<Vec<_>, _>>()
        })?;
        all.retain(|object| {
            filter.matches(&mut |tests| {
                tests
                    .iter()
                    .all(|(test, wanted)| test(object, wanted) == Some(true))
            })
        });
        // The sort is stable, so the first comparator is applied last.
        for comparator in sort.iter().rev() {
            let known = self.sorts.iter().find(|(known, _)| *known == comparator.property);
            let (_, property) = known.ok_or(JmapError::new("unsupportedSort"))?;
            all.sort_by(|one, other| match comparator.is_ascending {
                true => compare(&one[property], &other[property]),
                false => compare(&other[property], &one[property]),
            });
        }
        Ok(all.iter().map(|object| text(object, "id").to_owned()).collect())
    }
}

fn compare(one: &Value, other: &Value) -> Ordering {
    let key = |value: &Value| {
        (
            value.as_bool(),
            value.as_u64(),
            value.as_str().map(str::to_lowercase),
        )
    };
    key(one).cmp(&key(other))
}

fn state_of(all: &[Value]) -> String {
    digest(&String::from_iter(all.iter().map(Value::to_string)))
}

/// Refuses all creates and destroys of a call, for a type that has exactly one object.
pub(crate) fn keep_singleton(set: &mut SetCall) {
    for (creation, _) in set.creates() {
        set.created(&creation, Err(JmapError::new("singleton")));
    }
    for id in set.destroys() {
        let kind = if id == "singleton" {
            "singleton"
        } else {
            "notFound"
        };
        set.destroyed(&id, Err(JmapError::new(kind)));
    }
}

/// A short hash that can be part of an id.
pub(crate) fn digest(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex().chars().take(16).collect()
}

/// A property of an object; null if there is none.
pub(crate) fn property<'v>(object: &'v Value, name: &str) -> &'v Value {
    &object[name]
}

/// A property that is a string; empty if there is none.
pub(crate) fn text<'v>(object: &'v Value, property: &str) -> &'v str {
    object[property].as_str().unwrap_or_default()
}

/// Sets a property of an object.
pub(crate) fn put(object: &mut Value, property: &str, value: impl Into<Value>) {
    if let Value::Object(members) = object {
        members.insert(property.to_owned(), value.into());
    }
}

/// The filter condition `name` of Quota (RFC 9425) and SieveScript (RFC 9661): whether the object's name contains a text, ignoring case.
pub(crate) fn name_contains(object: &Value, wanted: &Value) -> Option<bool> {
    Some(
        text(object, "name")
            .to_lowercase()
            .contains(&wanted.as_str()?.to_lowercase()),
    )
}

/// Applies a patch to an object. Properties that are not in `mutable` may only be set to the values that they already have.
pub(crate) fn patched(old: &Value, patch: &PatchObject, mutable: &[&str]) -> Result<Value> {
    let mut new = old.clone();
    patch.apply(&mut new)?;
    let is_wrong =
        |name: &String| !mutable.contains(&name.as_str()) && old.get(name) != Some(property(&new, name));
    match patch.properties().into_iter().find(is_wrong) {
        Some(name) => Err(JmapError::invalid_property(&name, format!("{name} cannot be changed")).into()),
        None => Ok(new),
    }
}
