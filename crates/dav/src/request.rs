//! The bodies of PROPFIND, PROPPATCH, MKCOL, MKCALENDAR, LOCK and ACL. Unknown elements are ignored (RFC 4918 §17).

use crate::{
    Malformed,
    xml::{DAV, Xml},
};

/// The most properties in one request. The answer has each of them for each resource.
const MAX_PROPERTIES: usize = 200;
const TOO_MANY: Malformed = Malformed("the request names too many properties");

/// The properties that a PROPFIND or REPORT asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WantedProperties {
    /// `allprop`: the dead (client-defined) properties, the properties of RFC 4918, and those listed here.
    All(Vec<Xml>),
    /// `propname`: only the names of all properties.
    Names,
    /// `prop`: only the listed properties.
    Only(Vec<Xml>),
}

impl WantedProperties {
    /// Parses the body of a PROPFIND, which may be absent. RFC 4918 §9.1
    ///
    /// # Errors
    /// Fails if the body is not a `propfind`, or asks for nothing or too much.
    pub fn of_propfind(body: Option<&Xml>) -> Result<Self, Malformed> {
        let Some(root) = body else {
            return Ok(Self::All(Vec::new()));
        };
        let wanted = Self::within(root)?.filter(|_| root.is(DAV, "propfind"));
        wanted.ok_or(Malformed(
            "the body must be a propfind with prop, allprop or propname",
        ))
    }

    /// The properties that the children of `parent` ask for, if any.
    ///
    /// # Errors
    /// Fails if the element names too many properties.
    pub fn within(parent: &Xml) -> Result<Option<Self>, Malformed> {
        let names = |list: Option<&Xml>| {
            let mut names: Vec<Xml> = Vec::new();
            for name in list.into_iter().flat_map(Xml::children) {
                if names.len() == MAX_PROPERTIES {
                    return Err(TOO_MANY);
                }
                // Drop repeated names, or a large value could be in the answer many times.
                if !names.iter().any(|it| it.is(&name.namespace, &name.name)) {
                    names.push(name.emptied());
                }
            }
            Ok(names)
        };
        Ok(if let Some(prop) = parent.child(DAV, "prop") {
            Some(Self::Only(names(Some(prop))?))
        } else if parent.child(DAV, "allprop").is_some() {
            Some(Self::All(names(parent.child(DAV, "include"))?))
        } else {
            parent.child(DAV, "propname").map(|_| Self::Names)
        })
    }
}

/// A property to set or to remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PropertyUpdate {
    /// The property, with its new value.
    pub property: Xml,
    /// Whether the property is removed instead of set.
    pub is_removal: bool,
}

/// The updates in a `propertyupdate`, `mkcol` or `mkcalendar`, in their order.
///
/// # Errors
/// Fails if there are too many updates.
pub fn updates(root: &Xml) -> Result<Vec<PropertyUpdate>, Malformed> {
    let mut updates = Vec::new();
    for action in root
        .children()
        .filter(|it| it.is(DAV, "set") || it.is(DAV, "remove"))
    {
        let properties = action.all(DAV, "prop").flat_map(Xml::children);
        updates.extend(properties.map(|property| PropertyUpdate {
            property: property.clone(),
            is_removal: action.name == "remove",
        }));
    }
    (updates.len() <= MAX_PROPERTIES)
        .then_some(updates)
        .ok_or(TOO_MANY)
}

/// The body of a LOCK. RFC 4918 §14.11
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockInfo {
    /// Whether others may lock the resource too.
    pub is_shared: bool,
    /// What the client says about itself.
    pub owner: Option<Xml>,
}

impl LockInfo {
    /// Interprets the root of the body.
    ///
    /// # Errors
    /// Fails if the body does not ask for a write lock.
    pub fn parse(root: &Xml) -> Result<Self, Malformed> {
        let has = |outer, inner| {
            root.child(DAV, outer)
                .and_then(|it| it.child(DAV, inner))
                .is_some()
        };
        let is_shared = has("lockscope", "shared");
        if !root.is(DAV, "lockinfo")
            || !has("locktype", "write")
            || is_shared == has("lockscope", "exclusive")
        {
            return Err(Malformed(
                "the body must be a lockinfo for a shared or exclusive write lock",
            ));
        }
        let owner = root.child(DAV, "owner").cloned();
        Ok(Self { is_shared, owner })
    }
}

/// An entry in the body of ACL. RFC 3744 §5.5
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessEntry {
    /// The URL of the principal.
    pub principal: String,
    /// The privileges that the principal is granted.
    pub privileges: Vec<Xml>,
}

/// The entries of an `acl` that are neither protected nor inherited. An entry can only grant, and only to a principal with a URL.
///
/// # Errors
/// Fails with the name of the violated precondition. RFC 3744 §8.1.1
pub fn access_entries(root: &Xml) -> Result<Vec<AccessEntry>, &'static str> {
    let is_fixed = |ace: &Xml| {
        ace.child(DAV, "protected")
            .or(ace.child(DAV, "inherited"))
            .is_some()
    };
    let entry = |ace: &Xml| {
        let grant = ace.child(DAV, "grant").ok_or("grant-only")?;
        let principal = ace.child(DAV, "principal").ok_or("no-invert")?;
        let principal = principal.child(DAV, "href").ok_or("allowed-principal")?;
        let privileges = grant.all(DAV, "privilege").flat_map(Xml::children);
        Ok(AccessEntry {
            principal: principal.text().trim().to_owned(),
            privileges: privileges.map(Xml::emptied).collect(),
        })
    };
    root.all(DAV, "ace")
        .filter(|ace| !is_fixed(ace))
        .map(entry)
        .collect()
}
