//! After any steps, all copies show the same instances with the same answers, and only those whom a step concerns get mail.

use proptest::{prelude::*, test_runner::RngSeed};

use super::*;
use crate::{Budget, TimeRange, Zones, exclude_instance, instances, override_instance, split_series};

const NAMES: [&str; 3] = ["ann", "bob", "cyd"];
const ANSWERS: [Participation; 3] = [
    Participation::Accepted,
    Participation::Tentative,
    Participation::Declined,
];

#[derive(Clone, Copy, Debug)]
enum Step {
    AnswerAll,
    /// As CalDAV clients do, which leave the overrides alone.
    AnswerMaster,
    AnswerOne,
    Rename,
    MoveOne,
    CancelOne,
    EndBefore,
}

/// The original start, the start, the title and the answers of each instance that takes place.
fn view(copy: &Component) -> Vec<(i64, i64, Option<String>, Vec<Participation>)> {
    let zones = Zones::of(copy);
    let mut all = instances(copy, &zones, TimeRange::ALL, &mut Budget::default()).unwrap();
    all.retain(|it| !it.component.is("STATUS", "CANCELLED"));
    Vec::from_iter(all.iter().map(|it| {
        let answers = it.component.all("ATTENDEE").map(Participation::of).collect();
        (
            zones.instant(it.recurrence_id.as_ref().unwrap()),
            it.start,
            it.component.text("SUMMARY"),
            answers,
        )
    }))
}

fn take(step: Step, copy: &mut Component, who: usize, at: i64, choice: Participation) {
    let zones = Zones::of(copy);
    match step {
        Step::AnswerAll => as_user(NAMES[who], |user| answer(copy, None, None, user, |_| choice)).unwrap(),
        Step::AnswerOne => {
            as_user(NAMES[who], |user| answer(copy, Some(at), None, user, |_| choice)).unwrap()
        }
        Step::AnswerMaster => copy
            .master_mut()
            .unwrap()
            .all_mut("ATTENDEE")
            .nth(who)
            .unwrap()
            .set_param("PARTSTAT", choice.name()),
        Step::Rename => copy
            .entries_mut()
            .for_each(|entry| entry.set_text("SUMMARY", at.to_string())),
        Step::MoveOne => override_instance(copy, &zones, at)
            .unwrap()
            .unwrap()
            .set(Property::from_when("DTSTART", &When::utc(at + 3600))),
        Step::CancelOne => exclude_instance(copy, &zones, at),
        Step::EndBefore => drop(split_series(copy, at, "rest").unwrap()),
    }
}

/// Stores somebody's change, and delivers its messages. Returns their recipients.
fn deliver(copies: &mut [Option<Component>; 3], who: usize, mut new: Component) -> Vec<usize> {
    let messages = as_user(NAMES[who], |user| {
        schedule(copies[who].as_ref(), Some(&mut new), user)
    })
    .unwrap();
    copies[who] = Some(new);

    let mut recipients = Vec::new();
    for message in &messages {
        for to in (0..3).filter(|to| message.to.contains(&format!("{}@x", NAMES[*to]))) {
            copies[to] = Some(
                as_user(NAMES[to], |user| {
                    receive(copies[to].as_ref(), &message.calendar, &message.from, user)
                })
                .unwrap(),
            );
            assert!(is_entered(copies[to].as_ref().unwrap(), &message.calendar));
            recipients.push(to);
        }
    }

    let original = copies[0].clone().unwrap();
    for to in 1..3 {
        as_user(NAMES[to], |user| {
            share_answers(&original, copies[to].as_mut().unwrap(), user)
        })
        .unwrap();
    }
    recipients
}

#[test]
fn an_instance_is_restored_only_by_a_higher_sequence() {
    for steps in [
        &[Step::MoveOne][..],
        &[Step::CancelOne],
        &[Step::MoveOne, Step::CancelOne],
    ] {
        let mut copies = [None, None, None];
        deliver(&mut copies, 0, object("", EVENT));
        let mut series_alone = copies[1].clone().unwrap();
        let at = view(&series_alone)[1].0;
        let mut versions = Vec::new();
        for step in steps {
            let mut new = copies[0].clone().unwrap();
            versions.push(new.clone());
            take(*step, &mut new, 0, at, Participation::Accepted);
            deliver(&mut copies, 0, new);
        }

        series_alone.set_value("METHOD", "REQUEST");
        set_stamp(series_alone.master_mut().unwrap(), NOW + 60);
        let updated = as_user("bob", |user| {
            receive(copies[1].as_ref(), &series_alone, "ann@x", user)
        });
        assert_eq!(
            starts(&updated.unwrap()),
            starts(copies[0].as_ref().unwrap()),
            "{steps:?}"
        );

        while let Some(undone) = versions.pop() {
            deliver(&mut copies, 0, undone.clone());
            assert_eq!(starts(copies[1].as_ref().unwrap()), starts(&undone), "{steps:?}");
        }
    }
}

fn starts(copy: &Component) -> Vec<i64> {
    view(copy).iter().map(|instance| instance.1).collect()
}

fn steps() -> impl Strategy<Value = Vec<((Step, usize), usize, usize)>> {
    let of_organizer = prop::sample::select(vec![
        Step::Rename,
        Step::MoveOne,
        Step::CancelOne,
        Step::EndBefore,
    ]);
    let of_attendee = prop::sample::select(vec![Step::AnswerAll, Step::AnswerMaster, Step::AnswerOne]);
    let step = prop_oneof![1 => (of_organizer, Just(0)), 2 => (of_attendee, 1..3_usize)];
    prop::collection::vec((step, 0..5_usize, 0..3_usize), 1..12)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn all_copies_agree_after_any_steps(steps in steps()) {
        let mut copies = [None, None, None];
        deliver(&mut copies, 0, object("", &EVENT.replace("ACCEPTED", "NEEDS-ACTION")));

        for ((step, who), instance, choice) in steps {
            let mut new = copies[who].clone().unwrap();
            let before = view(&new);
            let Some((at, ..)) = before.get(instance) else { continue };
            take(step, &mut new, who, *at, ANSWERS[choice]);
            let recipients = deliver(&mut copies, who, new);

            let [of_ann, of_bob, of_cyd] = copies.each_ref().map(|copy| view(copy.as_ref().unwrap()));
            prop_assert_eq!(&of_ann, &of_bob);
            prop_assert_eq!(&of_ann, &of_cyd);
            if of_ann != before || !recipients.is_empty() {
                prop_assert_eq!(recipients, if who == 0 { vec![1, 2] } else { vec![0] });
            }
        }
    }
}
