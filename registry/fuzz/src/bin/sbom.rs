//! Fuzz target: SBOMs from a scanner, with and without valid gzip around them.
#![no_main]

use std::io::Read;

use flate2::Compression;
use flate2::read::GzEncoder;
use roadstead_scanner::sbom;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut gzip = Vec::new();
    let _ = GzEncoder::new(bytes, Compression::none()).read_to_end(&mut gzip);
    let _ = (sbom::packages(bytes), sbom::packages(&gzip));
});
