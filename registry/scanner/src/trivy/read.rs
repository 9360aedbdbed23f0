//! Makes the SBOM of an image, and adds what matching needs and CycloneDX lacks.
//!
//! Trivy runs twice. The first run reads the layers and writes CycloneDX. The second finds the layers in the cache of
//! the first, and writes Trivy's own JSON. That has the third-party marks, and shows whether Trivy has a matcher for
//! the operating system. A single run with JSON would ignore JARs unless it had a vulnerability database.

use std::collections::HashSet;
use std::fs;
use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::process::Command;

use super::child::Workspace;
use super::{Reading, Source, Trivy, TrivyError, blocking};
use crate::sbom::{self, Document, SbomError};

const ACTION: &str = "read the image";

/// Trivy lets SBOMs inside an image replace packages that it found itself, so their author could hide findings:
/// <https://trivy.dev/docs/latest/guide/supply-chain/sbom/#sbom-detection-inside-targets>
const EMBEDDED_SBOMS: [&str; 4] = ["**/*.spdx", "**/*.spdx.json", "**/*.cdx", "**/*.cdx.json"];

/// Files of package managers that Trivy does not know. Without them, such an image would look like one from scratch.
/// Trivy is told to skip them, since it then logs that they exist.
const UNKNOWN_MANAGERS: [(&str, &str); 5] = [
    ("pacman", "var/lib/pacman/local/ALPM_DB_VERSION"),
    ("Portage", "var/lib/portage/world"),
    ("XBPS", "var/db/xbps/pkgdb-0.38.plist"),
    ("opkg", "usr/lib/opkg/status"),
    ("Nix", "nix/var/nix/db/db.sqlite"),
];

impl Trivy {
    /// Lists the packages of an image of one platform. It needs no vulnerability database, and the Java database only
    /// if the image has a JAR.
    pub async fn read_image(&self, source: &Source) -> Result<Reading, TrivyError> {
        let java = self.java.current();
        let workspace = Workspace::new(self, ACTION)?;
        if let Some(java) = &java {
            workspace.link(java)?;
        }
        let mut first = image_command(&workspace, source, &["--format=cyclonedx", "--debug"]);
        first.env_remove("TRIVY_SCANNERS");
        let log = match workspace.run(first, Some(source)).await {
            Err(error) if java.is_none() && error.mentions("Java DB") => return Err(TrivyError::NoJavaDatabase),
            Err(error) if error.mentions("unsupported artifact type") => {
                return Ok(unsupported("Trivy does not know the type of its configuration"));
            }
            result => result?,
        };
        let cyclonedx = workspace.output(sbom::MAX_BYTES + 1).await?;
        let (system, cyclonedx) =
            blocking(ACTION, move || Ok((Document::parse(&cyclonedx).and_then(|it| it.system()), cyclonedx))).await?;
        let system = system?;
        let family = system.as_ref().map(|system| &*system.family);
        if family == Some("none") {
            return Ok(unsupported("it has packages of an operating system that Trivy does not recognize"));
        }
        let manager = UNKNOWN_MANAGERS.iter().find(|(_, file)| log.contains(&format!("path=\"{file}\"")));
        if let (None, Some((manager, _))) = (family, manager) {
            return Ok(unsupported(&format!("Trivy does not read the packages of {manager}")));
        }

        let (report, log) = report(&workspace, source, family).await?;
        let platform = &report.metadata.image_config.os;
        if !matches!(&**platform, "linux" | "") {
            return Ok(unsupported(&format!("Trivy does not read the packages of {platform:.40}")));
        }
        if let (Some(family), None) = (family, report.system_section()) {
            return Ok(unsupported(&format!("Trivy has no advisories for {family}")));
        }
        let release = system.and_then(|system| report.release(&system.release, &log));
        let name = source.reference.rsplit_once('@').map_or("image", |(_, digest)| digest).to_owned();
        blocking(ACTION, move || {
            let complete = || -> Result<_, SbomError> {
                let mut document = serde_json::from_slice(&cyclonedx)?;
                annotate(&mut document, &report, release.as_deref());
                rename(&mut document, &name);
                let json = serde_json::to_vec(&document)?;
                Ok((Document::parse(&json)?.packages()?.len() as u32, json))
            };
            match complete() {
                Ok((packages, json)) => Ok(Ok(Reading::Read { sbom: compress(&json)?.into(), packages })),
                Err(error) => Ok(Err(error.into())),
            }
        })
        .await?
    }
}

fn unsupported(reason: &str) -> Reading {
    Reading::Unsupported { reason: reason.replace(char::is_control, " ") }
}

