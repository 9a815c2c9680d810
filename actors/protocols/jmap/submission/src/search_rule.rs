//! `SearchRule`: a search with actions for new mail. The crate `managesieve-server` checks it, and makes a script of it.

use jmap::{JmapError, JsonObject, MethodArguments, PatchObject, no_other_properties, take_property};
use jmap_server::{JmapCall, Result, explain, retry_stale};
use managesieve_server::{
    rules::change_rules_if,
    search_rules::{self, MAX_SEARCH_RULES, SearchRule},
};
use message::MessageId;
use serde_json::{Value, json};
use store::record::script::MailRules;

use crate::{
    listed::{ListedType, QueryTerms, patched},
    rules,
};

pub(crate) static SEARCH_RULE: ListedType = ListedType {
    name: "SearchRule",
    properties: &["name", "query", "filter", "folder", "keywords"],
    list: |call, store| {
        let all = search_rules::all(&rules::read(call, store)?)?;
        Ok(all.iter().map(|rule| json!(rule)).collect())
    },
    terms: QueryTerms::NONE,
};

pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut set = SEARCH_RULE.begin_set(&call, &mut args).await?;
    for (creation, object) in set.creates() {
        set.created(&creation, create(&call, object).await.map_err(explain));
    }
    for (id, patch) in set.updates() {
        set.updated(&id, update(&call, &id, &patch).await.map_err(explain));
    }
    for id in set.destroys() {
        set.destroyed(&id, destroy(&call, &id).await.map_err(explain));
    }
    SEARCH_RULE.end_set(&call, set).await
}

async fn create(call: &JmapCall, object: JsonObject) -> Result<Value> {
    let id = format!("F{}", call.admin().ids.id::<MessageId>());
    let rule = parse(&id, object)?;

    let add = |all: &mut Vec<SearchRule>| {
        if all.len() >= MAX_SEARCH_RULES {
            let why = format!("an account has at most {MAX_SEARCH_RULES} search rules");
            return Err(JmapError::new("overQuota").because(why).into());
        }
        all.push(rule.clone());
        Ok(())
    };
    change(call, add).await?;
    Ok(json!(rule))
}

async fn update(call: &JmapCall, id: &str, patch: &PatchObject) -> Result<Value> {
    let replace = |all: &mut Vec<SearchRule>| {
        let rule = all
            .iter_mut()
            .find(|it| it.id == id)
            .ok_or(JmapError::not_found())?;
        let new = patched(&json!(rule), patch, SEARCH_RULE.properties)?;

        let mut object = new.as_object().cloned().unwrap_or_default();
        object.remove("id");
        *rule = parse(id, object)?;
        Ok(())
    };
    change(call, replace).await?;
    Ok(Value::Null)
}

async fn destroy(call: &JmapCall, id: &str) -> Result<()> {
    let remove = |all: &mut Vec<SearchRule>| {
        let place = all.iter().position(|it| it.id == id);
        all.remove(place.ok_or(JmapError::not_found())?);
        Ok(())
    };
    change(call, remove).await
}

fn parse(id: &str, mut object: JsonObject) -> Result<SearchRule> {
    let filter = take_property(&mut object, "filter")?;
    let rule = SearchRule {
        id: id.to_owned(),
        name: take_property(&mut object, "name")?,
        query: take_property(&mut object, "query")?.unwrap_or_default(),
        filter: filter.ok_or_else(|| JmapError::invalid_property("filter", "the filter is missing"))?,
        folder: take_property(&mut object, "folder")?,
        keywords: take_property(&mut object, "keywords")?.unwrap_or_default(),
    };
    no_other_properties(&object)?;
    rule.checked()
}

/// Edits the list of search rules, and retries if the rules were changed at the same time.
async fn change(call: &JmapCall, edit: impl Fn(&mut Vec<SearchRule>) -> Result<()>) -> Result<()> {
    // All nodes must be upgraded first: an older node would drop the search rules when it saves the other rules.
    directory::require_level(call.admin(), directory::APP_FORMAT_LEVEL).await?;

    let address = call.address()?;
    let edit_record = |rules: &mut MailRules| {
        let mut all = search_rules::all(rules)?;
        edit(&mut all)?;
        search_rules::replace(rules, &all)
    };
    retry_stale(|| change_rules_if(call.admin(), call.condition(), &address, edit_record)).await
}
