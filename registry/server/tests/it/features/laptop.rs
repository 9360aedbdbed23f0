//! The command line on a machine without the registry: logins, the default registry, and names with a host.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::json;

use super::{assert_has, cli, json, push, start};
use crate::support::cli::finish;
use crate::support::server::{Server, roadstead};

const PASSWORD: &str = "the password of bob";

struct Laptop(tempfile::TempDir);

impl Laptop {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn run_with(&self, words: &str, stdin: &str, environment: &[(&str, &str)]) -> Result<String, String> {
        let (mut command, home) = (roadstead(), self.0.path());
        command
            .args(words.split(' '))
            .current_dir(home)
            .env("XDG_CONFIG_HOME", home)
            .env("DOCKER_CONFIG", home)
            .envs(environment.iter().copied());
        let output = finish(command, stdin.as_bytes());
        if output.code == Some(0) { Ok(output.text) } else { Err(output.text) }
    }

    fn run(&self, words: &str) -> Result<String, String> {
        self.run_with(words, "", &[])
    }

    fn log_in(&self, server: &Server, secret: &str) -> Result<String, String> {
        self.run_with(&format!("login {} --user bob", server.url()), secret, &[])
    }
}

async fn registry() -> Server {
    let server = start(&[]).await;
    cli(&server, "user create bob", PASSWORD).unwrap();
    push(&server, "team/app:v1").await;
    server
}

fn token_count(server: &Server) -> usize {
    json(server, "token list --account bob").as_array().unwrap().len()
}

#[tokio::test]
async fn a_login_stores_one_token_and_no_password_and_the_logout_revokes_it() {
    let (server, laptop) = (registry().await, Laptop::new());
    laptop.log_in(&server, "another password").unwrap_err();
    assert_has(&laptop.run("whoami").unwrap_err(), &["not logged in", "--url", "roadstead login"]);
    for typed in [PASSWORD.to_owned(), format!("\u{feff}{PASSWORD}\r\n")] {
        laptop.log_in(&server, &typed).unwrap();
    }
    laptop.run_with(&format!("login {}/v2/ --user bob", server.url()), PASSWORD, &[]).unwrap();
    assert_eq!(token_count(&server), 1);
    let file = laptop.0.path().join("roadstead/registries.json");
    assert!(!fs::read_to_string(&file).unwrap().contains(PASSWORD));
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_has(&laptop.run("whoami").unwrap(), &["user:bob", server.url()]);
    assert_has(&laptop.run("logout").unwrap(), &["logged out", server.address()]);
    assert_eq!(token_count(&server), 0);
}

#[tokio::test]
async fn a_login_to_this_machine_needs_no_scheme_and_in_a_terminal_asks_for_the_name() {
    let (server, laptop) = (registry().await, Laptop::new());
    let login = format!("login {}", server.address());
    assert_has(&laptop.run(&format!("whoami --url {}", server.url())).unwrap_err(), &["not logged in"]);
    assert_has(&laptop.run(&login).unwrap_err(), &["add --user NAME"]);
    let insisting = laptop.run_with(&format!("login https://{} --user bob", server.address()), PASSWORD, &[]);
    assert_has(&insisting.unwrap_err(), &["does not speak TLS"]);

    let mut terminal = Command::new("script");
    let words = format!("'{}' {login}", env!("CARGO_BIN_EXE_roadstead"));
    terminal.args(["--quiet", "--return", "--command", &words, "/dev/null"]).env("SHELL", "/bin/sh");
    terminal.env("XDG_CONFIG_HOME", laptop.0.path()).env("ROADSTEAD_PASSWORD", PASSWORD);
    assert_has(&finish(terminal, b"bob\n").text, &["User name:", "as bob"]);
    assert_has(&laptop.run("whoami").unwrap(), &["user:bob", server.url()]);
}

#[tokio::test]
async fn the_short_words_of_other_tools_work_or_name_the_command() {
    let server = registry().await;
    assert_has(&cli(&server, "repo ls", "").unwrap(), &["team/app"]);
    assert_has(&cli(&server, "tag ls team/app", "").unwrap(), &["v1"]);
    assert_has(&Laptop::new().run("ls").unwrap_err(), &["roadstead repo ls", "roadstead tag ls"]);
    cli(&server, "user create alice --admin", PASSWORD).unwrap();
    assert_has(&cli(&server, "user show alice", "").unwrap(), &["administrator  yes"]);
}

#[tokio::test]
async fn a_token_in_place_of_the_password_outlives_the_logout_and_its_revocation_is_named() {
    let (server, laptop) = (registry().await, Laptop::new());
    let issued = json(&server, "token create --account bob");
    laptop.log_in(&server, issued["token"].as_str().unwrap()).unwrap();
    laptop.run("logout").unwrap();
    laptop.log_in(&server, issued["token"].as_str().unwrap()).unwrap();
    cli(&server, &format!("token delete {} --account bob", issued["id"].as_str().unwrap()), "").unwrap();
    assert_has(&laptop.run("repository list").unwrap_err(), &["run `roadstead login` again"]);
}

