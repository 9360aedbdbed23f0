//! The custom resource definitions as YAML: the contents of `crds/` and of the chart. Descriptions of the Kubernetes
//! types are dropped: with them, an object would exceed the size that `kubectl apply` accepts.

use serde_json::{Value, json};

/// Descriptions below this depth belong to Kubernetes types and are dropped.
const MAX_DESCRIPTION_DEPTH: usize = 3;

/// Fields whose words are accepted with a capital and with a small first letter, since the kinds differ in that. Their types have aliases.
const WORD_FIELDS: [&str; 15] = [
    "allow",
    "anonymous",
    "count",
    "deltas",
    "deny",
    "featureLevel",
    "format",
    "mode",
    "orderBy",
    "role",
    "severity",
    "termination",
    "unscanned",
    "vanished",
    "verbs",
];

/// The name and content of the file for each custom resource definition.
pub fn files() -> Result<Vec<(String, String)>, serde_json::Error> {
    let mut files = Vec::new();
    for crd in super::all() {
        let mut value = serde_json::to_value(&crd)?;
        let versions = value["spec"]["versions"].as_array_mut().into_iter().flatten();
        for schema in versions.filter_map(|version| version.pointer_mut("/schema/openAPIV3Schema/properties")) {
            tidy(schema, 0);
            for path in super::no_value::conditions(&crd.spec.names.kind) {
                keep_null(&mut schema["spec"], path);
            }
            // kstatus takes an object without `observedGeneration` for finished, even before the operator has seen it.
            schema["status"]["default"] = json!({ "observedGeneration": -1 });
        }
        select_by_registry(&mut value["spec"]["versions"][0]);

        let text = serde_saphyr::to_string(&value).map_err(serde::ser::Error::custom)?;
        files.push((format!("{}.yaml", crd.spec.names.plural), text));
    }

    Ok(files)
}

/// Lets `kubectl --field-selector spec.registry=NAME` select the objects of one Registry:
/// <https://kubernetes.io/docs/tasks/extend-kubernetes/custom-resources/custom-resource-definitions/#crd-selectable-fields>.
fn select_by_registry(version: &mut Value) {
    if version.pointer("/schema/openAPIV3Schema/properties/spec/properties/registry").is_some() {
        version["selectableFields"] = json!([{ "jsonPath": ".spec.registry" }]);
    }
}

/// The schema of the field at a path, in which `*` stands for the items of a list or a map.
pub(super) fn field<'s>(spec: &'s mut Value, path: &str) -> &'s mut Value {
    path.split_terminator('.').fold(spec, |schema, step| match step {
        "*" if schema.get("items").is_some() => &mut schema["items"],
        "*" => &mut schema["additionalProperties"],
        _ => &mut schema["properties"][step],
    })
}

/// Makes the API server store a null at this path, so that the operator can refuse it.
fn keep_null(spec: &mut Value, path: &str) {
    if path != super::no_value::ALL_FIELDS {
        field(spec, path)["nullable"] = true.into();
        return;
    }
    let required = spec["required"].as_array().cloned().unwrap_or_default();
    let fields = spec["properties"].as_object_mut().into_iter().flatten();
    for (_, optional) in fields.filter(|(name, _)| !required.contains(&json!(name))) {
        optional["nullable"] = true.into();
    }
}

/// Adds the other case of each word to the schema of a word, or of a list of words.
fn accept_both_cases(field: &mut Value) {
    let pointer = if field.get("items").is_some() { "/items/enum" } else { "/enum" };
    let Some(Value::Array(words)) = field.pointer_mut(pointer) else { return };
    let other = |word: &Value| {
        let (first, rest) = word.as_str()?.split_at_checked(1)?;
        let first = if first == first.to_lowercase() { first.to_uppercase() } else { first.to_lowercase() };
        Some(Value::String(first + rest))
    };
    let others: Vec<Value> = words.iter().filter_map(other).collect();
    words.extend(others);
}

