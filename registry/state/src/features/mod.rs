//! The rules of each feature: what it refuses, and what it records when something changes.
//!
//! A feature reads any record and may ask another feature. It never sets a tag, stores a manifest or links a blob: the
//! operations do that, and call the features.

pub mod access;
pub mod audit;
pub mod backups;
pub mod blobs;
pub mod cache_traffic;
pub mod damaged_blobs;
pub mod deduplication;
pub mod deleted_parts;
mod deliveries;
pub mod events;
pub mod gates;
pub mod image_ranks;
pub mod latest;
pub mod mirrors;
pub mod notes;
pub mod objects;
pub mod places;
pub mod pulls;
pub mod pushes;
pub mod quotas;
pub mod relatives;
pub mod replications;
pub mod retention;
pub mod scans;
pub mod statistics;
pub mod stored;
pub mod subjects;
pub mod tag_history;
pub mod teams;
pub mod untagged;
pub mod uses;
pub mod webhooks;
pub mod write_once;
