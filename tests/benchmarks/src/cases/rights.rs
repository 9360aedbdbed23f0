//! P24: pulls and lists of a user under more and more access rules and repositories.

use std::fmt::Write as _;

use anyhow::Result;
use async_trait::async_trait;
use bytes::Bytes;

use super::{Case, Needs, Plan, Work, Workload, fill};
use crate::figure::{Figures, Target};
use crate::http::Connection;
use crate::load::{Until, run};
use crate::oci_client::Manifest;
use crate::server::{Product, Server};

/// The only repository that the user can see.
const VISIBLE: &str = "zz/visible";
const REPOSITORIES_PER_RULE: usize = 10;
/// The groups of the user.
const GROUPS: usize = 1000;
const RULES_PER_POLICY: usize = 100;
const REQUESTS: usize = 2000;

pub const RULES: Case = Case {
    id: "P24",
    title: "Up to 10,000 access rules and 100,000 repositories",
    description: "a user in 1,000 groups may pull one repository. At each step, there are more rules for other groups, \
                  and ten repositories for each rule. One client pulls by tag, and lists the repositories that it can \
                  see: in the catalog, and by the last push. Its pulls alternate with those of a user in one group",
    needs: Needs { pinned: true, accounts: true, ..Needs::NONE },
    products: &[Product::Roadstead],
    figures: &[
        "pull p50, µs · 100",
        "list p50, µs · 100",
        "by last push p50, µs · 100",
        "pull in one group p50, µs · 100",
        "pull p50, µs · 1000",
        "list p50, µs · 1000",
        "by last push p50, µs · 1000",
        "pull in one group p50, µs · 1000",
        "pull p50, µs · 10 000",
        "list p50, µs · 10 000",
        "by last push p50, µs · 10 000",
        "pull in one group p50, µs · 10 000",
    ],
    targets: &[
        Target::flat("pull p50, µs · 10 000", "pull in one group p50, µs · 10 000"),
        Target::flat("pull p50, µs · 10 000", "pull p50, µs · 100"),
        Target::flat("list p50, µs · 10 000", "list p50, µs · 100"),
        Target::flat("by last push p50, µs · 10 000", "by last push p50, µs · 100"),
    ],
    limit: None,
    work: Work::Registries(|| Box::new(Rules::default())),
};

/// The figures of each run, over all steps.
#[derive(Default)]
struct Rules {
    runs: Vec<Figures>,
}

/// The password of each [`user`].
pub const PASSWORD: &str = "the password of a benchmark";

/// A new user with a token, as an `Authorization` header.
pub async fn user(server: &Server, name: &str, options: &[&str]) -> Result<String> {
    server.administer(&[&["user", "create", name], options].concat(), &format!("{PASSWORD}\n")).await?;
    Ok(format!("Bearer {}", server.administer(&["token", "create", "--account", name], "").await?))
}

#[async_trait(?Send)]
impl Workload for Rules {
    async fn prepare(&mut self, server: &mut Server, plan: &Plan) -> Result<Option<String>> {
        let administrator = user(server, "root", &["--administrator"]).await?;
        let groups: Vec<String> = (0..GROUPS).map(|number| format!("--group=mine-{number}")).collect();
        let reader = user(server, "reader", &groups.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        let plain = user(server, "plain", &["--group=mine-7"]).await?;
        let see = format!("{{rules: [{{subjects: [\"group:mine-7\"], repositories: [\"{VISIBLE}\"], role: pull}}]}}");
        server.administer(&["policy", "apply", "visible", "-"], &see).await?;
        let authorize = |connection: &mut Connection| connection.authorization = Some(administrator.clone());
        let name = |number| if number == 0 { VISIBLE.to_owned() } else { format!("team-{number}/app") };
        let plan_of_fill = &Plan { fill_timeout: plan.fill_timeout * 10, ..*plan };
        let manifest: Manifest = fill::only_manifest();
        self.runs = vec![Figures::new(); plan.runs];
        let (mut rules, mut repositories, mut note) = (0, 0, None);
        for (count, step) in [(100, "100"), (1000, "1000"), (10_000, "10 000")] {
            let missing = repositories..plan.count(count * REPOSITORIES_PER_RULE);
            (repositories, note) = fill::repositories_with(server, plan_of_fill, name, missing, authorize).await?;
            while rules < plan.count(count) {
                let mut policy = "rules:\n".to_owned();
                for number in rules..rules + RULES_PER_POLICY {
                    writeln!(
                        policy,
                        "- {{subjects: [\"group:team-{number}\"], repositories: [\"team-{number}/**\"], role: push}}"
                    )?;
                }
                server.administer(&["policy", "apply", &format!("teams-{rules}"), "-"], &policy).await?;
                rules += RULES_PER_POLICY;
            }
            // A new connection, since filling takes longer than the server keeps an idle one.
            let mut one = server.endpoint.connect_many(1).await?;
            for seen in &mut self.runs {
                // The two users alternate. The lists are those of the last one.
                let pulls = run(&mut one, Until::Started(2 * plan.count(REQUESTS)), async |it, number| {
                    it.authorization = Some([&plain, &reader][number % 2].clone());
                    it.get_manifest(&format!("/v2/{VISIBLE}/manifests/v1"), &manifest).await
                })
                .await?;
                let lists = run(&mut one, Until::Started(plan.count(REQUESTS)), async |it, _| {
                    let (page, _) = it.page("/v2/_catalog?n=100").await?;
                    let expected = Bytes::from(format!("{{\"repositories\":[\"{VISIBLE}\"]}}"));
                    anyhow::ensure!(page.body == expected, "the catalog is {:?}", page.body);
                    Ok(())
                })
                .await?;
                let latest = run(&mut one, Until::Started(plan.count(REQUESTS)), async |it, _| {
                    it.page("/api/v1/repositories?sort=pushed").await.map(drop)
                })
                .await?;
                seen.insert(format!("by last push p50, µs · {step}"), latest.quantile_micros(0.5));
                seen.insert(format!("pull in one group p50, µs · {step}"), pulls.median_of_every(2, 0));
                seen.insert(format!("pull p50, µs · {step}"), pulls.median_of_every(2, 1));
                seen.insert(format!("list p50, µs · {step}"), lists.quantile_micros(0.5));
            }
        }
        Ok(note)
    }

    async fn measure(&mut self, _: &mut Server, _: &Plan, turn: usize) -> Result<Figures> {
        Ok(std::mem::take(&mut self.runs[turn]))
    }
}
