//! Descriptions and deprecations.

use super::{assert_has, cli, push, start};
use crate::support::cli::admin;

/// moby/moby#2936, docker/hub-feedback#907
#[tokio::test]
async fn a_pull_of_a_deprecated_tag_has_a_warning_in_which_text_stays_text() {
    let server = start(&[]).await;
    push(&server, "app:1.2 app:1.3 app:2.0").await;
    let note = |name, flag, text| assert_eq!(admin(&server, &["note", name, flag, text], b"").code, Some(0));
    let warning = async |reference: &str| {
        let answer = server.client().get(&format!("/v2/app/manifests/{reference}")).await.expect(200);
        answer.headers.get("warning").map(|value| String::from_utf8(value.as_bytes().to_vec()).unwrap())
    };
    note("app:1.*", "--deprecated", "use 2.x");
    note("app:1.3", "--deprecated", "<b>\"bad\"\\\r\nSet-Cookie: é");
    note("app", "--description", "The <i>app</i>");
    assert_eq!(warning("1.2").await.unwrap(), r#"299 - "app:1.2 is deprecated: use 2.x""#);
    assert_eq!(warning("1.3").await.unwrap(), r#"299 - "app:1.3 is deprecated: <b>\"bad\"\\ Set-Cookie: é""#);
    assert_eq!(warning("2.0").await, None);
    for (path, part) in [("/app", "i&gt;app"), ("/app:1.3", "Deprecated: &#60;b"), ("/-/notes/app", "use 2.x")] {
        let page = server.client().request("GET", path).header("accept", "text/html").send().await.expect(200);
        let page = String::from_utf8(page.body).unwrap();
        assert!(page.contains(part) && !page.contains("<i>") && !page.contains("<b>"), "{path}: {page}");
    }

    note("app:1.*", "--deprecated", "");
    assert_eq!(warning("1.2").await, None);
    note("app", "--deprecated", "moved to team/app");
    let digest = server.client().head("/v2/app/manifests/2.0").await.header("docker-content-digest").to_owned();
    assert_eq!(warning(&digest).await.unwrap(), r#"299 - "app is deprecated: moved to team/app""#);
    assert_has(&cli(&server, "note app", "").unwrap(), &["The <i>app</i>", "deprecated (*): moved"]);
    assert_has(&cli(&server, "note typo --deprecated text", "").unwrap_err(), &["repository is unknown"]);
    assert_has(
        &cli(&server, &format!("note app --deprecated {}", "x".repeat(501)), "").unwrap_err(),
        &["at most 500 bytes"],
    );
}
