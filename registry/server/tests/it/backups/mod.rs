//! The archive of the index, backups, restores, and the owner of a store.

mod full_store;
mod restore;
mod retention;
mod store_ownership;
