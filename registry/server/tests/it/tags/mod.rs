//! Conditional requests and history of tags, and lists of tags, repositories and referrers.

mod browse;
mod changes;
mod conditional_requests;
mod lists;
mod mistakes;
