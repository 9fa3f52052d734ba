//! An open RocksDB database with the handles of its column families.
//!
//! The `rocksdb` crate locks its own list of handles during the syncs that create or drop a family. On a slow disk,
//! that would block every read, and with them the threads that send heartbeats. This module keeps a second list.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, PoisonError, RwLock};

use rocksdb::{BoundColumnFamily, DBWithThreadMode, Error, MultiThreaded, Options};
use self_cell::self_cell;

use crate::layout::TableFamily;

/// A database whose column families can change while it is open.
pub(crate) type RocksDb = DBWithThreadMode<MultiThreaded>;
pub(crate) type FamilyHandle<'a> = Arc<BoundColumnFamily<'a>>;
type Handles<'a> = RwLock<BTreeMap<TableFamily, FamilyHandle<'a>>>;

self_cell!(
    pub(crate) struct Database {
        owner: RocksDb,
        #[not_covariant]
        dependent: Handles,
    }
);

impl Database {
    pub(crate) fn with_families(db: RocksDb, families: impl Iterator<Item = TableFamily>) -> Self {
        let db = Self::new(db, |_| Handles::default());
        families.for_each(|family| db.update_handle(family));
        db
    }

    /// Returns a family's handle, or `None` for an era that has been dropped.
    pub(crate) fn handle(&self, family: TableFamily) -> Option<FamilyHandle<'_>> {
        self.with_dependent(|_, handles| {
            handles
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .get(&family)
                .cloned()
        })
    }

    /// Returns the handle of an original family, or of an era while the list of eras is locked.
    pub(crate) fn expect_handle(&self, family: TableFamily) -> FamilyHandle<'_> {
        self.handle(family).expect("the family is not dropped")
    }

    pub(crate) fn create_family(&self, family: TableFamily, options: &Options) -> Result<(), Error> {
        self.create_cf(family.name(), options)?;
        self.update_handle(family);
        Ok(())
    }

    pub(crate) fn drop_family(&self, family: TableFamily) -> Result<(), Error> {
        // Closing the last handle can wait for the disk, so it must not happen under the list's lock.
        let _last = self.handle(family);
        self.drop_cf(&family.name())?;
        self.update_handle(family);
        Ok(())
    }

    fn update_handle(&self, family: TableFamily) {
        self.with_dependent(|db, handles| {
            let handle = db.cf_handle(&family.name());
            let mut handles = handles.write().unwrap_or_else(PoisonError::into_inner);
            match handle {
                Some(handle) => handles.insert(family, handle),
                None => handles.remove(&family),
            };
        });
    }
}

impl Deref for Database {
    type Target = RocksDb;

    fn deref(&self) -> &RocksDb {
        self.borrow_owner()
    }
}
