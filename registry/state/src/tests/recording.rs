//! Records the commands of each test, from which the index writes the samples of a level that is released. See
//! `registry/index/src/tests/samples/histories.rs`.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use roadstead_protocol::command::Proposal;

/// Appends to a file with the name of the running test, if `RECORDED_HISTORIES` names a directory.
pub fn record(position: u64, proposal: &Proposal) {
    let Some(directory) = std::env::var_os("RECORDED_HISTORIES") else { return };
    let thread = std::thread::current();
    let Some(test) = thread.name() else { return };

    let mut file = OpenOptions::new().create(true).append(true).open(Path::new(&directory).join(test)).unwrap();
    file.write_all(&rmp_serde::to_vec_named(&(position, proposal)).unwrap()).unwrap();
}
