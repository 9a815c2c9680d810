//! The plan: what becomes of each user, map line and setting of the old site, and the steps and settings that bring it about.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    mail::FAILED,
    settings::{Listener, Setting, SettingValue},
    step::Step,
    switch::BLOCKER,
};

const NOT_CHECKED: &str = "not checked";
/// The most people or rules that one line of the plan lists by name.
const MAX_NAMED: usize = 8;

/// The name of the plan's item that sums up the findings from the old site's logs. The printed plan always ends with this item.
pub(crate) const HISTORY_ITEM: &str = "history";

/// What becomes of a user, a setting or another part of the old site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The item is taken over. It is shown as "not checked" unless [it was observed](Plan::is_observed) to work as before.
    Kept,
    /// The item works in another way, or is not needed.
    Changed,
    /// The item is not possible, and the administrator has accepted that.
    Waived,
    /// The item is not possible on this server, which stops the switch.
    NotPossible,
}

impl Verdict {
    const fn words(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::Changed => "changed",
            Self::Waived => "waived",
            Self::NotPossible => "not possible",
        }
    }
}

/// Items that share one line in the text of a plan, whatever their details are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    /// Settings without consequence.
    NotNeeded,
    /// Settings whose effects are listed as separate items of the plan.
    Elsewhere,
}

/// A line of the plan.
#[derive(Clone, Debug, Serialize)]
pub struct Item {
    /// The item's kind, a colon, and its name on the old site. `--waive` takes this.
    pub name: String,
    /// What becomes of the item on this server.
    pub verdict: Verdict,
    /// What the item becomes, or the cause and the remedy.
    pub detail: String,
}

/// The place of an item in its plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ItemId(usize);

/// The plan of an adoption: an item for each part of the old site, and the steps and settings that take it over.
#[derive(Default)]
pub struct Plan {
    /// The items, in the order in which they were found.
    pub items: Vec<Item>,
    pub(crate) steps: Vec<(ItemId, Step)>,
    pub(crate) settings: Vec<(ItemId, Setting)>,
    pub(crate) listeners: Vec<(ItemId, Listener)>,
    /// The names of the items and tests for which the old and the new server were seen to behave alike.
    pub(crate) observed: BTreeSet<String>,
    /// The group of each grouped item, by the item's index in `items`.
    groups: BTreeMap<usize, Group>,
}

impl Plan {
    pub(crate) fn add(
        &mut self,
        name: impl Into<String>,
        verdict: Verdict,
        detail: impl Into<String>,
    ) -> ItemId {
        self.items.push(Item {
            name: name.into(),
            verdict,
            detail: detail.into(),
        });
        ItemId(self.items.len() - 1)
    }

    pub(crate) fn kept(&mut self, name: impl Into<String>, detail: impl Into<String>) -> ItemId {
        self.add(name, Verdict::Kept, detail)
    }

    pub(crate) fn changed(&mut self, name: impl Into<String>, detail: impl Into<String>) -> ItemId {
        self.add(name, Verdict::Changed, detail)
    }

    /// Adds a setting without consequence.
    pub(crate) fn not_needed(&mut self, name: impl Into<String>, reason: &str) -> ItemId {
        let id = self.changed(name, format!("not needed: {reason}"));
        self.groups.insert(id.0, Group::NotNeeded);
        id
    }

    /// Adds a setting whose effects have items of their own. The detail says which.
    pub(crate) fn kept_elsewhere(&mut self, name: impl Into<String>, detail: &str) -> ItemId {
        let id = self.kept(name, detail);
        self.groups.insert(id.0, Group::Elsewhere);
        id
    }

    pub(crate) fn impossible(&mut self, name: impl Into<String>, detail: impl Into<String>) -> ItemId {
        self.add(name, Verdict::NotPossible, detail)
    }

    /// Adds a later finding to an item. The worse verdict stays.
    pub(crate) fn amend(&mut self, id: ItemId, verdict: Verdict, detail: &str) {
        let Some(item) = self
            .items
            .get_mut(id.0)
            .filter(|item| !item.detail.contains(detail))
        else {
            return;
        };
        if verdict == Verdict::NotPossible && item.verdict != verdict {
            item.detail = detail.to_owned();
            self.groups.remove(&id.0);
        } else {
            item.detail = format!("{}; {detail}", item.detail);
        }
        item.verdict = item.verdict.max(verdict);
    }

    pub(crate) fn step(&mut self, item: ItemId, step: Step) {
        self.steps.push((item, step));
    }

    pub(crate) fn set(&mut self, item: ItemId, path: &[&str], value: impl Into<SettingValue>) {
        let path = path.iter().map(|&part| part.to_owned()).collect();
        self.settings.push((
            item,
            Setting {
                path,
                value: value.into(),
            },
        ));
    }

    /// A new plan with only this plan's known losses, as the start of a repeated comparison. A difference that a known loss explains must
    /// not count as a new one.
    pub(crate) fn with_losses_only(&self) -> Self {
        let losses = self.items.iter().filter(|item| item.verdict >= Verdict::Waived);
        Self {
            items: losses.cloned().collect(),
            ..Self::default()
        }
    }

