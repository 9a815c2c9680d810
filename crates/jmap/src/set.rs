//! What all `/set` and `/copy` methods share. RFC 8620 §5.3, §5.4

use std::{collections::BTreeMap, mem::take};

use serde_json::{Value, json};

use crate::{
    arguments::{CreatedIds, MethodArguments},
    error::{JmapError, Result},
    get::unique,
    json::{JsonObject, is_id},
    limits::MAX_OBJECTS_IN_SET,
    patch::PatchObject,
};

/// A call of `/set`. The method takes the objects to create, to update and to destroy, in this order, and reports each outcome.
#[derive(Debug, Default)]
pub struct SetCall {
    old_state: String,
    ids: CreatedIds,
    create: Vec<(String, JsonObject)>,
    update: Vec<(String, JsonObject)>,
    destroy: Vec<String>,
    only_creates: bool,
    created: SetOutcomes,
    updated: SetOutcomes,
    destroyed: SetOutcomes,
}

#[derive(Debug, Default)]
struct SetOutcomes {
    done: JsonObject,
    failed: JsonObject,
}

impl SetOutcomes {
    fn add(&mut self, id: &str, outcome: Result<Value>) {
        match outcome {
            Ok(value) => self.done.insert(id.to_owned(), value),
            Err(error) => self.failed.insert(id.to_owned(), error.to_json()),
        };
    }
}

impl SetCall {
    /// Parses the arguments of a `/set` call, and compares `ifInState` with the present state.
    pub fn parse(args: &mut MethodArguments, state: &str) -> Result<Self> {
        let call = Self {
            update: objects(args, "update")?,
            destroy: args.take("destroy")?.unwrap_or_default(),
            only_creates: false,
            ..Self::parse_copy(args, state)?
        };
        within_limit(call.create.len() + call.update.len() + call.destroy.len()).map(|()| call)
    }

    /// Parses the arguments of a method that only has `create`, such as `/copy`.
    pub fn parse_copy(args: &mut MethodArguments, state: &str) -> Result<Self> {
        Self::parse_import(args, "create", state)
    }

    /// Parses the arguments of a method that has its new objects in the argument `name`, such as `Email/import`.
    pub fn parse_import(args: &mut MethodArguments, name: &str, state: &str) -> Result<Self> {
        let create = objects(args, name)?;
        if !create.iter().all(|(creation_id, _)| is_id(creation_id)) {
            return Err(JmapError::invalid_arguments("a creation id is not an id"));
        }
        if args
            .take::<String>("ifInState")?
            .is_some_and(|given| given != state)
        {
            return Err(JmapError::new("stateMismatch"));
        }
        Ok(Self {
            old_state: state.to_owned(),
            ids: args.created.clone(),
            create,
            only_creates: true,
            ..Self::default()
        })
    }

    /// Takes the new objects with their creation ids. An object that refers to another new object comes after it.
    pub fn creates(&mut self) -> Vec<(String, JsonObject)> {
        let numbers: BTreeMap<_, _> = self.create.iter().map(|(id, _)| id.as_str()).zip(0..).collect();
        let referred = |value: &Value| numbers.get(value.as_str()?.strip_prefix('#')?).copied();
        let references = |(_, object): &(_, JsonObject)| object.values().filter_map(referred).collect();
        let mut references: Vec<Option<Vec<usize>>> = self.create.iter().map(references).map(Some).collect();
        let mut order = Vec::new();
        (0..references.len()).for_each(|number| visit(number, &mut references, &mut order));
        let mut objects: Vec<_> = take(&mut self.create).into_iter().map(Some).collect();
        order
            .iter()
            .filter_map(|&at| objects.get_mut(at)?.take())
            .collect()
    }

    /// Takes the patches with the ids of their objects.
    pub fn updates(&mut self) -> Vec<(String, PatchObject)> {
        let resolve = |(id, patch): (String, _)| (self.ids.resolve(&id), PatchObject(patch));
        take(&mut self.update).into_iter().map(resolve).collect()
    }

    /// Takes the ids of the objects to destroy.
    pub fn destroys(&mut self) -> Vec<String> {
        unique(take(&mut self.destroy).iter().map(|id| self.ids.resolve(id)))
    }

    /// Records the outcome of creating an object: an error, or the new object's `id` with the other properties that the server has set.
    pub fn created(&mut self, creation_id: &str, outcome: Result<Value>) {
        if let Some(id) = outcome.as_ref().ok().and_then(|object| object["id"].as_str()) {
            self.ids.insert(creation_id, id);
        }
        self.created.add(creation_id, outcome);
    }

    /// Reports the outcome of an update: the further properties that the server has changed on its own, or null.
    pub fn updated(&mut self, id: &str, outcome: Result<Value>) {
        self.updated.add(id, outcome);
    }

    /// Reports that an object is destroyed.
    pub fn destroyed(&mut self, id: &str, outcome: Result<()>) {
        self.destroyed.add(id, outcome.map(|()| Value::Null));
    }

