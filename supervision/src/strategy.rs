//! Restart strategies, as pure functions: which children are restarted together, and when each child may start.

use std::ops::Range;

/// Which children a supervisor restarts when one child ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// Only the child that ended is restarted.
    OneForOne,
    /// All children of the supervisor are restarted.
    OneForAll,
    /// The child that ended is restarted, and so are the children that were started after it.
    RestForOne,
}

/// The state of a child of a static supervisor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChildStage {
    /// The child will start as soon as its siblings have started or ended, as the strategy requires.
    Due,
    /// The child will start after its backoff delay.
    Waiting,
    /// The child is starting. A child that is a supervisor is starting until all its own children have started.
    Starting,
    /// The child has started and is running.
    Up,
    /// The child is being stopped, and will be started again.
    Restarting,
    /// The child has ended and is not restarted.
    Done,
}

impl Strategy {
    /// The positions of the children that are restarted together with the child at `index`, including that child.
    pub(crate) fn positions_restarted_together(self, index: usize, children: usize) -> Range<usize> {
        match self {
            Self::OneForOne => index..index.saturating_add(1).min(children),
            Self::OneForAll => 0..children,
            Self::RestForOne => index..children,
        }
    }

    /// Whether the child at `index` may be started now. During the `first` start of the supervisor, children always start one
    /// after the other, because later children depend on earlier ones.
    pub(crate) fn may_start(self, first: bool, index: usize, stages: &[ChildStage]) -> bool {
        if stages.get(index) != Some(&ChildStage::Due) {
            return false;
        }
        if self == Self::OneForOne && !first {
            return true;
        }
        let (before, from) = stages.split_at(index.min(stages.len()));
        let is_past = |stage: &ChildStage| matches!(stage, ChildStage::Up | ChildStage::Done);
        before.iter().all(is_past) && !from.contains(&ChildStage::Restarting)
    }
}
