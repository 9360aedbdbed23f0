//! Determines whether the container runtime of a node reads `certs.d`, by its version and its configuration. Pure. The
//! operator changes neither.

use std::path::Path;

use toml::{Table, Value};

/// Whether the runtime reads the directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadsCertsDirectory {
    Yes,
    /// No, with a message that says what to do.
    No(String),
    /// Unknown, with the reason.
    Unknown(String),
}

/// The container runtime of a node, which the kubelet reports as `containerd://2.2.1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runtime {
    /// With its version, if it is known.
    Containerd(Option<(u32, u32)>),
    CriO,
    Docker,
}

impl Runtime {
    pub fn of(version: Option<&str>) -> Self {
        let (name, version) = version.and_then(|version| version.split_once("://")).unwrap_or_default();
        let mut numbers = version.trim_start_matches('v').split('.').map(|number| number.parse().ok());
        match name {
            "cri-o" => Self::CriO,
            "docker" => Self::Docker,
            _ => Self::Containerd(numbers.next().flatten().zip(numbers.next().flatten())),
        }
    }
}

/// Since this version, containerd pulls with its transfer service. That takes a `config_path` with several directories
/// for the name of a single one (containerd issues 12415 and 12808).
const FIRST_WITHOUT_PATH_LISTS: (u32, u32) = (2, 1);
/// Since this version, `config_path` has a default with two directories: `/etc/containerd/certs.d:/etc/docker/certs.d`.
const FIRST_WITH_DEFAULT_PATH: (u32, u32) = (2, 2);

/// Checks a runtime and the content of containerd's `config.toml`. `None` means that the file does not exist.
pub fn reads_certs_directory(runtime: Runtime, config: Option<&str>, certs_directory: &str) -> ReadsCertsDirectory {
    let version = match runtime {
        Runtime::CriO | Runtime::Containerd(None) if certs_directory == super::registries_conf::CERTS_DIRECTORY => {
            return ReadsCertsDirectory::Unknown(
                "the files of CRI-O are written: it reads changed mirrors after a reload, or with auto_reload_registries".into(),
            );
        }
        Runtime::Containerd(version) => version,
        Runtime::CriO => {
            return ReadsCertsDirectory::No(
                "this node runs CRI-O, which does not read hosts.toml: set spec.nodes.certsDirectory to /etc/containers/certs.d"
                    .into(),
            );
        }
        Runtime::Docker => {
            return ReadsCertsDirectory::No(
                "this node runs Docker, which does not read hosts.toml: copy the CA certificate to /etc/docker/certs.d/HOST/ca.crt".into(),
            );
        }
    };
    let Some(config) = config else {
        return ReadsCertsDirectory::Unknown(
            "could not find config.toml next to certs.d: it is unknown whether the runtime reads the directory".into(),
        );
    };
    let table: Table = match config.parse() {
        Ok(table) => table,
        Err(error) => {
            return ReadsCertsDirectory::Unknown(format!("could not parse config.toml of containerd: {error}"));
        }
    };
    let reads_lists =
        version.is_none_or(|version| version < FIRST_WITHOUT_PATH_LISTS) || pulls_without_transfer_service(&table);
    let has_default = version.is_some_and(|version| version >= FIRST_WITH_DEFAULT_PATH);
    let paths: Vec<&str> = paths(&table);
    let is_this = |path: &str| Path::new(path) == Path::new(certs_directory);
    let includes_this = |paths: &str| is_this(paths) || (reads_lists && paths.split(':').any(is_this));
    let is_default = paths.is_empty() && has_default && certs_directory == "/etc/containerd/certs.d";
    if paths.iter().any(|paths| includes_this(paths)) || (is_default && reads_lists) {
        return ReadsCertsDirectory::Yes;
    }
    if table.get("imports").and_then(Value::as_array).is_some_and(|imports| !imports.is_empty()) {
        return ReadsCertsDirectory::Unknown(format!(
            "config.toml of containerd imports other files, which may set config_path to {certs_directory}"
        ));
    }
    let advice = format!("set config_path to {certs_directory} in its config.toml and restart it");
    ReadsCertsDirectory::No(if is_default || paths.iter().any(|paths| paths.split(':').any(is_this)) {
        let setting = if is_default { "the default config_path" } else { "config_path" };
        format!("{setting} of containerd has several directories, which this version does not support: {advice}")
    } else if paths.iter().all(|path| path.is_empty()) {
        format!(
            "containerd has no config_path: {advice}; `roadstead-operator snippet` prints the configuration for several systems"
        )
    } else {
        format!(
            "containerd reads {} instead of {certs_directory}: set spec.nodes.certsDirectory to the directory of containerd",
            paths.join(", ")
        )
    })
}

fn plugins(table: &Table) -> impl Iterator<Item = &Value> {
    let plugins = table.get("plugins").and_then(Value::as_table).into_iter().flatten();
    plugins.filter(|(name, _)| name.contains("cri")).map(|(_, plugin)| plugin)
}

/// The `config_path` values of the plugin that pulls images. Its name depends on the version.
fn paths(table: &Table) -> Vec<&str> {
    plugins(table).filter_map(|plugin| plugin.get("registry")?.get("config_path")?.as_str()).collect()
}

