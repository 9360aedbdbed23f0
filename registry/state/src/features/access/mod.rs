//! Accounts, tokens, sessions, policies, issuers and keys, and what a caller may do.

pub mod accounts;
pub mod authors;
pub mod delegation;
pub mod guard;
pub mod issuers;
pub mod keys;
pub mod limits;
pub mod managed;
pub mod managed_by;
pub mod managed_resources;
pub mod people;
pub mod policies;
pub mod sessions;
pub mod team_objects;
pub mod tokens;
