//! Supervisors with fixed children, or with children that the settings determine.
//!
//! When the settings change, a child with the same name and kind keeps running. Restarting the whole supervisor with a new list
//! of children would close the connections of listeners that have not changed.

mod actor;

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use self::actor::StaticSupervisorActor;
use crate::actor::Actor;
use crate::address::Address;
use crate::restart::{Intensity, Restart};
use crate::run::{Run, SpawnFn};
use crate::runner::make_spawn_fn;
use crate::settings::Settings;
use crate::slot::{Phase, Slot, SlotChildren};
use crate::strategy::Strategy;
use crate::tree::Tree;

/// The extra time that a child gets for its shutdown if the deadline has already passed when the child is asked to stop, because
/// other children took too long.
pub const DRAIN_GRACE: Duration = Duration::from_millis(500);

/// The default time for the shutdown of a child that was removed from the settings.
pub const REMOVAL_DEADLINE: Duration = Duration::from_secs(10);

/// A child specification: an actor from [`child`], a [`Supervisor`], or a [`crate::Dynamic`].
pub struct Child {
    pub(crate) slot: Arc<Slot>,
    restart: Restart,
    pub(crate) spawn: SpawnFn,
    /// For a child that is derived from the settings: a text that sums up the settings which the child cannot change while it runs.
    /// When a reload changes this text, the child is replaced. `None` for a fixed child.
    kind: Option<String>,
    condition: Option<Condition>,
}

/// Decides whether a child should run, and returns a future that completes when the decision is outdated. See
/// [`Child::only_while`].
type Condition = Box<dyn Fn() -> (bool, Pin<Box<dyn Future<Output = ()> + Send>>) + Send + Sync>;

/// Makes a child specification for an actor, and the actor's address. `make_args` is called at every start with the current
/// settings.
#[must_use]
pub fn child<A: Actor>(
    name: &str,
    restart: Restart,
    make_args: impl Fn(&Settings) -> A::Args + Send + Sync + 'static,
) -> (Child, Address<A::Msg>) {
    let slot = Slot::new(Arc::from(name), A::CLASS, SlotChildren::Nothing, Phase::Waiting);
    let spawn = make_spawn_fn::<A>(move |settings, _| make_args(settings));
    (Child::new(&slot, restart, spawn), Address::new(slot))
}

/// Makes a [`child`] that is always restarted, and gets the same arguments at every start.
pub fn permanent<A: Actor<Args: Clone + Sync>>(name: &str, args: A::Args) -> (Child, Address<A::Msg>) {
    child::<A>(name, Restart::Permanent, move |_| args.clone())
}

/// Turns the result of [`child`] into a `Child`, when the address is not needed.
impl<M> From<(Self, Address<M>)> for Child {
    fn from((child, _): (Self, Address<M>)) -> Self {
        child
    }
}

impl Child {
    pub(crate) fn new(slot: &Arc<Slot>, restart: Restart, spawn: SpawnFn) -> Self {
        Self {
            slot: Arc::clone(slot),
            restart,
            spawn,
            kind: None,
            condition: None,
        }
    }

    /// Runs the child only while a condition holds. `condition` is called before each start. It returns whether the child
    /// should run or stay idle, and a future that completes when this answer is outdated. The child is then stopped, which is
    /// not a crash, and the condition is evaluated again.
    #[must_use]
    pub fn only_while<F: Future<Output = ()> + Send + 'static>(
        mut self,
        condition: impl Fn() -> (bool, F) + Send + Sync + 'static,
    ) -> Self {
        self.condition = Some(Box::new(move || {
            let (holds, outdated) = condition();
            (holds, Box::pin(outdated))
        }));
        self
    }

    pub(crate) fn start_root(&self, tree: &Arc<Tree>) {
        Run::start_root(&self.slot, |run| (self.spawn)(run), tree);
    }
}

/// A static supervisor. Its children start one after the other, and are shut down in reverse order.
pub struct Supervisor {
    name: String,
    strategy: Strategy,
    intensity: Intensity,
    children: Vec<Arc<Child>>,
    configured: Option<ConfiguredChildren>,
}

type WantedChildrenFn = Box<dyn Fn(&Settings) -> Vec<(String, String)> + Send + Sync>;
type MakeChildFn = Box<dyn Fn(&Settings, &str) -> Child + Send + Sync>;

