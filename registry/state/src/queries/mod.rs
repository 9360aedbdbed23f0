//! Answers each query from one consistent view of the tables.
//!
//! [`query::Query`] is what a query implements, and [`catalog`] lists them all. Queries are answered only at the oldest served feature
//! level or above.

pub(crate) mod access;
pub(crate) mod ancestry;
pub mod any_query;
mod browse;
pub mod catalog;
mod changes;
mod content;
mod deletion_plan;
mod delta_bases;
mod gates;
mod image_list;
mod image_summary;
mod maintenance;
mod mirrors;
mod notes;
mod preloads;
mod promotions;
pub mod query;
mod replications;
pub(crate) mod resources;
mod retention;
mod scans;
pub mod small_view;
mod space;
mod statistics;
mod suggestions;
mod teams;
mod trial;
mod uses;
