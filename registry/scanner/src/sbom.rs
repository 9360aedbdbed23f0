//! Reads the packages of a stored SBOM: CycloneDX by Trivy with properties of ours, compressed with gzip.

pub mod graph;

use std::collections::HashSet;
use std::io::{self, Read};
use std::sync::Arc;

use flate2::read::GzDecoder;
use serde::{Deserialize, Serialize};

pub use crate::package::Package;
use crate::package::{Build, Group, Matcher, Origin, SourcePackage, System};

/// The size of an SBOM without compression.
pub const MAX_BYTES: usize = 32 << 20;
pub const MAX_PACKAGES: usize = 50_000;
/// Of a name, a version or a property that the inventory keeps.
const MAX_TEXT_BYTES: usize = 1024;

/// The prefix of Trivy's properties.
pub(crate) const TRIVY: &str = "aquasecurity:trivy:";
/// A property of a package that its distribution did not build.
pub(crate) const THIRD_PARTY: &str = "roadstead:ThirdParty";
/// A property of the operating system: the release whose advisories apply, if it is not the version.
pub(crate) const RELEASE: &str = "roadstead:Release";
/// A property of a package that is known only from an SBOM inside the image.
pub(crate) const EMBEDDED: &str = "roadstead:Embedded";
/// A property of the document: all layers were read, with the SBOMs in them. Outdated documents lack it.
pub(crate) const ALL_LAYERS_READ: &str = "roadstead:AllLayersRead";
/// A property of the document: why a match of its packages can lack findings.
pub(crate) const GAP: &str = "roadstead:Gap";

/// What an SBOM says about its image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// Distinct, and sorted by name.
    pub packages: Vec<Package>,
    /// `None` if the document is outdated.
    pub(crate) reading: Option<ReadingFacts>,
}

/// What the reading of an image has established, besides its packages. It is part of the stored inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReadingFacts {
    /// Trivy itself has found no package that it can match.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_empty: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_embedded: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<Box<str>>,
}

