//! `roadstead certificates`: creates a CA and certificates for the processes of a cluster. In Kubernetes the operator
//! does this.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use rcgen::{Issuer, KeyPair};

use crate::features::encryption::key_file;
use roadstead_config::ENCRYPTION_KEY_FILE;
use roadstead_config::input::certificates::{self, PemFile};
use roadstead_protocol::rpc::{Role, certificate_params};

const CA_FILE: &str = "ca.pem";
const PEER_CA_NAME: &str = "roadstead peers";

#[derive(Debug, Args)]
pub(crate) struct CertificatesArgs {
    /// The directory for the files: NAME.pem and NAME-key.pem for each certificate, and the CA in ca.pem and
    /// ca-key.pem. An existing CA is used again. A new CA comes with encryption.key, which encrypts the secrets of the cluster.
    #[arg(long, value_name = "DIRECTORY")]
    dir: PathBuf,
    /// Hosts of index nodes, separated by commas. Each gets a certificate.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    index: Vec<String>,
    /// Names of registry processes, separated by commas. Each gets a certificate.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    registry: Vec<String>,
    /// Names of administrators, separated by commas. Each gets a certificate.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    admin: Vec<String>,
}

pub(crate) fn run(arguments: &CertificatesArgs) -> anyhow::Result<()> {
    let dir = &arguments.dir;
    if [&arguments.index, &arguments.registry, &arguments.admin].iter().all(|names| names.is_empty()) {
        bail!(
            "could not create certificates: no name was given; add hosts with --index, or names with --registry or --admin"
        );
    }

    let wanted = wanted(arguments)?;

    fs::create_dir_all(dir).with_context(|| format!("could not create {}", dir.display()))?;

    // A cluster with an existing CA may have its key elsewhere.
    let encryption_key = dir.join(ENCRYPTION_KEY_FILE);
    if !dir.join(CA_FILE).exists() && !encryption_key.exists() {
        key_file::create(&encryption_key).with_context(|| format!("could not create {}", encryption_key.display()))?;
    }

    let issuer = authority(dir)?;

    for (name, role) in wanted {
        let params = certificate_params::leaf_params(name, vec![name.to_owned()], Some(role));
        let params = params.with_context(|| format!("{name:?} is not a host name"))?;

        let key = KeyPair::generate().context("could not generate a key")?;
        let certificate = params.signed_by(&key, &issuer).context("could not sign a certificate")?;

        write(&dir.join(format!("{name}.pem")), &certificate.pem(), 0o644)?;
        write(&dir.join(format!("{name}-key.pem")), &key.serialize_pem(), 0o600)?;
    }

    Ok(())
}

/// The names with their roles. Fails if the files of one would replace those of another, or of the CA.
fn wanted(arguments: &CertificatesArgs) -> anyhow::Result<Vec<(&str, Role)>> {
    let kinds =
        [(Role::Index, &arguments.index), (Role::Registry, &arguments.registry), (Role::Admin, &arguments.admin)];
    let mut files = BTreeSet::from(["ca".to_owned(), "ca-key".to_owned()]);
    let mut wanted = Vec::new();

    for (role, names) in kinds {
        for name in BTreeSet::from_iter(names) {
            if name.is_empty() || name.contains(['/', ':']) || name.contains(char::is_whitespace) {
                bail!("{name:?} is not a host name");
            }
            // Some file systems ignore case.
            let file = name.to_lowercase();
            if !files.insert(format!("{file}-key")) || !files.insert(file) {
                bail!(
                    "could not create a certificate for {name}: its files would replace those of the CA or of another name; choose another name"
                );
            }
            wanted.push((name.as_str(), role));
        }
    }
    Ok(wanted)
}

/// Loads the CA of the directory, or creates it.
fn authority(dir: &Path) -> anyhow::Result<Issuer<'static, KeyPair>> {
    let params = certificate_params::ca_params(PEER_CA_NAME);
    let certificate = dir.join(CA_FILE);
    let key_file = dir.join("ca-key.pem");

    if certificate.exists() {
        let [ca, key] = [&certificate, &key_file].map(|path| certificates::read(path));
        let ca = ca?;
        let key = key.context("could not read the key of the CA")?;
        let [ca, key] = [(&certificate, &ca), (&key_file, &key)].map(|(path, content)| PemFile { path, content });
        let chain = certificates::load_chain(ca, key, &certificates::crypto_provider())?;
        let key = KeyPair::try_from(&chain.key).with_context(|| format!("could not use {}", key_file.display()))?;

        // The issuer name comes from `params`. Peers reject certificates whose issuer is not the subject of the CA.
        let reissued = params.self_signed(&key).context("could not sign the CA certificate")?;
        anyhow::ensure!(
            chain.certificates.first().and_then(certificates::subject) == certificates::subject(reissued.der()),
            "could not use {} as the CA: `roadstead certificates` did not create it; use another --dir, or sign the certificates with the \
             tool that created the CA",
            certificate.display()
        );

        return Ok(Issuer::new(params, key));
    }

    let key = KeyPair::generate().context("could not generate a key")?;
    let ca = params.self_signed(&key).context("could not sign the CA certificate")?;
    write(&key_file, &key.serialize_pem(), 0o600)?;
    write(&certificate, &ca.pem(), 0o644)?;
    Ok(Issuer::new(params, key))
}

fn write(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let mut options = fs::OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| format!("could not write {}", path.display()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn no_name_replaces_the_files_of_the_ca_or_of_another_name() {
        let directory = tempfile::tempdir().unwrap();
        let create = |index: &str, admin: &str| {
            let dir = directory.path().to_owned();
            run(&CertificatesArgs { dir, index: vec![index.into()], registry: Vec::new(), admin: vec![admin.into()] })
        };
        let ca_key = || fs::read(directory.path().join("ca-key.pem")).unwrap();

        create("index-1", "admin").unwrap();
        let first = ca_key();
        for admin in ["ca", "CA", "ca-key", "index-1", "index-1-key"] {
            assert!(create("index-1", admin).unwrap_err().to_string().contains("would replace"), "{admin}");
        }
        assert_eq!(ca_key(), first);
    }

    #[test]
    fn only_a_new_ca_comes_with_an_encryption_key_and_none_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let dir = directory.path().to_owned();
        let key = dir.join(ENCRYPTION_KEY_FILE);
        let arguments =
            CertificatesArgs { dir, index: vec!["index-1".into()], registry: Vec::new(), admin: Vec::new() };

        run(&arguments).unwrap();
        let first = fs::read(&key).unwrap();
        fs::remove_file(arguments.dir.join(CA_FILE)).unwrap();
        run(&arguments).unwrap();
        assert_eq!(fs::read(&key).unwrap(), first);

        fs::remove_file(&key).unwrap();
        run(&arguments).unwrap();
        assert!(!key.exists());
    }
}
