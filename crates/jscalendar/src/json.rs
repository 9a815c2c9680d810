//! JSON objects and their patches (RFC 9553 §1.4.3).

use serde_json::{Map, Value};

/// The members of a JSON object.
pub type JsObject = Map<String, Value>;

/// The most segments in a JSON pointer. Together with the limit of the JSON parser, this bounds the depth of what JSPROP lines build.
const MAX_POINTER: usize = 8;
/// The longest path, in bytes, of an object whose members get pointers of their own. Each of those pointers repeats the path.
const MAX_PATH: usize = 300;

/// The values of `@type` that must be kept, because the position of the object does not imply them.
const NAMED_TYPES: [&str; 4] = ["Card", "Event", "Timestamp", "AbsoluteTrigger"];

/// Removes what says nothing: null, and `@type` where it is implied. Patches and vendors' properties stay as they are.
pub fn normalize(object: &mut JsObject) {
    object.retain(|name, value| match name.as_str() {
        "@type" => value
            .as_str()
            .is_none_or(|it| NAMED_TYPES.contains(&it) || it.contains(':')),
        _ => !value.is_null(),
    });
    let is_plain =
        |name: &str| !name.contains(':') && !["recurrenceOverrides", "localizations"].contains(&name);
    for (_, value) in object.iter_mut().filter(|(name, _)| is_plain(name)) {
        match value {
            Value::Object(inner) => normalize(inner),
            Value::Array(list) => list
                .iter_mut()
                .filter_map(Value::as_object_mut)
                .for_each(normalize),
            _ => {}
        }
    }
}

pub(crate) fn string<'a>(object: &'a JsObject, name: &str) -> Option<&'a str> {
    object.get(name)?.as_str()
}

/// Wraps a JSON object as a value; `None` if the object has no members.
pub(crate) fn filled(object: JsObject) -> Option<Value> {
    (!object.is_empty()).then_some(Value::Object(object))
}

pub(crate) fn put(object: &mut JsObject, name: &str, value: Option<Value>) {
    match value {
        Some(value) => object.insert(name.to_owned(), value),
        None => object.remove(name),
    };
}

/// The object that has `true` for each key.
pub(crate) fn set_of(keys: impl IntoIterator<Item = impl Into<String>>) -> Option<Value> {
    filled(keys.into_iter().map(|key| (key.into(), true.into())).collect())
}

/// The keys of a JSON set, which is an object with `true` for each key; `None` for any other value.
pub(crate) fn keys_of(set: Option<&Value>) -> Option<Vec<&str>> {
    let Some(set) = set else {
        return Some(Vec::new());
    };
    let keys = set.as_object()?.iter();
    keys.map(|(key, value)| (value == true).then_some(key.as_str()))
        .collect()
}

/// FNV-1a, which is the same in all versions of the program.
pub(crate) fn digest(text: &str) -> u32 {
    let step = |hash: u32, octet| (hash ^ u32::from(octet)).wrapping_mul(0x0100_0193);
    text.bytes().fold(0x811c_9dc5, step)
}

pub(crate) fn pointer(path: &[&str]) -> String {
    let parts = path.iter().map(|part| part.replace('~', "~0").replace('/', "~1"));
    parts.collect::<Vec<_>>().join("/")
}

/// Whether a path is short enough, in segments and in bytes, that a patch may point to single members of the object at that path.
pub(crate) fn is_short(path: &[&str]) -> bool {
    path.len() < MAX_POINTER && path.iter().map(|part| part.len()).sum::<usize>() <= MAX_PATH
}

/// Follows a JSON pointer. Returns the object that contains the pointer's target, and the target's name in that object.
pub(crate) fn locate<'a>(mut object: &'a mut JsObject, pointer: &str) -> Option<(&'a mut JsObject, String)> {
    let mut parts = pointer
        .split('/')
        .map(|part| part.replace("~1", "/").replace("~0", "~"));
    let last = parts.next_back()?;
    for (depth, part) in parts.enumerate() {
        object = object
            .get_mut(&part)
            .filter(|_| depth + 1 < MAX_POINTER)?
            .as_object_mut()?;
    }
    Some((object, last))
}

/// Applies a patch; `None` if a pointer leads nowhere.
pub(crate) fn apply(object: &mut JsObject, patch: &JsObject) -> Option<()> {
    for (pointer, value) in patch {
        let (parent, name) = locate(object, pointer)?;
        put(parent, &name, Some(value).filter(|it| !it.is_null()).cloned());
    }
    Some(())
}

/// Adds to `patch` the changes that turn `old` into `new`.
pub(crate) fn difference(path: &[&str], old: &JsObject, new: &JsObject, patch: &mut JsObject) {
    for name in old.keys().filter(|name| !new.contains_key(*name)) {
        patch.insert(pointer(&[path, &[name]].concat()), Value::Null);
    }
    for (name, value) in new.iter().filter(|(name, value)| old.get(*name) != Some(value)) {
        let path = [path, &[name]].concat();
        match (old.get(name), value) {
            // An object that loses most of its members is replaced, so that a patch is not much larger than `new`.
            (Some(Value::Object(old)), Value::Object(new))
                if is_short(&path) && old.len() <= 2 * new.len() + 8 =>
            {
                difference(&path, old, new, patch);
            }
            _ => drop(patch.insert(pointer(&path), value.clone())),
        }
    }
}
