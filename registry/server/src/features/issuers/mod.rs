//! Trusted issuers of tokens, such as OpenID providers and CI systems.

mod api;
mod form;
mod web;
