//! Turns a product's identifiers into a repository, a digest and packages. Package URLs follow package-url/purl-spec.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use serde::Deserialize;
use serde_json::Value;

use super::document::invalid;
use super::{PackageRef, Product};
use crate::excerpt;

/// Old-style subcomponents are copied into every product, so their size is limited.
const MAX_PURL_BYTES: usize = 1024;

/// A product or a subcomponent.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Component {
    #[serde(rename = "@id")]
    id: Option<String>,
    identifiers: BTreeMap<String, String>,
    hashes: BTreeMap<String, String>,
    subcomponents: Option<Vec<Value>>,
    #[serde(rename = "supplier")]
    _supplier: Option<String>,
}

impl Component {
    pub(super) fn list(values: Option<&[Value]>) -> Result<Vec<Self>, String> {
        let read = |value: &Value| match value {
            Value::String(id) => Ok(Self { id: Some(id.clone()), ..Self::default() }),
            object => Self::deserialize(object).map_err(|error| invalid(&error)),
        };
        values.unwrap_or_default().iter().map(read).collect()
    }

    pub(super) fn subcomponents(&self) -> &[Value] {
        self.subcomponents.as_deref().unwrap_or_default()
    }

    /// Other identifiers, such as a CPE or an `@id` that is a plain IRI, are further names for the same thing.
    fn purl(&self) -> Result<Option<Purl>, String> {
        let id = self.id.as_deref().filter(|id| id.starts_with("pkg:")).map(Purl::parse).transpose()?;
        let purl = self.identifiers.get("purl").map(|purl| Purl::parse(purl)).transpose()?;
        match (id, purl) {
            (Some(id), Some(purl)) if id != purl => Err("a product's @id and purl differ; keep one of them".into()),
            (id, purl) => Ok(id.or(purl)),
        }
    }

    fn unknown(&self) -> String {
        let name = self.id.as_ref().or(self.identifiers.values().next()).map_or("", String::as_str);
        format!("`{}` is not a package URL; name an image as pkg:oci/…, or a package by its purl", excerpt(name))
    }
}

/// `shared` are the subcomponents of the whole statement.
pub(super) fn resolve(component: &Component, shared: &[Value]) -> Result<Product, String> {
    let mut parts = Component::list(Some(component.subcomponents()))?;
    parts.extend(Component::list(Some(shared))?);
    let purl = component.purl()?;
    if purl.as_ref().is_some_and(|purl| !purl.is_image()) {
        if !parts.is_empty() {
            return Err("an exception cannot be limited to a package's dependencies; name the image as product".into());
        }
        return Ok(Product { packages: vec![package(component, false)?], ..Product::default() });
    }

    let mut digest = purl.as_ref().and_then(|purl| purl.version.as_ref()?.parse::<Digest>().ok());
    for (label, hex) in &component.hashes {
        let hash = format!("{}:{}", label.replace('-', ""), hex.to_ascii_lowercase()).parse::<Digest>();
        match (hash, &digest) {
            (Ok(hash), None) => digest = Some(hash),
            (Ok(hash), Some(known)) if hash.algorithm() == known.algorithm() && hash != *known => {
                return Err("a product's hash and purl name different digests; keep one of them".into());
            }
            _ => {}
        }
    }
    if digest.is_none() && !component.hashes.is_empty() {
        return Err("a product's hashes are not the digest of an image; give a valid sha-256 or sha-512".into());
    }
    let repository = match &purl {
        Some(purl) => repository(purl, digest.is_some())?,
        None if digest.is_some() => None,
        None => return Err(component.unknown()),
    };
    let packages = parts.iter().map(|part| package(part, digest.is_some())).collect::<Result<_, _>>()?;
    Ok(Product { repository, digest, packages })
}

fn repository(purl: &Purl, has_digest: bool) -> Result<Option<String>, String> {
    let name = excerpt(&purl.path);
    if !has_digest && (purl.version.is_some() || purl.qualifiers.contains_key("tag")) {
        return Err(format!("an exception cannot be limited to a tag of `{name}`; give the image's full digest"));
    }
    // `arch` is refused even beside a digest, which may be that of an index with other platforms.
    purl.allow_only(|key, _| matches!(key, "repository_url" | "tag"))?;

    let url = purl.qualifiers.get("repository_url").map(|url| url.rsplit("://").next().unwrap_or(url));
    let path = match (purl.kind.as_str(), url.map(|url| url.trim_end_matches('/'))) {
        // The name of pkg:oci is only the last segment of the repository.
        ("oci", None) if has_digest => return Ok(None),
        ("oci", None) => return Err(format!("the image `{name}` is ambiguous; add its repository_url or its digest")),
        (_, None) => purl.path.clone(),
        (_, Some(url)) if url.ends_with(&format!("/{}", purl.path)) => url.to_owned(),
        (_, Some(url)) => format!("{url}/{}", purl.path),
    };
    let path = match path.split_once('/') {
        Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => rest,
        _ => &path,
    };
    match path.parse::<RepositoryName>() {
        Ok(_) => Ok(Some(path.to_owned())),
        Err(_) => Err(format!("`{}` is not a repository name; correct the package URL", excerpt(path))),
    }
}

