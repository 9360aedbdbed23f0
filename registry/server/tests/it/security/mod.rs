//! Hostile clients, known vulnerabilities of other registries, and secrets in output.

mod account_secrets;
mod cluster_secrets;
mod encryption_key;
mod hostile_connections;
mod known_vulnerabilities;
mod printed_secrets;
mod signing_keys;