/// Whether the plugin pulls without the transfer service, either by configuration or because of an option that the
/// transfer service does not support.
fn pulls_without_transfer_service(table: &Table) -> bool {
    // In version 2 of the configuration, these options are one level deeper.
    let mut options = plugins(table).flat_map(|plugin| [Some(plugin), plugin.get("containerd")]).flatten();
    options.any(|options| {
        let is = |name: &str, value: bool| options.get(name).and_then(Value::as_bool) == Some(value);
        is("use_local_image_pull", true)
            || is("discard_unpacked_layers", true)
            || is("disable_snapshot_annotations", false)
            || options.get("registry").is_some_and(|registry| registry.get("mirrors").is_some())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CERTS: &str = "/etc/containerd/certs.d";
    const UNKNOWN: Runtime = Runtime::Containerd(None);

    #[test]
    fn old_and_new_plugin_names_and_lists_are_supported() {
        let old =
            "version = 2\n[plugins.\"io.containerd.grpc.v1.cri\".registry]\nconfig_path = \"/etc/containerd/certs.d\"";
        let new = "version = 3\n[plugins.'io.containerd.cri.v1.images'.registry]\nconfig_path = '/etc/docker/certs.d:/etc/containerd/certs.d/'";
        assert_eq!(reads_certs_directory(UNKNOWN, Some(old), CERTS), ReadsCertsDirectory::Yes);
        assert_eq!(reads_certs_directory(UNKNOWN, Some(new), CERTS), ReadsCertsDirectory::Yes);
    }

    #[test]
    fn a_runtime_that_ignores_the_directory_is_reported() {
        assert!(
            matches!(reads_certs_directory(UNKNOWN, Some("version = 2"), CERTS), ReadsCertsDirectory::No(why) if why.contains("config_path"))
        );
        let other = "[plugins.\"io.containerd.grpc.v1.cri\".registry]\nconfig_path = \"/elsewhere\"";
        assert!(
            matches!(reads_certs_directory(UNKNOWN, Some(other), CERTS), ReadsCertsDirectory::No(why) if why.contains("/elsewhere"))
        );
    }

    #[test]
    fn an_unreadable_configuration_is_unknown() {
        assert!(matches!(reads_certs_directory(UNKNOWN, None, CERTS), ReadsCertsDirectory::Unknown(_)));
        let imports = "imports = [\"/etc/containerd/conf.d/*.toml\"]";
        assert!(matches!(reads_certs_directory(UNKNOWN, Some(imports), CERTS), ReadsCertsDirectory::Unknown(_)));
        assert!(matches!(reads_certs_directory(UNKNOWN, Some("not = [toml"), CERTS), ReadsCertsDirectory::Unknown(_)));
    }

    #[test]
    fn the_result_depends_on_the_version_of_the_runtime() {
        let images = "version = 3\n[plugins.'io.containerd.cri.v1.images']\n";
        let with = |options: &str, path: Option<&str>| {
            let path =
                path.map(|path| format!("[plugins.'io.containerd.cri.v1.images'.registry]\nconfig_path = '{path}'"));
            format!("{images}{options}\n{}", path.unwrap_or_default())
        };
        let list = Some("/etc/containerd/certs.d:/etc/docker/certs.d");
        for (what, version, config, reads) in [
            ("one directory", "containerd://2.3.4", with("", Some(CERTS)), true),
            ("a list, before the transfer service", "containerd://2.0.5", with("", list), true),
            ("a list", "containerd://2.1.0", with("", list), false),
            (
                "a list, with the setting of EKS",
                "containerd://2.1.4",
                with("discard_unpacked_layers = true", list),
                true,
            ),
            (
                "no path, before there was a default",
                "containerd://2.1.4",
                with("use_local_image_pull = true", None),
                false,
            ),
            ("no path, and the default is a list", "containerd://2.2.1", with("", None), false),
            (
                "no path, with the setting of k3s",
                "containerd://2.2.3-k3s1",
                with("use_local_image_pull = true", None),
                true,
            ),
            ("an empty path", "containerd://2.2.1", with("use_local_image_pull = true", Some("")), false),
            ("CRI-O", "cri-o://1.35.0", with("", Some(CERTS)), false),
            ("Docker", "docker://29.1.0", with("", Some(CERTS)), false),
        ] {
            let result = reads_certs_directory(Runtime::of(Some(version)), Some(&config), CERTS);
            assert_eq!(result == ReadsCertsDirectory::Yes, reads, "{what}: {result:?}");
            assert!(reads || matches!(result, ReadsCertsDirectory::No(_)), "{what}: {result:?}");
        }
    }

    #[test]
    fn cri_o_only_counts_as_configured_with_its_own_directory() {
        let own = reads_certs_directory(Runtime::CriO, None, "/etc/containers/certs.d");
        assert!(matches!(own, ReadsCertsDirectory::Unknown(why) if why.contains("reload")));
        assert!(matches!(
            reads_certs_directory(Runtime::of(Some("cri-o://1.35.0")), None, CERTS),
            ReadsCertsDirectory::No(_)
        ));
    }
}