fn package(component: &Component, in_one_image: bool) -> Result<PackageRef, String> {
    let purl = component.purl()?.ok_or_else(|| component.unknown())?;
    let shown = excerpt(&purl.path);
    if !component.hashes.is_empty() || !component.subcomponents().is_empty() {
        return Err(format!("an exception cannot be limited to hashes or parts of the package `{shown}`; remove them"));
    }
    purl.allow_only(|key, value| match key {
        "epoch" => purl.version.is_some(),
        "arch" => matches!(value, "all" | "noarch"),
        "type" => purl.kind == "maven" && value == "jar",
        "distro" => in_one_image,
        _ => false,
    })?;
    let name = match (purl.kind.as_str(), purl.path.rsplit_once('/')) {
        ("maven", Some((group, artifact))) => format!("{group}:{artifact}"),
        ("deb" | "apk" | "rpm", Some((_, name))) => name.to_owned(),
        ("deb" | "apk" | "rpm" | "npm" | "golang" | "composer" | "swift", _)
        | ("pypi" | "gem" | "cargo" | "nuget" | "conan" | "conda" | "hex" | "pub" | "cocoapods" | "bitnami", None) => {
            purl.path.clone()
        }
        (kind, _) => {
            return Err(format!("`pkg:{}/{shown}` is no package that a scan reports; correct it", excerpt(kind)));
        }
    };
    let version = match (purl.qualifiers.get("epoch").filter(|epoch| *epoch != "0"), purl.version) {
        (Some(epoch), Some(version)) if !version.contains(':') => Some(format!("{epoch}:{version}")),
        (_, version) => version,
    };
    Ok(PackageRef { name, version })
}

/// `pkg:kind/path@version?qualifiers`, decoded.
#[derive(PartialEq)]
struct Purl {
    kind: String,
    /// The namespace and the name.
    path: String,
    version: Option<String>,
    qualifiers: BTreeMap<String, String>,
}

impl Purl {
    fn parse(text: &str) -> Result<Self, String> {
        if text.contains('#') {
            return Err(format!("an exception cannot be limited to the subpath of `{}`; remove it", excerpt(text)));
        }
        Self::split(text).ok_or_else(|| format!("`{}` is not a valid package URL; correct it", excerpt(text)))
    }

    fn split(text: &str) -> Option<Self> {
        let decode = |part: &str| {
            let part = percent_decode_str(part).decode_utf8().ok()?;
            (!part.is_empty() && !part.contains(char::is_control)).then(|| part.into_owned())
        };
        let rest = text.strip_prefix("pkg:").filter(|_| text.len() <= MAX_PURL_BYTES)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (kind, rest) = rest.trim_matches('/').split_once('/')?;
        // An `@` at the start is an npm scope that was not encoded.
        let (path, version) = match rest.rsplit_once('@') {
            Some((path, version)) if !path.is_empty() => (path, Some(decode(version)?)),
            _ => (rest, None),
        };
        let mut qualifiers = BTreeMap::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=')?;
            if !value.is_empty() && qualifiers.insert(key.to_ascii_lowercase(), decode(value)?).is_some() {
                return None;
            }
        }
        Some(Self { kind: kind.to_ascii_lowercase(), path: decode(path)?, version, qualifiers })
    }

    fn is_image(&self) -> bool {
        matches!(self.kind.as_str(), "oci" | "docker")
    }

    fn allow_only(&self, allowed: impl Fn(&str, &str) -> bool) -> Result<(), String> {
        let Some((key, value)) = self.qualifiers.iter().find(|(key, value)| !allowed(key, value)) else {
            return Ok(());
        };
        Err(format!(
            "an exception for `{}` cannot be limited to `{}`; remove the qualifier if the statement holds without it",
            excerpt(&self.path),
            excerpt(&format!("{key}={value}")),
        ))
    }
}
