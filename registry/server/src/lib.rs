//! The server of Roadstead: everything between a client's connection and the index.
//!
//! # How a `docker push` is handled
//!
//! [`listener`] accepts the connection and enforces limits. [`http`] parses the request line into an
//! [`http::action::Action`], [`login`] identifies the caller, and a handler gives the body to [`push`], which streams
//! it into the hash and into an object of the store. Then one command goes to the index, which decides; its reply
//! becomes the response. [`reclaim`] deletes what nothing needs any more. [`cli`] builds a process out of these parts.
//! [`mirror`] fetches what a mirrored repository lacks, with the client in [`upstream`]. `ARCHITECTURE.md` follows a request through the files.

pub mod admin_api;
pub mod api_error;
pub mod app;
pub mod certificate_metrics;
pub mod cli;
pub mod display_size;
pub mod fair_semaphore;
pub mod http;
pub mod image_kind;
pub mod listener;
pub mod login;
pub mod mirror;
mod origin;
mod page;
pub mod push;
pub mod readiness;
pub mod reclaim;
pub mod request_context;
pub mod upkeep;
pub mod upstream;
