//! Fuzz target: OpenVEX documents.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = roadstead_signatures::vex::parse(&String::from_utf8_lossy(bytes));
});
