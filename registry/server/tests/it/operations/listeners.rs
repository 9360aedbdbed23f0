//! The optional listeners of a complete registry: plain HTTP for a proxy, and mutual TLS for administrators.

use tempfile::TempDir;

use super::run;
use crate::support::cli::cli;
use crate::support::client::Client;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

/// A CA with the certificates `localhost` and `operator`.
struct Certificates(TempDir);

impl Certificates {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_str().unwrap();
        assert_eq!(run(&["certificates", "--dir", path, "--index", "localhost", "--admin", "operator"]).0, Some(0));
        Self(directory)
    }

    fn setting(&self, key: &str, file: &str) -> String {
        format!("{key}={}/{file}.pem", self.0.path().display())
    }

    fn pair(&self, section: &str, name: &str) -> Vec<String> {
        let key = self.setting(&format!("{section}.key"), &format!("{name}-key"));
        vec![self.setting(&format!("{section}.certificate"), name), key]
    }
}

/// The port in the line of the log with these words.
async fn port(server: &Server, words: &str) -> u16 {
    eventually(words, async || server.log().contains(words)).await;
    let log = server.log();
    let line = log.lines().find(|line| line.contains(words)).unwrap();
    line.rsplit(':').next().unwrap().trim().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_can_use_plain_http_while_its_clients_get_addresses_with_https() {
    let certificates = Certificates::new();
    let mut set = certificates.pair("tls", "localhost");
    set.extend(["server.plain_listen=127.0.0.1:0", "server.public_url=https://r.example.com"].map(String::from));
    let server = Server::with(Options { set, ..Options::default() }).await;
    assert!(server.url().starts_with("https://"));
    let proxy = Client::new(&format!("http://127.0.0.1:{}", port(&server, "accepting plain HTTP").await));
    let answer =
        proxy.request("POST", "/v2/app/blobs/uploads/").header("host", "r.example.com").send().await.expect(202);
    assert!(answer.header("location").starts_with("https://r.example.com/v2/"), "{}", answer.header("location"));
}

#[test]
fn plain_http_does_not_open_a_registry_that_is_only_for_this_machine() {
    let (code, _, error) = run(&["config", "check", "--set", "server.plain_listen=0.0.0.0:5080"]);
    assert_eq!(code, Some(78));
    assert!(error.contains("server.plain_listen is reachable from other machines"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_certificate_of_its_ca_administers_a_complete_registry_from_elsewhere() {
    let (ours, foreign) = (Certificates::new(), Certificates::new());
    let ca = ours.setting("cluster.ca", "ca");
    let mut set = ours.pair("cluster", "localhost");
    set.extend([ca.clone(), "cluster.name=localhost:5001".into(), "server.peer_listen=127.0.0.1:0".into()]);
    let server = Server::with(Options { set, ..Options::default() }).await;
    let port = port(&server, "accepting administrators").await;
    let file = ours.0.path().join("admin.toml");
    let nodes =
        format!("[cluster]\nindex = ['localhost:5001']\naddresses = {{ 'localhost:5001' = '127.0.0.1:{port}' }}\n");
    std::fs::write(&file, nodes).unwrap();
    let create_robot = |certificates: &Certificates, name: &str| {
        let set = certificates.pair("cluster", "operator");
        let mut arguments = vec!["robot", "create", name, "--config", file.to_str().unwrap(), "--set", &ca];
        arguments.extend(set.iter().flat_map(|setting| ["--set", setting]));
        run(&arguments)
    };
    let created = create_robot(&ours, "ours");
    assert_eq!(created.0, Some(0), "{created:?}");
    assert_eq!(create_robot(&foreign, "foreign").0, Some(1));
    let robots = cli(&server, "robot list", "").unwrap();
    assert!(robots.contains("ours") && !robots.contains("foreign"), "{robots}");
}
