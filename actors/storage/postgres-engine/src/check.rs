//! Finds out whether a server could start on its databases, without locking or changing them.

use crate::{
    DatabaseError, PostgresOptions,
    connection::{Connection, Connector},
    schema,
    shared::identity::{self, Identity},
    url::DatabaseUrl,
    writer::require_writable,
};

/// Checks the databases of one store. The main one must come first.
pub struct StoreCheck {
    /// The names of the configured shards, beginning with the main one.
    shards: Vec<String>,
    /// The id of the store, once the main shard has given it.
    cluster: Option<String>,
    /// The further shards that the main shard lists.
    known_shards: Vec<String>,
}

impl StoreCheck {
    /// `shards` are the names in the configuration, beginning with the main one.
    #[must_use]
    pub const fn new(shards: Vec<String>) -> Self {
        Self {
            shards,
            cluster: None,
            known_shards: Vec::new(),
        }
    }

    /// Checks the database of a shard, and returns warnings. Blocks.
    ///
    /// # Errors
    /// Fails with [`DatabaseError::Unsuitable`] if no server could start on the database. Any other error means that the database
    /// could not be checked.
    pub fn check(&mut self, shard: &str, options: PostgresOptions) -> Result<Vec<String>, DatabaseError> {
        let url = (options.url)().map_err(DatabaseError::Unusable)?;
        DatabaseUrl::parse(&url).map_err(as_unsuitable)?;

        let connector = Connector::new(options.url, options.timeout)?;
        connector.wait(async {
            let connection = connector.connect().await?;
            self.inspect(shard, &connection).await.map_err(as_unsuitable)
        })
    }

    fn is_main(&self, shard: &str) -> bool {
        self.shards.first().is_some_and(|main| main == shard)
    }

    async fn inspect(&mut self, shard: &str, connection: &Connection) -> Result<Vec<String>, DatabaseError> {
        let mut warnings = Vec::new();
        for risk in schema::check_durability(connection).await? {
            warnings.push(format!("the database could lose accepted mail: {risk}"));
        }
        if let Err(error) = require_writable(connection).await {
            warnings.push(format!("the database takes no mail: {error}"));
        }
        if self.is_main(shard) && schema::needs_conversion(connection).await? {
            let warning = "this version will convert the store, which cannot be undone: make a backup first";
            warnings.push(warning.to_owned());
        }

        let is_known = self.known_shards.iter().any(|known| known == shard);
        if schema::is_current(connection).await? {
            self.check_identity(shard, is_known, connection).await?;
        } else if is_known {
            return Err(DatabaseError::Unusable(format!(
                "it is not the shard {shard} of this store"
            )));
        } else {
            schema::require_right_to_create(connection).await?;
        }
        Ok(warnings)
    }

    async fn check_identity(
        &mut self,
        shard: &str,
        is_known: bool,
        connection: &Connection,
    ) -> Result<(), DatabaseError> {
        let sql = "SELECT cluster, name, commits, other_shards FROM shard";
        let row = connection.client.query_one(sql, &[]).await?;
        let cluster: String = row.try_get("cluster")?;
        let is_main = self.is_main(shard);

        // The database of a single-node store, and that of a new shard, have no shard name yet: they get it when the server starts.
        let is_new = !is_known && row.try_get::<_, i64>("commits")? == 0;
        let has_name = row.try_get::<_, Option<&str>>("name")?.is_some();
        if has_name || !(is_main || is_new) {
            let wanted = Identity {
                cluster: self.cluster.as_ref().unwrap_or(&cluster).clone(),
                name: shard.to_owned(),
            };
            identity::check_name(&row, &wanted)?.map_err(DatabaseError::Unusable)?;
        }

        if is_main {
            self.cluster = Some(cluster);
            self.known_shards = row.try_get("other_shards")?;
        }
        match self
            .known_shards
            .iter()
            .find(|known| !self.shards.contains(known))
        {
            Some(missing) => Err(identity::missing_shard(missing)),
            None => Ok(()),
        }
    }
}

/// Marks an error as one that would stop any server. That is so for a malformed URL, and for what is found after the login; a
/// refused login may depend on who runs the check, and where.
fn as_unsuitable(error: DatabaseError) -> DatabaseError {
    match error {
        DatabaseError::Unusable(reason) | DatabaseError::Refused(reason) => DatabaseError::Unsuitable(reason),
        other => other,
    }
}
