//! A client of the administrators' API: over HTTP with an account, or as an administrator of the host or the cluster
//! through [`crate::admin`], which needs no account.

pub mod files;
pub(crate) mod login;
pub(crate) mod remote;
pub(crate) mod secrets;
mod transfers;

use std::error::Error;
use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::Context;
use bytes::Bytes;
use clap::Args;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use serde::Serialize;

use crate::admin::{AdminArgs, AdminClient};
use crate::api::login::registries::{Registries, stored_credentials};
use crate::api::login::store::UserFile;
use crate::terminal::{Progress, escape_invisible};
use crate::{Failure, block_on};
use remote::{Credentials, Remote, origin_of};
use roadstead_api::call;
use roadstead_api::endpoint::{Document, Endpoint};
use roadstead_api::error_code::Code;
use roadstead_api::origin::Origin;
use roadstead_api::status::GetStatus;
use roadstead_config::Config;
use roadstead_config::input::certificates;
use roadstead_protocol::failure::FailureReason;
use roadstead_protocol::rpc::messages::{ApiCall, ApiReply};
use roadstead_protocol::rpc::paths::{API_RPC_PATH, REGISTRY_STATUS_PATH};
use secrets::{read_password, secret_from_env};

/// Environment variables of the API client. They are not keys of the configuration.
const API_VARIABLES: [&str; 6] = [
    "ROADSTEAD_URL",
    "ROADSTEAD_USER",
    "ROADSTEAD_PASSWORD",
    "ROADSTEAD_TOKEN",
    "ROADSTEAD_FIRST_TOKEN",
    "ROADSTEAD_CA",
];

pub(super) fn is_api_variable(name: &str) -> bool {
    API_VARIABLES.contains(&name)
}

/// Selects the registry and the account.
#[derive(Clone, Debug, Args)]
pub struct ApiArgs {
    /// The registry, such as `registry.example.com` or `http://localhost:5000`. Default: the one in ./data or in the configuration,
    /// or else that of the last `roadstead login`.
    ///
    /// The registry in ./data or in the configuration needs no account: run the command as the user that runs it, or with an
    /// administrator's certificate of the cluster. --data selects the registry on that directory, even when ROADSTEAD_URL is set.
    #[arg(long, value_name = "URL", env = "ROADSTEAD_URL")]
    url: Option<String>,
    /// Log in to --url as this user, with the password in ROADSTEAD_PASSWORD or from the terminal. A token in
    /// ROADSTEAD_TOKEN needs no user name. Default: the login of `roadstead login`, or else that of `docker login`.
    #[arg(long, value_name = "NAME", env = "ROADSTEAD_USER")]
    user: Option<String>,
    /// A PEM file with CA certificates to trust for --url, in addition to those of the system.
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_CA")]
    pub ca: Option<PathBuf>,
    /// Print JSON instead of text.
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The request contains a secret even though no account logs in.
    #[arg(skip)]
    brings_secret: bool,
}

type Work<'w> = Box<dyn FnOnce(ApiClient) -> LocalBoxFuture<'w, anyhow::Result<()>> + 'w>;

/// A connection to the API.
pub enum ApiClient {
    Http(Remote),
    /// With the addresses under which clients know the registry.
    Admin(AdminClient, Vec<Origin>),
}

impl ApiArgs {
    /// Sends requests without logging in: they carry their own proof.
    pub(crate) fn without_login(self) -> Self {
        Self { user: None, brings_secret: true, ..self }
    }

    /// Connects to the API and runs `work`.
    pub fn run<F: Future<Output = anyhow::Result<()>>>(
        &self,
        work: impl FnOnce(ApiClient) -> F,
    ) -> Result<(), Failure> {
        self.run_boxed(Box::new(|client| work(client).boxed_local()))
    }

    /// Not generic, so that the runtime and the connection are compiled once and not for each command.
    fn run_boxed(&self, work: Work<'_>) -> Result<(), Failure> {
        block_on(async { Ok(work(self.connect().await?).await?) })
    }

