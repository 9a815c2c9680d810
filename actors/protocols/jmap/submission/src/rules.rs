//! VacationResponse (RFC 8621 §8) and `MailRule`. Both are in the record of rules, from which the crate `managesieve-server` makes a script.

use jmap::{
    JmapError, JsonObject, MethodArguments, PatchObject, no_other_properties, parse_utc_date, take_property,
    utc_date,
};
use jmap_server::{JmapCall, Result, explain};
use managesieve_server::{
    rules::{MAX_REPLY, RuleAdd, RuleRow, change_rules_if, check_vacation_html},
    vacation_audience::{self, Audience},
    vacation_html,
};
use operation_schema::Scope;
use serde_json::{Value, json};
use store::{
    read::script::mail_rules,
    record::script::{MailRule, MailRules, VacationReply},
    store::Store,
};

use crate::listed::{ListedType, QueryTerms, keep_singleton, patched, property, put};

/// The reply if the user has written none.
const DEFAULT_REPLY: &str = "I am away and will read your message when I am back.";

pub(crate) static VACATION: ListedType = ListedType {
    name: "VacationResponse",
    properties: &[
        "isEnabled",
        "fromDate",
        "toDate",
        "subject",
        "textBody",
        "htmlBody",
        "audience",
    ],
    list: |call, store| Ok(vec![vacation(&read(call, store)?)]),
    terms: QueryTerms::NONE,
};

pub(crate) static MAIL_RULE: ListedType = ListedType {
    name: "MailRule",
    properties: &["field", "value", "action", "folder"],
    list: |call, store| Ok(read(call, store)?.rules.iter().filter_map(rule).collect()),
    terms: QueryTerms::NONE,
};

pub(crate) fn read(call: &JmapCall, store: &Store) -> Result<MailRules> {
    Ok(mail_rules(&store.snapshot(), call.tenant, call.account)?)
}

fn vacation(rules: &MailRules) -> Value {
    let reply = rules.vacation.as_ref().or(rules.disabled_vacation.as_ref());
    let [from, to] = reply
        .map_or([None; 2], VacationReply::period)
        .map(|time| time.map(utc_date));
    json!({
        "id": "singleton",
        "isEnabled": rules.vacation.is_some(),
        "fromDate": from,
        "toDate": to,
        "subject": reply.and_then(|it| it.subject.as_ref()),
        "textBody": reply.map(|it| &it.text).filter(|text| !text.is_empty()),
        "htmlBody": vacation_html::get(rules),
        "audience": vacation_audience::get(rules),
    })
}

/// `VacationResponse/get`. `audience` is no property of RFC 8621, so only a client that uses the webmail's capability gets it. RFC
/// 8620 §1.8
pub(crate) async fn get_vacation(call: JmapCall, args: MethodArguments) -> Result<Value> {
    let knows_audience = call.uses(crate::outbox::WEBMAIL);
    let mut answer = VACATION.get(call, args).await?;
    if !knows_audience && let Some(Value::Object(reply)) = answer.pointer_mut("/list/0") {
        reply.remove("audience");
    }
    Ok(answer)
}

pub(crate) async fn set_vacation(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    call.require(Scope::MailSend)?;
    let mut set = VACATION.begin_set(&call, &mut args).await?;
    for (id, patch) in set.updates() {
        let outcome = match id.as_str() {
            "singleton" => {
                let update = |rules: &mut MailRules| update_vacation(rules, &patch);
                change_rules_if(call.admin(), call.condition(), &call.address()?, update)
                    .await
                    .map_err(explain)
            }
            _ => Err(JmapError::not_found()),
        };
        set.updated(&id, outcome);
    }
    keep_singleton(&mut set);
    VACATION.end_set(&call, set).await
}

