//! In a cluster, a change of accounts or policies applies to the next request on every process, and survives the loss
//! of the leader.

use serde_json::{Value, json};

use super::{api, bearer};
use crate::support::cluster::Cluster;
use crate::support::wait::eventually;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn an_acknowledged_change_applies_on_every_process_and_survives_the_leader() {
    let cluster = Cluster::up(3, 3, &["access.anonymous=nothing"]);
    cluster.administer_with_input(&["user", "create", "root", "--administrator"], "the administrator's");
    cluster.administer_with_input(&["user", "create", "bob"], "password 0");
    let token = cluster.administer(&["robot", "create", "ci", "--allow", "team/**=push"]);
    let clients = cluster.clients();
    let root = clients[0].as_user("root", "the administrator's");
    let policy = json!({ "rules": [{ "subjects": ["user:bob"], "repositories": ["team/**"], "role": "delete" }] });
    api(&root, "PUT", "policies/team", &policy).await.expect(200);

    let digest = clients[1].as_user("ci", token.trim()).push_image("team/app", "v1", "built").await;
    for number in 0..6 {
        let (client, old, new) =
            (&clients[number % 3], format!("password {number}"), format!("password {}", number + 1));
        let issued = bearer(&client.as_user("bob", &old), &["repository:team/app:pull"]).await;
        for client in &clients {
            client.as_user("bob", &old).get("/v2/team/app/manifests/v1").await.expect(200);
            client
                .authorized(&format!("Bearer {issued}"))
                .get(&format!("/v2/team/app/manifests/{digest}"))
                .await
                .expect(200);
        }
        api(&client.as_user("bob", &old), "PUT", "users/bob/password", &json!({ "password": new })).await.expect(204);
        for client in &clients {
            for path in
                ["/v2/team/app/manifests/v1".to_owned(), format!("/v2/team/app/manifests/{digest}"), "/v2/".into()]
            {
                client.as_user("bob", &old).get(&path).await.expect_error(401, "UNAUTHORIZED");
            }
            client.as_user("bob", &new).get("/v2/team/app/manifests/v1").await.expect(200);
            client.authorized(&format!("Bearer {issued}")).get("/v2/team/app/manifests/v1").await.expect(401);
        }
    }
    cluster.kill(&cluster.leader().await);
    let bob = clients[2].as_user("bob", "password 6");
    eventually("another node leads", async || bob.get("/v2/team/app/manifests/v1").await.status == 200).await;
    for client in &clients {
        client.as_user("ci", token.trim()).get("/v2/team/app/manifests/v1").await.expect(200);
        client.as_user("bob", "password 5").get("/v2/").await.expect_error(401, "UNAUTHORIZED");
    }
    let listed: Value = serde_json::from_str(&cluster.administer(&["user", "list", "--json"])).unwrap();
    let names: Vec<_> = listed.as_array().unwrap().iter().map(|user| user["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["bob", "root"]);
}
