//! Merges the configuration from its sources. Each overrides those before it: defaults, file, environment, `--set`,
//! other command-line options. Pure: `cli` reads the file and the environment.
//!
//! An unknown key is an error that suggests the most similar key, so that no setting is silently ignored.

mod file;

use serde::Deserialize;
use toml::{Table, Value};

use super::Config;
use super::keys::{OPTIONAL_VARIABLE_PREFIX, all_keys, environment_variable, most_similar};
use super::value::{InvalidValue, insert_key, parse_value};
use super::{input, memory};

/// The sources of the configuration.
#[derive(Debug, Default)]
pub struct Sources {
    /// The name and the text of the configuration file.
    pub file: Option<(String, String)>,
    /// Variables that start with `ROADSTEAD_`, or with [`OPTIONAL_VARIABLE_PREFIX`] and `ROADSTEAD_`.
    pub environment: Vec<(String, String)>,
    /// Values of `--set`, as `section.key=value`, in the given order.
    pub set: Vec<String>,
    /// Keys with a command-line option of their own, and their values.
    pub flags: Vec<(&'static str, String)>,
    /// The bytes that the process may use. Default budgets shrink to fit them.
    pub memory_limit: Option<u64>,
}

/// Why the configuration could not be loaded. No error contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("{place}: there is no key `{key}`; did you mean `{nearest}`?")]
    UnknownKey { place: String, key: String, nearest: String },
    #[error("{place}: {reason}")]
    File { place: String, reason: String },
    /// `key` is the start of the argument if that is a known key.
    #[error("--set {key}: write it as --set section.key=value, in quotes if the value has spaces")]
    NotAssignment { key: String },
    #[error("{place}: {} is not valid for {key}; write {}", .wrong.value.as_deref().unwrap_or("the value"), .wrong.expected)]
    Value { place: String, key: String, wrong: InvalidValue },
}

impl LoadError {
    /// The same error with another place.
    #[must_use]
    pub fn with_place(mut self, other_place: &str) -> Self {
        match &mut self {
            Self::UnknownKey { place, .. } | Self::File { place, .. } | Self::Value { place, .. } => {
                other_place.clone_into(place);
            }
            Self::NotAssignment { .. } => {}
        }
        self
    }
}

/// Merges the sources.
pub fn load(sources: &Sources) -> Result<Config, LoadError> {
    let known = all_keys();
    let mut table = Table::new();
    let mut set = |place: String, key: String, written: &Value| match parse_value(&key, written) {
        Ok(value) => {
            insert_key(&mut table, &key, value);
            Ok(())
        }
        Err(wrong) => Err(LoadError::Value { place, key, wrong }),
    };

    if let Some((name, text)) = &sources.file {
        for file::FileEntry { line, key, value } in file::entries(name, text, &known)? {
            set(format!("{name}, line {line}"), key, &value)?;
        }
    }
    for (place, key, text) in assignments(sources, &known)? {
        set(place, key, &Value::String(text))?;
    }

    // Each value was validated separately, so this cannot fail.
    let mut config = Config::deserialize(table.clone())
        .map_err(|error| LoadError::File { place: "the configuration".into(), reason: error.message().to_owned() })?;

    let is_set = |section: &str, key: &str| table.get(section).is_some_and(|section| section.get(key).is_some());
    memory::fit_defaults(&mut config, sources.memory_limit, is_set);
    Ok(config)
}

/// The place, the key and the text of a value.
type Assignment = (String, String, String);

fn assignments(sources: &Sources, known: &[String]) -> Result<Vec<Assignment>, LoadError> {
    let mut all = Vec::new();

    // Regular variables take precedence over optional ones.
    for (name, text) in &sources.environment {
        let Some(variable_name) = name.strip_prefix(OPTIONAL_VARIABLE_PREFIX) else { continue };
        if let Some(key) = known.iter().find(|key| environment_variable(key) == variable_name) {
            all.push((format!("the environment variable {name}"), key.clone(), without_line_end(key, text)));
        }
    }

    for (name, text) in &sources.environment {
        if is_service_link(name) || name.starts_with(OPTIONAL_VARIABLE_PREFIX) {
            continue;
        }
        let key = known.iter().find(|key| environment_variable(key) == *name);
        let key = key.ok_or_else(|| {
            let variables: Vec<String> = known.iter().map(|key| environment_variable(key)).collect();
            unknown("the environment", name, &variables)
        })?;
        all.push((format!("the environment variable {name}"), key.clone(), without_line_end(key, text)));
    }

    for argument in &sources.set {
        let (key, text) = assignment(argument, known)?;
        if !known.iter().any(|known| known == key) {
            return Err(unknown("--set", key, known));
        }
        all.push(("--set".to_owned(), key.to_owned(), text.to_owned()));
    }

    for (key, text) in &sources.flags {
        let option = key.rsplit('.').next().unwrap_or(key).replace('_', "-");
        all.push((format!("--{option}"), (*key).to_owned(), text.clone()));
    }

    Ok(all)
}

/// Splits an argument of `--set` into key and value. If its first `=` is missing, the part before another `=` may
/// belong to a secret.
fn assignment<'a>(argument: &'a str, known: &[String]) -> Result<(&'a str, &'a str), LoadError> {
    let is_key = |char: char| char.is_ascii_alphanumeric() || "._-".contains(char);
    if let Some((key, text)) = argument.split_once('=') {
        let name = key.trim();
        // A base64 secret can end with `=`, which looks like an assignment of an empty value.
        let is_base64 = !name.contains('.') && name.contains(|char: char| char.is_ascii_uppercase());
        if name.chars().all(is_key) && !is_base64 {
            return Ok((name, if name == key { text } else { text.trim_start() }));
        }
    }
    let end = argument.find(|char: char| !is_key(char)).unwrap_or(argument.len());
    let key = known.iter().find(|key| **key == argument[..end]).map_or("section.key", String::as_str);
    Err(LoadError::NotAssignment { key: key.to_owned() })
}

/// Removes line ends and the byte-order mark from the value of a variable, as left by Secrets made with `echo` and by
/// Windows. Keys that say where data is stored keep them, because data may already exist under that name.
fn without_line_end(key: &str, text: &str) -> String {
    let is_place = matches!(key, "server.data" | "storage.directory" | "storage.s3.prefix");
    if is_place {
        return text.to_owned();
    }

    let decoded = input::text::decode_lossy(text.as_bytes());
    input::secret::without_line_end(&decoded).to_owned()
}

/// Whether Kubernetes set the variable for a Service (`<SERVICE>_SERVICE_HOST`, `<SERVICE>_PORT_5000_TCP` and others).
/// Our Service is usually named `roadstead`.
fn is_service_link(name: &str) -> bool {
    name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT") || name.ends_with("_PORT") || {
        name.split_once("_PORT_").is_some_and(|(_, rest)| rest.starts_with(|first: char| first.is_ascii_digit()))
    }
}

fn unknown(place: &str, key: &str, known: &[String]) -> LoadError {
    let nearest = most_similar(key, known.iter().map(String::as_str)).unwrap_or_default().to_owned();
    LoadError::UnknownKey { place: place.to_owned(), key: key.to_owned(), nearest }
}

#[cfg(test)]
mod tests;