    /// Adds the items that are not possible in a later plan of the same site, unless this plan already has them as losses.
    pub(crate) fn add_obstacles_of(&mut self, later: Self) {
        let is_known = |items: &[Item], name: &str| {
            items
                .iter()
                .any(|item| item.name == name && item.verdict >= Verdict::Waived)
        };
        for item in later
            .items
            .into_iter()
            .filter(|item| item.verdict == Verdict::NotPossible)
        {
            if !is_known(&self.items, &item.name) {
                self.items.push(item);
            }
        }
    }

    pub(crate) fn observe(&mut self, name: impl Into<String>) {
        self.observed.insert(name.into());
    }

    /// Adds an item for which the old and the new server were seen to behave alike.
    pub(crate) fn agreed(&mut self, name: &str, detail: impl Into<String>) {
        self.kept(name, detail);
        self.observe(name);
    }

    /// Adds an item for a test that could not be run.
    pub(crate) fn not_checked(&mut self, name: impl Into<String>, reason: impl Into<String>) {
        self.kept(name, reason);
    }

    pub(crate) fn name(&self, id: ItemId) -> String {
        self.items
            .get(id.0)
            .map(|item| item.name.clone())
            .unwrap_or_default()
    }

    /// Whether the old site and this server were asked about an item, and have agreed.
    #[must_use]
    pub fn is_observed(&self, item: &Item) -> bool {
        self.observed.contains(&item.name)
    }

    fn words(&self, item: &Item) -> &'static str {
        if item.verdict == Verdict::Kept && !self.is_observed(item) {
            return NOT_CHECKED;
        }
        item.verdict.words()
    }

    /// The items, with the verdict `not-checked` for those that are taken over and were not observed.
    #[must_use]
    pub fn json(&self) -> Value {
        self.items.iter().map(|item| json!({"name": item.name, "verdict": self.words(item).replace(' ', "-"), "detail": item.detail})).collect()
    }

    /// The content of the file to which the planned setting at `path` refers.
    pub(crate) fn content_of(&self, path: &[&str]) -> Option<Vec<u8>> {
        self.settings
            .iter()
            .find_map(|(_, setting)| match &setting.value {
                SettingValue::File(host, file) if setting.path == path => {
                    Some(host.read(file).unwrap_or_default())
                }
                _ => None,
            })
    }

    /// Marks the impossible items with these names as accepted by the administrator (`--waive`). A name that ends with `*` matches by
    /// prefix.
    pub(crate) fn waive(&mut self, names: &[String]) {
        let is_named = |item: &Item| {
            // A waiver is offered as the name is printed, with spaces for control characters.
            let printed = item.name.replace(char::is_control, " ");
            let is_meant = |name: &String| {
                let name = name.replace(char::is_control, " ");
                name.strip_suffix('*').map_or(name == printed, |start| {
                    printed.starts_with(start) && !item.name.starts_with(FAILED)
                })
            };
            names.iter().any(is_meant) && !item.name.starts_with(BLOCKER)
        };
        for item in &mut self.items {
            if item.verdict == Verdict::NotPossible && is_named(item) {
                item.verdict = Verdict::Waived;
            }
        }
    }

    /// How many items have a verdict.
    #[must_use]
    pub fn count(&self, verdict: Verdict) -> usize {
        self.items.iter().filter(|item| item.verdict == verdict).count()
    }

    /// The plan as text: the items with at least this verdict, the worst first, and the totals. Items with the same verdict and detail
    /// share a line.
    #[must_use]
    pub fn text(&self, least: Verdict) -> String {
        let mut lines = BTreeMap::<_, Vec<&str>>::new();
        let shown = self
            .items
            .iter()
            .enumerate()
            .filter(|(_, item)| item.verdict >= least && item.name != HISTORY_ITEM);
        for (index, item) in shown {
            let group = self.groups.get(&index).copied();
            let detail = match group {
                Some(Group::NotNeeded) => "not needed",
                Some(Group::Elsewhere) if item.verdict == Verdict::Kept => {
                    "their effects have lines of their own"
                }
                _ => &item.detail,
            };
            let is_unneeded = group == Some(Group::NotNeeded);
            lines
                .entry((item.verdict, self.words(item), is_unneeded, detail))
                .or_default()
                .push(&item.name);
        }
        let mut lines = Vec::from_iter(lines);
        lines.sort_by_key(|((verdict, words, is_unneeded, _), names)| {
            (
                Reverse(*verdict),
                *words != NOT_CHECKED,
                *is_unneeded,
                names.first().copied(),
            )
        });

        let mut text = String::new();
        for ((_, words, _, detail), mut names) in lines {
            names.dedup();
            // Names of folders and the like come from users, and must not control the terminal.
            let line = format!("{words:<12}  {:<44}  {detail}", names.join(", "));
            let _ = writeln!(text, "{}", line.replace(char::is_control, " "));
        }

        let mut sums = Vec::new();
        for words in ["kept", NOT_CHECKED, "changed", "waived", "not possible"] {
            let count = self.items.iter().filter(|item| self.words(item) == words).count();
            if count > 0 || words != "waived" {
                sums.push(format!("{count} {words}"));
            }
        }
        let _ = writeln!(text, "\n{}", sums.join(", "));
        for item in self.items.iter().filter(|item| item.name == HISTORY_ITEM) {
            let _ = writeln!(text, "{}", item.detail.replace(char::is_control, " "));
        }
        text
    }

    /// The options that would waive what is not possible, except the loss of a whole account's mail.
    #[must_use]
    pub fn waivers(&self) -> String {
        let losses = self.losses().into_iter().filter(|(name, _)| is_offered(name));
        Vec::from_iter(losses.map(|(name, _)| format!("--waive {}", shell_word(name)))).join(" ")
    }

    /// Lists, for each loss, the `--waive` option that accepts it and the loss's effect. The problems that must be fixed instead come
    /// last.
    #[must_use]
    pub fn waivers_with_effects(&self) -> String {
        let (offered, others): (Vec<_>, Vec<_>) =
            self.losses().into_iter().partition(|(name, _)| is_offered(name));
        let mut lines = Vec::new();
        if !offered.is_empty() {
            lines.push("Mend each of these losses, or accept it with its option:".to_owned());
        }
        for (name, effects) in offered {
            lines.push(format!(
                "    --waive {:<36}  # {}",
                shell_word(name),
                effects.join("; ")
            ));
        }
        if !others.is_empty() {
            lines.push("Mend these:".to_owned());
        }
        for (name, effects) in others {
            lines.push(format!("    {name}: {}", effects.join("; ")));
        }
        // Names of folders and the like come from users, and must not control the terminal.
        lines
            .iter()
            .map(|line| line.replace(char::is_control, " ") + "\n")
            .collect()
    }

    /// The details of what is not possible, by name, in the order of the plan. One waiver accepts all items of a name.
    fn losses(&self) -> Vec<(&str, Vec<&str>)> {
        let mut losses: Vec<(&str, Vec<&str>)> = Vec::new();
        for item in self
            .items
            .iter()
            .filter(|item| item.verdict == Verdict::NotPossible)
        {
            match losses.iter_mut().find(|(name, _)| *name == item.name) {
                Some((_, details)) if details.contains(&item.detail.as_str()) => {}
                Some((_, details)) => details.push(&item.detail),
                None => losses.push((&item.name, vec![&item.detail])),
            }
        }
        losses
    }
}

