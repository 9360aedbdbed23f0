//! `roadstead login`: logs a user in through an OpenID Connect provider that the registry trusts, in a browser on this
//! machine or on another device. The tokens are stored for `docker-credential-roadstead` ([`credential_helpers`]). They
//! are not a password of the registry.

pub(crate) mod credential_helpers;
mod provider;
mod store;

use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use clap::Args;

use super::Failure;
use super::api::files::read_ca_certificates;
use super::api::{redact_url, warn_about_plain_http};
use super::terminal::escape_invisible;
use roadstead_api::call;
use roadstead_api::issuers::{ListLoginProviders, LoginProvider, LoginProviders};
use store::{Login, Logins};

#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// The host of the registry, such as `registry.example.com` or `registry.example.com:5000`.
    registry: String,
    /// The name of the provider. Needed when the registry trusts several.
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// Show a code to enter on another device, instead of a URL to open on this machine.
    #[arg(long)]
    device: bool,
    /// A PEM file with CA certificates to trust for the registry and the provider, in addition to those of the system.
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_CA")]
    ca: Option<PathBuf>,
    /// Add `docker-credential-roadstead` to the configuration of Docker as the credential helper for this registry.
    #[arg(long)]
    docker: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LogoutArgs {
    /// The host of the registry, such as `registry.example.com` or `registry.example.com:5000`.
    registry: String,
}

pub(crate) fn run(arguments: &LoginArgs) -> Result<(), Failure> {
    let runtime = tokio::runtime::Runtime::new().context("could not start the runtime").map_err(Failure::Run)?;
    runtime.block_on(login(arguments)).map_err(Failure::Run)
}

pub(crate) fn logout(arguments: &LogoutArgs) -> Result<(), Failure> {
    let host = host_of(&arguments.registry);
    let gone = Logins::update(|logins| logins.remove(&host)).map_err(Failure::Run)?;
    println!("{}", if gone { "logged out" } else { "not logged in" });
    store::remove_docker_helper(&host).map_err(Failure::Run)
}

async fn login(arguments: &LoginArgs) -> anyhow::Result<()> {
    let ca = read_ca_certificates(arguments.ca.as_ref())?;
    let http = provider::http(ca.as_deref())?;
    let host = host_of(&arguments.registry);
    let base = if arguments.registry.contains("://") {
        arguments.registry.trim_end_matches('/').to_owned()
    } else {
        format!("https://{host}")
    };
    warn_about_plain_http(&base);
    let url = call::url(&base, &call::encode(&ListLoginProviders {}, &())?);
    let offers: LoginProviders =
        provider::fetch_json(http.get(url)).await.context("could not get the login providers of the registry")?;
    let offer = select_offer(&offers.issuers, arguments.issuer.as_deref(), &host)?;
    let provider = provider::discover(http, &offer.issuer, &offer.client_id, offer.client_secret.as_ref()).await?;
    let tokens = if arguments.device {
        provider::login_with_device(&provider, &offer.scopes).await?
    } else {
        provider::login_with_browser(&provider, &offer.scopes).await?
    };
    let login = Login {
        issuer: offer.issuer.clone(),
        client_id: offer.client_id.clone(),
        client_secret: offer.client_secret.clone(),
        ca,
        id_token: tokens
            .id_token
            .context("the provider returned no ID token; allow the scope openid for its client")?,
        refresh_token: tokens.refresh_token,
    };
    Logins::update(|logins| logins.put(&host, login))?;
    println!("logged in to {host} with {}", escape_invisible(&offer.name));
    if arguments.docker {
        store::add_docker_helper(&host)?;
    } else {
        println!(
            "To use this login with Docker, run this command with --docker, or add {{\"credHelpers\": {{\"{host}\": \"roadstead\"}}}} to \
             ~/.docker/config.json.\nDocker also needs a link to this program with the name docker-credential-roadstead"
        );
    }
    Ok(())
}

fn select_offer<'o>(offers: &'o [LoginProvider], name: Option<&str>, host: &str) -> anyhow::Result<&'o LoginProvider> {
    ensure!(!offers.is_empty(), "{host} offers no login provider; use docker login with a password or a token");
    let names = || escape_invisible(&offers.iter().map(|offer| offer.name.as_str()).collect::<Vec<_>>().join(", "));
    match (name, offers) {
        (Some(name), _) => offers
            .iter()
            .find(|offer| offer.name == name)
            .with_context(|| format!("{host} has no login provider {name}; use one of: {}", names())),
        (None, [only]) => Ok(only),
        (None, _) => bail!("{host} has several login providers; choose one with --issuer: {}", names()),
    }
}

/// The key of a registry's credentials: the host, as in the configuration of Docker.
fn host_of(registry: &str) -> String {
    let shown = redact_url(registry);
    let rest = shown.split_once("://").map_or(shown.as_str(), |(_, rest)| rest);
    rest.split('/').next().unwrap_or(rest).to_ascii_lowercase()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_registry_is_stored_under_its_host_in_any_notation() {
        for text in [
            "registry.example.com",
            "https://registry.example.com",
            "https://Registry.example.com/v2/",
            "registry.example.com/",
        ] {
            assert_eq!(host_of(text), "registry.example.com", "{text}");
        }
        assert_eq!(host_of("http://localhost:5000"), "localhost:5000");
    }

    #[test]
    fn one_of_several_providers_is_chosen_by_its_name() {
        let offer = |name: &str| LoginProvider {
            name: name.into(),
            issuer: "https://x".into(),
            client_id: "c".into(),
            client_secret: None,
            scopes: Vec::new(),
        };
        let (none, one, two) = (vec![], vec![offer("a")], vec![offer("a"), offer("b")]);
        assert!(select_offer(&none, None, "h").unwrap_err().to_string().contains("docker login"));
        assert_eq!(select_offer(&one, None, "h").unwrap().name, "a");
        assert_eq!(select_offer(&two, Some("b"), "h").unwrap().name, "b");
        assert!(select_offer(&two, None, "h").unwrap_err().to_string().contains("a, b"));
        assert!(select_offer(&two, Some("c"), "h").is_err());
    }
}
