//! All files of one registry on a node: its own directory, those of its mirrors, and the drop-in file of CRI-O.

use std::path::PathBuf;

use roadstead_types::digest::sha256_hex;

use super::certs_directory::{self, CA_FILE, Directory, DirectoryError};
use super::hosts_toml::HostsToml;
use super::{NodeMirror, registries_conf};

#[derive(Clone, Debug)]
pub struct NodeFiles {
    /// `namespace/name` of the Registry.
    pub registry: String,
    pub host: String,
    pub mirrors: Vec<NodeMirror>,
    /// `certs.d` as a path on the node.
    pub certs_directory: String,
    /// The same directory, as this process sees it.
    pub mounted: PathBuf,
    /// `registries.conf.d` as this process sees it, if the runtime is CRI-O.
    pub drop_ins: Option<PathBuf>,
}

impl NodeFiles {
    pub fn directory(&self, host: &str) -> Directory {
        Directory::new(&self.mounted, host, &self.registry)
    }

    /// The directories that belong to this registry now.
    fn owned(&self) -> Result<Vec<String>, DirectoryError> {
        certs_directory::hosts_of(&self.mounted, &self.registry)
    }

    /// The hosts whose directories the registry needs, each with its `hosts.toml`. `targets` are the URLs of the Service.
    pub fn wanted(&self, targets: &[String], has_ca: bool) -> Vec<(String, Option<String>)> {
        let hosts = |directory: &str| self.hosts_toml(targets, has_ca.then_some(directory));
        let mut wanted = vec![(self.host.clone(), self.drop_ins.is_none().then(|| hosts(&self.host).text()))];
        if self.drop_ins.is_none() {
            // Each directory has its own copy of the CA certificates: containerd fails all pulls of a host if the file is missing.
            let file =
                |mirror: &NodeMirror| (mirror.upstream.clone(), Some(hosts(&mirror.upstream).mirror_text(mirror)));
            wanted.extend(self.mirrors.iter().map(file));
        } else if !self.mirrors.is_empty() {
            // CRI-O looks for them under the address that it connects to.
            wanted.extend(targets.iter().map(|url| (url.trim_start_matches("https://").to_owned(), None)));
        }
        wanted
    }

    fn hosts_toml(&self, targets: &[String], ca_directory: Option<&str>) -> HostsToml {
        let ca = ca_directory.map(|host| format!("{}/{host}/{CA_FILE}", self.certs_directory.trim_end_matches('/')));
        HostsToml { registry: self.registry.clone(), host: self.host.clone(), targets: targets.to_vec(), ca }
    }

    /// Writes the CA certificates into the directories that exist.
    pub fn trust(&self, ca: &str) -> Result<(), DirectoryError> {
        self.owned()?.iter().try_for_each(|host| self.directory(host).trust(ca).map(drop))
    }

    /// Writes what is wanted, and removes what is not. A directory that cannot be written does not hold up the others.
    pub fn write(&self, targets: &[String], ca: Option<&str>) -> Result<(), DirectoryError> {
        let wanted = self.wanted(targets, ca.is_some());
        let mut result = Ok(());
        for (host, hosts_toml) in &wanted {
            result = result.and(self.directory(host).write(hosts_toml.as_deref(), ca).map(drop));
        }
        let text = registries_conf::text(&self.hosts_toml(targets, None), &self.mirrors);
        self.write_drop_in((!self.mirrors.is_empty()).then_some(&text))?;
        for host in self.owned()?.iter().filter(|host| !wanted.iter().any(|(wanted, _)| wanted == *host)) {
            self.directory(host).remove()?;
        }
        result
    }

    pub fn remove(&self) -> Result<(), DirectoryError> {
        self.write_drop_in(None)?;
        self.owned()?.iter().try_for_each(|host| self.directory(host).remove())?;
        // Also what a crash has left.
        self.directory(&self.host).remove()
    }

