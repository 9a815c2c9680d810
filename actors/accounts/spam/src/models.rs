//! Computes models from their training events, and caches them.
//!
//! The store has no weights. A model is a function of the set of events, so removing an event is an exact undo.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
    sync::Arc,
    time::{Duration, Instant},
};

use config::ByteSize;
use message::CommandId;
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use spam_classifier::{Classifier, MAX_OF_CLASS, MIN_HAM, MIN_SPAM, Model, Tokens, contribution_limit};
use store::{
    key::filter::ModelKey,
    read::{
        directory,
        filter::{each_training, training},
    },
    record::filter::Training,
    store::Store,
    view::View,
};
use telemetry::{FILTER_MODELS_LOADED, FILTER_MODELS_OCTETS};

use crate::{
    is_enabled, report,
    training::{Events, MAX_EVENTS, by_class},
};

/// How often the server-wide spam model is rebuilt from the accounts that share their training.
const REFRESH: Duration = Duration::from_mins(10);
/// The server's model uses at most this many of the sharing accounts: those that have learned last. The next constant limits how many
/// of their newest messages it uses.
const MAX_CONTRIBUTORS: usize = 300;
const MAX_CONTRIBUTED: usize = 2 * MAX_OF_CLASS / 100;

/// The models in memory. Clones of this handle share the same cache.
#[derive(Clone, Default)]
pub struct SpamFilter(Arc<Mutex<ModelCache>>);

#[derive(Default)]
struct ModelCache {
    /// The models that have enough training events to be used, whether they are loaded or not. The set is complete once `server` is set.
    trained: HashSet<ModelKey>,
    server: Option<CachedModel>,
    /// When the last reading of `trained` and `server` began.
    refreshed: Option<Instant>,
    accounts: HashMap<ModelKey, CachedModel>,
    /// The models that were compared with the store and have not changed since. They are used without a read.
    verified: HashSet<ModelKey>,
    /// Counts notifications of the change feed, to detect one that arrives while a cached model is compared with the store.
    changes: u64,
}

struct CachedModel {
    revision: Option<CommandId>,
    model: Option<Arc<Model>>,
    used: Instant,
}

impl CachedModel {
    fn of(training: &Training, classes: [Events; 2]) -> Self {
        let events = classes
            .into_iter()
            .flat_map(|events| events.into_iter().take(MAX_OF_CLASS));
        let messages = events.map(|(_, event)| (event.label.is_spam, Tokens::decode(&event.tokens)));
        let model = Model::of(messages.collect()).map(Arc::new);
        FILTER_MODELS_LOADED.count(model.is_some().into());
        Self {
            revision: training.revision,
            model,
            used: Instant::now(),
        }
    }
}

impl ModelCache {
    fn current_server(&self) -> Option<&CachedModel> {
        self.refreshed
            .filter(|at| at.elapsed() < REFRESH)
            .and(self.server.as_ref())
    }

    fn octets(&self) -> u64 {
        let models = self.accounts.values().flat_map(|cached| &cached.model);
        models.map(|model| model.octets() as u64).sum()
    }

    /// Drops the least recently used models.
    fn shrink(&mut self, budget: ByteSize) {
        while self.octets() > budget.as_bytes()
            && let Some((&oldest, _)) = self.accounts.iter().min_by_key(|(_, cached)| cached.used)
        {
            self.accounts.remove(&oldest);
        }
        FILTER_MODELS_OCTETS.set(self.octets());
    }
}

