//! A stored event, task, note or card, then `--`, then the elements of a client's change: one `Namespace:Name=text` a line, with
//! `{` instead of `=` before children and `}` after them.

use activesync::{
    Element, SyncOptions, Tag, Version,
    items::{ItemClass, ItemContext, change_instance, invitation, remove_instance},
    tags::{airsync, base},
};
use calendar::{Component, named_zone};

use crate::corpus::fuzz;

fn elements<'a>(lines: &mut impl Iterator<Item = &'a str>, depth: usize) -> Vec<Element> {
    let mut found = Vec::new();
    while let Some(line) = lines.next().filter(|line| *line != "}") {
        let (name, text) = line.split_once(['=', '{']).unwrap_or((line, ""));
        let name = name.split_once(':');
        match Tag::all().find(|(_, namespace, own)| Some((*namespace, *own)) == name) {
            Some((tag, ..)) if line.ends_with('{') && depth < 8 => {
                found.push(tag.with(elements(lines, depth + 1)))
            }
            Some((tag, ..)) => found.push(tag.text(text.replace('|', "\r\n"))),
            None => {}
        }
    }
    found
}

/// What a client is shown changes no octet when it comes back.
fn assert_round_trip(class: ItemClass, object: &Component, context: &ItemContext) {
    if let Some(shown) = class.show(object, context) {
        let mut again = object.clone();
        if class
            .change(&mut again, &airsync::ApplicationData.with(shown), context)
            .is_ok()
        {
            assert_eq!(again.to_text(), object.to_text());
        }
    }
}

#[test]
fn activesync_items() {
    fuzz("activesync_items", |octets, _| {
        let text = String::from_utf8_lossy(octets);
        let (stored, sent) = text.split_once("\n--\n").unwrap_or((&text, ""));
        let Ok(stored) = Component::parse(format!("{stored}\n").as_bytes()) else {
            return;
        };
        let data = airsync::ApplicationData.with(elements(&mut sent.lines(), 0));
        let classes = [ItemClass::Event, ItemClass::Task, ItemClass::Note];
        let class = classes
            .into_iter()
            .find(|class| class.holds(&stored))
            .unwrap_or(ItemClass::Contact);
        for version in [Version::V14_1, Version::V16_1] {
            let context = ItemContext {
                version,
                options: SyncOptions::parse(&data),
                supported: if octets.len() % 2 == 0 { u64::MAX } else { 0 },
                addresses: vec!["me@example.org".into()],
                zone: named_zone("Pacific/Auckland").unwrap(),
                now: 1_800_000_000,
            };
            invitation(&stored, &context);
            // Only valid objects are stored.
            if calendar::check_calendar(&stored).is_err() && calendar::check_card(&stored).is_err() {
                continue;
            }
            assert_round_trip(class, &stored, &context);
            let mut object = stored.clone();
            let result = match data
                .text_of(base::InstanceId)
                .filter(|_| class == ItemClass::Event)
            {
                Some(id) => {
                    remove_instance(&mut stored.clone(), id, &context).ok();
                    change_instance(&mut object, id, &data, &context)
                }
                None => class.change(&mut object, &data, &context).map(drop),
            };
            let created = class.create("new", &data, &context);
            for object in [result.map(|()| object), created].into_iter().flatten() {
                // No text of a client becomes a line of its own.
                let Ok(written) = Component::parse(&object.to_bytes()) else {
                    continue;
                };
                let count = |it: &Component| {
                    it.properties.len() + it.entries().map(|it| it.properties.len()).sum::<usize>()
                };
                assert_eq!(count(&written), count(&object));
                assert_round_trip(class, &written, &context);
            }
        }
    });
}
