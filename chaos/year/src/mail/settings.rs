//! What users set up for their new mail: rules, forwarding and the vacation reply.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::{FOLDERS, MOODY_DOMAINS, SUBJECTS, connected, custody, dispatch, has_field, marker};
use crate::{
    clock::{DAY, HOUR, Seconds, date},
    draw::Draw,
    event::{Event, Outcome},
    model::{PersonId, State, User},
    violation::Invariant::Punctuality,
    world::World,
};

const WEEK: Seconds = 7 * DAY;

/// The settings of one account.
#[derive(Clone, Debug, Default)]
pub(super) struct Settings {
    /// The subject and the folder of each rule, in their order.
    rules: Vec<(String, String)>,
    pub(super) forwarding: Option<Forwarding>,
    /// When a forwarding without a copy has last ended.
    without_copy_until: Option<Seconds>,
    vacation: Option<Vacation>,
    /// When each sender has last got a vacation reply, and the marker of that reply.
    answered: BTreeMap<String, (Seconds, String)>,
    /// The address, the password and the state of the account after the last step.
    last_seen: Option<(String, Option<String>, State)>,
    /// Whether a lock or an administrator may have ended the forwarding, the vacation reply or the fetching.
    is_in_doubt: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Forwarding {
    pub(super) target: String,
    pub(super) has_copy: bool,
}

#[derive(Clone, Debug)]
struct Vacation {
    marker: String,
    /// The midnight after its last day.
    ends: Seconds,
}

impl Settings {
    pub(super) fn folder_for(&self, subject: &str) -> String {
        let rule = self.rules.iter().find(|(matched, _)| matched == subject);
        rule.map_or("INBOX", |(_, folder)| folder).to_owned()
    }

    pub(super) fn follow_folder(&mut self, from: &str, to: &str) {
        for (_, folder) in self.rules.iter_mut().filter(|(_, folder)| folder == from) {
            to.clone_into(folder);
        }
    }

    pub(super) fn keeps_all_since(&self, time: Seconds) -> bool {
        self.forwarding.as_ref().is_none_or(|it| it.has_copy)
            && self.without_copy_until.is_none_or(|until| until < time)
    }

    fn set_forwarding(&mut self, forwarding: Option<Forwarding>, now: Seconds) {
        if self.forwarding.as_ref().is_some_and(|it| !it.has_copy) {
            self.without_copy_until = Some(now);
        }
        self.forwarding = forwarding;
    }
}

pub(super) fn of(world: &mut World, person: PersonId) -> &mut Settings {
    world.model.mail.settings.entry(person).or_default()
}

/// Notes which accounts have changed. Somebody who is back after a lock or a break-in turns off what may be left of the old settings.
pub(super) async fn catch_up(world: &mut World) -> Result<()> {
    for (id, person) in world.model.people.clone() {
        let settings = of(world, id);
        let seen = (person.address, person.password, person.state);
        let has_changed = settings.last_seen.as_ref().is_some_and(|last| *last != seen);
        settings.last_seen = Some(seen);
        settings.is_in_doubt |= person.is_disturbed || person.state != State::Active;
        let is_in_doubt = settings.is_in_doubt;

        if has_changed || person.is_disturbed {
            dispatch::allow_stop(&mut world.model, id);
        }
        if is_in_doubt && let Some(user) = world.model.user(id) {
            start_afresh(world, &user).await?;
        }
    }

    for person in world.model.people.values_mut() {
        person.is_disturbed = false;
    }
    Ok(())
}

/// Whether the model knows what the account does with new mail.
pub(super) fn are_known(world: &World, person: PersonId) -> bool {
    world
        .model
        .mail
        .settings
        .get(&person)
        .is_none_or(|it| !it.is_in_doubt)
}

async fn start_afresh(world: &mut World, user: &User) -> Result<()> {
    // Each command is refused if there is nothing to turn off.
    world.ask(&format!("forwarding off {}", user.address)).await?;
    world.ask(&format!("vacation off {}", user.address)).await?;
    connected::disconnect_all(world, user).await?;
    custody::after_lock(world, user.id);

    let now = world.now();
    let settings = of(world, user.id);
    settings.vacation = None;
    settings.is_in_doubt = false;

    // An administrator may have set a forwarding without a copy meanwhile.
    settings.forwarding = None;
    settings.without_copy_until = Some(now);
    Ok(())
}

/// Checks whether the sender of this step's letter has got a vacation reply.
pub(super) async fn check_vacation_reply(world: &mut World, user: &User, sender: &str) -> Result<()> {
    let (step, now) = (world.step, world.now());
    let settings = of(world, user.id).clone();
    let vacation = settings.vacation.as_ref();
    let last = settings.answered.get(sender);

    // A new text may or may not begin the week anew. A wrong clock may shift the end of a vacation or of a week.
    let is_blurred =
        world.clock.error() != 0 || last.is_some_and(|(at, _)| world.operator.had_fault(*at, now));
    let is_owed = vacation.is_some_and(|it| now + HOUR < it.ends)
        && last.is_none_or(|(at, _)| now > at + WEEK + DAY)
        && !is_blurred;
    let is_forbidden = vacation.is_none_or(|it| {
        let is_answered = last.is_some_and(|(at, marker)| now + HOUR < at + WEEK && *marker == it.marker);
        (is_answered || now > it.ends + HOUR) && !is_blurred
    });

    let replies = |world: &World| {
        let taken = world.peer.taken(sender, &marker(step));
        taken
            .iter()
            .filter(|it| has_field(&it.text, "In-Reply-To", step))
            .count()
    };
    world.wait_until(|world| !is_owed || replies(world) > 0).await?;
    let count = replies(world);

    let is_right = count <= 1 && !(is_owed && count == 0) && !(is_forbidden && count == 1);
    world.verify(
        Punctuality,
        "a sender gets one vacation reply a week",
        is_right,
        || {
            format!(
                "{sender} has got {count} from {} with {vacation:?}, after {last:?}",
                user.address
            )
        },
    )?;
    if let (1.., Some(vacation)) = (count, vacation) {
        let answer = (now, vacation.marker.clone());
        of(world, user.id).answered.insert(sender.to_owned(), answer);
    }
    Ok(())
}

/// A user has mail with a subject put into a folder.
#[derive(Serialize, Deserialize)]
pub(super) struct AddRule {
    person: PersonId,
    subject: String,
    folder: String,
}

impl Event for AddRule {
    const NAME: &str = "add-rule";
    const OPERATIONS: &[&str] = &["rule add"];
    const PER_MONTH: u32 = 6;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person(),
            subject: draw.pick(&SUBJECTS)?.to_owned(),
            folder: draw.pick(&FOLDERS)?.to_owned(),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Self {
            person,
            subject,
            folder,
        } = self;
        let Some(user) = world.model.user(person) else {
            return Ok(Outcome::Skipped);
        };
        if of(world, person).rules.iter().any(|(known, _)| *known == subject) {
            return Ok(Outcome::Skipped);
        }