/// An image that was read completely.
impl From<Vec<Package>> for Contents {
    fn from(packages: Vec<Package>) -> Self {
        Self { reading: Some(ReadingFacts { is_empty: packages.is_empty(), ..ReadingFacts::default() }), packages }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum SbomError {
    #[error("could not decompress the SBOM: {0}; scan the image again")]
    Gzip(#[source] io::Error),
    #[error("could not parse the SBOM: {0}; scan the image again")]
    Json(#[from] serde_json::Error),
    #[error("could not use the SBOM: {0}; scan the image again")]
    Content(&'static str),
    #[error("could not use the SBOM: it has more than 32 MiB; make the image smaller")]
    TooLarge,
    #[error("could not use the SBOM: it has more than 50,000 packages; make the image smaller")]
    TooManyPackages,
    #[error("could not use the SBOM: a name or version has more than 1,024 bytes; remove that package from the image")]
    TooLong,
}

/// The CycloneDX document, in JSON.
pub fn decompress(gzip: &[u8]) -> Result<Vec<u8>, SbomError> {
    decompress_up_to(gzip, MAX_BYTES)
}

fn decompress_up_to(gzip: &[u8], limit: usize) -> Result<Vec<u8>, SbomError> {
    let mut json = Vec::new();
    GzDecoder::new(gzip).take(limit as u64 + 1).read_to_end(&mut json).map_err(SbomError::Gzip)?;
    if json.len() > limit { Err(SbomError::TooLarge) } else { Ok(json) }
}

/// The distinct packages, sorted by name.
pub fn packages(gzip: &[u8]) -> Result<Vec<Package>, SbomError> {
    Document::parse(&decompress(gzip)?)?.packages()
}

pub fn contents(gzip: &[u8]) -> Result<Contents, SbomError> {
    let document = Document::parse(&decompress(gzip)?)?;
    Ok(Contents { packages: document.packages()?, reading: document.reading() })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Document {
    bom_format: String,
    #[serde(default)]
    metadata: Metadata,
    #[serde(default)]
    components: Vec<Component>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    properties: Vec<Property>,
}

#[derive(Deserialize)]
struct Component {
    #[serde(default, rename = "bom-ref")]
    reference: String,
    #[serde(rename = "type")]
    role: String,
    name: String,
    #[serde(default)]
    group: String,
    #[serde(default)]
    version: String,
    #[serde(default)]
    purl: String,
    #[serde(default)]
    properties: Vec<Property>,
}

#[derive(Deserialize)]
struct Property {
    name: String,
    value: String,
}

impl Document {
    pub fn parse(json: &[u8]) -> Result<Self, SbomError> {
        if json.len() > MAX_BYTES {
            return Err(SbomError::TooLarge);
        }

        let document: Self = serde_json::from_slice(json)?;
        if document.bom_format != "CycloneDX" {
            return Err(SbomError::Content("it is not CycloneDX"));
        }
        if document.with_role("library").count() > MAX_PACKAGES {
            return Err(SbomError::TooManyPackages);
        }
        if document.with_role("operating-system").count() > 1 {
            return Err(SbomError::Content("it has several operating systems"));
        }

        Ok(document)
    }

    fn with_role(&self, role: &'static str) -> impl Iterator<Item = &Component> {
        self.components.iter().filter(move |component| component.role == role)
    }

    /// The packages that Trivy has found by itself.
    fn recognized(&self) -> impl Iterator<Item = &Component> {
        self.with_role("library").filter(|library| library.ours(EMBEDDED).is_none())
    }

    fn reading(&self) -> Option<ReadingFacts> {
        property(&self.metadata.properties, ALL_LAYERS_READ)?;
        let has_packages = |system: &&Component| self.recognized().any(|own| own.trivy("PkgType") == system.name);
        let unlisted = self.with_role("operating-system").find(|system| !has_packages(system)).map(|system| {
            format!("it has {:.40} {:.40}, but no list of its installed packages", system.name, system.version)
        });
        let is_empty = self.recognized().all(|own| own.ours(THIRD_PARTY).is_some());
        let gap = property(&self.metadata.properties, GAP).map(|gap| format!("{gap:.300}")).or(unlisted);
        let has_embedded = self.with_role("library").any(|library| library.ours(EMBEDDED).is_some());
        Some(ReadingFacts { is_empty, has_embedded, gap: gap.map(Into::into) })
    }

    /// The positions of the components of `other` that are packages which this document lacks.
    pub fn lacks(&self, other: &Self) -> Result<Vec<usize>, SbomError> {
        let system = self.system()?;
        let identity = |library: &Component| {
            let origin = library.origin(system.as_ref()).ok().filter(|_| library.role == "library")?;
            Some((origin.kind, library.full_name(), library.version.clone()))
        };
        let mut known: HashSet<_> = self.components.iter().filter_map(identity).collect();
        let mut is_new = |position: &usize| identity(&other.components[*position]).is_some_and(|it| known.insert(it));
        Ok((0..other.components.len()).filter(|position| is_new(position)).collect())
    }

    pub fn system(&self) -> Result<Option<System>, SbomError> {
        let Some(system) = self.with_role("operating-system").next() else { return Ok(None) };
        let family = bounded(&system.name)?;
        let matchers = self.recognized().filter(|own| own.trivy("PkgType") == family).map(|own| own.matcher(family));
        Ok(Some(System {
            family: family.into(),
            release: bounded(system.ours(RELEASE).unwrap_or(&system.version))?.into(),
            matcher: matchers.max().unwrap_or(Matcher::Standard),
        }))
    }

    pub fn packages(&self) -> Result<Vec<Package>, SbomError> {
        let system = self.system()?;

        let mut origins = HashSet::<Arc<Origin>>::new();
        let mut packages = Vec::new();
        for library in self.with_role("library") {
            let origin = library.origin(system.as_ref())?;
            let origin = origins.get(&origin).cloned().unwrap_or_else(|| Arc::new(origin));
            origins.insert(origin.clone());
            packages.push(Package {
                name: bounded(&library.full_name())?.into(),
                version: bounded(&library.version)?.into(),
                source: library.source()?.map(Box::new),
                origin,
            });
        }

        packages.sort_unstable();
        packages.dedup();
        Ok(packages)
    }
}

impl Component {
    fn ours(&self, name: &str) -> Option<&str> {
        property(&self.properties, name)
    }

    fn matcher(&self, family: &str) -> Matcher {
        Matcher::selected_by(family, &self.name, self.trivy("SrcName"), &self.version)
    }

    fn all_of_trivy(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let named = self.properties.iter().filter(move |property| property.name.strip_prefix(TRIVY) == Some(name));
        named.map(|property| &*property.value)
    }

    fn trivy(&self, name: &'static str) -> &str {
        self.all_of_trivy(name).next().unwrap_or_default()
    }

    fn purl_type(&self) -> Option<&str> {
        Some(self.purl.strip_prefix("pkg:")?.split_once('/')?.0)
    }

    fn full_name(&self) -> String {
        let name = match (&*self.group, self.purl_type()) {
            ("", _) => self.name.clone(),
            (group, Some("maven")) => format!("{group}:{}", self.name),
            (group, _) => format!("{group}/{}", self.name),
        };
        // Trivy writes the names of npm in lower case, except in the id.
        let original = self.trivy("PkgID").rsplit_once('@').map(|(original, _)| original);
        original.filter(|original| original.eq_ignore_ascii_case(&name)).map_or(name, String::from)
    }

    fn source(&self) -> Result<Option<SourcePackage>, SbomError> {
        let source = SourcePackage {
            name: bounded(self.trivy("SrcName"))?.into(),
            epoch: match self.trivy("SrcEpoch") {
                "" => 0,
                epoch => epoch.parse().map_err(|_| SbomError::Content("an epoch is not a number"))?,
            },
            version: bounded(self.trivy("SrcVersion"))?.into(),
            release: bounded(self.trivy("SrcRelease"))?.into(),
        };
        Ok(Some(source).filter(|source| !source.name.is_empty()))
    }

    fn origin(&self, system: Option<&System>) -> Result<Origin, SbomError> {
        // Trivy misses most findings in the SBOMs of other programs, and they would look clean.
        let trivy_type = bounded(self.trivy("PkgType"))?;
        if trivy_type.is_empty() {
            return Err(SbomError::Content("Trivy did not write it"));
        }

        let kind = match self.purl_type() {
            Some("maven") => "jar".into(),
            other => bounded(other.unwrap_or(trivy_type))?.to_owned(),
        };
        let Some(system) = system.filter(|system| system.family == trivy_type) else {
            if matches!(&*kind, "deb" | "rpm" | "apk") {
                return Err(SbomError::Content("the operating system of a package is missing"));
            }
            return Ok(Origin { kind, language: trivy_type.into(), ..Origin::default() });
        };

        let mut qualifiers = self.purl.split_once('?').unwrap_or_default().1.split('&');
        let content_sets = self.all_of_trivy("ContentSet").map(|set| bounded(set).map(String::from));
        let mut content_sets = content_sets.collect::<Result<Vec<_>, _>>()?;
        content_sets.sort_unstable();
        // An embedded package may select a matcher for itself, but never for the others of its batch.
        let system = System { matcher: system.matcher.max(self.matcher(&system.family)), ..system.clone() };

        Ok(Origin {
            group: Group { system: Some(system), list: None },
            kind,
            language: String::new(),
            architecture: bounded(qualifiers.find_map(|pair| pair.strip_prefix("arch=")).unwrap_or_default())?.into(),
            module: bounded(self.trivy("Modularitylabel"))?.into(),
            build: Build {
                content_sets,
                nvr: bounded(self.trivy("NVR"))?.into(),
                architecture: bounded(self.trivy("Arch"))?.into(),
            },
            is_third_party: self.ours(THIRD_PARTY).is_some(),
        })
    }
}

fn property<'p>(properties: &'p [Property], name: &str) -> Option<&'p str> {
    properties.iter().find(|property| property.name == name).map(|property| &*property.value)
}

fn bounded(text: &str) -> Result<&str, SbomError> {
    if text.len() > MAX_TEXT_BYTES { Err(SbomError::TooLong) } else { Ok(text) }
}

#[cfg(test)]
mod tests;
