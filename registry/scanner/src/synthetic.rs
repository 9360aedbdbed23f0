//! Invented packages. Trivy gets one to show that it works at all, and tests and benchmarks build images from them.

use std::sync::{Arc, LazyLock};

use crate::package::{Group, Matcher, Origin, Package, SourcePackage, System};

/// How many versions each name has.
pub const VERSIONS: u32 = 10;

static ORIGINS: LazyLock<[Arc<Origin>; 2]> = LazyLock::new(|| {
    let debian = System { family: "debian".into(), release: "12.5".into(), matcher: Matcher::Standard };
    let group = Group { system: Some(debian), list: None };
    [
        Origin { group, kind: "deb".into(), architecture: "amd64".into(), ..Origin::default() },
        Origin { kind: "npm".into(), language: "node-pkg".into(), ..Origin::default() },
    ]
    .map(Arc::new)
});

/// `package-N` in version `1.V.0`, where `number` is 10 × N + V. It belongs to Debian 12 if N is even, else to npm.
pub fn package(number: u32) -> Package {
    let name: Box<str> = format!("package-{}", number / VERSIONS).into();
    let version: Box<str> = format!("1.{}.0", number % VERSIONS).into();
    let origin = ORIGINS[(number / VERSIONS % 2) as usize].clone();
    let source = || SourcePackage { name: name.clone(), version: version.clone(), ..SourcePackage::default() };
    Package { source: origin.group.system.is_some().then(|| Box::new(source())), name, version, origin }
}
