//! The texts of the web UI. Each is a pair of English and Traditional Chinese, so a text without its translation does not compile.
//!
//! `texts!` names the pairs that templates use. A form has its pairs beside its fields, and so has a [`Message`] where it is made.

/// Declares a table of texts, with its value in each language. In some texts, `{}` stands for a name or a number: see [`fill`].
macro_rules! texts {
    ($table:ident: $($name:ident: $english:literal, $traditional_chinese:literal;)*) => {
        #[derive(Debug)]
        pub struct $table {
            $(pub $name: &'static str,)*
        }

        impl $table {
            pub(super) const fn of(language: super::Language) -> Self {
                Self { $($name: language.choose(roadstead_api::text::translated($english, $traditional_chinese)),)* }
            }
        }
    };
}

mod activity;
mod answers;
mod effects;
mod forms;
mod general;
mod language;
mod security;
mod space;
mod states;

use std::ops::Deref;

use activity::ActivityTexts;
use answers::AnswerTexts;
use effects::EffectTexts;
use forms::FormTexts;
use general::GeneralTexts;
pub use language::Language;
use security::SecurityTexts;
use space::SpaceTexts;
use states::StateTexts;

use roadstead_types::message::Message;

/// Every text of the web UI in one language.
#[derive(Debug)]
pub struct Texts {
    language: Language,
    general: GeneralTexts,
    pub activity: ActivityTexts,
    pub answers: AnswerTexts,
    pub effects: EffectTexts,
    pub forms: FormTexts,
    pub security: SecurityTexts,
    pub space: SpaceTexts,
    pub states: StateTexts,
}

impl Deref for Texts {
    type Target = GeneralTexts;

    fn deref(&self) -> &GeneralTexts {
        &self.general
    }
}

impl Texts {
    const fn of(language: Language) -> Self {
        Self {
            language,
            general: GeneralTexts::of(language),
            activity: ActivityTexts::of(language),
            answers: AnswerTexts::of(language),
            effects: EffectTexts::of(language),
            forms: FormTexts::of(language),
            security: SecurityTexts::of(language),
            space: SpaceTexts::of(language),
            states: StateTexts::of(language),
        }
    }

    /// A message of the server in this language.
    pub fn message<'m>(&self, message: &'m Message) -> &'m str {
        match self.language {
            Language::English => message.english(),
            Language::TraditionalChinese => message.traditional_chinese(),
        }
    }

    pub fn shown_of(&self, shown: usize, all: u64) -> String {
        fill(&fill(self.shown, &shown.to_string()), &all.to_string())
    }

    pub fn expires_at(&self, time: &str) -> String {
        fill(self.due, time.split('T').next().unwrap_or_default())
    }

    pub fn in_days(&self, days: &str) -> String {
        fill(self.days, days)
    }
}

/// Puts a value in the place of `{}`.
pub fn fill(text: &str, value: &str) -> String {
    text.replacen("{}", value, 1)
}

/// Puts the values in the places of `{}`, in their order.
pub fn fill_all(text: &str, values: &[&str]) -> String {
    let mut values = values.iter().copied();
    text.split("{}").flat_map(|piece| [piece, values.next().unwrap_or_default()]).collect()
}
