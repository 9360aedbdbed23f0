//! Where the custom resources of documents differ from their specs in the API.

use roadstead_api::issuers::Issuers;
use roadstead_api::policies::Policies;
use roadstead_api::quotas::Quotas;
use roadstead_api::replications::Replications;
use roadstead_api::retention::Retentions;
use roadstead_api::teams::Teams;
use roadstead_api::webhooks::Webhooks;
use serde_json::{Value, json};

use super::document::{DocumentKind, column};

fn rule(rule: &str, message: &str) -> Value {
    json!({ "x-kubernetes-validations": [{ "rule": rule, "message": message }] })
}

fn items(least: u32, most: u32) -> Value {
    json!({ "minItems": least, "maxItems": most })
}

fn length(most: u32) -> Value {
    json!({ "minLength": 1, "maxLength": most })
}

impl DocumentKind for Policies {
    const KIND: &str = "RegistryPolicy";
    const SHORT_NAMES: &[&str] = &["rsdp"];

    fn columns() -> [Vec<Value>; 2] {
        let mut description = column("Description", ".spec.description");
        description["priority"] = 1.into();
        [Vec::new(), vec![description]]
    }

    fn schema_changes() -> Value {
        json!({
            "description": { "maxLength": 1024 },
            "rules": { "maxItems": 200 },
            "rules.*": rule(
                "[has(self.role), has(self.allow), has(self.deny)].filter(given, given).size() == 1",
                "a rule must have exactly one of role, allow and deny",
            ),
            "rules.*.subjects": items(1, 100), "rules.*.subjects.*": length(512),
            "rules.*.repositories": items(1, 100), "rules.*.repositories.*": length(255),
            "rules.*.groupsFrom": length(128), "rules.*.allow": items(1, 5), "rules.*.deny": items(1, 5),
            "writeOnce": { "maxItems": 200 },
            "writeOnce.*.repositories": items(1, 100), "writeOnce.*.repositories.*": length(255),
            "writeOnce.*.tags": items(1, 100), "writeOnce.*.tags.*": length(128),
        })
    }
}

impl DocumentKind for Teams {
    const KIND: &str = "RegistryTeam";
    const SHORT_NAMES: &[&str] = &["rsdt"];

    fn name_rule() -> (&'static str, String) {
        let message = "the name may have at most 32 characters: it begins the names of the team's robots";
        ("size(self.metadata.name) <= 32", message.into())
    }

    fn columns() -> [Vec<Value>; 2] {
        [vec![column("Namespaces", ".status.namespaces"), column("Percent", ".status.usage.percent")], Vec::new()]
    }

    fn schema_changes() -> Value {
        json!({
            "quota": rule("has(self.bytes) || has(self.tags)", "a quota needs bytes, tags or both"),
            "quota.bytes": { "x-kubernetes-int-or-string": true, "type": null },
            "retention.remove.*": rule("has(self.idleFor) || has(self.beyondNewest)", "a rule needs idleFor, beyondNewest or both"),
        })
    }
}

impl DocumentKind for Quotas {
    const KIND: &str = "RegistryQuota";
    const SHORT_NAMES: &[&str] = &["rsdq"];

    fn schema_changes() -> Value {
        json!({
            "": rule("has(self.bytes) || has(self.tags)", "a quota needs bytes, tags or both"),
            "bytes": {
                "description": "The most bytes of blobs and manifests, such as `50Gi` or `50GB`. Each digest counts once.",
                "x-kubernetes-int-or-string": true, "type": null, "format": null, "minimum": null,
            },
        })
    }

    fn columns() -> [Vec<Value>; 2] {
        [vec![column("Percent", ".status.usage.percent")], Vec::new()]
    }
}

impl DocumentKind for Issuers {
    const KIND: &str = "RegistryIssuer";
    const SHORT_NAMES: &[&str] = &["rsdi"];

    fn name_rule() -> (&'static str, String) {
        let message = "the name must be 2 to 32 lower-case letters: it is the prefix of subjects in policies";
        ("self.metadata.name.matches('^[a-z]{2,32}$')", message.into())
    }

    fn schema_changes() -> Value {
        // The API server drops a misspelled `claims`, and the rule would then match every token.
        json!({ "description": { "maxLength": 1024 }, "rules.*": { "required": ["claims"] } })
    }
}

impl DocumentKind for Retentions {
    const KIND: &str = "RegistryRetention";
    const SHORT_NAMES: &[&str] = &["rsdret"];
    const SERVES_TEAMS: bool = true;

    fn columns() -> [Vec<Value>; 2] {
        [vec![column("Mode", ".spec.mode")], Vec::new()]
    }

    fn schema_changes() -> Value {
        json!({
            "remove.*": rule("has(self.idleFor) || has(self.beyondNewest)", "a rule needs idleFor, beyondNewest or both"),
            "mode": {
                "description": "`Report` only shows what would be deleted. `Remove` deletes it, and needs a team, `uses.enabled` in the chart or \
                                `ignoreRunning`.",
            },
            "brake": {
                "description": "`false` deletes any number of tags. Otherwise more than a fifth of a repository in one day needs a \
                                confirmation: a new value of the annotation `roadstead.dev/confirm`.",
            },
        })
    }
}

impl DocumentKind for Webhooks {
    const KIND: &str = "RegistryWebhook";
    const SHORT_NAMES: &[&str] = &["rsdw"];
    const SERVES_TEAMS: bool = true;

    fn schema_changes() -> Value {
        let mut spec = rule(
            "has(self.url) || has(self.secretName)",
            "a webhook needs url, or secretName of a Secret with the key url",
        );
        spec["description"] = "Sends the events of a registry to a receiver. A new value of the annotation \
                               `roadstead.dev/resend` sends failures again."
            .into();

        json!({
            "": spec,
            "secret": null,
            "authorization": null,
            "secretName": {
                "description": "A Secret with the label `roadstead.dev/webhook=true`, and any of the keys `url` (replaces `spec.url`), \
                                `secret` (signs the messages) and `authorization` (the value of that header).",
                "type": "string", "minLength": 1, "maxLength": 253, "pattern": "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$",
            },
            "url": {
                "description": "The URL of the receiver. A private address or plain HTTP needs `webhooks.private` in `spec.settings` of \
                                the Registry.",
                "minLength": 1, "maxLength": 2048,
            },
            "registryUrl": { "description": "The URL of the registry in the messages. The default is `https://` and its host name." },
            "events": { "maxItems": 50 },
            "successCodes": { "maxItems": 50 },
        })
    }
}

impl DocumentKind for Replications {
    const KIND: &str = "RegistryReplication";
    const SHORT_NAMES: &[&str] = &["rsdrep"];

    fn columns() -> [Vec<Value>; 2] {
        [vec![column("From", ".spec.from.url"), column("To", ".spec.to.url")], Vec::new()]
    }

    fn schema_changes() -> Value {
        json!({
            "": {
                "description": "Copies repositories from or to another registry. Its account is in `spec.credentialsSecrets` of the \
                                Registry. A new value of the annotation `roadstead.dev/finish` finishes it, if nothing is missing. \
                                The value `force` finishes it at once, without the source.",
            },
        })
    }
}