impl SpamFilter {
    fn lock(&self) -> MutexGuard<'_, ModelCache> {
        self.0.lock()
    }

    /// For the change feed: the training of a model has changed.
    pub fn changed(&self, model: ModelKey, training: &Training) {
        let mut cache = self.lock();
        cache.changes += 1;
        cache.verified.remove(&model);
        if is_trained(training) {
            cache.trained.insert(model);
        } else if cache.trained.remove(&model) {
            cache.accounts.remove(&model);
            FILTER_MODELS_OCTETS.set(cache.octets());
        }
    }

    /// For the change feed: a tenant may have lost the filter with its tier.
    pub fn tiers_changed(&self) {
        let mut cache = self.lock();
        cache.changes += 1;
        cache.verified.clear();
    }

    /// For the change feed: changes may have been missed.
    pub fn missed(&self) {
        self.tiers_changed();
        let mut cache = self.lock();
        (cache.server, cache.refreshed) = (None, None);
    }

    /// Refreshes the list of trained models and the server-wide model if that is due, so that deliveries seldom have to. Blocks.
    pub fn refresh(&self, store: &Store) {
        if let Err(why) = self.server_model(store) {
            report(ModelKey::SERVER, "read its models", &why);
        }
    }

    /// False if there is certainly no model for an account. This does not read the store.
    pub(crate) fn may_judge(&self, model: ModelKey) -> bool {
        let cache = self.lock();
        cache.current_server().is_none_or(|server| server.model.is_some())
            || [model, ModelKey::SERVER]
                .iter()
                .any(|key| cache.trained.contains(key))
    }

    /// The models for an account, if they are in memory and the feed has reported no change. This does not read the store.
    pub(crate) fn cached_classifier(&self, model: ModelKey) -> Option<Classifier> {
        let mut cache = self.lock();
        if !cache.verified.contains(&model) || !cache.verified.contains(&ModelKey::SERVER) {
            return None;
        }
        let server = cache.current_server()?.model.clone();
        let mut account = None;
        if cache.trained.contains(&model) {
            let cached = cache.accounts.get_mut(&model)?;
            cached.used = Instant::now();
            account.clone_from(&cached.model);
        }
        Some(Classifier { account, server })
    }

    /// The models for an account. Blocks.
    pub(crate) fn classifier(
        &self,
        store: &Store,
        model: ModelKey,
        budget: ByteSize,
    ) -> Result<Classifier, Problem> {
        let changes = self.lock().changes;
        let server = self.server_model(store)?;
        let view = store.snapshot();
        if !is_enabled(&view, model)? {
            return Ok(Classifier::default());
        }
        let account = self.account_model(&view, model, budget)?;
        let mut cache = self.lock();
        if cache.changes == changes {
            cache.verified.extend([model, ModelKey::SERVER]);
        }
        Ok(Classifier { account, server })
    }

    fn account_model(
        &self,
        view: &View,
        key: ModelKey,
        budget: ByteSize,
    ) -> Result<Option<Arc<Model>>, Problem> {
        let training = training(view, key)?;
        if !is_trained(&training) {
            return Ok(None);
        }
        if let Some(cached) = self
            .lock()
            .accounts
            .get_mut(&key)
            .filter(|it| it.revision == training.revision)
        {
            cached.used = Instant::now();
            return Ok(cached.model.clone());
        }
        let loaded = CachedModel::of(&training, by_class(view, key, MAX_EVENTS)?);
        let (model, mut cache) = (loaded.model.clone(), self.lock());
        // Another thread may have loaded and verified a newer model meanwhile.
        cache.verified.remove(&key);
        cache.accounts.insert(key, loaded);
        cache.shrink(budget);
        Ok(model)
    }

    /// The model of the server. While one thread refreshes it, the others use the old one. Blocks.
    pub(crate) fn server_model(&self, store: &Store) -> Result<Option<Arc<Model>>, Problem> {
        let store = store.of_tenant(None);
        let of_operator = training(&store.snapshot(), ModelKey::SERVER)?;
        let mut cache = self.lock();
        if let Some(cached) = cache
            .current_server()
            .filter(|it| it.revision == of_operator.revision)
        {
            return Ok(cached.model.clone());
        }
        cache.refreshed = Some(Instant::now());
        drop(cache);

        // Skip shards that are down. When a shard returns, the change feed calls `missed`, and the models of its accounts are found then.
        let view = store.snapshot().skip_unavailable();
        let mut trained = Vec::new();
        let mut sharing = Vec::new();
        each_training(&view, |key, training| {
            trained.extend(is_trained(&training).then_some(key));
            sharing.extend(training.is_shared.then_some((training.revision, key)));
        })?;
        sharing.sort_by_key(|(revision, _)| Reverse(*revision));
        let contributors = sharing.into_iter().take(MAX_CONTRIBUTORS).map(|(_, key)| key);
        let loaded = CachedModel::of(&of_operator, server_events(&view, contributors)?);
        let mut cache = self.lock();
        cache.trained.extend(trained);
        cache.verified.remove(&ModelKey::SERVER);
        Ok(cache.server.insert(loaded).model.clone())
    }
}

pub(crate) const fn is_trained(training: &Training) -> bool {
    training.ham >= MIN_HAM && training.spam >= MIN_SPAM
}

/// The training events for the server's model: the operator's own, and those of the sharing accounts, each of which contributes at most
/// 1 % of a class.
fn server_events(view: &View, contributors: impl Iterator<Item = ModelKey>) -> Result<[Events; 2], Problem> {
    let mut offers = [Vec::new(), Vec::new()];
    for key in contributors {
        // The sweeper removes the events of a deleted account later.
        if let Ok(Some(_)) = directory::account(view, key.tenant, key.account) {
            for (offers, events) in offers.iter_mut().zip(by_class(view, key, MAX_CONTRIBUTED)?) {
                offers.push(events);
            }
        }
    }
    let mut classes = by_class(view, ModelKey::SERVER, MAX_EVENTS)?;
    for (events, offers) in classes.iter_mut().zip(offers) {
        let limit = contribution_limit(events.len(), &Vec::from_iter(offers.iter().map(Vec::len)));
        events.extend(offers.into_iter().flat_map(|offer| offer.into_iter().take(limit)));
        events.sort_by_key(|(_, event)| Reverse(event.label.at));
    }
    Ok(classes)
}