    /// Resolves a reference of the form `#creationId` to the id of the created object. Any other text is returned unchanged.
    #[must_use]
    pub fn resolve(&self, id: &str) -> String {
        self.ids.resolve(id)
    }

    /// Reports a property that the server has changed after the objects were created and updated. RFC 9610 §2.3
    pub fn changed_afterwards(&mut self, id: &str, name: &str, value: Value) {
        let created = self.created.done.values_mut().find(|object| object["id"] == id);
        let reported = match created {
            Some(object) => object,
            None => self.updated.done.entry(id).or_insert(Value::Null),
        };

        let mut properties = reported.as_object().cloned().unwrap_or_default();
        properties.insert(name.to_owned(), value);
        *reported = properties.into();
    }

    /// Whether an error has been reported.
    pub fn has_failures(&self) -> bool {
        let all = [&self.created, &self.updated, &self.destroyed];
        all.iter().any(|outcomes| !outcomes.failed.is_empty())
    }

    /// Builds the response from the reported outcomes.
    pub fn respond(self, new_state: &str) -> Value {
        let or_null = |object: JsonObject| (!object.is_empty()).then_some(object).into();
        let mut members = vec![
            ("oldState", Value::from(self.old_state)),
            ("newState", new_state.into()),
            ("created", or_null(self.created.done)),
            ("notCreated", or_null(self.created.failed)),
        ];
        if !self.only_creates {
            let destroyed = Vec::from_iter(self.destroyed.done.into_iter().map(|(id, _)| id));
            members.extend([
                ("updated", or_null(self.updated.done)),
                ("notUpdated", or_null(self.updated.failed)),
                ("destroyed", (!destroyed.is_empty()).then_some(destroyed).into()),
                ("notDestroyed", or_null(self.destroyed.failed)),
            ]);
        }
        Value::from_iter(members)
    }
}

/// Topological sort: appends the object `number` to `order` after the objects that it refers to. Each is visited once, which ends
/// cycles and bounds the recursion.
fn visit(number: usize, references: &mut [Option<Vec<usize>>], order: &mut Vec<usize>) {
    if let Some(referred) = references.get_mut(number).and_then(Option::take) {
        referred
            .into_iter()
            .for_each(|other| visit(other, references, order));
        order.push(number);
    }
}

fn objects(args: &mut MethodArguments, name: &str) -> Result<Vec<(String, JsonObject)>> {
    let all: JsonObject = args.take(name)?.unwrap_or_default();
    within_limit(all.len())?;
    let object = |(id, value)| match value {
        Value::Object(object) => Ok((id, object)),
        _ => Err(JmapError::invalid_arguments(format!(
            "the values of {name} must be objects"
        ))),
    };
    all.into_iter().map(object).collect()
}

fn within_limit(objects: usize) -> Result<()> {
    let too_many = || JmapError::request_too_large(format!("more than {MAX_OBJECTS_IN_SET} objects"));
    (objects <= MAX_OBJECTS_IN_SET).then_some(()).ok_or_else(too_many)
}

/// A call of `/copy`.
#[derive(Debug)]
pub struct CopyCall {
    /// The account that has the originals.
    pub from_account: String,
    /// The state that the source account must have, or the call fails.
    pub if_from_in_state: Option<String>,
    /// The copies. The `id` of each is that of its original.
    pub set: SetCall,
    /// Pairs of a copy's creation id and the id of its original. Filled only if the originals are to be destroyed after copying.
    originals: Vec<(String, Value)>,
    destroy_if_in_state: Option<String>,
}

impl CopyCall {
    /// Parses the arguments of a `/copy` call. `state` is that of the account that gets the copies.
    pub fn parse(args: &mut MethodArguments, state: &str) -> Result<Self> {
        let (set, destroys) = (
            SetCall::parse_copy(args, state)?,
            args.flag("onSuccessDestroyOriginal")?,
        );
        let original = |(id, copy): &(String, JsonObject)| Some((id.clone(), copy.get("id")?.clone()));
        Ok(Self {
            from_account: args.require("fromAccountId")?,
            if_from_in_state: args.take("ifFromInState")?,
            originals: set
                .create
                .iter()
                .filter(|_| destroys)
                .filter_map(original)
                .collect(),
            destroy_if_in_state: args.take("destroyFromIfInState")?,
            set,
        })
    }

    /// The response, and the arguments of the `/set` that destroys the originals.
    pub fn respond(self, new_state: &str) -> (Value, Option<Value>) {
        let is_copied = |(id, _): &&(String, Value)| self.set.created.done.contains_key(id);
        let copied = Vec::from_iter(self.originals.iter().filter(is_copied).map(|(_, id)| id));
        let destroy =
            json!({"accountId": self.from_account, "ifInState": self.destroy_if_in_state, "destroy": copied});
        let mut response = self.set.respond(new_state);
        if let Value::Object(members) = &mut response {
            members.insert("fromAccountId".to_owned(), self.from_account.into());
        }
        (response, (!self.originals.is_empty()).then_some(destroy))
    }
}
