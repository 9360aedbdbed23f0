//! Teams through the API and the web UI, as their administrators use them.

use serde_json::{Value, json};

use super::{BOB, CAROL, ROOT, Team, api};
use crate::support::Client;
use crate::web::Browser;

fn administered_by(user: &str) -> Value {
    json!({ "members": [{ "subjects": [format!("user:{user}")], "role": "admin" }], "quota": { "tags": 100 } })
}

/// `carol` administers the team `shop`, and `bob` the team `bank`.
async fn start() -> Team {
    let team = Team::start().await;
    api(&team.root, "PUT", "teams/shop", &administered_by("carol")).await.expect(200);
    api(&team.root, "PUT", "teams/bank", &administered_by("bob")).await.expect(200);
    team
}

/// Creates the robot `ci` within a team, and logs in as it.
async fn robot_ci(team: &Team, admin: &Client, name: &str) -> Client {
    let robot = json!({ "name": "ci", "grants": [{ "repositories": format!("{name}/**"), "role": "push" }] });
    let created = api(admin, "POST", "robots", &robot).await.expect(201).json();
    let robot = format!("{name}+ci");
    assert_eq!(created["name"], robot);

    let token = api(admin, "POST", &format!("robots/{robot}/tokens"), &json!({})).await.expect(201).json();
    team.registry.as_user(&robot, token["token"].as_str().unwrap())
}

#[tokio::test]
async fn each_team_has_its_own_robot_ci_until_the_team_is_deleted() {
    let team = start().await;
    let shop = robot_ci(&team, &team.carol, "shop").await;
    let bank = robot_ci(&team, &team.bob, "bank").await;
    shop.push_image("shop/app", "v1", "one").await;
    bank.push_image("bank/app", "v1", "two").await;
    assert!(bank.get("/v2/shop/app/manifests/v1").await.status.is_client_error());

    api(&team.root, "DELETE", "teams/shop", &Value::Null).await.expect(204);
    shop.get("/v2/shop/app/manifests/v1").await.expect(401);
    bank.get("/v2/bank/app/manifests/v1").await.expect(200);
    team.root.get("/v2/shop/app/manifests/v1").await.expect(200);
    let overview = api(&team.root, "GET", "overview", &Value::Null).await.expect(200).json().to_string();
    assert!(overview.contains("shop/app"), "{overview}");
}

#[tokio::test]
async fn an_administrator_of_a_team_changes_its_members_and_is_told_who_changes_its_quota() {
    let team = start().await;
    let mut shop = administered_by("carol");
    shop["members"][0]["subjects"] = json!(["user:carol", "group:dev"]);
    api(&team.carol, "PUT", "teams/shop", &shop).await.expect(200);
    team.bob.push_image("shop/app", "v1", "one").await;

    shop["quota"]["tags"] = json!(101);
    let refused = api(&team.carol, "PUT", "teams/shop", &shop).await.expect(403).json().to_string();
    assert!(refused.contains("only a registry administrator"), "{refused}");
    api(&team.carol, "DELETE", "teams/shop", &Value::Null).await.expect(403);
}

#[tokio::test]
async fn a_robot_that_stops_with_its_author_is_named_until_a_successor_has_taken_it_over() {
    let team = start().await;
    robot_ci(&team, &team.carol, "shop").await;
    let is_named = async || {
        let shown = api(&team.bob, "GET", "teams/shop", &Value::Null).await.expect(200).json().to_string();
        let overview = api(&team.root, "GET", "overview", &Value::Null).await.expect(200).json().to_string();
        [shown, overview].map(|text| text.contains("the robot shop+ci has stopped, since user:carol has left"))
    };

    let handed_over = api(&team.carol, "PUT", "teams/shop", &administered_by("bob")).await.expect(200).json();
    assert!(handed_over["warnings"].to_string().contains("shop+ci has stopped"), "{handed_over}");
    assert_eq!(is_named().await, [true, true]);

    let grants = json!({ "grants": [{ "repositories": "shop/**", "role": "push" }] });
    api(&team.bob, "PATCH", "robots/shop+ci", &grants).await.expect(200);
    assert_eq!(is_named().await, [true, true], "its token is still that of the former administrator");

    let token = api(&team.bob, "POST", "robots/shop+ci/tokens", &json!({})).await.expect(201).json();
    team.registry.as_user("shop+ci", token["token"].as_str().unwrap()).push_image("shop/app", "v1", "one").await;
    assert_eq!(is_named().await, [false, false]);
}

