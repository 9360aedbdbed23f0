//! [`Groups`]: the groups of a caller. Pure.

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

static NO_GROUPS: BTreeSet<String> = BTreeSet::new();

/// Begins the name of a group that a caller may or may not be in. No real group begins so.
const POSSIBLE_PREFIX: &str = "?:";

/// Stands for a group that a token does not tell about, or with a final `*` for all that begin so. Only rules that deny hold for it.
/// Needs [`crate::feature_level::RELEASE_0_5_LEVEL`].
pub fn possible(group: &str) -> String {
    format!("{POSSIBLE_PREFIX}{group}")
}

/// The inverse of [`possible`]. `None` for a real group.
pub fn as_possible(group: &str) -> Option<&str> {
    group.strip_prefix(POSSIBLE_PREFIX)
}

/// A copy-on-write set of group names with a cached hash, because each request needs a clone and the hash, and there
/// may be a thousand groups. It is serialized as a plain set.
#[derive(Clone, Debug, Default)]
pub struct Groups(Option<Arc<SharedGroups>>);

#[derive(Clone, Debug, Default)]
struct SharedGroups {
    names: BTreeSet<String>,
    hash: OnceLock<[u8; 32]>,
}

impl Groups {
    pub const fn new() -> Self {
        Self(None)
    }

    /// A hash of the names, as a cache key. Empty if there are none.
    pub fn content_hash(&self) -> &[u8] {
        let Some(shared) = self.0.as_ref().filter(|shared| !shared.names.is_empty()) else { return &[] };
        shared.hash.get_or_init(|| {
            let mut hasher = Sha256::new();
            for name in &shared.names {
                hasher.update((name.len() as u64).to_be_bytes());
                hasher.update(name);
            }
            hasher.finalize().into()
        })
    }

    /// Adds the groups of `other`.
    pub fn merge(&mut self, other: &Self) {
        if self.is_empty() {
            self.clone_from(other);
        } else if !other.is_empty() {
            self.extend(other.iter().cloned());
        }
    }
}

impl Deref for Groups {
    type Target = BTreeSet<String>;

    fn deref(&self) -> &Self::Target {
        self.0.as_ref().map_or(&NO_GROUPS, |shared| &shared.names)
    }
}

impl DerefMut for Groups {
    fn deref_mut(&mut self) -> &mut Self::Target {
        let shared = Arc::make_mut(self.0.get_or_insert_default());
        shared.hash.take();
        &mut shared.names
    }
}

impl<T: Into<BTreeSet<String>>> From<T> for Groups {
    fn from(names: T) -> Self {
        let names = names.into();
        Self((!names.is_empty()).then(|| Arc::new(SharedGroups { names, hash: OnceLock::new() })))
    }
}

impl PartialEq for Groups {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Groups {}

impl Serialize for Groups {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Groups {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeSet::<String>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups<const N: usize>(names: [&str; N]) -> Groups {
        names.map(str::to_owned).into()
    }

    #[test]
    fn the_hash_follows_each_change_and_clones_keep_theirs() {
        let before = groups(["dev", "ops"]);
        let hash = before.content_hash().to_vec();
        let mut after = before.clone();
        after.remove("ops");
        assert_eq!(after.content_hash(), groups(["dev"]).content_hash());
        assert_ne!(after.content_hash(), hash);
        assert_eq!((before.len(), before.content_hash()), (2, hash.as_slice()));
        after.merge(&groups(["ops"]));
        assert_eq!(after.content_hash(), hash);
        after.clear();
        assert_eq!(after.content_hash(), Groups::new().content_hash());
    }

    #[test]
    fn names_with_the_same_letters_have_another_hash() {
        assert_ne!(groups(["a", "bc"]).content_hash(), groups(["ab", "c"]).content_hash());
    }
}
