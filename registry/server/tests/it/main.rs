//! Tests of the registry over HTTP, grouped by subject. The names of the test functions are the rules that the product
//! keeps.
//!
//! Tests that need more than this build, such as a cluster or an S3 server, have `#[ignore]`: `make test-system ONLY=faults` runs them.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod access;
mod activity;
mod backups;
mod cluster;
mod delete;
mod exceptions;
mod features;
mod gates;
mod limits;
mod mirrors;
mod model_based;
mod operations;
mod parsing;
mod protocol;
mod pull;
mod push;
mod replications;
mod security;
mod storage;
mod support;
mod tags;
mod web;