#[tokio::test]
async fn another_team_and_its_objects_answer_like_those_that_do_not_exist() {
    let team = start().await;
    robot_ci(&team, &team.bob, "bank").await;
    let retention = json!({ "repositories": ["bank/**"], "untaggedFor": "7d" });
    let stored = api(&team.bob, "PUT", "retentions/ci", &retention).await.expect(200).json();
    assert_eq!(stored["name"], "bank+ci");

    for kind in ["teams", "robots", "policies", "retentions", "quotas"] {
        let list = api(&team.carol, "GET", kind, &Value::Null).await.expect(200).json().to_string();
        assert!(!list.contains("bank"), "{list}");
    }
    for name in ["bank", "ghost"] {
        let explain = format!("explain?subject=robot:{name}%2Bci&verb=pull&repository=shop/app");
        api(&team.carol, "GET", &explain, &Value::Null).await.expect(403);
        let rule = json!({ "subjects": [format!("robot:{name}+ci")], "repositories": ["shop/app"], "role": "pull" });
        let stored = api(&team.carol, "PUT", "policies/guest", &json!({ "rules": [rule] })).await.expect(200).json();
        assert!(!stored.to_string().contains("does not exist"), "{stored}");
    }
    for path in ["teams/?", "robots/?+ci", "robots/?+ci/tokens", "retentions/?+ci", "policies/team:?", "quotas/team:?"]
    {
        for method in ["GET", "DELETE"] {
            let answer = async |name: &str| {
                let answer = api(&team.carol, method, &path.replace('?', name), &Value::Null).await;
                (answer.status, answer.json()["errors"][0]["message"].to_string().replace(name, "?"))
            };
            assert_eq!(answer("bank").await, answer("ghost").await, "{method} {path}");
        }
    }
}

#[tokio::test]
async fn the_page_of_a_team_has_its_objects_and_is_shown_only_to_its_administrators() {
    let team = start().await;
    robot_ci(&team, &team.carol, "shop").await;

    for (name, password, status) in [("root", ROOT, 200), ("carol", CAROL, 200), ("bob", BOB, 404)] {
        let browser = Browser::new(&team.registry);
        browser.log_in(name, password).await;
        let page = browser.get("/-/teams/shop").await.expect(status);
        assert_eq!(String::from_utf8_lossy(&page.body).contains("/-/robots/shop+ci"), status == 200, "{name}");
        let page = browser.get("/-/robots/shop+ci").await.expect(status);
        assert_eq!(String::from_utf8_lossy(&page.body).contains("shop%2Bci"), status == 200, "{name}");
    }
}

#[tokio::test]
async fn a_team_with_the_name_of_a_deleted_one_sees_nothing_of_that_in_its_audit() {
    let team = start().await;
    robot_ci(&team, &team.carol, "shop").await;
    api(&team.root, "DELETE", "teams/shop", &Value::Null).await.expect(204);
    let mut next = administered_by("bob");
    next["repositories"] = json!(["store/**"]);
    api(&team.root, "PUT", "teams/shop", &next).await.expect(200);
    let robot = json!({ "name": "ci", "grants": [{ "repositories": "store/**", "role": "push" }] });
    api(&team.bob, "POST", "robots", &robot).await.expect(201);

    let audit = api(&team.bob, "GET", "audit", &Value::Null).await.expect(200).json().to_string();
    assert!(audit.contains("shop+ci") && !audit.contains("carol"), "{audit}");
}
