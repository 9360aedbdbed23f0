//! The table of authors, and of the objects that each has defined.
//!
//! An author has an ID: the log position of its first object. So a new account with the name of a deleted one is another author.

use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use crate::records::content_hash::ContentHash;
use crate::records::record_cache::RecordCache;
use crate::tables::{Records, RecordsError, Table, Transaction, encode, load, scan_named, scan_prefix_decoded};
pub use roadstead_protocol::access::delegation::Author;
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName};

/// The subject of an author that has not logged in.
pub const ANONYMOUS: &str = "anonymous";

/// What is recorded about an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorship {
    pub author: u64,
    /// The authors whose permissions bound the object. Empty if an administrator has defined it.
    #[serde(rename = "managers")]
    pub repository_admins: Vec<u64>,
}

impl Authorship {
    pub fn all(&self) -> impl Iterator<Item = u64> {
        std::iter::once(self.author).chain(self.repository_admins.iter().copied().filter(|id| *id != self.author))
    }
}

// The keys in `Table::Settings`. Each has a `/`, so the database does not keep it in memory.
fn author_key(id: u64) -> String {
    format!("authors/id/{id}")
}

/// A hash, because subjects from outside can be longer than a key.
pub fn subject_key(subject: &str) -> Vec<u8> {
    let mut hash = ContentHash::default();
    hash.add(subject.as_bytes());
    [b"authors/subject/".as_slice(), &hash.finish()].concat()
}

/// Leads to the ID of a deleted author of another registry.
pub fn deleted_author_key(author: &Author) -> Vec<u8> {
    let mut hash = ContentHash::default();
    hash.add(&encode(author));
    [b"authors/followed/".as_slice(), &hash.finish()].concat()
}

pub fn object_key(kind: ObjectKind, name: &str) -> Vec<u8> {
    format!("authors/object/{}/{name}", kind.into_str()).into_bytes()
}

pub fn list_key(id: u64, object: &ObjectName) -> Vec<u8> {
    format!("authors/list/{id}/{}/{}", object.kind.into_str(), object.name).into_bytes()
}

pub fn get(records: &dyn Records, id: u64) -> Result<Arc<Author>, RecordsError> {
    static AUTHORS: LazyLock<RecordCache<Author>> = LazyLock::new(|| RecordCache::new(Table::Settings));
    let missing = || RecordsError::Damaged { table: Table::Settings, reason: format!("the author {id} is missing") };
    AUTHORS.load(records, &author_key(id))?.ok_or_else(missing)
}

/// The ID of a subject that has defined something, unless its account was deleted since.
pub fn id_of(records: &dyn Records, subject: &str) -> Result<Option<u64>, RecordsError> {
    load(records, Table::Settings, &subject_key(subject))
}

pub fn of(records: &dyn Records, kind: ObjectKind, name: &str) -> Result<Option<Authorship>, RecordsError> {
    load(records, Table::Settings, &object_key(kind, name))
}

/// The authors whose permissions bound an object.
pub fn repository_admins_of(records: &dyn Records, kind: ObjectKind, name: &str) -> Result<Vec<u64>, RecordsError> {
    Ok(of(records, kind, name)?.map(|found| found.repository_admins).unwrap_or_default())
}

/// The objects of an author and of its robots, of one kind or of all.
pub fn objects(records: &dyn Records, id: u64, kind: Option<ObjectKind>) -> Result<Vec<ObjectName>, RecordsError> {
    let prefix = format!("authors/list/{id}/{}", kind.map_or("", <&str>::from));
    let found = scan_prefix_decoded(records, Table::Settings, prefix.as_bytes(), usize::MAX)?;
    Ok(found.into_iter().map(|(_, object)| object).collect())
}

/// All authors, with their IDs.
pub fn all(records: &dyn Records) -> Result<Vec<(u64, Author)>, RecordsError> {
    let found = scan_named(records, Table::Settings, b"authors/id/", usize::MAX)?;
    Ok(found.into_iter().filter_map(|(id, author)| Some((id.parse().ok()?, author))).collect())
}

pub fn save(transaction: &mut Transaction<'_>, id: u64, author: &Author) {
    transaction.save(Table::Settings, author_key(id).as_bytes(), author);
}
