//! JSON that all parsers read alike. No object has a duplicate key, the depth is limited to that of serde_json, and objects are not written
//! as arrays. The keys of the specification are spelled exactly.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;
use std::marker::PhantomData;

use serde::de::value::{CowStrDeserializer, MapAccessDeserializer};
use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::flaws::{ManifestFlaw, ManifestFlaws};

/// A JSON value of any type, without duplicate keys. The value itself is discarded.
pub(super) struct Unambiguous;

impl<'de> Deserialize<'de> for Unambiguous {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for Unambiguous {
    type Value = Unambiguous;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Unambiguous, A::Error> {
        let mut seen = HashSet::new();
        while let Some((key, Unambiguous)) = access.next_entry::<String, _>()? {
            if !seen.insert(key) {
                return Err(A::Error::custom("duplicate key in an object"));
            }
        }
        Ok(Unambiguous)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Unambiguous, A::Error> {
        while let Some(Unambiguous) = access.next_element()? {}
        Ok(Unambiguous)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Unambiguous, E> {
        Ok(Unambiguous)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Unambiguous, E> {
        Ok(Unambiguous)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Unambiguous, E> {
        Ok(Unambiguous)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Unambiguous, E> {
        Ok(Unambiguous)
    }

    fn visit_str<E>(self, _: &str) -> Result<Unambiguous, E> {
        Ok(Unambiguous)
    }

    fn visit_unit<E>(self) -> Result<Unambiguous, E> {
        Ok(Unambiguous)
    }
}

/// A list that may be missing or `null`. Go writes an empty list as `null`.
#[derive(Default)]
pub(super) enum OptionalList<T> {
    #[default]
    Missing,
    Null,
    Given(Vec<T>),
}

impl<T> OptionalList<T> {
    /// Whether there is a list, even an empty one. `null` is none, as in distribution.
    pub(super) const fn is_given(&self) -> bool {
        matches!(self, Self::Given(_))
    }

    /// The items. A missing list is a flaw, reported with `name`.
    pub(super) fn items(self, name: &'static str, flaws: &mut ManifestFlaws) -> Vec<T> {
        match self {
            Self::Given(items) => items,
            Self::Null => Vec::new(),
            Self::Missing => {
                flaws.add(ManifestFlaw::NoList(name));
                Vec::new()
            }
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for OptionalList<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(deserializer)?.map_or(Self::Null, Self::Given))
    }
}

/// The keys of manifests and descriptors that clients act on.
const SPECIFIED_KEYS: [&str; 14] = [
    "schemaVersion",
    "mediaType",
    "artifactType",
    "config",
    "layers",
    "manifests",
    "subject",
    "annotations",
    "fsLayers",
    "digest",
    "size",
    "urls",
    "data",
    "platform",
];

/// A `T` written as a JSON object. serde also accepts an array for a struct, which no other parser does. A key that differs from one of
/// [`SPECIFIED_KEYS`] only in case is rejected, because the parser of Go would accept it.
pub(super) struct Object<T>(pub(super) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor(PhantomData))
    }
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = Object<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<Object<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(ExactKeys(access))).map(Object)
    }
}

/// Passes on the entries of an object and checks the spelling of their keys.
struct ExactKeys<A>(A);

impl<'de, A: MapAccess<'de>> MapAccess<'de> for ExactKeys<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        let Some(key) = self.0.next_key::<Cow<'de, str>>()? else { return Ok(None) };
        if !SPECIFIED_KEYS.contains(&key.as_ref()) && is_nearly_known(&key) {
            return Err(A::Error::custom("a key differs from one of the specification only in case"));
        }
        seed.deserialize(CowStrDeserializer::new(key)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.0.next_value_seed(seed)
    }
}

fn is_nearly_known(key: &str) -> bool {
    const MAX_FOLDED_KEY_BYTES: usize = 2 * 13; // bytes of "schemaVersion" with a two-byte letter for each; longer keys cannot match
    key.len() <= MAX_FOLDED_KEY_BYTES && {
        let key = folded(key);
        SPECIFIED_KEYS.iter().any(|known| folded(known) == key)
    }
}

/// Removes the case by Unicode's simple folding. As in Go, the long s and the Kelvin sign count as s and k.
fn folded(text: &str) -> String {
    text.to_uppercase().to_lowercase()
}
