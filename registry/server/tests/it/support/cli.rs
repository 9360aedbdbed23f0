//! Commands of `roadstead` that talk to a registry.

use std::io::Write;
use std::process::{Command, Stdio};

use super::server::{Server, roadstead};

/// The exit code of a command, and its stdout and stderr.
pub struct CommandOutput {
    pub code: Option<i32>,
    pub text: String,
}

/// Runs a command with shell access to the data directory of a server.
pub fn admin(server: &Server, arguments: &[&str], stdin: &[u8]) -> CommandOutput {
    run(&[arguments, &["--data", server.data().to_str().unwrap()]].concat(), stdin, &[])
}

/// Like [`admin`], for a command whose arguments have no spaces. `Err` has the output of one that failed.
pub fn cli(server: &Server, command: &str, stdin: &str) -> Result<String, String> {
    let output = admin(server, &command.split(' ').collect::<Vec<_>>(), stdin.as_bytes());
    if output.code == Some(0) { Ok(output.text) } else { Err(output.text) }
}

pub fn run(arguments: &[&str], stdin: &[u8], environment: &[(&str, &str)]) -> CommandOutput {
    let mut command = roadstead();
    command.args(arguments).envs(environment.iter().copied());
    finish(command, stdin)
}

pub fn finish(mut command: Command, stdin: &[u8]) -> CommandOutput {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The command may exit before it has read all of its input.
    let _ = child.stdin.take().unwrap().write_all(stdin);
    let output = child.wait_with_output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    CommandOutput { code: output.status.code(), text: String::from_utf8_lossy(&text).into_owned() }
}

/// Like [`admin`], in a terminal on which a person types `typed`. The arguments must not contain `'`.
pub fn admin_in_terminal(server: &Server, arguments: &[&str], typed: &str) -> CommandOutput {
    let words = [&[env!("CARGO_BIN_EXE_roadstead")], arguments, &["--data", server.data().to_str().unwrap()]].concat();
    let mut command = Command::new("script");
    command.args(["--quiet", "--return", "--command", &format!("'{}'", words.join("' '")), "/dev/null"]);
    command.env("SHELL", "/bin/sh");
    finish(command, typed.as_bytes())
}
