//! The command line: one file per command. `main` calls [`run`]; nothing else may.
//!
//! Exit codes: 0 success; 1 runtime error; 2 invalid command line; 78 (`EX_CONFIG` of sysexits.h) invalid
//! configuration, so a restart without a change cannot help.

mod accounts;
mod admin;
mod admin_socket;
mod api;
mod audit;
mod authors;
mod backup;
mod browse;
mod certificate_files;
mod certificates;
mod config;
mod data_dir;
mod events;
mod image_argument;
mod images;
mod index;
mod issuer;
mod login;
mod mirror;
mod note;
mod open;
mod peers;
mod people;
mod policy;
mod questions;
mod quota;
mod resource;
mod restore;
mod retention;
mod scrub;
mod serve;
mod sessions;
mod shell_help;
mod status;
mod table;
mod terminal;
mod undo;
mod uses;
mod webhook;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use resource::ResourceCommand;
use roadstead_api::issuers::Issuers;
use roadstead_api::mirrors::Mirrors;
use roadstead_config::Config;
use roadstead_config::check::check;
use roadstead_config::input::text::is_secret_content;
use roadstead_config::input::text::{self, ReadError};
use roadstead_config::keys::OPTIONAL_VARIABLE_PREFIX;
use roadstead_config::load::{LoadError, Sources, load};
use roadstead_config::secrets::{HIDDEN_SECRET, SECRET_KEYS};
use roadstead_protocol::version::version_line;

const EXIT_CODES: &str = "Exit codes: 0 success; 1 runtime error; 2 invalid command line; 78 invalid configuration";

#[derive(Debug, Parser)]
#[command(name = "roadstead", about = "An OCI image registry with linearizable tags", after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    verb: CliCommand,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Run the registry. By default it listens on 127.0.0.1:5000 and stores its data in ./data.
    Serve(ConfigArgs),
    /// Read all stored objects and verify their checksums. Stop the registry on the same data first.
    ///
    /// A running registry does this in the background: see blobs.scrub_days.
    Scrub(ConfigArgs),
    /// Bootstrap a cluster of index nodes, show its status and change its members.
    Index(index::IndexArgs),
    /// Create, list, verify and delete backups of the index.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Restore the index from the archive or a backup. Stop the process on the same data directory first.
    Restore(restore::RestoreArgs),
    /// Create certificates for the processes of a cluster.
    Certificates(certificates::CertificatesArgs),
    /// Manage users and their passwords.
    #[command(subcommand)]
    User(accounts::UserCommand),
    /// Manage robot accounts: accounts for programs, with permissions and an expiry.
    #[command(subcommand)]
    Robot(accounts::RobotCommand),
    /// Manage groups and their members.
    #[command(subcommand)]
    Group(accounts::GroupCommand),
    /// Show the browsers in which people are logged in, and log them out.
    #[command(subcommand)]
    Session(sessions::SessionCommand),
    /// List the people who have logged in with an issuer, and revoke their tokens.
    #[command(subcommand)]
    Person(people::PersonCommand),
    /// Manage the tokens of an account.
    #[command(subcommand)]
    Token(accounts::TokenCommand),
    /// Manage access policies, and explain which rule decides.
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Manage trusted issuers of tokens: OpenID Connect providers, CI systems and Kubernetes clusters.
    #[command(subcommand)]
    Issuer(ResourceCommand<Issuers>),
    /// Log in through an OpenID Connect provider that the registry trusts, for docker-credential-roadstead.
    Login(login::LoginArgs),
    /// Delete the stored login of a registry.
    Logout(login::LogoutArgs),
    /// Return credentials for an image to the kubelet, which runs this command as a credential provider plugin.
    CredentialProvider,
    /// Limit how much groups of repositories can store, and show their usage.
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Manage mirrors: pull-through caches of Docker Hub and other registries.
    #[command(subcommand)]
    Mirror(ResourceCommand<Mirrors>),
    /// Delete old tags and untagged images by rules, and report what the rules would delete.
    #[command(subcommand)]
    Retention(retention::RetentionCommand),
    /// Send pushes and deletions to other programs.
    #[command(subcommand)]
    Webhook(webhook::WebhookCommand),
    /// List the repositories.
    #[command(subcommand)]
    Repository(browse::RepositoryCommand),
    /// List, move, delete and restore tags.
    #[command(subcommand)]
    Tag(images::TagCommand),
    /// Show an image, and delete images and whole repositories.
    #[command(subcommand)]
    Image(images::ImageCommand),
    /// Find repositories, tags and images.
    Search(browse::SearchArgs),
    /// Point tags at images of other repositories, all in one step. No content is copied.
    Promote(images::PromoteArgs),
    /// Point the tags that a file lists at their images, all in one step or none.
    Release(images::ReleaseArgs),
    /// Describe a repository, deprecate tags, or show these notes and when retention deletes a tag.
    Note(note::NoteArgs),
    /// Revert changes of tags and deletions of images.
    Undo(undo::UndoArgs),
    /// Show what changed: pushed and deleted images, and moved tags.
    Events(events::EventsArgs),
    /// Show which workloads run an image, and when it was pulled.
    Uses(uses::UsesArgs),
    /// Show the state of a registry: what is stored, its index nodes, and its backups.
    Status(status::StatusArgs),
    /// Show the audit log: changes and refused requests, oldest first.
    Audit(audit::AuditArgs),
    /// Check or print the configuration that `serve` would use with the same options.
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Print the script with which a shell completes commands and options.
    Completions(shell_help::CompletionsArgs),
    /// Write a man page for each command into a directory.
    ManPages(shell_help::ManPagesArgs),
}