/// The functions that derive a supervisor's children from the settings.
struct ConfiguredChildren {
    wanted: WantedChildrenFn,
    make: MakeChildFn,
    deadline: Box<dyn Fn(&Settings) -> Duration + Send + Sync>,
}

/// The definition of a static supervisor, which its actor gets as arguments at every start.
pub(crate) struct StaticSupervisor {
    strategy: Strategy,
    intensity: Intensity,
    /// The children in the order of their start. Only the supervisor's actor changes this list.
    children: Mutex<Vec<Arc<Child>>>,
    configured: Option<ConfiguredChildren>,
}

impl Supervisor {
    /// Makes a supervisor without children, with the default [`Intensity`].
    pub fn new(name: &str, strategy: Strategy) -> Self {
        Self {
            name: name.to_owned(),
            strategy,
            intensity: Intensity::default(),
            children: Vec::new(),
            configured: None,
        }
    }

    /// Makes the root supervisor of a tree, whose path is `/`.
    pub fn root(strategy: Strategy) -> Self {
        Self::new("", strategy)
    }

    /// Makes a supervisor whose children are derived from the settings, at each start and at each change of settings. `wanted`
    /// returns the names and kinds of the children, and `make` builds the child for a name.
    ///
    /// A child whose name is no longer wanted, or is wanted with another kind, is shut down and removed. A new child with the
    /// same name starts only after the old child has ended.
    pub fn varying(
        name: &str,
        strategy: Strategy,
        wanted: impl Fn(&Settings) -> Vec<(String, String)> + Send + Sync + 'static,
        make: impl Fn(&Settings, &str) -> Child + Send + Sync + 'static,
    ) -> Self {
        Self {
            configured: Some(ConfiguredChildren {
                wanted: Box::new(wanted),
                make: Box::new(make),
                deadline: Box::new(|_| REMOVAL_DEADLINE),
            }),
            ..Self::new(name, strategy)
        }
    }

    /// Sets the time for the shutdown of removed children, instead of [`REMOVAL_DEADLINE`].
    #[must_use]
    pub fn removal_deadline(
        mut self,
        deadline: impl Fn(&Settings) -> Duration + Send + Sync + 'static,
    ) -> Self {
        if let Some(configured) = &mut self.configured {
            configured.deadline = Box::new(deadline);
        }
        self
    }

    /// Allows `restarts` restarts of children within `period`. A further restart ends this supervisor and its children, which
    /// counts as a crash of the supervisor.
    #[must_use]
    pub fn intensity(self, restarts: u32, period: Duration) -> Self {
        Self {
            intensity: Intensity::new(restarts, period),
            ..self
        }
    }

    /// Appends a child. Children start in the order in which they are added, so add a child after the children that it depends
    /// on.
    #[must_use]
    pub fn child(mut self, child: impl Into<Child>) -> Self {
        self.children.push(Arc::new(child.into()));
        self
    }
}

impl From<Supervisor> for Child {
    fn from(supervisor: Supervisor) -> Self {
        let group = Arc::new(StaticSupervisor {
            strategy: supervisor.strategy,
            intensity: supervisor.intensity,
            children: Mutex::new(supervisor.children),
            configured: supervisor.configured,
        });

        let listed = Arc::clone(&group);
        let below = SlotChildren::Static(Box::new(move || {
            listed
                .children()
                .iter()
                .map(|child| Arc::clone(&child.slot))
                .collect()
        }));
        let slot = Slot::new(
            supervisor.name.into(),
            StaticSupervisorActor::CLASS,
            below,
            Phase::Waiting,
        );
        for child in group.children() {
            child.slot.set_parent(&slot);
        }

        let spawn = make_spawn_fn::<StaticSupervisorActor>(move |_, _| Arc::clone(&group));
        Self::new(&slot, Restart::Permanent, spawn)
    }
}

impl StaticSupervisor {
    pub(crate) fn children(&self) -> Vec<Arc<Child>> {
        self.children.lock().clone()
    }

    fn set_children(&self, children: Vec<Arc<Child>>) {
        *self.children.lock() = children;
    }
}

impl fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Supervisor")
            .field("name", &self.name)
            .field("strategy", &self.strategy)
            .finish_non_exhaustive()
    }
}