    fn write_drop_in(&self, text: Option<&str>) -> Result<(), DirectoryError> {
        let Some(directory) = &self.drop_ins else { return Ok(()) };
        let name = format!("50-roadstead-{}.conf", &sha256_hex(self.registry.as_bytes())[..8]);
        certs_directory::put_file(directory, &name, text).map(drop)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    fn files(certs: &Path, mirrors: &[&str]) -> NodeFiles {
        NodeFiles {
            registry: "ns/r".into(),
            host: "r.example.com".into(),
            mirrors: mirrors.iter().map(|text| text.parse().unwrap()).collect(),
            certs_directory: "/etc/containerd/certs.d".into(),
            mounted: certs.to_owned(),
            drop_ins: None,
        }
    }

    fn names(directory: &Path) -> Vec<String> {
        let mut names: Vec<_> =
            fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    fn read(path: PathBuf) -> serde_json::Value {
        serde_json::json!(fs::read_to_string(path).unwrap().parse::<toml::Table>().unwrap())
    }

    fn targets() -> Vec<String> {
        vec!["https://10.0.0.7:443".into()]
    }

    #[test]
    fn containerd_tries_the_mirror_first_and_the_upstream_last() {
        let certs = tempfile::tempdir().unwrap();
        files(certs.path(), &["docker.io", "a.example.com:5000=corp"]).write(&targets(), Some("ca")).unwrap();
        let hub = read(certs.path().join("docker.io/hosts.toml"));
        assert_eq!(hub["server"], "https://registry-1.docker.io");
        assert!(hub.get("ca").is_none(), "the upstream keeps the CAs of the node");
        assert_eq!(hub["host"]["https://10.0.0.7:443/docker.io"]["ca"], "/etc/containerd/certs.d/docker.io/ca.crt");
        assert_eq!(fs::read_to_string(certs.path().join("docker.io/ca.crt")).unwrap(), "ca");
        let corp = read(certs.path().join("a.example.com:5000/hosts.toml"));
        assert_eq!(corp["server"], "https://a.example.com:5000");
        assert!(corp["host"].get("https://10.0.0.7:443/corp").is_some(), "{corp}");
    }

    #[test]
    fn a_mirror_that_is_no_longer_listed_is_removed_and_files_of_others_stay() {
        let certs = tempfile::tempdir().unwrap();
        fs::create_dir(certs.path().join("ghcr.io")).unwrap();
        fs::write(certs.path().join("ghcr.io/hosts.toml"), "theirs").unwrap();
        Directory::new(certs.path(), "other.io", "ns/other").write(Some("other"), None).unwrap();
        let refused = files(certs.path(), &["ghcr.io", "docker.io", "quay.io"]).write(&targets(), Some("ca"));
        assert!(matches!(refused, Err(DirectoryError::NotManaged { .. })));
        assert_eq!(names(certs.path()), ["docker.io", "ghcr.io", "other.io", "quay.io", "r.example.com"]);
        let fewer = files(certs.path(), &["quay.io"]);
        fewer.write(&targets(), Some("ca")).unwrap();
        fewer.trust("new").unwrap();
        assert_eq!(names(certs.path()), ["ghcr.io", "other.io", "quay.io", "r.example.com"]);
        assert_eq!(fs::read_to_string(certs.path().join("quay.io/ca.crt")).unwrap(), "new");
        fewer.remove().unwrap();
        assert_eq!(names(certs.path()), ["ghcr.io", "other.io"]);
        assert_eq!(names(&certs.path().join("ghcr.io")), ["hosts.toml"]);
    }

    #[test]
    fn cri_o_gets_a_drop_in_file_and_the_ca_under_the_address_of_the_mirror() {
        let (certs, drop_ins) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let files = NodeFiles { drop_ins: Some(drop_ins.path().to_owned()), ..files(certs.path(), &["docker.io"]) };
        files.write(&targets(), Some("ca")).unwrap();
        assert_eq!(names(certs.path()), ["10.0.0.7:443", "r.example.com"]);
        assert_eq!(names(&certs.path().join("10.0.0.7:443")), [".roadstead", "ca.crt"]);
        let entry =
            serde_json::json!({ "location": "docker.io", "mirror": [{ "location": "10.0.0.7:443/docker.io" }] });
        assert_eq!(read(drop_ins.path().join(&names(drop_ins.path())[0]))["registry"][0], entry);
        NodeFiles { mirrors: Vec::new(), ..files.clone() }.write(&targets(), Some("ca")).unwrap();
        assert_eq!((names(certs.path()).len(), names(drop_ins.path()).len()), (1, 0));
        files.write(&targets(), Some("ca")).unwrap();
        files.remove().unwrap();
        assert_eq!((names(certs.path()).len(), names(drop_ins.path()).len()), (0, 0));
    }

    #[test]
    fn an_upstream_cannot_name_another_directory() {
        for text in ["../a=b", ".=b", "a/b=c", "=b", "a=../b", "_default"] {
            assert!(text.parse::<NodeMirror>().is_err(), "{text}");
        }
    }
}
