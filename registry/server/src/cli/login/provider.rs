//! A client of an OpenID Connect provider. It supports the device flow (RFC 8628) and the authorization code flow with
//! a redirect to this machine (RFC 8252) and PKCE (RFC 7636).

use std::borrow::Cow;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::cli::api::trust_hint;
use crate::cli::terminal;

/// How long the user may take to log in.
const LOGIN_TIMEOUT: Duration = Duration::from_mins(10);
/// Seconds between two polls, if the provider does not specify them (RFC 8628, section 3.2).
const DEFAULT_POLL_SECONDS: u64 = 5;
/// The longest request line that is read from the browser, in bytes.
const MAX_REQUEST_LINE_BYTES: u64 = 16 << 10;
/// Each `slow_down` response adds this many seconds permanently (RFC 8628, section 3.5).
const SLOW_DOWN_SECONDS: u64 = 5;
/// The longest pause after failed connections, in seconds.
const MAX_BACKOFF_SECONDS: u64 = 60;
const DEVICE_CODE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";

/// The registration of this program at the provider.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub id: String,
    /// Some providers require a secret even from public clients, where it protects nothing.
    pub secret: Option<String>,
    pub scope: String,
}

/// Why a token request failed.
#[derive(Debug)]
enum TokenRequestError {
    /// A retry can succeed.
    Temporary(anyhow::Error),
    Refused(anyhow::Error),
}

/// The polling rate of the device flow.
#[derive(Clone, Copy, Debug)]
struct PollRate {
    /// In seconds.
    interval: u64,
    /// Failed connections since the last response.
    failures: u32,
}

impl PollRate {
    /// "On encountering a connection timeout, clients MUST unilaterally reduce their polling frequency before
    /// retrying"; doubling the interval is recommended (RFC 8628, section 3.5).
    fn pause(self) -> Duration {
        let seconds = match self.failures {
            0 => self.interval,
            failures => (self.interval.max(1) << failures.min(6)).min(MAX_BACKOFF_SECONDS.max(self.interval)),
        };
        Duration::from_secs(seconds)
    }
}

#[derive(Debug)]
pub(super) struct Provider {
    http: reqwest::Client,
    metadata: ProviderMetadata,
}

#[derive(Debug, Deserialize)]
struct ProviderMetadata {
    issuer: String,
    token_endpoint: String,
    #[serde(default)]
    authorization_endpoint: Option<String>,
    #[serde(default)]
    device_authorization_endpoint: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Tokens {
    #[serde(default)]
    pub id_token: Option<String>,
    #[serde(default)]
    pub refresh_token: Option<String>,
    #[serde(default)]
    error: Option<String>,
    #[serde(default)]
    error_description: Option<String>,
}

#[derive(Debug, Deserialize)]
#[allow(clippy::struct_field_names)] // they are the specification's
struct Device {
    device_code: String,
    user_code: String,
    /// Google uses the name of an early draft:
    /// <https://developers.google.com/identity/protocols/oauth2/limited-input-device>
    #[serde(alias = "verification_url")]
    verification_uri: String,
    #[serde(default)]
    verification_uri_complete: Option<String>,
    #[serde(default)]
    interval: Option<u64>,
    #[serde(default)]
    expires_in: Option<u64>,
}

pub(crate) fn http(ca: Option<&str>) -> anyhow::Result<reqwest::Client> {
    crate::login::external_token::issuer_client(ca).context("could not set up HTTP")
}

pub(super) async fn fetch_json<A: DeserializeOwned>(request: reqwest::RequestBuilder) -> anyhow::Result<A> {
    let answer = request.send().await.map_err(with_trust_hint)?;
    let (status, address) = (answer.status(), answer.url().to_string());
    ensure!(status.is_success(), "{address} returned {status}");
    answer.json().await.with_context(|| format!("could not parse the response of {address}"))
}

fn with_trust_hint(error: reqwest::Error) -> anyhow::Error {
    let hint = trust_hint(&error);
    let error = anyhow::Error::from(error);
    if hint.is_empty() { error } else { error.context(format!("could not verify the server{hint}")) }
}

impl Provider {
    pub async fn discover(http: reqwest::Client, issuer: &str) -> anyhow::Result<Self> {
        let address = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let metadata: ProviderMetadata =
            fetch_json(http.get(&address)).await.context("could not get the configuration of the provider")?;
        ensure!(
            metadata.issuer == issuer,
            "{address} describes another issuer, {}; the issuer in the registry must match exactly",
            plain(&metadata.issuer)
        );
        Ok(Self { http, metadata })
    }

