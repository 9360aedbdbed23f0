//! The commands that speak only to the API of a registry, and their dispatch. `main` calls [`run`].
//!
//! Exit codes: 0 success; 1 runtime error; 2 invalid command line; 78 (`EX_CONFIG` of sysexits.h) invalid
//! configuration, so a restart without a change cannot help.

mod accounts;
mod activity;
mod archives;
mod audit;
mod events;
mod exceptions;
mod gates;
pub mod help;
mod images;
mod issuers;
mod limits;
mod mirrors;
mod notes;
mod overview;
mod policies;
mod preloads;
mod quotas;
mod replications;
mod retention;
mod scans;
mod shell_help;
mod statistics;
mod status;
mod stored;
mod teams;
mod uses;
mod webhooks;
pub mod without_server;

use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::Failure;
use crate::api::ApiArgs;
use crate::api::login;
use crate::resource::ResourceCommand;
use roadstead_api::issuers::Issuers;
use roadstead_api::teams::Teams;
use roadstead_config::input::text::is_secret_content;
use roadstead_config::secrets::{HIDDEN_SECRET, SECRET_KEYS};
use roadstead_protocol::version::version_line;

const EXIT_CODES: &str = "Exit codes: 0 success; 1 runtime error; 2 invalid command line; 78 invalid configuration";

#[derive(Debug, Parser)]
#[command(name = "roadstead", about = "An OCI image registry with linearizable tags", after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    verb: ClientCommand,
}

