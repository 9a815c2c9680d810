//! Which children are restarted together, and when each may start. Pure functions.

use std::ops::Range;

/// Which children are restarted when one ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// Only this child.
    OneForOne,
    /// All children.
    OneForAll,
    /// This child and those that were started after it.
    RestForOne,
}

/// The state of a child of a static supervisor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// To be started when others have started or ended.
    Due,
    /// To be started after its backoff.
    Waiting,
    /// Starting. A supervisor is starting until all its children have started.
    Starting,
    /// Running.
    Up,
    /// Ending, to be started again.
    Restarting,
    /// Ended, and not restarted.
    Done,
}

impl Strategy {
    /// The positions of the children that are restarted with the one at `index`, including itself.
    pub(crate) fn affected(self, index: usize, children: usize) -> Range<usize> {
        match self {
            Self::OneForOne => index..index.saturating_add(1).min(children),
            Self::OneForAll => 0..children,
            Self::RestForOne => index..children,
        }
    }

    /// Whether the child at `index` may be started now. At the `first` start of the supervisor children are always
    /// started one after the other, because later ones depend on earlier ones.
    pub(crate) fn may_start(self, first: bool, index: usize, stages: &[Stage]) -> bool {
        if stages.get(index) != Some(&Stage::Due) {
            return false;
        }
        if self == Self::OneForOne && !first {
            return true;
        }
        let (before, from) = stages.split_at(index.min(stages.len()));
        let is_past = |stage: &Stage| matches!(stage, Stage::Up | Stage::Done);
        before.iter().all(is_past) && !from.contains(&Stage::Restarting)
    }
}