/// Applies a patch to the vacation reply. Returns the properties that differ from what the client has set.
fn update_vacation(rules: &mut MailRules, patch: &PatchObject) -> Result<Value> {
    let wanted = patched(&vacation(rules), patch, VACATION.properties)?;
    let mut object = wanted.as_object().cloned().unwrap_or_default();
    let is_enabled = take_property(&mut object, "isEnabled")?.unwrap_or(false);
    // If the patch does not name `audience`, the patched object still has the stored audience, which is taken here.
    let audience = take_property(&mut object, "audience")?.unwrap_or(Audience::Everybody);
    let mut take =
        |name| take_property::<String>(&mut object, name).map(|it| it.filter(|it| !it.trim().is_empty()));
    let mut time = |name| {
        let parse = |text: String| {
            parse_utc_date(&text).ok_or_else(|| JmapError::invalid_property(name, "not a UTCDate"))
        };
        take(name)?.map(parse).transpose()
    };
    let (from, to) = (time("fromDate")?, time("toDate")?);
    if to.is_some() && to < from {
        return Err(JmapError::invalid_property("toDate", "the end is before the beginning").into());
    }

    let html = take("htmlBody")?;
    html.iter().try_for_each(|html| check_vacation_html(html))?;
    // A reply always has a plain text. If that text was derived from the HTML, it is derived again when the HTML changes.
    let old_text_of_html = vacation_html::get(rules).map(|old| as_text(&old));
    // Compare word by word, because a stored text may have been laid out by an earlier version.
    let is_of_html = |text: &str| {
        old_text_of_html
            .as_ref()
            .is_some_and(|old| old.split_whitespace().eq(text.split_whitespace()))
    };
    let follows_html = html.is_some() && !patch.0.contains_key("textBody");
    let plain = take("textBody")?.filter(|text| !follows_html || !is_of_html(text));
    let text = plain.or_else(|| html.as_deref().map(as_text).filter(|text| !text.is_empty()));

    let reply = VacationReply {
        subject: take("subject")?,
        text: text
            .or_else(|| is_enabled.then(|| DEFAULT_REPLY.to_owned()))
            .unwrap_or_default(),
        first_day: from.map(|time| time.rfc3339()),
        last_day: to.map(|time| time.rfc3339()),
        zone: "+0000".to_owned(),
    };
    managesieve_server::rules::check_vacation(&reply)?;

    vacation_html::set(rules, html.as_deref());
    vacation_audience::set(rules, audience);
    (rules.vacation, rules.disabled_vacation) = if is_enabled {
        (Some(reply), None)
    } else {
        (None, Some(reply))
    };
    let mut stored = vacation(rules).as_object().cloned().unwrap_or_default();
    stored.retain(|name, value| value != property(&wanted, name));
    Ok((!stored.is_empty()).then_some(stored).into())
}

/// The text of an HTML reply, with the target of each link after it.
fn as_text(html: &str) -> String {
    let mut text = search::html_to_text(&with_link_targets(html));
    text.truncate(text.floor_char_boundary(MAX_REPLY));
    text
}

fn with_link_targets(html: &str) -> String {
    let mut result = String::new();
    let lower = html.to_ascii_lowercase();
    let mut rest = html;
    for lower_piece in lower.split_inclusive("</a>") {
        let (piece, after) = rest.split_at(lower_piece.len());
        rest = after;
        result += piece;

        let link = lower_piece.rfind("<a ").map(|start| piece.split_at(start).1);
        if let Some((tag, label)) = link.and_then(|link| link.split_once('>'))
            && let Some(target) = href(tag)
            && !label.contains(target.trim_start_matches("mailto:"))
        {
            result += &format!(" ({target})");
        }
    }
    result
}

fn href(tag: &str) -> Option<&str> {
    let start = tag.to_ascii_lowercase().find("href=")? + "href=".len();
    let value = tag.get(start..)?;
    match value.strip_prefix(['"', '\'']) {
        Some(quoted) => quoted.split(value.chars().next()?).next(),
        None => value.split_whitespace().next(),
    }
}

/// A rule as an object; `None` for forwarding, which is set on the account page.
fn rule(rule: &MailRule) -> Option<Value> {
    let mut object = json!(RuleRow::of(rule.clone())?);
    put(&mut object, "id", rule_id(rule.id));
    Some(object)
}

fn rule_id(number: u32) -> String {
    format!("R{number}")
}

pub(crate) async fn set_rules(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (mut set, address) = (MAIL_RULE.begin_set(&call, &mut args).await?, call.address()?);
    let change = |rules: &mut MailRules| {
        // Destroys come first, so that one call can replace a rule.
        for id in set.destroys() {
            let found = rules
                .rules
                .extract_if(.., |it| rule_id(it.id) == id && rule(it).is_some())
                .next();
            set.destroyed(&id, found.map(drop).ok_or(JmapError::not_found()));
        }
        for (creation, object) in set.creates() {
            set.created(&creation, add_rule(&call, rules, object).map_err(explain));
        }
        for (id, _) in set.updates() {
            set.updated(
                &id,
                Err(JmapError::forbidden("a rule cannot be changed; replace it")),
            );
        }
        Ok(())
    };
    change_rules_if(call.admin(), call.condition(), &address, change).await?;
    MAIL_RULE.end_set(&call, set).await
}

fn add_rule(call: &JmapCall, rules: &mut MailRules, mut object: JsonObject) -> Result<Value> {
    let mut arguments = json!({"address": call.address()?.to_string()});
    for name in MAIL_RULE.properties.iter().chain(&["first"]) {
        if let Some(value) = take_property::<Value>(&mut object, name)? {
            put(&mut arguments, name, value);
        }
    }
    no_other_properties(&object)?;
    let invalid = |why: String| JmapError::new("invalidProperties").because(why);
    let add: RuleAdd = serde_json::from_value(arguments).map_err(|why| invalid(why.to_string()))?;
    let id = add
        .add_to(&mut rules.rules, call.now())
        .map_err(|why| invalid(why.message))?;
    Ok(rules.rules.iter().find(|it| it.id == id).and_then(rule).into())
}
