//! The parsers of requests and commands. They refer to every handler, so as unit tests they would compile the whole server again.

mod actions;
mod commands;
mod operations;
mod permissions;
