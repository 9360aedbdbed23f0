//! Reads the statements of an OpenVEX document that can become exceptions (`OPENVEX-SPEC.md` in openvex/spec).
//!
//! No statement comes out wider than it was written: a restriction that [`Product`] cannot express is an error.

mod document;
mod history;
mod product;

use roadstead_types::digest::Digest;

/// The most statements that a document may have.
pub const MAX_STATEMENTS: usize = 10_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vex {
    /// The `not_affected` and `fixed` statements in the document's order, without what later statements replace.
    pub statements: Vec<Statement>,
    /// The number of statements with another status.
    pub ignored: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    pub advisory: String,
    pub aliases: Vec<String>,
    /// The status, the justification and the impact statement, in one line.
    pub reason: String,
    /// At least one.
    pub products: Vec<Product>,
}

/// Where a statement applies. At least one field is set, and all that are set must match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Product {
    /// A valid repository name, without the host.
    pub repository: Option<String>,
    pub digest: Option<Digest>,
    /// Any one of them. An empty list means every package.
    pub packages: Vec<PackageRef>,
}

/// A package, with its name and version as Trivy prints them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackageRef {
    pub name: String,
    pub version: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VexError {
    #[error("could not read the VEX document: {0}; give an OpenVEX document in JSON")]
    Malformed(String),
    #[error("could not read the VEX document: it is {0}; convert it to OpenVEX")]
    OtherFormat(&'static str),
    #[error("could not read the VEX document: it has {0}; split it")]
    TooLarge(&'static str),
    /// `position` counts from 1.
    #[error("could not import statement {position}: {problem}")]
    Statement { position: usize, problem: String },
}

/// Reads OpenVEX 0.2.0, and the older form in which vulnerabilities and products are strings.
pub fn parse(text: &str) -> Result<Vex, VexError> {
    let entries = document::read(text)?;
    let ignored = entries.iter().filter(|entry| entry.reason.is_none()).count() as u32;
    Ok(Vex { statements: history::current(&entries)?, ignored })
}
