//! The keys that encrypt secrets in the index: the key file, and whether the processes of a cluster agree on a key.

pub(crate) mod agreement;
pub(crate) mod key_file;