/// The skipped files are part of the key of a layer in the cache, so both runs must have the same.
fn image_command(workspace: &Workspace, source: &Source, arguments: &[&str]) -> Command {
    let mut command = workspace.command(&["image", "--cache-backend=fs", "--skip-db-update", "--skip-java-db-update"]);
    let skipped = EMBEDDED_SBOMS.into_iter().chain(UNKNOWN_MANAGERS.map(|(_, file)| file));
    command.args(skipped.map(|pattern| format!("--skip-files={pattern}")));
    command.args(arguments).arg("--").arg(&source.reference);
    command
}

/// The second run, and its log.
async fn report(workspace: &Workspace, source: &Source, family: Option<&str>) -> Result<(Report, String), TrivyError> {
    // It must look for vulnerabilities, or it would analyze other files and read the layers again. Any bbolt file
    // serves as a database without advisories, and Trivy's cache is one.
    let cache = workspace.path("cache");
    blocking(ACTION, move || {
        fs::create_dir(cache.join("db"))?;
        fs::copy(cache.join("fanal/fanal.db"), cache.join("db/trivy.db"))?;
        fs::write(cache.join("db/metadata.json"), r#"{"Version": 2}"#)
    })
    .await?;
    let mut arguments = vec!["--format=json", "--list-all-pkgs"];
    if matches!(family, Some("redhat" | "centos")) {
        // Their matcher fails if the database lacks their content sets. This one does not.
        arguments.push("--distro=rocky/9");
    }
    let log = workspace.run(image_command(workspace, source, &arguments), Some(source)).await?;
    Ok((workspace.read("output", |file| Ok(serde_json::from_reader(file)?)).await?, log))
}

/// The parts of Trivy's JSON that we need: <https://trivy.dev/docs/latest/guide/configuration/reporting/#json>
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    metadata: Metadata,
    #[serde(default)]
    results: Vec<Section>,
}

#[derive(Deserialize)]
struct Metadata {
    #[serde(default, rename = "OS")]
    system: ReportedSystem,
    #[serde(default, rename = "ImageConfig")]
    image_config: ImageConfig,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReportedSystem {
    extended: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ImageConfig {
    os: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Section {
    class: String,
    packages: Vec<ReportedPackage>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ReportedPackage {
    identifier: Identifier,
    repository: Repository,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "UPPERCASE")]
struct Identifier {
    purl: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Repository {
    class: String,
}

impl Report {
    /// Trivy leaves it out if it has no matcher for the operating system.
    fn system_section(&self) -> Option<&Section> {
        self.results.iter().find(|section| section.class == "os-pkgs")
    }

    /// The release whose advisories Trivy uses, if the version does not tell it.
    fn release(&self, version: &str, log: &str) -> Option<String> {
        if self.metadata.system.extended {
            return Some(format!("{version}-ESM"));
        }
        // For Alpine it is the release in `/etc/apk/repositories`, such as `edge`. Only the log has that.
        let line = log.lines().find(|line| line.contains("\t[alpine] Detecting vulnerabilities"))?;
        let (release, _) = line.split_once(" repository=\"")?.1.split_once('"')?;
        (!release.is_empty() && !version.starts_with(&format!("{release}."))).then(|| release.into())
    }
}

fn annotate(document: &mut Value, report: &Report, release: Option<&str>) {
    let packages = report.system_section().into_iter().flat_map(|section| &section.packages);
    let marked = packages.filter(|package| package.repository.class == "third-party");
    let marked: HashSet<&str> = marked.map(|package| &*package.identifier.purl).collect();
    for component in items(document.get_mut("components")) {
        let property = match release {
            Some(release) if component["type"] == "operating-system" => {
                json!({"name": sbom::RELEASE, "value": release})
            }
            _ if component["purl"].as_str().is_some_and(|purl| marked.contains(purl)) => {
                json!({"name": sbom::THIRD_PARTY, "value": "true"})
            }
            _ => continue,
        };
        if let Some(Value::Array(properties)) = component.get_mut("properties") {
            properties.push(property);
        }
    }
}

/// Removes the name of the repository. An SBOM belongs to a digest, and its readers may know only another repository.
fn rename(document: &mut Value, name: &str) {
    let Some(Value::Object(image)) = document.pointer_mut("/metadata/component") else { return };
    image.remove("purl");
    image.insert("name".into(), name.into());
    let previous = image.insert("bom-ref".into(), name.into());
    if let Some(Value::Array(properties)) = image.get_mut("properties") {
        properties.retain(|property| {
            let name = property["name"].as_str().and_then(|name| name.strip_prefix(sbom::TRIVY));
            !matches!(name, Some("RepoDigest" | "RepoTag" | "Reference"))
        });
    }
    for reference in items(document.get_mut("dependencies")).filter_map(|dependency| dependency.get_mut("ref")) {
        if Some(&*reference) == previous.as_ref() {
            *reference = name.into();
        }
    }
}

fn items(list: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    list.and_then(Value::as_array_mut).into_iter().flatten()
}

fn compress(json: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(json)?;
    encoder.finish()
}