/// The sources of the configuration. Each overrides those before it: the defaults, the file, the environment
/// (ROADSTEAD_SERVER_LISTEN for server.listen), --set, the other options.
#[derive(Clone, Debug, Args)]
struct ConfigArgs {
    /// A configuration file in TOML format.
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_CONFIG")]
    config: Option<PathBuf>,
    /// Set a key of the configuration, such as server.drain_seconds=60s; may be repeated.
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,
    /// The address and port for clients (server.listen). Default: 127.0.0.1:5000.
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Option<String>,
    /// The address and port for health checks and metrics (server.admin_listen). Default: 127.0.0.1:5002.
    #[arg(long, value_name = "ADDRESS:PORT")]
    admin_listen: Option<String>,
    /// The data directory (server.data). Default: ./data.
    #[arg(long, value_name = "DIRECTORY")]
    data: Option<String>,
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
enum Failure {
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

/// The exit code by which a shell reports the end by SIGPIPE.
const SIGPIPE_EXIT_CODE: i32 = 128 + 13;

fn list(problems: &[String]) -> String {
    problems.iter().map(|problem| format!("  - {problem}")).collect::<Vec<_>>().join("\n")
}

impl Failure {
    fn exit_code(&self) -> ExitCode {
        match self {
            Self::Load(_) | Self::ReadConfig(_) | Self::Check(_) => ExitCode::from(78),
            Self::Run(_) | Self::AlreadyReported => ExitCode::from(1),
        }
    }
}

/// Runs the command of the command line. `commit` is the one that the program was built from.
pub fn run(commit: &str) -> ExitCode {
    // A link with the name of the Docker credential helper starts this program, too.
    if let Some(code) = login::credential_helpers::run_docker_helper() {
        return code;
    }
    let matches = Cli::command().version(&*version_line(commit).leak()).try_get_matches();
    let parsed = matches.and_then(|matches| Cli::from_arg_matches(&matches));
    let verb = parsed.unwrap_or_else(|error| hide_secret(error).exit()).verb;
    if !matches!(verb, CliCommand::Serve(_)) {
        exit_on_broken_pipe();
    }
    let result = match verb {
        CliCommand::Serve(args) => args.load().and_then(|config| serve::run(config).map_err(Failure::Run)),
        CliCommand::Scrub(args) => args.load().and_then(|config| scrub::run(config).map_err(Failure::Run)),
        CliCommand::Certificates(arguments) => certificates::run(&arguments).map_err(Failure::Run),
        CliCommand::Index(args) => index::run(args),
        CliCommand::Backup(verb) => backup::run(verb),
        CliCommand::Restore(arguments) => restore::run(arguments),
        CliCommand::User(verb) => accounts::user(verb),
        CliCommand::Robot(verb) => accounts::robot(verb),
        CliCommand::Group(verb) => accounts::group(verb),
        CliCommand::Session(verb) => sessions::run(verb),
        CliCommand::Person(verb) => people::run(verb),
        CliCommand::Token(verb) => accounts::token(verb),
        CliCommand::Policy(verb) => policy::run(verb),
        CliCommand::Issuer(verb) => verb.run(),
        CliCommand::Login(arguments) => login::run(&arguments),
        CliCommand::Logout(arguments) => login::logout(&arguments),
        CliCommand::CredentialProvider => login::credential_helpers::run_kubelet_plugin(),
        CliCommand::Quota(verb) => quota::run(verb),
        CliCommand::Mirror(verb) => verb.run(),
        CliCommand::Repository(verb) => browse::run_repository(verb),
        CliCommand::Search(arguments) => browse::run_search(arguments),
        CliCommand::Tag(verb) => images::run_tag(verb),
        CliCommand::Image(verb) => images::run_image(verb),
        CliCommand::Promote(arguments) => images::run_promote(arguments),
        CliCommand::Release(arguments) => images::run_release(&arguments),
        CliCommand::Note(arguments) => note::run(arguments),
        CliCommand::Retention(verb) => retention::run(verb),
        CliCommand::Webhook(verb) => webhook::run(verb),
        CliCommand::Undo(arguments) => undo::run(arguments),
        CliCommand::Events(arguments) => events::run(arguments),
        CliCommand::Uses(arguments) => uses::run(arguments),
        CliCommand::Status(arguments) => status::run(arguments),
        CliCommand::Audit(arguments) => audit::run(arguments),
        CliCommand::Config(verb) => config::run(verb),
        CliCommand::Completions(arguments) => {
            print!("{}", shell_help::completions(Cli::command(), &arguments));
            Ok(())
        }
        CliCommand::ManPages(arguments) => {
            shell_help::write_man_pages(Cli::command(), &arguments).map_err(Failure::Run)
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure @ Failure::AlreadyReported) => failure.exit_code(),
        Err(failure) => {
            // `{:#}` of anyhow gives the chain of causes on one line.
            let code = failure.exit_code();
            eprintln!("roadstead: {:#}", anyhow::Error::from(failure));
            code
        }
    }
}

/// Hides secrets in an error of the command line: in `--set access.ldap.bind_password PASSWORD` the `=` is missing, so
/// the secret is reported as an unexpected argument. So is a key in place of the path of its file.
fn hide_secret(mut error: clap::Error) -> clap::Error {
    if matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(value)) if is_secret_content(value)) {
        error.insert(ContextKind::InvalidArg, ContextValue::String(HIDDEN_SECRET.into()));
        let advice = "this is the content of a file; give the path of the file";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    let names_secret = |argument: std::ffi::OsString| {
        let argument = argument.to_string_lossy();
        SECRET_KEYS.iter().any(|key| argument.contains(key))
    };
    let is_value =
        matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(value)) if !value.starts_with('-'));
    if error.kind() == ErrorKind::UnknownArgument && is_value && std::env::args_os().any(names_secret) {
        error.insert(ContextKind::InvalidArg, ContextValue::String(HIDDEN_SECRET.into()));
        let advice = "write --set KEY=VALUE without a space, and quote a value that contains one";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    error
}

/// Exits quietly when the reader of stdout has closed the pipe (`| head`). Other programs are ended by SIGPIPE, which
/// Rust ignores, so printing panics.
fn exit_on_broken_pipe() {
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        let text = info.payload().downcast_ref::<String>();
        if text.is_some_and(|text| text.starts_with("failed printing to") && text.contains("Broken pipe")) {
            std::process::exit(SIGPIPE_EXIT_CODE);
        }
        default_hook(info);
    }));
}

impl ConfigArgs {
    /// Reads all sources and validates the result.
    fn load(self) -> Result<Config, Failure> {
        let mut sources = Sources { environment: environment()?, set: self.set, ..Sources::default() };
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

/// The environment variables that set keys of the configuration.
fn environment() -> Result<Vec<(String, String)>, LoadError> {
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