    /// Prints an answer as JSON, or else with `as_text`.
    pub fn print<T: Serialize>(&self, answer: &T, as_text: impl FnOnce(&T)) -> anyhow::Result<()> {
        if self.json {
            return print_json(answer);
        }
        as_text(answer);
        Ok(())
    }

    pub(crate) async fn connect(&self) -> Result<ApiClient, Failure> {
        // --kubernetes and --data take precedence over ROADSTEAD_URL.
        if let Some(registry) = &self.admin.kubernetes {
            let (admin, host) =
                tokio::try_join!(AdminClient::in_kubernetes(registry), registry.read("{.spec.hostname}"))?;
            return Ok(ApiClient::Admin(admin, Vec::from_iter(Origin::parse(&format!("https://{host}")))));
        }
        if let Some(url) = self.url.as_ref().filter(|_| self.admin.config.data.is_none()) {
            return Ok(ApiClient::Http(self.remote(url).await?));
        }

        let is_named = self.admin.config.names_a_registry()?;
        if !is_named && !has_data_directory() {
            let url = Registries::read()?
                .default_url()
                .map(str::to_owned)
                .context("not logged in; run `roadstead login HOST`, or name a registry with --url or --data")?;
            return Ok(ApiClient::Http(self.remote(&url).await?.by_default()));
        }
        if !is_named && let Some(url) = readable_logins().default_url() {
            eprintln!("roadstead: using the registry in ./data; for {url}, where you are logged in, add --url");
        }

        let config = self.admin.config.clone().load()?;
        let local =
            [format!("http://{}", config.server.listen), format!("http://localhost:{}", config.server.listen.port())];
        let origins = config.server.public_url.iter().chain(&local).filter_map(|url| Origin::parse(url)).collect();
        Ok(ApiClient::Admin(AdminClient::new(&config).await?, origins))
    }

    async fn remote(&self, address: &str) -> anyhow::Result<Remote> {
        let registries = readable_logins();
        let (url, stored) = registries.find(address)?;
        let ca = files::read_ca_certificates(self.ca.as_ref())?.or_else(|| stored?.ca.clone());
        let token = secret_from_env("ROADSTEAD_TOKEN")?.filter(|token| !token.is_empty());

        // Warn before the password prompt.
        if token.is_some() || self.user.is_some() || self.brings_secret {
            warn_about_plain_http(&url);
        }

        let credentials = match (token, &self.user) {
            (Some(token), user) => Credentials::Token { token, instead_of: user.clone() },
            (None, Some(user)) => {
                let (password, is_ambient) = read_password(user)?;
                Credentials::Password { user: user.clone(), password, is_ambient }
            }
            (None, None) if self.brings_secret => Credentials::None,
            (None, None) => stored_credentials(&url, stored).await?,
        };

        let mut remote = Remote::new(&url, ca.as_deref(), credentials)?;
        remote.is_for_people = !self.json;
        Ok(remote)
    }
}

/// Whether `./data` exists. Where no registry can run, a directory of that name is something else.
fn has_data_directory() -> bool {
    cfg!(target_os = "linux") && Config::default().server.data.symlink_metadata().is_ok()
}

/// The stored logins, for a command that does not depend on them. It only warns if they cannot be read.
fn readable_logins() -> Registries {
    Registries::read().inspect_err(|error| print_warnings([&format!("{error:#}")])).unwrap_or_default()
}

/// The registry answered that it does not do what was asked.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct RefusedRequest {
    pub status: u16,
    pub reason: FailureReason,
    pub message: String,
}

/// Whether a request can succeed later: the registry could not be reached, or could not answer.
pub(crate) fn is_temporary(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RefusedRequest>().is_none_or(|refused| refused.status >= 500)
}