#[derive(Debug, Subcommand)]
enum ClientCommand {
    /// Give a team its repositories, members, quota and retention in one document.
    #[command(subcommand)]
    Team(ResourceCommand<Teams>),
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
    Session(accounts::sessions::SessionCommand),
    /// List the people who have logged in with an issuer, and revoke their tokens.
    #[command(subcommand)]
    Person(accounts::people::PersonCommand),
    /// Manage the tokens of an account.
    #[command(subcommand)]
    Token(accounts::TokenCommand),
    /// Manage access policies, and explain which rule decides.
    #[command(subcommand)]
    Policy(policies::PolicyCommand),
    /// Manage trusted issuers of tokens: OpenID Connect providers, CI systems and Kubernetes clusters.
    #[command(subcommand)]
    Issuer(ResourceCommand<Issuers>),
    /// Log in to a registry, and make it the default of other commands.
    Login(login::LoginArgs),
    /// Delete the stored login of a registry, and revoke its token.
    Logout(login::LogoutArgs),
    /// Show which registry commands use, and as whom.
    Whoami(ApiArgs),
    /// Return credentials for an image to the kubelet, which runs this command as a credential provider plugin.
    CredentialProvider,
    /// Limit how much groups of repositories can store, and show their usage.
    #[command(subcommand)]
    Quota(quotas::QuotaCommand),
    /// Manage mirrors: pull-through caches of Docker Hub and other registries.
    #[command(subcommand)]
    Mirror(mirrors::MirrorCommand),
    /// Delete old tags and untagged images by rules, and report what the rules would delete.
    #[command(subcommand)]
    Retention(retention::RetentionCommand),
    /// Send pushes and deletions to other programs.
    #[command(subcommand)]
    Webhook(webhooks::WebhookCommand),
    /// Move in from another registry, follow one as a second site, or push to one.
    #[command(subcommand)]
    Replication(replications::ReplicationCommand),
    /// Write images into a directory, to carry them across an air gap.
    Export(archives::ExportArgs),
    /// Copy the images of an export, an OCI layout, an archive of `docker save`, or the storage of distribution.
    Import(archives::ImportArgs),
    /// List the repositories.
    #[command(subcommand, alias = "repo")]
    Repository(images::browse::RepositoryCommand),
    /// List, move, delete and restore tags.
    #[command(subcommand)]
    Tag(images::TagCommand),
    /// List, show, compare and delete images.
    #[command(subcommand)]
    Image(images::ImageCommand),
    /// Show which repositories take the space, what the store holds, and what could be deleted.
    ///
    /// EXCLUSIVE is what the deletion of a repository would free. SHARED are layers that other repositories need too. NO IMAGE are
    /// layers that no image of the repository needs, such as those of a refused push.
    Du(statistics::DuArgs),
    /// Show the most pulled repositories or tags, or the pulls of each day.
    Pulls(statistics::PullsArgs),
    /// Find repositories, tags and images.
    Search(images::browse::SearchArgs),
    /// Point tags at images of other repositories, all in one step. No content is copied.
    Promote(images::PromoteArgs),
    /// Point the tags that a file lists at their images, all in one step or none.
    Release(images::ReleaseArgs),
    /// Describe a repository, deprecate tags, or show these notes and when retention deletes a tag.
    Note(notes::NoteArgs),
    /// Revert changes of tags and deletions of images.
    Undo(images::undo::UndoArgs),
    /// Show what changed: pushed and deleted images, and moved tags.
    Events(events::EventsArgs),
    /// Show which workloads run an image, and when it was pulled.
    Uses(uses::UsesArgs),
    /// Show whether Kubernetes nodes have preloaded an image, or wait for that. It fails unless they have.
    Preloads(preloads::PreloadsArgs),
    /// Show the vulnerabilities of an image. It fails unless the image is scanned completely.
    Vulnerabilities(scans::VulnerabilitiesArgs),
    /// Show which images have an advisory or a package, and which workloads run them.
    Affected(scans::AffectedArgs),
    /// Print the SBOM that the scan of an image has written, in the format CycloneDX.
    Sbom(scans::SbomArgs),
    /// Show how far scans have come, or scan an image again.
    Scan(scans::ScanArgs),
    /// Show what the gates say about an image. It fails if one would refuse it, or if none applies.
    Check(gates::CheckArgs),
    /// Admit only images that are signed or have no serious vulnerabilities.
    #[command(subcommand)]
    Gate(gates::GateCommand),
    /// Let gates ignore an advisory for a while, with a reason.
    #[command(subcommand)]
    Exception(exceptions::ExceptionCommand),
    /// Limit the requests and bytes that an account may have each second.
    #[command(subcommand)]
    Limit(limits::LimitCommand),
    /// Show the state of a registry: what is stored, its index nodes, and its backups.
    Status(ApiArgs),
    /// Show what needs attention, such as open access, failing webhooks and expiring robots.
    Overview(ApiArgs),
    /// Show the accounts and repositories with the most requests and bytes in the last minutes.
    ///
    /// RECEIVED and SENT are the bytes of bodies, as the registry sees them. Transfers count while they run.
    Traffic(activity::TrafficArgs),
    /// Show the refused requests of the last hour with their reasons, such as why a pull was told "not found".
    Refusals(activity::RefusalsArgs),
    /// Show the audit log, oldest first: changes, and what gates have refused.
    ///
    /// `roadstead refusals` shows the requests that lack a permission.
    Audit(audit::AuditArgs),
    /// Print the script with which a shell completes commands and options.
    Completions(shell_help::CompletionsArgs),
    /// Write a man page for each command into a directory.
    ManPages(shell_help::ManPagesArgs),
}

/// The commands that run a registry or work on its data. The server has them; elsewhere they are [`without_server::COMMANDS`].
#[derive(Debug)]
pub struct ServerCommands {
    /// Adds them to the list of commands.
    pub add: fn(clap::Command) -> clap::Command,
    pub run: fn(&ArgMatches) -> Result<(), Failure>,
}

/// All commands.
pub fn command(server: &ServerCommands) -> clap::Command {
    help::arrange((server.add)(Cli::command()))
}

/// The exit code by which a shell reports the end by SIGPIPE.
const SIGPIPE_EXIT_CODE: i32 = 128 + 13;