    /// Logs in with a code that the user enters on another device.
    pub async fn login_with_device(&self, client: &Client) -> anyhow::Result<Tokens> {
        let endpoint = self.metadata.device_authorization_endpoint.as_ref();
        let endpoint = endpoint.context("the provider does not support the device flow; log in without --device")?;
        let form = [("client_id", client.id.as_str()), ("scope", client.scope.as_str())];
        let device: Device =
            fetch_json(self.form(endpoint, client, &form)).await.context("could not start the login")?;
        eprintln!("Open {} and type {}", plain(&device.verification_uri), plain(&device.user_code));
        if let Some(complete_uri) = &device.verification_uri_complete {
            eprintln!("or open {}", plain(complete_uri));
        }
        let end = tokio::time::Instant::now()
            + device.expires_in.map_or(LOGIN_TIMEOUT, Duration::from_secs).min(LOGIN_TIMEOUT);
        let mut poll_rate = PollRate { interval: device.interval.unwrap_or(DEFAULT_POLL_SECONDS), failures: 0 };
        let mut last_error: Option<anyhow::Error> = None;
        loop {
            tokio::time::sleep(poll_rate.pause()).await;
            if tokio::time::Instant::now() >= end {
                return Err(match last_error {
                    Some(error) => {
                        error.context("the provider did not answer before the code expired; run the command again")
                    }
                    None => anyhow::anyhow!("the login was not completed in time; run the command again"),
                });
            }
            let form = [
                ("grant_type", DEVICE_CODE_GRANT),
                ("device_code", device.device_code.as_str()),
                ("client_id", client.id.as_str()),
            ];
            let tokens = match self.request_tokens(client, &form).await {
                Ok(tokens) => tokens,
                Err(TokenRequestError::Refused(error)) => return Err(error),
                Err(TokenRequestError::Temporary(error)) => {
                    if last_error.is_none() {
                        eprintln!("roadstead: {}; trying again", plain(&format!("{error:#}")));
                    }
                    last_error = Some(error);
                    poll_rate.failures += 1;
                    continue;
                }
            };
            (last_error, poll_rate.failures) = (None, 0);
            match tokens.error.as_deref() {
                None => return Ok(tokens),
                Some("authorization_pending") => {}
                Some("slow_down") => poll_rate.interval += SLOW_DOWN_SECONDS,
                Some(_) => return tokens.or_refused(),
            }
        }
    }

