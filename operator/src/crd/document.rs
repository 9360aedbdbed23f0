//! The custom resource of a [`Resource`]. Its schema is that of the spec in the API, with the name of the Registry added.

use std::borrow::Cow;
use std::marker::PhantomData;

use k8s_openapi::NamespaceResourceScope;
use kube::core::schema::{OptionalEnum, StructuralSchemaRewriter};
use kube::core::{ObjectMeta, TypeMeta};
use roadstead_api::limits::LIMITS;
use roadstead_api::resource::Resource;
use roadstead_api::stored::{Stored, StoredKind};
use roadstead_protocol::gate::{EXCEPTIONS, GATES};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use schemars::transform::{AddNullable, RecursiveTransform};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::GROUP;
use super::access::{DocumentStatus, same_registry};
use super::schema::field;

/// What is particular to the custom resource of a kind.
pub trait DocumentKind: Resource {
    /// Such as `RegistryPolicy`.
    const KIND: &str;
    const SHORT_NAMES: &[&str] = &[];
    /// Whether the namespace of a team can have such objects.
    const SERVES_TEAMS: bool = false;

    /// The rule for the name of an object, in CEL, and its message.
    fn name_rule() -> (&'static str, String) {
        let why = format!("it is also the name of the {} in the registry", Self::NOUN);
        ("size(self.metadata.name) <= 64", format!("the name may have at most 64 characters: {why}"))
    }

    /// The columns of `kubectl get` that only this kind has, before and after those of the condition.
    fn columns() -> [Vec<Value>; 2] {
        Default::default()
    }

    /// Where the spec differs from that of the API: the path of a field, such as `rules.*.claims`, and the keys that its schema gets. A
    /// null removes a key. The empty path is the spec itself.
    fn schema_changes() -> Value {
        json!({})
    }
}

impl<K: StoredKind> DocumentKind for Stored<K> {
    const KIND: &str = K::KIND.of_object();

    fn columns() -> [Vec<Value>; 2] {
        let before = match K::PLURAL {
            GATES => vec![column("Mode", ".spec.mode")],
            EXCEPTIONS => vec![column("Advisory", ".spec.advisory"), column("Expires", ".spec.expires")],
            LIMITS => vec![column("Subjects", ".spec.subjects"), column("Bandwidth", ".spec.bandwidth")],
            _ => Vec::new(),
        };
        [before, Vec::new()]
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(bound = "")]
pub struct Document<R> {
    #[serde(flatten)]
    types: Option<TypeMeta>,
    pub metadata: ObjectMeta,
    pub spec: DocumentSpec,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<DocumentStatus>,
    #[serde(skip)]
    resource: PhantomData<R>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct DocumentSpec {
    pub registry: String,
    /// As the user has written them. The reconciler parses them, so that it can report a mistake in the status.
    #[serde(flatten)]
    pub fields: Map<String, Value>,
}

impl<R: DocumentKind> kube::Resource for Document<R> {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        R::KIND.into()
    }

    fn group((): &()) -> Cow<'_, str> {
        GROUP.into()
    }

    fn version((): &()) -> Cow<'_, str> {
        "v1alpha1".into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        format!("registry{}", R::PLURAL).into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

pub fn column(name: &str, path: &str) -> Value {
    json!({ "name": name, "type": if name == "Age" { "date" } else { "string" }, "jsonPath": path })
}

/// The custom resource definition.
pub fn definition<R: DocumentKind>() -> Value {
    let plural = format!("registry{}", R::PLURAL);
    let (rule, message) = R::name_rule();
    let spec = spec::<R>();

    let ready = |field| format!(".status.conditions[?(@.type=='Ready')].{field}");
    let [before, after] = R::columns();
    let columns = [
        vec![column("Registry", ".spec.registry")],
        before,
        vec![column("Ready", &ready("status")), column("Reason", &ready("reason"))],
        after,
        vec![column("Age", ".metadata.creationTimestamp")],
    ];

    let schema = json!({
        "title": R::KIND, "description": spec["description"], "type": "object", "required": ["spec"],
        "properties": { "spec": spec, "status": structural::<DocumentStatus>() },
        "x-kubernetes-validations": [{ "rule": rule, "message": message }],
    });

    let names = json!({
        "kind": R::KIND, "plural": plural, "singular": R::KIND.to_lowercase(), "shortNames": R::SHORT_NAMES, "categories": ["roadstead"],
    });
    let version = json!({
        "name": "v1alpha1", "served": true, "storage": true, "subresources": { "status": {} },
        "additionalPrinterColumns": columns.concat(), "schema": { "openAPIV3Schema": schema },
    });

    json!({
        "metadata": { "name": format!("{plural}.{GROUP}") },
        "spec": { "group": GROUP, "scope": "Namespaced", "names": names, "versions": [version] },
    })
}

fn spec<R: DocumentKind>() -> Value {
    let mut spec = structural::<R::Spec>();
    let (description, most) = if R::SERVES_TEAMS {
        ("Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.", 104)
    } else {
        ("Name of the Registry, in the same namespace.", 40)
    };
    spec["properties"]["registry"] =
        json!({ "description": description, "type": "string", "minLength": 1, "maxLength": most });

    for (path, keys) in R::schema_changes().as_object().into_iter().flatten() {
        let field = field(&mut spec, path);
        for (key, value) in keys.as_object().into_iter().flatten() {
            field[key] = value.clone();
        }
        if keys.is_null() {
            *field = Value::Null;
        }
    }
    spec["properties"].as_object_mut().into_iter().for_each(|fields| fields.retain(|_, field| !field.is_null()));

    for (list, first) in [("required", json!("registry")), ("x-kubernetes-validations", json!(same_registry()))] {
        let rest = spec[list].as_array().cloned().unwrap_or_default();
        spec[list] = std::iter::once(first).chain(rest).collect();
    }
    spec
}

/// The schema of a type as the API server takes it
/// (kubernetes.io/docs/tasks/extend-kubernetes/custom-resources/custom-resource-definitions, "Specifying a structural schema"). It forbids
/// `uniqueItems`, and knows only signed integers.
fn structural<T: JsonSchema>() -> Value {
    let restrict = |schema: &mut schemars::Schema| {
        schema.remove("uniqueItems");
        schema.remove("title");
        if let Some(bits) = schema.get("format").and_then(Value::as_str).and_then(|it| it.strip_prefix("uint")) {
            schema.insert("format".into(), if matches!(bits, "" | "64") { "int64" } else { "int32" }.into());
        }
    };

    let settings = SchemaSettings::openapi3()
        .with(|settings| (settings.inline_subschemas, settings.meta_schema) = (true, None))
        .with_transform(AddNullable::default())
        .with_transform(StructuralSchemaRewriter)
        .with_transform(OptionalEnum)
        .with_transform(RecursiveTransform(restrict));
    settings.into_generator().into_root_schema_for::<T>().into()
}
