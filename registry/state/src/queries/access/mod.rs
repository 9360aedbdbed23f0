//! Queries about accounts, policies and permissions.

pub mod accounts;
mod audit;
mod authorization;
mod delegation;
mod denial;
mod directory;
mod obstacles;
mod sessions;
mod standing;