/// Whether a waiver for an item is suggested. Whoever wants to give up the mail of a whole account must write that waiver themselves.
fn is_offered(name: &str) -> bool {
    !name.starts_with(FAILED) && !name.starts_with(BLOCKER)
}

/// A list for a line of the plan, such as "alice, bob and 12 more".
pub(crate) fn some_of(names: impl IntoIterator<Item = String>) -> String {
    let names = BTreeSet::from_iter(names);
    let named = Vec::from_iter(names.iter().take(MAX_NAMED).map(String::as_str)).join(", ");
    match names.len().saturating_sub(MAX_NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn shell_word(text: &str) -> String {
    let text = text.replace(char::is_control, " ");
    if text
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "@:._-/+=".contains(it))
    {
        return text;
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_named_is_waived() {
        let mut plan = Plan::default();
        plan.kept("user:a", "");
        for name in [
            "aliases:tickets",
            "aliases:tickets2",
            "mail:a/It's $HOME",
            "routing:x",
            "routing:y",
        ] {
            plan.impossible(name, "");
        }

        plan.waive(&["aliases:tickets".into(), "routing:*".into(), "user:a".into()]);

        assert_eq!(plan.count(Verdict::Kept), 1);
        assert_eq!(
            plan.waivers(),
            r"--waive aliases:tickets2 --waive 'mail:a/It'\''s $HOME'"
        );
    }

    #[test]
    fn each_waiver_has_its_effect_and_none_is_offered_for_a_whole_account() {
        let mut plan = Plan::default();
        plan.impossible("copy:a", "no mail");
        plan.impossible("aliases:x", "no command");
        plan.impossible("switch:folders", "they differ");

        plan.waive(&["switch:folders".into()]);

        assert_eq!(plan.waivers(), "--waive aliases:x");
        let text = plan.waivers_with_effects();
        let lines = Vec::from_iter(text.lines().map(str::trim));
        assert!(lines[1].starts_with("--waive aliases:x ") && lines[1].ends_with("# no command"));
        assert_eq!(
            lines[2..],
            ["Mend these:", "copy:a: no mail", "switch:folders: they differ"]
        );
    }

    #[test]
    fn a_later_finding_never_improves_a_verdict() {
        let mut plan = Plan::default();
        let item = plan.kept("user:a", "an account");
        plan.amend(item, Verdict::NotPossible, "unknown hash");
        plan.amend(item, Verdict::Changed, "no quota");

        assert_eq!(plan.items[0].verdict, Verdict::NotPossible);
        assert_eq!(plan.items[0].detail, "unknown hash; no quota");
    }
}
