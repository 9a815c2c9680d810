//! A snapshot is a read-only transaction. It holds a connection and delays vacuum, so it begins only with its first read.

use std::{cell::RefCell, collections::HashMap, mem, sync::Arc};

use bytes::Bytes;
use futures_util::future::try_join;
use store::{
    engine::{Row, Scan, Snapshot, StoreError},
    key::{Key, KeyRange},
};

use crate::{
    DatabaseError,
    connection::{BEGIN_SNAPSHOT, Connection},
    readers::{Reader, Readers},
    scan::{Columns, Direction, Page, PagedScan, Span},
};

/// The most keys in one query, which must end within the timeout also on a cold disk.
const MAX_KEYS: usize = 4096;

pub(crate) struct PostgresSnapshot {
    readers: Arc<Readers>,
    transaction: RefCell<Transaction>,
    /// The result of the last [`Snapshot::preload`].
    preloaded: RefCell<HashMap<Key, Option<Bytes>>>,
    /// The last page of keys. Many searches skip forward, and ask for one key each time.
    last_keys: RefCell<Option<(Span, Page)>>,
}

#[derive(Default)]
enum Transaction {
    #[default]
    NotBegun,
    Open(Box<Reader>),
    /// The transaction has failed. Another transaction would show another moment, so all further reads fail.
    Failed(StoreError),
}

impl PostgresSnapshot {
    pub(crate) fn new(readers: Arc<Readers>) -> Self {
        Self {
            readers,
            transaction: RefCell::default(),
            preloaded: RefCell::default(),
            last_keys: RefCell::default(),
        }
    }

    fn query<T>(
        &self,
        query: impl AsyncFn(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<T, StoreError> {
        let mut transaction = self.transaction.borrow_mut();
        let result = match mem::take(&mut *transaction) {
            Transaction::Failed(why) => Err(why),
            Transaction::Open(reader) => self.readers.query_on(*reader, query),
            Transaction::NotBegun => self.readers.first_query(async |connection: &Connection| {
                // Pipelined: requests are sent in the order in which they are first polled.
                Ok(try_join(connection.execute(BEGIN_SNAPSHOT), query(connection))
                    .await?
                    .1)
            }),
        };

        match result {
            Ok((reader, answer)) => {
                *transaction = Transaction::Open(Box::new(reader));
                Ok(answer)
            }
            Err(why) => {
                *transaction = Transaction::Failed(why.clone());
                Err(why)
            }
        }
    }

    fn page(
        &self,
        span: &Span,
        columns: Columns,
        direction: Direction,
        limit: usize,
    ) -> Result<Page, StoreError> {
        let is_reusable = columns == Columns::Keys && direction == Direction::Forward;
        if is_reusable
            && let Some((read, page)) = &*self.last_keys.borrow()
            && let Some(page) = page.reuse(read, span)
        {
            return Ok(page);
        }

        let rows = self.query(async |it| it.page(span, columns, direction, limit).await)?;
        let page = Page {
            is_last: rows.len() < limit,
            rows,
        };
        if is_reusable {
            self.last_keys.replace(Some((span.clone(), page.clone())));
        }
        Ok(page)
    }

    fn scan(&self, range: &KeyRange, columns: Columns) -> Scan<'_, Row> {
        let fetch = move |span: &Span, direction, limit| self.page(span, columns, direction, limit);
        Box::new(PagedScan::new(range, columns, fetch))
    }
}

impl Snapshot for PostgresSnapshot {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        match self.preloaded.borrow().get(key) {
            Some(value) => Ok(value.clone()),
            None => self.query(async |it| it.get(key).await),
        }
    }

    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        match self.preloaded.borrow().get(key) {
            Some(value) => Ok(value.is_some()),
            None => self.query(async |it| it.has(key).await),
        }
    }

    fn rows(&self, range: &KeyRange) -> Scan<'_, Row> {
        self.scan(range, Columns::Rows)
    }

    fn keys(&self, range: &KeyRange) -> Scan<'_, Bytes> {
        Box::new(self.scan(range, Columns::Keys).map(|row| Ok(row?.0)))
    }

    fn preload(&self, keys: &mut dyn Iterator<Item = Key>) {
        let keys = Vec::from_iter(keys);
        if keys.is_empty() {
            return;
        }

        let mut preloaded = HashMap::with_capacity(keys.len());
        for keys in keys.chunks(MAX_KEYS) {
            let Ok(values) = self.query(async |it| it.get_many(keys).await) else {
                return;
            };
            preloaded.extend(keys.iter().cloned().zip(values));
        }
        self.preloaded.replace(preloaded);
    }

    fn check_available(&self) -> Result<(), StoreError> {
        match &*self.transaction.borrow() {
            Transaction::Failed(why) => Err(why.clone()),
            Transaction::NotBegun | Transaction::Open(_) => Ok(()),
        }
    }
}

impl Drop for PostgresSnapshot {
    fn drop(&mut self) {
        if let Transaction::Open(reader) = self.transaction.take() {
            self.readers.end_transaction(*reader);
        }
    }
}
