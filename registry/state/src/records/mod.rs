//! The stored records: their types, their keys, and the functions that read and write one table.
//!
//! A module here knows the form of its records and nothing of why they change. The types are stored as they are serialized, so a
//! new field must have a default.

pub mod access;
pub mod backups;
pub mod blobs;
pub(crate) mod content_hash;
pub(crate) mod deleted;
pub(crate) mod deliveries;
pub(crate) mod events;
pub(crate) mod followed;
pub(crate) mod gates;
pub(crate) mod image_ranks;
pub(crate) mod latest;
pub(crate) mod links;
pub(crate) mod listing;
pub(crate) mod manifests;
pub(crate) mod mirrors;
pub(crate) mod notes;
pub mod objects;
pub(crate) mod preloads;
pub(crate) mod pulls;
pub(crate) mod queue;
pub(crate) mod quotas;
mod record_cache;
pub(crate) mod referrers;
pub(crate) mod replications;
pub(crate) mod repositories;
pub(crate) mod retention;
pub(crate) mod revisions;
pub(crate) mod scans;
pub(crate) mod settings;
pub(crate) mod statistics;
pub(crate) mod stored;
pub(crate) mod tag_history;
pub(crate) mod tags;
pub(crate) mod teams;
pub(crate) mod uploads;
pub(crate) mod uses;
pub(crate) mod webhooks;
