//! The server of Roadstead: everything between a client's connection and the index.
//!
//! # How a `docker push` is handled
//!
//! [`listener`] accepts the connection and enforces limits. [`http`] parses the request line into an
//! [`http::action::Action`], [`login`] identifies the caller, and a handler gives the body to [`push`], which streams
//! it into the hash and into an object of the store. Then one command goes to the index, which decides; its reply
//! becomes the response. [`admission`] evaluates guarded tags on the way. [`reclaim`] deletes what nothing needs any more. [`process`] builds a process out of these parts.
//!
//! Each of the [`features`] has a folder. [`api`], `cli`, `web` and [`workers`] are what they have in common.
//! `ARCHITECTURE.md` follows a request through the files.

pub mod admission;
pub mod api;
pub mod api_error;
pub mod app;
mod cli;
pub mod commands;
mod display_digest;
pub mod display_size;
pub mod fair_semaphore;
pub mod features;
pub mod http;
pub mod listener;
pub mod login;
mod origin;
pub mod process;
pub mod push;
pub mod reclaim;
pub mod request_context;
pub mod upstream;
mod web;
pub mod workers;