    /// Logs in with a browser on this machine.
    pub async fn login_with_browser(&self, client: &Client) -> anyhow::Result<Tokens> {
        let endpoint = self
            .metadata
            .authorization_endpoint
            .as_ref()
            .context("the provider does not support browser logins; use --device")?;
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.context("could not listen for the browser")?;
        let redirect = format!("http://127.0.0.1:{}/callback", listener.local_addr()?.port());
        let (state, verifier) = (random()?, random()?);
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(verifier.as_bytes()));
        let mut address = reqwest::Url::parse(endpoint).context("could not parse the login URL of the provider")?;
        address.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", client.id.as_str()),
            ("redirect_uri", redirect.as_str()),
            ("scope", client.scope.as_str()),
            ("state", state.as_str()),
            ("code_challenge", challenge.as_str()),
            ("code_challenge_method", "S256"),
        ]);
        eprintln!("Open this URL in a browser on this machine:\n{address}");
        let code = tokio::time::timeout(LOGIN_TIMEOUT, receive_code(&listener, &state)).await;
        let code =
            code.map_err(|_| anyhow::anyhow!("the login was not completed in time; run the command again"))??;
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code.as_str()),
            ("redirect_uri", redirect.as_str()),
            ("client_id", client.id.as_str()),
            ("code_verifier", verifier.as_str()),
        ];
        self.tokens(client, &form).await?.or_refused()
    }

    pub async fn refresh(&self, client: &Client, token: &str) -> anyhow::Result<Tokens> {
        let form = [("grant_type", "refresh_token"), ("refresh_token", token), ("client_id", client.id.as_str())];
        self.tokens(client, &form).await?.or_refused()
    }

    async fn tokens(&self, client: &Client, form: &[(&str, &str)]) -> anyhow::Result<Tokens> {
        self.request_tokens(client, form)
            .await
            .map_err(|(TokenRequestError::Temporary(error) | TokenRequestError::Refused(error))| error)
    }

    async fn request_tokens(&self, client: &Client, form: &[(&str, &str)]) -> Result<Tokens, TokenRequestError> {
        const TOKENS_FAILED: &str = "could not get tokens from the provider";
        let endpoint = &self.metadata.token_endpoint;
        let answer = self.form(endpoint, client, form).send().await.map_err(|error| {
            // A certificate problem does not go away with a retry.
            let is_lost = trust_hint(&error).is_empty();
            let error = with_trust_hint(error).context(TOKENS_FAILED);
            if is_lost { TokenRequestError::Temporary(error) } else { TokenRequestError::Refused(error) }
        })?;
        let status = answer.status();
        if status.is_server_error() || status == http::StatusCode::TOO_MANY_REQUESTS {
            return Err(TokenRequestError::Temporary(anyhow::anyhow!("{TOKENS_FAILED}: {endpoint} returned {status}")));
        }
        let body = answer
            .bytes()
            .await
            .map_err(|error| TokenRequestError::Temporary(anyhow::Error::from(error).context(TOKENS_FAILED)))?;
        // Refusals have the same format (RFC 6749, section 5.2). The response may contain tokens, so errors do not
        // include it.
        let tokens = serde_json::from_slice(&body).ok();
        tokens.ok_or_else(|| {
            TokenRequestError::Refused(anyhow::anyhow!("could not parse the response of {endpoint} ({status})"))
        })
    }

    fn form(&self, endpoint: &str, client: &Client, form: &[(&str, &str)]) -> reqwest::RequestBuilder {
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        let request = self.http.post(endpoint).header(http::header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let request = match &client.secret {
            Some(secret) => request.basic_auth(&client.id, Some(secret)),
            None => request,
        };
        request.body(body)
    }
}

impl Tokens {
    fn or_refused(self) -> anyhow::Result<Self> {
        match (&self.error, &self.error_description) {
            (None, _) => Ok(self),
            (Some(error), Some(why)) => bail!("the provider refused the login: {}: {}", plain(error), plain(why)),
            (Some(error), None) => bail!("the provider refused the login: {}", plain(error)),
        }
    }
}

/// Waits until the browser is redirected here with a code, and tells the user that the login is complete.
async fn receive_code(listener: &TcpListener, state: &str) -> anyhow::Result<String> {
    loop {
        let (mut socket, _) = listener.accept().await.context("could not accept the connection of the browser")?;
        let (reader, mut writer) = socket.split();
        let mut line = String::new();
        // Browsers also request other paths, and open connections that they do not use.
        let mut reader = BufReader::new(reader.take(MAX_REQUEST_LINE_BYTES));
        let read = tokio::time::timeout(Duration::from_secs(5), reader.read_line(&mut line)).await;
        let query = line.split(' ').nth(1).and_then(|path| path.strip_prefix("/callback?"));
        let (Ok(Ok(_)), Some(result)) = (read, query.and_then(|query| code_in(query, state))) else { continue };
        let page = if result.is_ok() {
            "Logged in. You can close this page."
        } else {
            "The login failed. See the terminal for the reason."
        };
        let answer = format!(
            "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{page}",
            page.len()
        );
        let _ = writer.write_all(answer.as_bytes()).await;
        let _ = writer.shutdown().await;
        return result;
    }
}

