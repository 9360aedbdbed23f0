//! The client of Roadstead, which also builds for macOS and Windows. [`commands`] has a module for each feature. The other modules are what
//! they have in common: the client of the API, logins, the configuration, output for terminals, and failures.

#![allow(missing_debug_implementations, reason = "connections hold passwords and tokens")]

pub mod admin;
pub mod api;
pub(crate) mod authors;
pub mod commands;
pub(crate) mod connection_test;
mod image_argument;
pub mod kubernetes;
pub mod markdown;
pub(crate) mod names;
pub mod peers;
mod resource;
mod system;
pub mod table;
pub mod terminal;
pub mod times;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;

use roadstead_config::Config;
use roadstead_config::check::check;
use roadstead_config::input::text::{self, ReadError};
use roadstead_config::keys::OPTIONAL_VARIABLE_PREFIX;
use roadstead_config::load::{LoadError, Sources, load};

/// The sources of the configuration. Each overrides those before it: the defaults, the file, the environment
/// (ROADSTEAD_SERVER_LISTEN for server.listen), --set, the other options.
#[derive(Clone, Debug, Args)]
pub struct ConfigArgs {
    /// A configuration file in TOML format.
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_CONFIG")]
    pub config: Option<PathBuf>,
    /// Set a key of the configuration, such as server.drain_seconds=60s; may be repeated.
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    pub set: Vec<String>,
    /// The address and port for clients (server.listen). Default: 127.0.0.1:5000.
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Option<String>,
    /// The address and port for health checks and metrics (server.admin_listen). Default: 127.0.0.1:5002.
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub admin_listen: Option<String>,
    /// The data directory (server.data). Default: ./data.
    #[arg(long, value_name = "DIRECTORY")]
    pub data: Option<String>,
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    ReadConfig(#[from] ReadError),
    #[error("the configuration is invalid:\n{}", list(.0))]
    Check(Vec<String>),
    #[error(transparent)]
    Run(#[from] anyhow::Error),
    /// The answer is negative and was printed already.
    #[error("no")]
    AlreadyReported,
}

pub fn list(problems: &[String]) -> String {
    problems.iter().map(|problem| format!("  - {problem}")).collect::<Vec<_>>().join("\n")
}

impl Failure {
    pub(crate) fn exit_code(&self) -> ExitCode {
        match self {
            Self::Load(_) | Self::ReadConfig(_) | Self::Check(_) => ExitCode::from(78),
            Self::Run(_) | Self::AlreadyReported => ExitCode::from(1),
        }
    }
}

impl ConfigArgs {
    /// Whether any option or variable speaks of a registry that runs here.
    fn names_a_registry(&self) -> Result<bool, Failure> {
        let Self { config, set, listen, admin_listen, data } = self;
        let has_option =
            config.is_some() || !set.is_empty() || [listen, admin_listen, data].into_iter().any(Option::is_some);
        Ok(has_option || !environment()?.is_empty())
    }

    /// Reads all sources and validates the result.
    pub fn load(self) -> Result<Config, Failure> {
        let mut sources = Sources {
            environment: environment()?,
            set: self.set,
            memory_limit: roadstead_config::memory::limit(),
            ..Sources::default()
        };
        if let Some(path) = self.config {
            sources.file = Some((path.display().to_string(), text::read(&path)?));
        }
        for (key, value) in
            [("server.listen", self.listen), ("server.admin_listen", self.admin_listen), ("server.data", self.data)]
        {
            sources.flags.extend(value.map(|value| (key, value)));
        }
        let config = load(&sources)?;
        let problems = check(&config);
        if problems.is_empty() { Ok(config) } else { Err(Failure::Check(problems)) }
    }
}

/// Runs the work of a command on a new runtime.
pub fn block_on<T, E: From<anyhow::Error>>(work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    tokio::runtime::Runtime::new().context("could not start the runtime")?.block_on(work)
}

/// The environment variables that set keys of the configuration.
pub fn environment() -> Result<Vec<(String, String)>, LoadError> {
    let ours = |name: &String| {
        let plain = name.strip_prefix(OPTIONAL_VARIABLE_PREFIX).unwrap_or(name);
        plain.starts_with("ROADSTEAD_") && plain != "ROADSTEAD_CONFIG" && !api::is_api_variable(plain)
    };

    // Names that are not UTF-8 are not ours.
    let variables = std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
    let read = |(name, value): (String, std::ffi::OsString)| match value.into_string() {
        Ok(value) => Ok((name, value)),
        Err(_) => Err(LoadError::File {
            place: format!("the environment variable {name}"),
            reason: "its value is not UTF-8; set it in a terminal or a file that uses UTF-8".into(),
        }),
    };
    variables.filter(|(name, _)| ours(name)).map(read).collect()
}
