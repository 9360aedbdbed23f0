//! Invented images and findings for tests and benchmarks. The same arguments always give the same result.
//!
//! The tests of the inventory, the example `scale` and the server's benchmark `scans` include this file with `#[path]`.

#![allow(dead_code, reason = "each of them uses only a part")]

use roadstead_scanner::Package;
use roadstead_scanner::inventory::PackageInventory;
use roadstead_scanner::synthetic::package;
use roadstead_types::digest::Digest;
use roadstead_types::finding::{Finding, Severity};

/// `CVE-2099-N` for `package-N` before version 1.5.0, if N is a multiple of 5.
pub fn findings(package: &Package) -> Vec<Finding> {
    let number = package.name().strip_prefix("package-").and_then(|number| number.parse::<usize>().ok());
    let affected = number.filter(|number| number % 5 == 0 && package.version() < "1.5.0");
    Vec::from_iter(affected.map(|number| Finding {
        advisory: format!("CVE-2099-{number}"),
        aliases: Vec::new(),
        severity: Severity::ALL[number / 5 % 4],
        package: package.name().into(),
        version: package.version().into(),
        fixed: Some("1.5.0".into()),
        title: format!("invented flaw in {}", package.name()),
    }))
}

/// Images that each have `per_image` of `packages` packages.
#[derive(Clone, Copy, Debug)]
pub struct Fleet {
    pub images: u32,
    pub packages: u32,
    pub per_image: u32,
}

impl Fleet {
    pub fn digest(image: u32) -> Digest {
        Digest::of(&image.to_be_bytes())
    }

    /// The arguments of [`package`] for an image. They are spread evenly, which is the worst case for the inventory.
    pub fn numbers(&self, image: u32) -> impl Iterator<Item = u32> + use<> {
        let step = (self.packages / self.per_image.max(1)).max(1);
        (0..self.per_image.min(self.packages)).map(move |slot| {
            let mixed = (u64::from(image) << 32 | u64::from(slot)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
            let mixed = (mixed ^ mixed >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15);
            slot * step + (mixed >> 32) as u32 % step
        })
    }

    pub fn packages_of(&self, image: u32) -> Vec<Package> {
        self.numbers(image).map(package).collect()
    }

    /// Not matched yet. `match_with(time, fleet::findings)` gives it findings without Trivy.
    pub fn inventory(&self) -> PackageInventory {
        let mut inventory = PackageInventory::default();
        for image in 0..self.images {
            inventory.insert(Self::digest(image), self.packages_of(image));
        }
        inventory
    }
}