fn tidy(schema: &mut Value, depth: usize) {
    match schema {
        Value::Object(fields) => {
            if depth > MAX_DESCRIPTION_DEPTH && fields.get("description").is_some_and(Value::is_string) {
                fields.remove("description");
            }

            // The API server is to drop a null, which the operator reads as absent.
            if fields.get("nullable").is_some_and(Value::is_boolean) {
                fields.remove("nullable");
            }
            if let Some(Value::Array(values)) = fields.get_mut("enum") {
                values.retain(|value| !value.is_null());
            }

            for (name, field) in fields.iter_mut() {
                tidy(field, depth + usize::from(name == "properties"));
                if WORD_FIELDS.contains(&name.as_str()) {
                    accept_both_cases(field);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| tidy(item, depth)),
        Value::Number(number) => {
            if let Some(whole) = number.as_f64().filter(|whole| whole.fract() == 0.0) {
                *number = (whole as i64).into();
            }
        }
        _ => {}
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use roadstead_config::input::document;
    use roadstead_protocol::access::policy;
    use roadstead_protocol::{retention, webhook};
    use serde::de::DeserializeOwned;

    use super::*;
    use crate::crd::{access, index, mirrors, registry};

    fn field(plural: &str, path: &str) -> Value {
        static FILES: std::sync::LazyLock<Vec<(String, String)>> = std::sync::LazyLock::new(|| files().unwrap());
        let (_, text) = FILES.iter().find(|(name, _)| *name == format!("{plural}.yaml")).unwrap();
        let crd: Value = serde_saphyr::from_str(text).unwrap();
        let path = path.replace('.', "/properties/").replace("[]", "/items");
        crd.pointer(&format!("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/{path}"))
            .unwrap()
            .clone()
    }

    #[test]
    fn the_secrets_of_a_webhook_cannot_be_written_in_its_object() {
        let crd = json!(crate::crd::of_document::<roadstead_api::webhooks::Webhooks>());
        let fields = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
        assert_eq!(
            ["secretName", "secret", "authorization"].map(|name| fields.get(name).is_some()),
            [true, false, false]
        );
    }

    #[test]
    fn the_api_server_keeps_a_condition_without_a_value() {
        assert_eq!(field("registryretentions", "remove[].idleFor")["nullable"], true);
        assert_eq!(field("registryissuers", "rules[].claims")["additionalProperties"]["nullable"], true);
        assert_eq!(field("registryretentions", "brake").get("nullable"), None);
    }

    fn reads_both_cases<T: DeserializeOwned + PartialEq>(plural: &str, path: &str) {
        let words = field(plural, path)["enum"].take();
        let is_document = !matches!(plural, "registries" | "registryrobots");
        let words: Vec<T> = if is_document {
            document::read(&words.to_string()).unwrap()
        } else {
            serde_json::from_value(words).unwrap()
        };
        let (own, other) = words.split_at(words.len() / 2);
        assert!(own == other, "{path}");
    }

    #[test]
    fn the_operator_reads_each_word_that_the_schema_accepts_in_both_cases() {
        reads_both_cases::<access::Role>("registryrobots", "grants[].role");
        reads_both_cases::<access::Verb>("registryrobots", "grants[].verbs[]");
        reads_both_cases::<registry::Anonymous>("registries", "access.anonymous");
        reads_both_cases::<index::FeatureLevel>("registries", "index.featureLevel");
        reads_both_cases::<mirrors::Vanished>("registries", "mirrors[].vanished");
        reads_both_cases::<policy::Role>("registrypolicies", "rules[].role");
        reads_both_cases::<retention::Mode>("registryretentions", "mode");
        reads_both_cases::<retention::Count>("registryretentions", "remove[].count");
        reads_both_cases::<retention::OrderBy>("registryretentions", "remove[].orderBy");
        reads_both_cases::<webhook::Format>("registrywebhooks", "format");
    }

    #[test]
    fn the_schema_accepts_the_durations_of_the_command_line_and_the_schedules_of_a_cron_job() {
        for (plural, path, accepted, rejected) in [
            ("registryrobots", "pullSecret.rotate", ["24h", "7d", "2 weeks", "1d 12h"], ["24", "-1h"]),
            ("registrybackups", "schedule", ["0 3 * * *", "@daily", "@hourly", "@midnight"], ["daily", "@reboot"]),
        ] {
            let pattern = regex::Regex::new(field(plural, path)["pattern"].as_str().unwrap()).unwrap();
            assert!(accepted.iter().all(|text| pattern.is_match(text)), "{path}");
            assert!(!rejected.iter().any(|text| pattern.is_match(text)), "{path}");
        }
    }

    #[test]
    fn a_new_object_of_any_kind_has_a_generation_that_is_not_observed() {
        for (name, text) in files().unwrap() {
            let crd: Value = serde_saphyr::from_str(&text).unwrap();
            let status = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"];
            assert_eq!(status["default"]["observedGeneration"], -1, "{name}");
        }
    }
}
