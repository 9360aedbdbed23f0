//! The core of the server: everything between a client's connection and the index that knows no feature.
//!
//! # How a `docker push` is handled
//!
//! [`listener`] accepts the connection and enforces limits, and [`login`] identifies the caller. [`push`] streams the body into the hash
//! and into an object of the store. Then one command goes to the index, which decides; its reply becomes the response. [`admission`]
//! evaluates guarded tags on the way. [`reclaim`] deletes what nothing needs any more.

pub mod admission;
pub mod api_error;
pub mod app;
pub mod data_dir;
pub mod error_mapping;
pub mod listener;
pub mod login;
pub mod push;
pub mod reclaim;
pub mod request_context;
pub mod single_flight;
pub mod workers;
