//! P40, P49: what a push costs beside very many robots and exceptions, or beside hundreds of teams.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use http::Method;
use serde_json::{Value, json};

use super::{Case, Needs, Plan, Work, Workload, figures, fill, images, rights};
use crate::figure::{Baseline, Better, Figures, Target};
use crate::http::{Connection, RequestSpec};
use crate::load::{Until, run};
use crate::server::{Product, Server};

/// With the administrator and the robot that pushes, there are 100,000 accounts.
const ROBOTS: usize = 99_998;
const EXCEPTIONS: usize = 10_000;
const TEAM_COUNT: usize = 300;
const FILLING_CLIENTS: usize = 32;
/// The registries take turns, so that both meet the same speed of the machine.
const TURNS: usize = 10;
const PUSHES_PER_TURN: usize = 200;

const EMPTY: &str = "CPU per push, µs · empty";
const FULL: &str = "CPU per push, µs · full";

pub const OBJECTS: Case = Case {
    id: "P40",
    title: "Pushes beside 100,000 robots and 10,000 exceptions",
    description: "a robot pushes small images, in turns to a registry with these objects and to one without them",
    needs: Needs { accounts: true, ..Needs::NONE },
    products: &[Product::Roadstead],
    figures: &[EMPTY, FULL],
    targets: &[Target { figure: FULL, better: Better::Lower, baseline: Baseline::OwnFigure(EMPTY), ratio: 1.1 }],
    limit: None,
    work: Work::Registries(|| Box::new(Objects::new(Filling::RobotsAndExceptions))),
};

pub const TEAMS: Case = Case {
    id: "P49",
    title: "Pushes beside 300 teams",
    description: "a robot pushes small images, in turns to a registry without teams and to one of 300 teams in another \
                  registry. Each has members, a quota and a retention policy",
    work: Work::Registries(|| Box::new(Objects::new(Filling::Teams))),
    ..OBJECTS
};

enum Filling {
    RobotsAndExceptions,
    Teams,
}

struct Objects {
    filling: Filling,
    empty: Option<Server>,
    /// The `Authorization` headers for the empty registry and for the full one.
    robots: [String; 2],
}

impl Objects {
    fn new(filling: Filling) -> Self {
        Self { filling, empty: None, robots: Default::default() }
    }
}

async fn robot(server: &Server) -> Result<String> {
    Ok(format!("Bearer {}", server.administer(&["robot", "create", "ci", "--allow", "**=push"], "").await?))
}

async fn define(connection: &mut Connection, method: Method, path: &str, body: Value) -> Result<()> {
    let spec = RequestSpec { content_type: Some("application/json"), ..RequestSpec::new(method, path) };
    let response = connection.call(spec, body.to_string().into()).await?;
    ensure!(response.status.is_success(), "{path}: {} {:?}", response.status, response.body);
    Ok(())
}

async fn define_robots_and_exceptions(clients: &mut [Connection], plan: &Plan) -> Result<()> {
    run(clients, Until::Started(plan.count(ROBOTS)), async |it, number| {
        let grants = json!([{ "repositories": "team/**", "verbs": ["pull"] }]);
        define(it, Method::POST, "/api/v1/robots", json!({ "name": format!("r{number}"), "grants": grants })).await
    })
    .await?;
    let expires = String::from_utf8(Command::new("date").args(["-u", "-d", "+30 days", "+%F"]).output()?.stdout)?;
    run(clients, Until::Started(plan.count(EXCEPTIONS)), async |it, number| {
        let advisory = format!("CVE-2026-{number:05}");
        let exception =
            json!({ "advisory": advisory, "repositories": ["team/**"], "reason": "unused", "expires": expires.trim() });
        define(it, Method::PUT, &format!("/api/v1/exceptions/e{number}"), exception).await
    })
    .await?;
    Ok(())
}

/// The first one owns the repository that the robot pushes to.
async fn define_teams(clients: &mut [Connection], plan: &Plan) -> Result<()> {
    run(clients, Until::Started(plan.count(TEAM_COUNT)), async |it, number| {
        let name = if number == 0 { "team".to_owned() } else { format!("team-{number}") };
        let members = json!([{ "subjects": [format!("group:{name}")], "role": "push" }]);
        let team = json!({ "members": members, "quota": { "bytes": "100Gi" }, "retention": { "untaggedFor": "7d" } });
        define(it, Method::PUT, &format!("/api/v1/teams/{name}"), team).await
    })
    .await?;
    Ok(())
}

/// The CPU time of the registry for some pushes.
async fn cost(server: &Server, robot: &str, tag_prefix: &str, pushes: usize) -> Result<Duration> {
    let mut connection = server.endpoint.connect().await?;
    connection.authorization = Some(robot.to_owned());
    let before = server.process.cpu_time()?;
    for number in 0..pushes {
        images::push(&mut connection, "team/app", &format!("{tag_prefix}-{number}")).await?;
    }
    Ok(server.process.cpu_time()?.saturating_sub(before))
}

#[async_trait(?Send)]
impl Workload for Objects {
    async fn prepare(&mut self, server: &mut Server, plan: &Plan) -> Result<Option<String>> {
        let empty = self.empty.insert(server.another().await?);
        self.robots = [robot(empty).await?, robot(server).await?];
        let administrator = rights::user(server, "root", &["--administrator"]).await?;
        let mut clients = server.endpoint.connect_many(FILLING_CLIENTS).await?;
        for client in &mut clients {
            client.authorization = Some(administrator.clone());
        }
        match self.filling {
            Filling::RobotsAndExceptions => define_robots_and_exceptions(&mut clients, plan).await?,
            Filling::Teams => define_teams(&mut clients, plan).await?,
        }
        fill::wait_until_idle(server, plan).await?;
        Ok(None)
    }

    async fn measure(&mut self, server: &mut Server, plan: &Plan, round: usize) -> Result<Figures> {
        let servers = [self.empty.as_ref().context("the empty registry was not started")?, &*server];
        let (pushes, mut costs) = (plan.count(PUSHES_PER_TURN), [Duration::ZERO; 2]);
        for turn in 0..TURNS {
            for (side, server) in servers.into_iter().enumerate() {
                costs[side] += cost(server, &self.robots[side], &format!("{round}-{turn}"), pushes).await?;
            }
        }
        let [empty, full] = costs.map(|cost| cost.as_secs_f64() * 1e6 / (TURNS * pushes) as f64);
        Ok(figures([(EMPTY, empty), (FULL, full)]))
    }
}