/// Runs the command of the command line. `commit` is the one that the program was built from.
pub fn run(commit: &str, server: &ServerCommands) -> ExitCode {
    // A link with the name of the Docker credential helper starts this program, too.
    if let Some(code) = login::credential_helpers::run_docker_helper() {
        return code;
    }

    let matches = command(server).version(&*version_line(commit).leak()).try_get_matches();
    let matches = matches.unwrap_or_else(|error| name_lists(hide_secret(error)).exit());
    if matches.subcommand_name() != Some("serve") {
        exit_on_broken_pipe();
    }

    let result = if matches.subcommand_name().is_some_and(ClientCommand::has_subcommand) {
        dispatch(parse::<Cli>(&matches).verb, server)
    } else {
        (server.run)(&matches)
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

/// The arguments of a command. Exits if they are invalid.
pub fn parse<T: FromArgMatches>(matches: &ArgMatches) -> T {
    T::from_arg_matches(matches).unwrap_or_else(|error| hide_secret(error).exit())
}

fn dispatch(verb: ClientCommand, server: &ServerCommands) -> Result<(), Failure> {
    match verb {
        ClientCommand::Team(verb) => verb.run(),
        ClientCommand::User(verb) => accounts::user(verb),
        ClientCommand::Robot(verb) => accounts::robot(verb),
        ClientCommand::Group(verb) => accounts::group(verb),
        ClientCommand::Session(verb) => accounts::sessions::run(verb),
        ClientCommand::Person(verb) => accounts::people::run(verb),
        ClientCommand::Token(verb) => accounts::token(verb),
        ClientCommand::Policy(verb) => policies::run(verb),
        ClientCommand::Issuer(verb) => verb.run(),
        ClientCommand::Login(arguments) => login::run(&arguments),
        ClientCommand::Logout(arguments) => login::logout(&arguments),
        ClientCommand::Whoami(api) => login::who_am_i(&api),
        ClientCommand::Du(arguments) => statistics::du(&arguments),
        ClientCommand::Pulls(arguments) => statistics::pulls(&arguments),
        ClientCommand::CredentialProvider => login::credential_helpers::run_kubelet_plugin(),
        ClientCommand::Quota(verb) => quotas::run(verb),
        ClientCommand::Mirror(verb) => mirrors::run(verb),
        ClientCommand::Repository(verb) => images::browse::run_repository(verb),
        ClientCommand::Search(arguments) => images::browse::run_search(&arguments),
        ClientCommand::Tag(verb) => images::run_tag(verb),
        ClientCommand::Image(verb) => images::run_image(verb),
        ClientCommand::Promote(arguments) => images::run_promote(arguments),
        ClientCommand::Release(arguments) => images::run_release(&arguments),
        ClientCommand::Note(arguments) => notes::run(arguments),
        ClientCommand::Retention(verb) => retention::run(verb),
        ClientCommand::Webhook(verb) => webhooks::run(verb),
        ClientCommand::Replication(verb) => replications::run(&verb),
        ClientCommand::Import(arguments) => archives::import(&arguments),
        ClientCommand::Export(arguments) => archives::export(&arguments),
        ClientCommand::Undo(arguments) => images::undo::run(arguments),
        ClientCommand::Events(arguments) => events::run(arguments),
        ClientCommand::Uses(arguments) => uses::run(arguments),
        ClientCommand::Preloads(arguments) => preloads::run(&arguments),
        ClientCommand::Vulnerabilities(arguments) => scans::vulnerabilities(&arguments),
        ClientCommand::Affected(arguments) => scans::affected(&arguments),
        ClientCommand::Sbom(arguments) => scans::sbom(&arguments),
        ClientCommand::Scan(arguments) => scans::scan(&arguments),
        ClientCommand::Check(arguments) => gates::check(&arguments),
        ClientCommand::Gate(verb) => verb.run(),
        ClientCommand::Limit(verb) => verb.run(),
        ClientCommand::Exception(verb) => verb.run(),
        ClientCommand::Status(arguments) => status::run(&arguments),
        ClientCommand::Overview(api) => overview::run(&api),
        ClientCommand::Traffic(arguments) => activity::traffic(arguments),
        ClientCommand::Refusals(arguments) => activity::refusals(arguments),
        ClientCommand::Audit(arguments) => audit::run(arguments),
        ClientCommand::Completions(arguments) => {
            print!("{}", shell_help::completions(command(server), &arguments));
            Ok(())
        }
        ClientCommand::ManPages(arguments) => {
            shell_help::write_man_pages(command(server), &arguments).map_err(Failure::Run)
        }
    }
}

/// Points from `roadstead ls` to the commands that list.
fn name_lists(mut error: clap::Error) -> clap::Error {
    let wants_list = std::env::args_os().nth(1).is_some_and(|word| word == "ls" || word == "list");
    if error.kind() == ErrorKind::InvalidSubcommand && wants_list {
        let advice =
            "run `roadstead repo ls` for the repositories, or `roadstead tag ls REPOSITORY` for the tags of one";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    error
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
