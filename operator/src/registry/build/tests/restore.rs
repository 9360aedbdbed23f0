//! The container that restores a registry.

use super::*;

#[test]
fn a_backup_is_only_restored_before_the_bootstrap() {
    let mut registry = s3();
    let set = |registry: &Registry, restores: bool| {
        let decisions = PlanDecisions { is_bootstrapped: !restores, restores, ..decisions(registry) };
        let objects = build(registry, &operator_config(), &decisions);
        objects.into_iter().find(|object| object.kind.kind == "StatefulSet").unwrap().value
    };
    assert_eq!(set(&registry, true)["spec"]["template"]["spec"].get("initContainers"), None);
    registry.spec.bootstrap = serde_json::from_value(json!({ "backup": "monday", "takeOver": true })).unwrap();
    let (before, after) = (set(&registry, true), set(&registry, false));
    assert_eq!(read_back::<StatefulSet>(&before), before);
    let restores = &before["spec"]["template"]["spec"]["initContainers"][0];
    let args = ["restore", "--if-empty", "--only-as=r-index-0.r-index.ns.svc:5001", "--backup=monday", "--take-over"];
    assert_eq!(restores["args"], json!(args));
    let template = serde_json::from_value(before["spec"]["template"].clone()).unwrap();
    assert_eq!(restricted::violations(&template), Vec::<String>::new());
    assert_eq!(after["spec"]["template"]["spec"].get("initContainers"), None);
    assert_eq!(template_hash(&before), template_hash(&after), "the end of the restore restarts no pods");
    registry.spec.bootstrap = serde_json::from_value(json!({ "archive": { "position": 7 } })).unwrap();
    assert_eq!(set(&registry, true)["spec"]["template"]["spec"]["initContainers"][0]["args"][3], "--position=7");
}

#[test]
fn only_a_new_registry_gets_an_id_for_its_restore() {
    let id = |status: Value| {
        let mut registry = claim();
        registry.spec.bootstrap = serde_json::from_value(json!({ "backup": "nightly", "takeOver": true })).unwrap();
        registry.status = serde_json::from_value(status).unwrap();
        let set = index_stateful_set(
            &registry,
            &operator_config(),
            &PlanDecisions { restores: true, ..decisions(&registry) },
        );
        let variables = set.value["spec"]["template"]["spec"]["initContainers"][0]["env"].as_array().unwrap().clone();
        variables
            .into_iter()
            .find(|variable| variable["name"] == "RESTORE_ONCE_ID")
            .map(|variable| variable["value"].clone())
    };
    let conditions = json!([{ "type": "Ready", "status": "True", "reason": "Serving", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z" }]);

    assert_eq!(id(json!({ "observedGeneration": -1 })), Some(json!("0a0b")));
    assert_eq!(id(json!({ "conditions": conditions, "restoreId": "0a0b" })), Some(json!("0a0b")));
    assert_eq!(
        id(json!({ "conditions": conditions })),
        None,
        "an id would repeat its restore, and lose the later pushes"
    );
}
