//! Reads the JSON of an OpenVEX document, and checks each statement by itself.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::product::{self, Component};
use super::{MAX_STATEMENTS, Product, VexError};
use crate::excerpt;

/// Limits the combinations of a vulnerability's name, a product and a subcomponent, which multiply.
const MAX_COMBINATIONS: usize = 200_000;

/// A statement of any status.
pub(super) struct Entry {
    /// The vulnerability's name, then its aliases.
    pub(super) names: Vec<String>,
    pub(super) time: Timestamp,
    /// Present for `not_affected` and `fixed`.
    pub(super) reason: Option<String>,
    /// An error matters only if the statement is imported, or may cancel one that is.
    pub(super) products: Vec<Result<Product, String>>,
}

/// Unknown fields are refused, because a misspelled `subcomponents` would widen the statement.
#[derive(Deserialize)]
struct RawStatement {
    vulnerability: Value,
    status: Status,
    timestamp: Option<String>,
    justification: Option<String>,
    impact_statement: Option<String>,
    products: Option<Vec<Value>>,
    /// Before version 0.2.0, subcomponents stood here, and applied to all products.
    subcomponents: Option<Vec<Value>>,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

const DESCRIPTIVE_FIELDS: [&str; 8] = [
    "@id",
    "version",
    "last_updated",
    "supplier",
    "status_notes",
    "action_statement",
    "action_statement_timestamp",
    "vuln_description",
];

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    NotAffected,
    Fixed,
    Affected,
    UnderInvestigation,
}

const JUSTIFICATIONS: [&str; 5] = [
    "component_not_present",
    "vulnerable_code_not_present",
    "vulnerable_code_not_in_execute_path",
    "vulnerable_code_cannot_be_controlled_by_adversary",
    "inline_mitigations_already_exist",
];

#[derive(Deserialize)]
struct Vulnerability {
    name: String,
    aliases: Option<Vec<String>>,
}

pub(super) fn read(text: &str) -> Result<Vec<Entry>, VexError> {
    let document: Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| VexError::Malformed(excerpt(&error.to_string())))?;
    if document.pointer("/document/csaf_version").is_some() {
        return Err(VexError::OtherFormat("CSAF"));
    }
    if document.get("bomFormat").is_some() {
        return Err(VexError::OtherFormat("CycloneDX"));
    }
    if !document["@context"].as_str().is_some_and(|context| context.starts_with("https://openvex.dev/ns")) {
        return Err(VexError::Malformed("its @context is not https://openvex.dev/ns".into()));
    }
    let statements =
        document["statements"].as_array().ok_or_else(|| VexError::Malformed("it has no list of statements".into()))?;
    if statements.len() > MAX_STATEMENTS {
        return Err(VexError::TooLarge("more than 10,000 statements"));
    }

    let mut combinations = 0_usize;
    let mut entries = Vec::new();
    for (index, statement) in statements.iter().enumerate() {
        let refuse = |problem| VexError::Statement { position: index + 1, problem };
        let raw = RawStatement::deserialize(statement).map_err(|error| refuse(invalid(&error)))?;
        let names = names(&raw.vulnerability).map_err(refuse)?;
        let components = Component::list(raw.products.as_deref()).map_err(refuse)?;
        let shared = raw.subcomponents.as_deref().unwrap_or_default();
        for component in &components {
            let packages = (component.subcomponents().len() + shared.len()).max(1);
            combinations = combinations.saturating_add(packages.saturating_mul(names.len()));
        }
        if combinations > MAX_COMBINATIONS {
            return Err(VexError::TooLarge("too many products and subcomponents"));
        }
        let products = components.iter().map(|component| product::resolve(component, shared)).collect();
        entries.push(entry(&raw, names, products, document["timestamp"].as_str()).map_err(refuse)?);
    }
    Ok(entries)
}

pub(super) fn invalid(error: &serde_json::Error) -> String {
    format!("{}; correct it to follow OpenVEX", excerpt(&error.to_string()))
}

fn entry(
    raw: &RawStatement,
    names: Vec<String>,
    products: Vec<Result<Product, String>>,
    document_time: Option<&str>,
) -> Result<Entry, String> {
    if let Some(field) = raw.others.keys().find(|field| !DESCRIPTIVE_FIELDS.contains(&field.as_str())) {
        return Err(format!("OpenVEX has no field `{}`; correct or remove it", excerpt(field)));
    }
    if products.is_empty() {
        return Err("it names no product; add the images or packages that it is about".into());
    }
    let time = raw.timestamp.as_deref().or(document_time).and_then(|time| time.parse().ok());
    let time = time.ok_or("it has no valid timestamp; give one such as 2026-01-31T12:00:00Z")?;
    let reason = reason(raw)?;
    if let (Some(_), Some(Err(problem))) = (&reason, products.iter().find(|product| product.is_err())) {
        return Err(problem.clone());
    }
    Ok(Entry { names, time, reason, products })
}

fn names(vulnerability: &Value) -> Result<Vec<String>, String> {
    let Vulnerability { name, aliases } = match vulnerability {
        Value::String(name) => Vulnerability { name: name.clone(), aliases: None },
        object => Vulnerability::deserialize(object).map_err(|error| invalid(&error))?,
    };
    let aliases = aliases.into_iter().flatten().filter(|alias| *alias != name);
    let names: Vec<_> = std::iter::once(name.clone()).chain(aliases).map(|name| name.trim().to_owned()).collect();
    let is_identifier = |name: &str| (1..=200).contains(&name.len()) && name.bytes().all(|b| b.is_ascii_graphic());
    match names.iter().find(|name| !is_identifier(name)) {
        Some(name) => Err(format!("`{}` names no vulnerability; give an ID such as CVE-2021-44228", excerpt(name))),
        None => Ok(names),
    }
}

fn reason(raw: &RawStatement) -> Result<Option<String>, String> {
    let one_line = |text: &Option<String>| {
        let words = text.as_deref()?.split(|c: char| c.is_whitespace() || c.is_control());
        Some(words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")).filter(|line| !line.is_empty())
    };
    let (justification, impact) = (one_line(&raw.justification), one_line(&raw.impact_statement));
    let status = match raw.status {
        Status::Affected | Status::UnderInvestigation => return Ok(None),
        Status::NotAffected if justification.is_none() && impact.is_none() => {
            return Err("it is not_affected without a reason; add a justification or an impact_statement".into());
        }
        Status::NotAffected => "not_affected",
        Status::Fixed => "fixed",
    };
    if let Some(label) = justification.as_deref().filter(|label| !JUSTIFICATIONS.contains(label)) {
        return Err(format!("OpenVEX has no justification `{}`; put free text in impact_statement", excerpt(label)));
    }
    Ok(Some([Some(status.to_owned()), justification, impact].into_iter().flatten().collect::<Vec<_>>().join(": ")))
}
