//! Finds processes of a cluster that lack the encryption key of the others. Pure.

use roadstead_protocol::access::messages::{RETIRED_KEY_RETENTION_MS, SigningKey};
use roadstead_protocol::rpc::messages::NodeStatus;
use roadstead_types::time::Time;

pub(crate) const HOW_TO_CREATE_KEY: &str = "create one with `openssl rand -base64 32`, give it to every process in \
    access.encryption_key_file or access.encryption_keys, and restart them";
pub(crate) const HOW_TO_SHARE_KEY: &str =
    "give every process the same access.encryption_key_file and access.encryption_keys, and restart them";

/// The nodes with the IDs of their keys, as far as they tell them.
pub(crate) fn keys_of_nodes(
    statuses: &[(String, Result<NodeStatus, String>)],
) -> impl Iterator<Item = (&str, &[String])> {
    statuses
        .iter()
        .filter_map(|(name, status)| Some((name.as_str(), status.as_ref().ok()?.encryption_keys.as_deref()?)))
}

/// Whether each of two processes can decrypt what the other one encrypts.
pub(crate) fn agree(one: &[String], other: &[String]) -> bool {
    let reads = |reader: &[String], writer: &[String]| writer.first().is_none_or(|key| reader.contains(key));
    reads(one, other) && reads(other, one)
}

/// What is wrong with the keys of a node, seen from a process with the keys `own`.
pub(crate) fn problem_of_node(node: &[String], own: &[String]) -> Option<String> {
    if node.is_empty() {
        return Some(format!("it has no key that encrypts secrets, so the store reveals them; {HOW_TO_CREATE_KEY}"));
    }
    (!agree(node, own))
        .then(|| format!("its encryption key is not that of the process that answers; {HOW_TO_SHARE_KEY}"))
}

/// Whether a process without the keys `own` has lately stored a key that signs tokens. The newest of `keys` is the first.
pub(crate) fn has_foreign_signer(keys: &[SigningKey], own: &[String], now: Time) -> bool {
    let is_own = |key: &SigningKey| key.encrypted_with.as_ref().is_some_and(|id| own.contains(id));
    if keys.first().is_some_and(|newest| !is_own(newest)) {
        return true;
    }

    // A foreign key before the first own one is from before the encryption key was set or lost.
    let oldest_own = keys.iter().rposition(is_own).unwrap_or_default();
    let is_accepted = |successor: &SigningKey| now < successor.created.after(RETIRED_KEY_RETENTION_MS);
    keys[..oldest_own].windows(2).any(|pair| !is_own(&pair[1]) && is_accepted(&pair[0]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signer_is_foreign_while_it_takes_turns_but_not_once_its_key_is_replaced_for_good() {
        let key = |encrypted_with: Option<&str>| SigningKey {
            id: String::new(),
            private: bytes::Bytes::new(),
            public: bytes::Bytes::new(),
            created: Time(0),
            encrypted_with: encrypted_with.map(str::to_owned),
        };
        let is_foreign = |keys: &[Option<&str>], now| {
            has_foreign_signer(&keys.iter().copied().map(key).collect::<Vec<_>>(), &["own".to_owned()], Time(now))
        };

        for foreign in [None, Some("other")] {
            assert!(is_foreign(&[foreign, Some("own")], 0));
            assert!(is_foreign(&[Some("own"), foreign, Some("own")], 0));
            assert!(!is_foreign(&[Some("own"), foreign, Some("own")], RETIRED_KEY_RETENTION_MS));
            assert!(!is_foreign(&[Some("own"), foreign], 0));
        }
        assert!(!is_foreign(&[], 0));
    }
}