#[tokio::test]
async fn the_last_login_is_the_default_only_where_nothing_else_names_a_registry() {
    let (server, other, laptop) = (registry().await, registry().await, Laptop::new());
    laptop.log_in(&server, PASSWORD).unwrap();
    for list in ["repository list", "du", "pulls", "events"] {
        assert_has(&laptop.run(&format!("{list} --url {}", other.url())).unwrap(), &["you are anonymous"]);
    }
    assert_has(&laptop.run("image delete team/app:v1 --dry-run").unwrap(), &["team/app:v1", "would free"]);
    assert!(!laptop.run("tag list team/app").unwrap().contains("roadstead:"));
    assert_has(
        &laptop.run("tag move team/app:v2 team/app:v1").unwrap(),
        &[&format!("using the registry {}", server.url())],
    );

    fs::write(laptop.0.path().join("empty.toml"), "").unwrap();
    for option in ["--data elsewhere", "--config empty.toml", "--set log.filter=info"] {
        assert_has(&laptop.run(&format!("whoami {option}")).unwrap_err(), &["none is running"]);
    }
    assert_has(
        &laptop.run_with("whoami", "", &[("ROADSTEAD_SERVER_DATA", "elsewhere")]).unwrap_err(),
        &["none is running"],
    );
    fs::create_dir(laptop.0.path().join("data")).unwrap();
    assert_has(&laptop.run("whoami").unwrap_err(), &["none is running"]);
    fs::remove_dir(laptop.0.path().join("data")).unwrap();

    laptop.log_in(&other, PASSWORD).unwrap();
    laptop.run("logout").unwrap();
    laptop.run("whoami").unwrap_err();
    assert_has(&laptop.run(&format!("whoami --url {}", server.address())).unwrap(), &["user:bob"]);
}

#[tokio::test]
async fn a_command_says_when_a_data_directory_takes_the_place_of_the_login() {
    let (remote, local, laptop) = (registry().await, registry().await, Laptop::new());
    std::os::unix::fs::symlink(local.data(), laptop.0.path().join("data")).unwrap();
    assert!(!laptop.run("user list").unwrap().contains("./data"));

    laptop.log_in(&remote, PASSWORD).unwrap();
    assert_has(&laptop.run("user list").unwrap(), &["using the registry in ./data", remote.url()]);
    assert!(!laptop.run("user list --data data").unwrap().contains("./data"));
}

#[tokio::test]
async fn a_new_password_names_the_tokens_that_outlive_the_old_one() {
    let (server, laptop) = (registry().await, Laptop::new());
    assert_eq!(cli(&server, "user password bob", PASSWORD).unwrap(), "");

    let token = super::json(&server, "token create --account bob");
    let own_change = format!("user password bob --url {} --user bob", server.url());
    let output = laptop.run_with(&own_change, "another password", &[("ROADSTEAD_PASSWORD", PASSWORD)]).unwrap();
    assert_has(&output, &[token["id"].as_str().unwrap(), "roadstead token delete ID --account bob"]);
}

#[tokio::test]
async fn the_host_in_a_name_is_removed_if_it_is_the_own_and_never_selects_another_registry() {
    let (other, server, laptop) = (registry().await, registry().await, Laptop::new());
    laptop.log_in(&other, PASSWORD).unwrap();
    laptop.log_in(&server, PASSWORD).unwrap();
    for command in [
        "tag list @",
        "image list @",
        "du @",
        "note @",
        "uses @",
        "image diff @:v1 @:v1",
        "promote @:v1 @:v2",
        "tag delete @:v2",
        "tag delete @:v*",
    ] {
        for host in [other.address(), "docker.io"] {
            let result = laptop.run(&command.replace('@', &format!("{host}/team/app")));
            assert!(result.is_err() || command == "note @", "{command} at {host}: {result:?}");
        }
        laptop.run(&command.replace('@', &format!("{}/team/app", server.address()))).unwrap();
    }
    other.client().get("/v2/team/app/manifests/v1").await.expect(200);
    server.client().get("/v2/team/app/manifests/v1").await.expect(404);
}

#[tokio::test]
async fn the_credentials_of_docker_are_the_fallback_and_unusable_ones_stop_no_command() {
    let (server, laptop) = (registry().await, Laptop::new());
    let with = |password: &str| {
        json!({ "auths": { server.address(): { "username": "bob", "password": password } } }).to_string()
    };
    let file = laptop.0.path().join("config.json");
    fs::write(&file, with(PASSWORD)).unwrap();
    assert_has(&laptop.run(&format!("whoami --url {}", server.url())).unwrap(), &["user:bob", "docker login"]);
    for unusable in [with("an old password"), "{".to_owned(), json!({ "credsStore": "not-installed" }).to_string()] {
        fs::write(&file, unusable).unwrap();
        assert_has(
            &laptop.run(&format!("repository list --url {}", server.url())).unwrap(),
            &["team/app", "warning", "anonymous"],
        );
    }
}