/// Whether the registry has answered that there is no such thing.
pub(crate) fn is_not_found(error: &anyhow::Error) -> bool {
    has_status(error, 404)
}

/// The reason that the registry has given for refusing a request.
pub(crate) fn reason_of(error: &anyhow::Error) -> FailureReason {
    error.downcast_ref::<RefusedRequest>().map_or(FailureReason::Unknown, |refused| refused.reason)
}

pub fn has_status(error: &anyhow::Error, status: u16) -> bool {
    error.downcast_ref::<RefusedRequest>().is_some_and(|refused| refused.status == status)
}

impl ApiClient {
    /// A name without the host of this registry, which people paste with it. Any other host is a part of the name.
    pub fn without_host<'t>(&self, name: &'t str) -> &'t str {
        let stripped = match self {
            Self::Http(remote) => origin_of(&remote.url).and_then(|origin| origin.strip_host(name)),
            Self::Admin(_, origins) => origins.iter().find_map(|origin| origin.strip_host(name)),
        };
        stripped.unwrap_or(name)
    }

    /// Calls an endpoint that takes no body.
    pub async fn call<E: Endpoint<Body = ()>>(&self, request: E) -> anyhow::Result<E::Response> {
        self.send(request, &()).await
    }

    pub async fn send<E: Endpoint>(&self, request: E, body: &E::Body) -> anyhow::Result<E::Response> {
        let response = self.exchange(call::encode(&request, body)?).await?;
        E::Response::from_bytes(&response).context("could not read the response of the registry")
    }

    /// Reads all pages of a list. `request` gets the position after which a page starts, and `split` finds that of the next one.
    pub async fn list_all<E: Endpoint<Body = ()>, Item, Position>(
        &self,
        request: impl Fn(Option<Position>) -> E,
        split: impl Fn(E::Response) -> (Vec<Item>, Option<Position>),
    ) -> anyhow::Result<Vec<Item>> {
        let mut all = Vec::new();
        let mut last = None;
        let progress = Progress::start();

        loop {
            let (items, next) = split(self.call(request(last)).await?);
            all.extend(items);
            if next.is_none() {
                drop(progress);
                self.say_if_anonymous();
                return Ok(all);
            }

            progress.show(&format!("read {} entries", all.len()));
            last = next;
        }
    }

    pub fn say_if_anonymous(&self) {
        if let Self::Http(remote) = self {
            remote.say_if_anonymous();
        }
    }

    /// Returns the body of a success.
    async fn exchange(&self, call: ApiCall) -> anyhow::Result<Bytes> {
        let ApiReply { status, body: bytes } = match self {
            Self::Http(remote) => remote.exchange(&call).await?,
            Self::Admin(admin, _) if call.path == GetStatus::route().path => {
                admin.call_leader(REGISTRY_STATUS_PATH, &()).await?
            }
            Self::Admin(admin, _) => admin.call_leader(API_RPC_PATH, &call).await?,
        };
        if (200..300).contains(&status) {
            return Ok(bytes);
        }

        let hint = if let Self::Http(remote) = self { remote.hint(status) } else { String::new() };
        let error = call::error(&bytes);
        let reason = error.as_ref().map_or(FailureReason::Unknown, |error| error.reason);
        let message = match error {
            Some(error) if matches!(status, 404 | 405) && error.code == Code::Unsupported.into_str() => {
                format!("{} (the registry may be older than this command)", escape_invisible(&error.message))
            }
            Some(error) => format!("{}{hint}", escape_invisible(&error.message)),
            // The server may not be a registry, or may expect another protocol on this port.
            None => match std::str::from_utf8(&bytes).ok().and_then(|text| text.lines().next()) {
                None if bytes.is_empty() => format!("the server returned {status} with an empty body; check the URL"),
                Some(line) if !line.starts_with('<') => format!("{status} was answered: {}", escape_invisible(line)),
                _ => format!("{status} was answered, but not by a Roadstead registry; check the URL"),
            },
        };
        Err(RefusedRequest { status, reason, message }.into())
    }
}

