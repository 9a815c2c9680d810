//! The tests of the language. RFC 5228 §5

use std::time::Duration;

use message::mailbox::SpecialUse;

use super::{
    LOOKUP_STEPS, NODE_STEPS, Run, at_most,
    body::Body,
    compare::find,
    variables::{INTERNAL_FLAGS, flag_names},
};
use crate::{
    Checked, Error, Remembered,
    compose::digest,
    date,
    header::{Address, Field, Header},
    language::Test,
    matching::Steps,
    parser::{Arguments, Node},
    values::Mailto,
};

/// How long `duplicate` remembers a message by default.
const DUPLICATE_SECONDS: u64 = 7 * 86_400;
/// The longest time for which `duplicate` remembers a message, in seconds.
const MAX_DUPLICATE_SECONDS: u64 = 30 * 86_400;
/// The most identifiers that `duplicate` remembers in one run.
const MAX_REMEMBERED: usize = 8;
/// The steps that are charged for each byte that is parsed into a list, which also bounds the memory of such lists.
pub(super) const PARSE_STEPS: usize = 8;

impl<'r> Run<'r> {
    /// Evaluates tests from the left until one has the wanted result.
    pub(super) fn any_is(&mut self, wanted: bool, tests: &[Node<Test>]) -> Result<bool, Error> {
        for node in tests {
            let error = |why| Error::new(node.line, why);
            self.steps.add(NODE_STEPS).map_err(error)?;
            self.check_needs(&node.needs).map_err(error)?;
            let result = match node.kind {
                Test::Not => self.any_is(false, &node.tests)?,
                Test::AllOf => !self.any_is(false, &node.tests)?,
                Test::AnyOf => self.any_is(true, &node.tests)?,
                _ => self.test(node).map_err(error)?,
            };
            if result == wanted {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn test(&mut self, node: &Node<Test>) -> Checked<bool> {
        let arguments = &*self.variables.expand(&node.arguments, &mut self.steps)?;
        let (zone, part) = (arguments.get("zone"), arguments.text("date part"));
        let values: Vec<String> = match node.kind {
            Test::True => return Ok(true),
            Test::False => return Ok(false),
            Test::Not | Test::AllOf | Test::AnyOf | Test::Unknown => return Err("not a simple test".into()),
            Test::Size if arguments.has("over") => return Ok(Some(self.octets) > arguments.number("limit")),
            Test::Size => return Ok(Some(self.octets) < arguments.number("limit")),
            Test::Exists => return self.has_fields(arguments),
            Test::Ihave => return Ok(self.enable(arguments.list("extensions"))),
            Test::Environment => return self.environment_test(arguments),
            Test::Spam => return self.spam_test(arguments),
            Test::Virus => return self.virus_test(arguments),
            Test::Body => return self.search_body(arguments),
            Test::HasFlag => return self.has_flag(arguments),
            Test::Duplicate => return self.is_duplicate(arguments),
            Test::MailboxExists => return self.has_mailboxes(arguments.list("mailboxes")),
            Test::SpecialUseExists => return self.has_special_uses(arguments),
            Test::ValidNotifyMethod => {
                return Ok(arguments
                    .list("methods")
                    .iter()
                    .all(|uri| Mailto::parse(uri).is_ok()));
            }
            Test::NotifyMethodCapability => match Mailto::parse(arguments.text("method")) {
                Ok(_) if arguments.text("capability").eq_ignore_ascii_case("online") => {
                    vec!["maybe".to_owned()]
                }
                _ => return Ok(false),
            },
            Test::Header => self.header_values(arguments)?,
            Test::Address => {
                let fields = self.fields(arguments)?;
                let addresses = fields.iter().flat_map(Field::addresses);
                addresses
                    .filter_map(|address| address_part(arguments, &address, self.account.tag_separators()))
                    .collect()
            }
            Test::Envelope => arguments
                .list("parts")
                .iter()
                .filter_map(|part| self.envelope(arguments, part))
                .collect(),
            Test::String => {
                let sources = arguments.list("sources").iter();
                sources
                    .filter(|text| !text.is_empty() || !arguments.has("count"))
                    .cloned()
                    .collect()
            }
            Test::Date => {
                let first = self.fields(arguments)?.into_iter().take(1);
                first
                    .filter_map(|field| {
                        date::of_field(&field.text(), zone, arguments.has("originalzone"), part)
                    })
                    .collect()
            }
            Test::CurrentDate => Vec::from_iter(date::current(self.delivery.now, zone, part)),
        };
        self.compare(arguments, &values, arguments.list("keys"))
    }

    pub(super) fn compare(
        &mut self,
        arguments: &Arguments,
        values: &[String],
        keys: &[String],
    ) -> Checked<bool> {
        let count = [values.len().to_string()];
        let values = if arguments.has("count") { &count } else { values };
        let values = Vec::from_iter(values.iter().map(String::as_str));
        let Some((value, places)) = find(arguments, &values, keys, &mut self.steps)? else {
            return Ok(false);
        };
        self.steps.add(value.len() * places.len().min(2))?;
        self.variables.set_matched(value, places);
        Ok(true)
    }

    /// The fields that a test names, in the header of the message or in those of its parts.
    fn fields(&mut self, arguments: &Arguments) -> Checked<Vec<Field<'r>>> {
        let mut fields = Vec::new();
        for number in self.tested_parts(arguments)? {
            self.read_header(number)?;
            let header = self.parts.header(number).unwrap_or(&self.header);
            let positions = select(header, arguments.list("fields"), arguments, &mut self.steps)?;
            fields.extend(
                positions
                    .into_iter()
                    .filter_map(|position| header.0.get(position).cloned()),
            );
        }
        Ok(fields)
    }

    /// The values that the test `header` compares. RFC 5228 §5.7, RFC 5703 §4.1
    fn header_values(&mut self, arguments: &Arguments) -> Checked<Vec<String>> {
        let mut values = Vec::new();
        for field in self.fields(arguments)? {
            if arguments.has("param") {
                let names = arguments.list("param");
                self.steps.add(PARSE_STEPS * field.raw.len() * names.len())?;
                values.extend(field.parameters(names));
            } else if arguments.has("type") {
                values.push(field.media_type().0);
            } else if arguments.has("subtype") {
                values.push(field.media_type().1.unwrap_or_default());
            } else if arguments.has("contenttype") {
                values.push(match field.media_type() {
                    (main, Some(sub)) => format!("{main}/{sub}"),
                    (disposition, None) => disposition,
                });
            } else {
                values.push(field.text());
            }
        }
        Ok(values)
    }

    /// The test `exists`. With `:anychild`, one part must have all the named fields. RFC 5703 §4.3
    fn has_fields(&mut self, arguments: &Arguments) -> Checked<bool> {
        let names = arguments.list("fields");
        for number in self.tested_parts(arguments)? {
            self.read_header(number)?;
            let header = self.parts.header(number).unwrap_or(&self.header);
            self.steps.add(names.len() * (1 + header.0.len()))?;
            if names.iter().all(|name| header.named(name).next().is_some()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn envelope(&self, arguments: &Arguments, part: &str) -> Option<String> {
        let address = if part.eq_ignore_ascii_case("to") {
            Some(self.delivery.recipient)
        } else {
            self.delivery.sender
        };
        match address {
            Some(address) => address_part(arguments, &Address::of(address), self.account.tag_separators()),
            // Each address part of the null sender `<>` is empty, and `:count` does not count it. RFC 5228 §5.4, RFC 5231 §4.2
            None => (!arguments.has("count")).then(String::new),
        }
    }

    /// The test `body`. It sets no match variables. RFC 5173 §6
    fn search_body(&mut self, arguments: &Arguments) -> Checked<bool> {
        let body = self.body.get_or_insert_with(|| Body::new(self.account.message()));
        self.steps
            .add(body.parts() * (1 + arguments.list("content").len()))?;
        let texts = body.texts(arguments);
        let count = texts.len().to_string();
        let texts = if arguments.has("count") {
            vec![&*count]
        } else {
            texts
        };
        Ok(find(arguments, &texts, arguments.list("keys"), &mut self.steps)?.is_some())
    }

    fn has_flag(&mut self, arguments: &Arguments) -> Checked<bool> {
        let named = arguments.list("variables").iter().map(String::as_str);
        let mut flags = Vec::new();
        for name in named.chain((!arguments.has("variables")).then_some(INTERNAL_FLAGS)) {
            let list = self.variables.get(name);
            self.steps.add(PARSE_STEPS * list.len())?;
            flags.extend(flag_names(list).into_iter().map(str::to_owned));
        }
        let keys = arguments
            .list("keys")
            .iter()
            .flat_map(|list| list.split_ascii_whitespace());
        self.compare(arguments, &flags, &Vec::from_iter(keys.map(str::to_owned)))
    }

    fn has_mailboxes(&mut self, names: &[String]) -> Checked<bool> {
        self.steps.add(LOOKUP_STEPS * names.len())?;
        Ok(names.iter().all(|name| {
            self.mailbox(name)
                .is_ok_and(|name| self.account.has_mailbox(&name))
        }))
    }

    /// The test `specialuse_exists`. RFC 8579 §3
    fn has_special_uses(&mut self, arguments: &Arguments) -> Checked<bool> {
        let (wanted, attributes) = (
            arguments.get("mailbox").map(|name| self.mailbox(name)),
            arguments.list("attributes"),
        );
        self.steps.add(LOOKUP_STEPS * attributes.len())?;
        let is_wanted = |name| wanted.as_ref().is_none_or(|wanted| wanted.as_ref() == Ok(&name));
        Ok(attributes
            .iter()
            .all(|attribute| self.mailboxes_for(SpecialUse::parse(attribute)).any(is_wanted)))
    }

    /// The test `duplicate`. RFC 7352 §3
    fn is_duplicate(&mut self, arguments: &Arguments) -> Checked<bool> {
        let id = arguments.get("uniqueid").map(str::to_owned);
        let id = id
            .or_else(|| self.header.text(arguments.get("header").unwrap_or("Message-ID")))
            .unwrap_or_default();
        self.steps.add(LOOKUP_STEPS + id.len())?;
        let seconds = arguments
            .number("seconds")
            .unwrap_or(DUPLICATE_SECONDS)
            .min(MAX_DUPLICATE_SECONDS);
        if id.is_empty() || seconds == 0 {
            return Ok(false);
        }
        let digest = digest(&["duplicate", arguments.text("handle"), &id]);
        let (is_known, remembered) = (self.account.remembers(&digest), &mut self.plan.remembered);
        if (!is_known || arguments.has("last")) && remembered.iter().all(|other| other.digest != digest) {
            let expires = self.delivery.now + Duration::from_secs(seconds);
            remembered.push(Remembered {
                digest,
                expires,
                is_new: !is_known,
            });
        }
        at_most(remembered.len(), MAX_REMEMBERED, "tests for duplicates").map(|()| is_known)
    }
}

/// The positions of the fields with these names, or that of the one that `:index` selects. RFC 5260 §6
pub(super) fn select(
    header: &Header<'_>,
    names: &[String],
    arguments: &Arguments,
    steps: &mut Steps,
) -> Checked<Vec<usize>> {
    let mut positions = Vec::new();
    for name in names {
        steps.add(1 + header.0.len())?;
        for (position, field) in header.0.iter().enumerate().filter(|(_, field)| field.is(name)) {
            steps.add(NODE_STEPS + PARSE_STEPS * field.raw.len())?;
            positions.push(position);
        }
    }

    let Some(index) = arguments.number("index") else {
        return Ok(positions);
    };
    if arguments.has("last") {
        positions.reverse();
    }
    Ok(Vec::from_iter(
        positions.get(index.saturating_sub(1) as usize).copied(),
    ))
}

/// The part of an address that a test compares. Only `:all` matches a malformed address. RFC 5228 §2.7.4, RFC 5233 §4
fn address_part(arguments: &Arguments, address: &Address, separators: &str) -> Option<String> {
    let Some(tag) = ["localpart", "domain", "user", "detail"]
        .into_iter()
        .find(|tag| arguments.has(tag))
    else {
        return Some(address.whole());
    };
    if !address.has_parts() {
        return None;
    }

    let part = match tag {
        "domain" => &address.domain,
        "user" => address.local.split(|c| separators.contains(c)).next()?,
        "detail" => address.local.split_once(|c| separators.contains(c))?.1,
        _ => &address.local,
    };
    Some(part.to_owned())
}
