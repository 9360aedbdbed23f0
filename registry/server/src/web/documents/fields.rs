//! Describes the form of a kind of document, and converts between its values and the document. Pure.
//!
//! The name of a value is its path, such as `spec.remove.0.tags`. An empty field or row is left out of the document.

use serde_json::{Map, Value};

use crate::web::forms::Fields;
use roadstead_api::text::{Translated, translated};
use roadstead_types::message;
use roadstead_types::message::Message;

pub const ROOT: &str = "spec";
/// The same for the fields that only a trial reads.
pub const TRIAL_ROOT: &str = "trial";
/// A document with more is edited as YAML.
const MAX_ROWS: usize = 30;

#[derive(Clone, Copy)]
pub struct Field {
    /// With dots, it is a field of an inner object.
    pub key: &'static str,
    pub label: Translated,
    pub input: Input,
    /// It is folded away while it has its default.
    pub is_rare: bool,
    /// A sentence below the label.
    pub hint: Option<Translated>,
    /// What applies while it is empty.
    pub default: Option<Translated>,
}

impl Field {
    pub const fn hint(self, english: &'static str, traditional_chinese: &'static str) -> Self {
        Self { hint: Some(translated(english, traditional_chinese)), ..self }
    }

    /// For a default that the reader could type, such as `5m`.
    pub const fn default_value(self, value: &'static str) -> Self {
        self.default_text(value, value)
    }

    /// For a default that needs words, such as "no limit".
    pub const fn default_text(self, english: &'static str, traditional_chinese: &'static str) -> Self {
        Self { default: Some(translated(english, traditional_chinese)), ..self }
    }
}

#[derive(Clone, Copy)]
pub struct Choice {
    pub value: &'static str,
    pub label: Translated,
}

pub const fn choice(value: &'static str, english: &'static str, traditional_chinese: &'static str) -> Choice {
    Choice { value, label: translated(english, traditional_chinese) }
}

/// The choice that leaves the key out. Its label says what applies then.
pub const fn by_default(english: &'static str, traditional_chinese: &'static str) -> Choice {
    choice("", english, traditional_chinese)
}

