//! Teams: one document from which a policy, a quota and a retention policy follow.

pub(crate) mod api;
mod form;
mod web;
