//! The commands that gates, exceptions and limits have in common.

use crate::api::files::read_document;
use crate::api::{ApiClient, print_warnings};
use crate::resource::{FileArg, NoArgs, ResourceCommands};
use crate::table::print_rows;
use crate::terminal::print_line;
use crate::times::now;
use roadstead_api::resource::Resource;
use roadstead_api::stored::{Named, Stored, StoredKind};

/// What is particular to the commands of one kind.
pub(crate) trait StoredCommands: StoredKind {
    /// See [`ResourceCommands::APPLY`].
    const APPLY: &str = "Create or change one. What was admitted before stays admitted";

    /// Says after `apply` and `list` which objects may not do what their authors meant.
    async fn print_warnings(_: &ApiClient, _names: Vec<String>) {}
}

impl<K: StoredCommands> ResourceCommands for Stored<K> {
    const LIST: &str = "List them with their authors";
    const APPLY: &str = K::APPLY;

    type ApplyArgs = FileArg;
    type DeleteArgs = NoArgs;

    fn read(name: &str, FileArg { file }: &FileArg) -> anyhow::Result<K> {
        read_document(file, Some(name), &format!("roadstead {} delete", K::NOUN))
    }

    async fn apply(client: &ApiClient, name: &str, spec: &K, _: &FileArg) -> anyhow::Result<Named<K>> {
        let applied = client.send(Self::put(name), spec).await?;
        print_warnings(&applied.spec.warnings());
        Ok(applied)
    }

    fn print_list(objects: &[Named<K>]) {
        let row = |named: &Named<K>| {
            [named.name.clone(), named.authored.text().unwrap_or_default(), named.spec.summary(now())]
        };
        print_rows(["NAME", "AUTHOR", "RULE"], objects.iter().map(row));
    }

    async fn print_warnings(client: &ApiClient, objects: &[Named<K>]) {
        K::print_warnings(client, objects.iter().map(|named| named.name.clone()).collect()).await;
    }

    fn print_applied(object: &Named<K>) {
        print_line(&format!("{} {} is applied", K::NOUN, object.name));
    }
}