/// The texts are examples.
#[derive(Clone, Copy)]
pub enum Input {
    Text(&'static str),
    /// A list, separated by spaces or commas.
    Words(&'static str),
    Lines,
    /// A map, with one `name=value` on each line.
    Pairs,
    Flag,
    /// The first is made by [`by_default`].
    OneOf(&'static [Choice]),
    SomeOf(&'static [Choice]),
    /// A list of objects, and the text that adds one.
    Rows(&'static [Field], Translated),
}

pub const fn field(key: &'static str, english: &'static str, traditional_chinese: &'static str, input: Input) -> Field {
    Field { key, label: translated(english, traditional_chinese), input, is_rare: false, hint: None, default: None }
}

pub const fn rare(key: &'static str, english: &'static str, traditional_chinese: &'static str, input: Input) -> Field {
    Field { is_rare: true, ..field(key, english, traditional_chinese, input) }
}

pub const REPOSITORIES: Field = field("repositories", "Repositories", "儲存庫", Input::Words("team/**"))
    .hint("team/** means all repositories below team.", "team/** 代表 team 之下的所有儲存庫。");
pub const TAGS: Field =
    rare("tags", "Only these tags", "僅限這些標籤", Input::Words("v*")).default_text("all tags", "所有標籤");
pub const DELTAS: Field =
    rare("deltas", "Get only what has changed in a layer", "只取得映像層中變更的部分", Input::OneOf(DELTA_CHOICES))
        .hint("Only another Roadstead sends such deltas.", "只有另一個 Roadstead 會傳送這種差異資料。");
const DELTA_CHOICES: &[Choice] = &[
    by_default("On a slow link", "連線緩慢時"),
    choice("always", "Always", "一律使用"),
    choice("never", "Never", "永不使用"),
];
pub const DESCRIPTION: Field = field("description", "Description (optional)", "說明（選填）", Input::Text(""));
pub const CA: Field = rare("ca", "CA certificates to trust, in PEM", "信任的 CA 憑證（PEM）", Input::Lines)
    .hint("Only needed for a private CA.", "只有私有 CA 才需要。");
pub const REALMS: Field =
    rare("realms", "Other hosts that may get the account", "可取得帳號的其他主機", Input::Words("auth.example.com"))
        .hint("For a token service on another host.", "用於位在其他主機的權杖服務。");

/// The values that a browser would send for a document. What the form cannot hold is missing or different in them.
pub fn to_values(form: &[Field], path: &str, document: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut values = Vec::new();
    for Field { key, input, .. } in form {
        let Some(value) = key.split('.').try_fold(document, |object, key| object.get(key)) else { continue };
        let name = format!("{path}.{key}");
        let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);

        let texts = match input {
            Input::Text(_) | Input::Words(_) => {
                vec![items.iter().map(text).collect::<Vec<_>>().join(" ").replace(['\r', '\n'], "")]
            }
            Input::Lines => vec![text(value)],
            Input::Pairs => {
                let pairs =
                    value.as_object().into_iter().flatten().map(|(name, value)| format!("{name}={}", text(value)));
                vec![pairs.collect::<Vec<_>>().join("\n")]
            }
            Input::Flag => Vec::from_iter((value == true).then(|| text(value))),
            Input::OneOf(all) | Input::SomeOf(all) => {
                items.iter().map(text).filter(|item| all.iter().any(|choice| choice.value == item.as_str())).collect()
            }
            Input::Rows(row, _) => {
                let rows = items.iter().take(MAX_ROWS).enumerate();
                values.extend(rows.flat_map(|(number, item)| to_values(row, &format!("{name}.{number}"), item)));
                continue;
            }
        };

        values.extend(texts.into_iter().map(|text| (name.clone(), text)));
    }
    values
}

/// The paths of the rows that are not empty, and that of the next one if there is room for it.
pub fn rows(name: &str, values: &Fields) -> (Vec<String>, Option<String>) {
    let is_filled = |number: &usize| {
        let prefix = format!("{name}.{number}.");
        values.0.iter().any(|(name, value)| name.starts_with(&prefix) && !value.trim().is_empty())
    };
    let (filled, path): (Vec<_>, _) = ((0..MAX_ROWS).filter(is_filled).collect(), |number| format!("{name}.{number}"));
    let next = Some(filled.last().map_or(0, |last| last + 1)).filter(|next| *next < MAX_ROWS);
    (filled.into_iter().map(path).collect(), next.map(path))
}

/// Numbers and flags stay texts, which the reader of documents accepts.
pub fn to_document(form: &[Field], path: &str, values: &Fields) -> Result<Value, Message> {
    let mut document = Value::from(Map::new());
    for Field { key, input, .. } in form {
        let name = format!("{path}.{key}");
        let text = values.one(&name);

        let value: Value = match input {
            Input::Rows(row, _) => match rows(&name, values).0.as_slice() {
                [] => continue,
                paths => {
                    let item = |(at, path): (usize, &String)| {
                        to_document(row, path, values).map_err(|why| why.in_field(format_args!("{key}[{at}]")))
                    };
                    paths.iter().enumerate().map(item).collect::<Result<_, _>>()?
                }
            },
            _ if text.trim().is_empty() => continue,
            Input::Text(_) | Input::Flag | Input::OneOf(_) => text.trim().into(),
            Input::Words(_) => text
                .split(|c: char| c.is_whitespace() || ",;，、".contains(c))
                .filter(|word| !word.is_empty())
                .collect(),
            Input::Lines => text.replace("\r\n", "\n").into(),
            Input::Pairs => pairs(text).ok_or_else(|| {
                message!(
                    "write one name=value on each line, and each name once",
                    "每行請寫一組 name=value，且每個名稱只寫一次"
                )
                .in_field(key)
            })?,
            Input::SomeOf(_) => values.all(&name).collect(),
        };

        *key.split('.').fold(&mut document, |object, key| &mut object[key]) = value;
    }
    Ok(document)
}

fn pairs(text: &str) -> Option<Value> {
    let mut all = Map::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let (name, value) = line.split_once('=')?;
        all.insert(name.trim().to_owned(), value.trim().into()).is_none().then_some(())?;
    }
    Some(all.into())
}
