//! A further shard that the main one already lists. Opening it needs nothing more from the main shard, so that can be done later.

use shards::LazyDatabase;
use store::engine::StoreError;

use super::{
    SharedDatabase,
    identity::{self, Identity},
};
use crate::{DatabaseError, PostgresOptions, connection::Connection};

impl SharedDatabase {
    /// Like [`Self::open_other`], but connects and checks the database only when it answers. Returns `None` for a new shard, which
    /// must be opened at once. Blocks.
    ///
    /// # Errors
    /// If the main shard does not answer.
    pub fn open_other_lazily(
        &self,
        options: impl Fn() -> PostgresOptions + Send + Sync + 'static,
        name: &str,
    ) -> Result<Option<LazyDatabase<Self>>, DatabaseError> {
        let known = self.on_follower(async |main| identity::other_shards(main).await)?;
        let Some(name) = known.into_iter().find(|known| known == name) else {
            return Ok(None);
        };

        let cluster = self.identity.cluster.clone();
        let sharing = self.sharing;
        Ok(Some(LazyDatabase::new(move || {
            let wanted = Identity {
                cluster: cluster.clone(),
                name: name.clone(),
            };
            let opened = Self::open(options(), sharing, async |connection: &Connection| {
                identity::of_other(connection, wanted, true).await
            });

            opened.map_err(|error| match error {
                DatabaseError::Unusable(reason) => {
                    StoreError::Unreadable(format!("shards.{name}.postgres: {reason}"))
                }
                error => error.into(),
            })
        })))
    }
}