        world
            .run(&format!(
                "rule add {} subject {subject} folder {folder}",
                user.address
            ))
            .await?;
        of(world, person).rules.push((subject, folder));
        Ok(Outcome::Done)
    }
}

/// A user deletes the first rule.
#[derive(Serialize, Deserialize)]
pub(super) struct DeleteRule {
    person: PersonId,
}

impl Event for DeleteRule {
    const NAME: &str = "delete-rule";
    const OPERATIONS: &[&str] = &["rule delete"];
    const PER_MONTH: u32 = 3;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person_of(AddRule::NAME)?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let user = world.model.user(self.person);
        let Some(user) = user.filter(|user| !of(world, user.id).rules.is_empty()) else {
            return Ok(Outcome::Skipped);
        };

        let rules = world.run(&format!("rule list {}", user.address)).await?;
        let first = rules
            .pointer("/0/rule")
            .with_context(|| format!("no rule in {rules}"))?;
        world
            .run(&format!("rule delete {} {first}", user.address))
            .await?;
        of(world, user.id).rules.remove(0);
        Ok(Outcome::Done)
    }
}

/// A user has new mail forwarded to an outside address.
#[derive(Serialize, Deserialize)]
pub(super) struct Forward {
    person: PersonId,
    domain: String,
    has_copy: bool,
}

impl Event for Forward {
    const NAME: &str = "forward";
    const OPERATIONS: &[&str] = &["forwarding set"];
    const PER_MONTH: u32 = 5;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person(),
            domain: draw.pick(&MOODY_DOMAINS)?.to_owned(),
            has_copy: draw.chance(50),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.person) else {
            return Ok(Outcome::Skipped);
        };

        let target = format!("fwd{}@{}", user.id, self.domain);
        world.model.secrets.note_forwarding(user.id, &target);
        let option = if self.has_copy { "" } else { "--no-copy" };
        world
            .run(&format!("forwarding set {} {target} {option}", user.address))
            .await?;

        let now = world.now();
        let has_copy = self.has_copy;
        of(world, user.id).set_forwarding(Some(Forwarding { target, has_copy }), now);
        Ok(Outcome::Done)
    }
}

/// A user ends the forwarding.
#[derive(Serialize, Deserialize)]
pub(super) struct StopForwarding {
    person: PersonId,
}

impl Event for StopForwarding {
    const NAME: &str = "stop-forwarding";
    const OPERATIONS: &[&str] = &["forwarding off"];
    const PER_MONTH: u32 = 3;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person_of(Forward::NAME)?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let user = world.model.user(self.person);
        let Some(user) = user.filter(|user| of(world, user.id).forwarding.is_some()) else {
            return Ok(Outcome::Skipped);
        };

        world.run(&format!("forwarding off {}", user.address)).await?;
        let now = world.now();
        of(world, user.id).set_forwarding(None, now);
        Ok(Outcome::Done)
    }
}

/// A user has new mail answered for some days.
#[derive(Serialize, Deserialize)]
pub(super) struct GoOnVacation {
    person: PersonId,
    days: i64,
}

impl Event for GoOnVacation {
    const NAME: &str = "go-on-vacation";
    const OPERATIONS: &[&str] = &["vacation set"];
    const PER_MONTH: u32 = 4;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person(),
            days: draw.between(2, 20),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.person).filter(|_| world.clock.error() == 0) else {
            return Ok(Outcome::Skipped);
        };

        let marker = world.marker("away");
        let ends = (world.now() / DAY + self.days) * DAY;
        let last_day = date(ends - 1).strftime("%F");
        world
            .run(&format!(
                "vacation set {} {marker} --last-day {last_day}",
                user.address
            ))
            .await?;
        of(world, user.id).vacation = Some(Vacation { marker, ends });
        Ok(Outcome::Done)
    }
}

/// A user turns the vacation reply off.
#[derive(Serialize, Deserialize)]
pub(super) struct EndVacation {
    person: PersonId,
}

impl Event for EndVacation {
    const NAME: &str = "end-vacation";
    const OPERATIONS: &[&str] = &["vacation off"];
    const PER_MONTH: u32 = 2;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person_of(GoOnVacation::NAME)?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let user = world.model.user(self.person);
        let Some(user) = user.filter(|user| of(world, user.id).vacation.is_some()) else {
            return Ok(Outcome::Skipped);
        };

        world.run(&format!("vacation off {}", user.address)).await?;
        of(world, user.id).vacation = None;
        Ok(Outcome::Done)
    }
}