/// Returns what to do when the server's certificate is not trusted or the server does not speak TLS. Empty for all
/// other errors.
pub(super) fn trust_hint(error: &(dyn Error + 'static)) -> String {
    certificates::trust_hint(error, "--ca FILE or ROADSTEAD_CA")
}

/// Warns when secrets would be sent to another machine without TLS.
pub(super) fn warn_about_plain_http(url: &str) {
    if is_unencrypted(url) {
        eprintln!("roadstead: {} is plain HTTP, so secrets can be read on the network; use https://", redact_url(url));
    }
}

/// Removes the user name and password from a URL, which end at the last `@` of the authority.
pub(super) fn redact_url(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = host.rsplit_once('@').map_or(host, |(_, host)| host);
    if scheme.is_empty() { format!("{host}{path}") } else { format!("{scheme}://{host}{path}") }
}

pub(super) fn is_unencrypted(url: &str) -> bool {
    let Ok(url) = reqwest::Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
    let is_here = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    url.scheme() == "http" && !is_here
}

/// Completes a subject: a name without a type is a user.
pub(crate) fn complete_subject(subject: &str) -> String {
    let is_whole = subject.contains(':') || matches!(subject, "anonymous" | "authenticated" | "everyone" | "machine");
    if is_whole { subject.to_owned() } else { format!("user:{subject}") }
}

pub(crate) fn print_warnings<'w, W: AsRef<str> + 'w>(warnings: impl IntoIterator<Item = &'w W>) {
    for warning in warnings {
        eprintln!("roadstead: warning: {}", escape_invisible(warning.as_ref()));
    }
}

/// Prints a value as JSON.
pub fn print_json(value: &impl Serialize) -> anyhow::Result<()> {
    println!("{}", serde_json::to_string_pretty(value)?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn secrets_are_unencrypted_over_plain_http_to_another_machine() {
        for (url, is_clear) in [
            ("http://registry.example.com", true),
            ("HTTP://192.0.2.1:5000/", true),
            ("http://[2001:db8::1]:5000", true),
            ("http://localhost.example.com", true),
            ("https://registry.example.com", false),
            ("http://localhost:5000", false),
            ("http://127.0.0.1:5000", false),
            ("http://[::1]:5000", false),
        ] {
            assert_eq!(is_unencrypted(url), is_clear, "{url}");
        }
    }

    #[test]
    fn an_address_is_shown_without_its_password() {
        for (url, shown) in [
            ("https://bob:p@ss@registry.example.com:443/x@y", "https://registry.example.com:443/x@y"),
            ("https://registry.example.com", "https://registry.example.com"),
            ("bob:secret@registry.example.com", "registry.example.com"),
        ] {
            assert_eq!(redact_url(url), shown);
        }
    }

    #[test]
    fn a_name_without_a_type_is_a_user() {
        for (subject, meant) in
            [("bob", "user:bob"), ("robot:ci", "robot:ci"), ("anonymous", "anonymous"), ("machine", "machine")]
        {
            assert_eq!(complete_subject(subject), meant);
        }
    }

    #[test]
    fn a_tls_error_is_found_at_any_depth_and_gives_a_hint() {
        let tls = rustls::Error::InvalidCertificate;
        let unknown = || tls(rustls::CertificateError::UnknownIssuer);
        assert!(trust_hint(&unknown()).contains("--ca FILE"));
        assert!(trust_hint(&io::Error::other(io::Error::other(unknown()))).contains("--ca FILE"));
        let plain = rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType);
        assert!(trust_hint(&io::Error::other(plain)).contains("http://"));
        assert_eq!(trust_hint(&io::Error::other(tls(rustls::CertificateError::Expired))), "");
        assert_eq!(trust_hint(&io::Error::from(io::ErrorKind::ConnectionRefused)), "");
    }
}
