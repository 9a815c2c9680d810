//! The databases of one server, if the environment asks for its store to be in PostgreSQL.

use testdb::TestDatabase;

/// With this variable and `TEST_POSTGRES`, the server gets a second shard, on which all tenants are placed.
const SHARDS_VARIABLE: &str = "TEST_SHARDS";

pub(crate) struct Databases {
    main: TestDatabase,
    second: Option<TestDatabase>,
}

impl Databases {
    pub(crate) fn create() -> anyhow::Result<Option<Self>> {
        let Some(main) = TestDatabase::create()? else {
            return Ok(None);
        };
        let second = match std::env::var_os(SHARDS_VARIABLE) {
            Some(_) => TestDatabase::create()?,
            None => None,
        };
        Ok(Some(Self { main, second }))
    }

    pub(crate) const fn has_shards(&self) -> bool {
        self.second.is_some()
    }

    pub(crate) fn settings(&self) -> Vec<String> {
        let mut settings = vec![format!("store.postgres={}", self.main.url())];
        if let Some(second) = &self.second {
            settings.extend([
                "cluster.address=127.0.0.1:0".to_owned(),
                format!("shards.second.postgres={}", second.url()),
                r#"store.placement=["second"]"#.to_owned(),
            ]);
        }
        settings
    }
}
