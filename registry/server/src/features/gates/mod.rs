//! Gates for users: checks, reports and signers. [`crate::admission`] enforces them, and `super::stored` has what all stored kinds have.

mod api;
pub(crate) mod cli;
pub(crate) mod web;

use super::stored::StoredFeature;
use crate::admission::rules::CompiledGate;
use roadstead_api::gates::Gate;
use roadstead_types::time::Time;

impl StoredFeature for Gate {
    type Commands = cli::GateCommand;

    fn check(&self, _: Time) -> Result<(), String> {
        CompiledGate::new(String::new(), self.clone()).map(drop)
    }
}