/// The code in the query of a redirect. `None` means that the state is wrong: any web page can send such a request.
fn code_in(query: &str, state: &str) -> Option<anyhow::Result<String>> {
    let find =
        |name: &str| form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value);
    if find("state").as_deref() != Some(state) {
        return None;
    }
    if let Some(error) = find("error") {
        let why = find("error_description").unwrap_or_default();
        return Some(Err(anyhow::anyhow!("the provider refused the login: {}: {}", plain(&error), plain(&why))));
    }
    Some(find("code").map(Cow::into_owned).context("the provider returned no code"))
}

/// Shortens and escapes text from the provider for the terminal.
fn plain(text: &str) -> String {
    terminal::escape_invisible(&text.chars().take(500).collect::<String>())
}

fn random() -> anyhow::Result<String> {
    let mut bytes = [0; 32];
    roadstead_types::random::fill(&mut bytes)?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn polling_slows_down_after_a_lost_connection() {
        let pause = |interval, failures| PollRate { interval, failures }.pause().as_secs();
        assert_eq!([0, 1, 2, 3, 4, 9].map(|failures| pause(5, failures)), [5, 10, 20, 40, 60, 60]);
        assert_eq!([pause(0, 0), pause(0, 1), pause(90, 3)], [0, 2, 90]);
    }

    /// Answers each connection with the next text. An empty text closes the connection.
    async fn answering(answers: Vec<&'static str>) -> String {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            for answer in answers {
                let (mut socket, _) = listener.accept().await.unwrap();
                if answer.is_empty() {
                    continue;
                }
                // The form is the last part of the request, and short.
                let mut request = Vec::new();
                while !request.ends_with(b"client_id=c") && !request.ends_with(b"scope=openid") {
                    socket.read_buf(&mut request).await.unwrap();
                }
                let (status, body) = answer.split_once(' ').unwrap();
                let length = body.len();
                let text =
                    format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}");
                socket.write_all(text.as_bytes()).await.unwrap();
            }
        });
        url
    }

    #[tokio::test]
    async fn a_device_login_goes_on_after_a_lost_connection() {
        let url = answering(vec![
            // The field name that Google uses.
            r#"200 {"device_code":"d","user_code":"U","verification_url":"http://x","interval":0,"expires_in":60}"#,
            r#"400 {"error":"authorization_pending"}"#,
            "",
            r#"200 {"id_token":"t"}"#,
        ])
        .await;
        let metadata = ProviderMetadata {
            issuer: url.clone(),
            token_endpoint: url.clone(),
            authorization_endpoint: None,
            device_authorization_endpoint: Some(url),
        };
        let provider = Provider { http: http(None).unwrap(), metadata };
        let client = Client { id: "c".into(), secret: None, scope: "openid".into() };
        assert_eq!(provider.login_with_device(&client).await.unwrap().id_token.as_deref(), Some("t"));
    }

    #[test]
    fn only_a_redirect_with_the_right_state_is_accepted() {
        assert_eq!(code_in("code=a%20b&state=s", "s").unwrap().unwrap(), "a b");
        for query in ["code=a", "code=a&state=x", "", "error=access_denied", "error=access_denied&state=x"] {
            assert!(code_in(query, "s").is_none(), "{query}");
        }
        for query in ["state=s", "error=access_denied&state=s&code=a"] {
            assert!(code_in(query, "s").unwrap().is_err(), "{query}");
        }
        let refused = code_in("state=s&error=no%1b%5b2J&error_description=a%0ab", "s").unwrap().unwrap_err();
        assert_eq!(
            refused.to_string(),
            "the provider refused the login: no\\u{1b}[2J: a\\u{a}b",
            "control characters are escaped"
        );
    }
}
