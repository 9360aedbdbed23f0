//! Lets later statements about a vulnerability replace earlier ones about the same product.

use std::collections::{HashMap, HashSet};

use roadstead_types::digest::Digest;

use super::document::Entry;
use super::{PackageRef, Product, Statement, VexError};

/// Limits the search for overlaps, which is quadratic in the statements about one vulnerability.
const MAX_COMPARISONS: usize = 100_000_000;

/// One package of one product. `None` matches anything.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Scope<'a> {
    repository: Option<&'a str>,
    digest: Option<&'a Digest>,
    package: Option<&'a str>,
    version: Option<&'a str>,
}

impl<'a> Scope<'a> {
    /// One scope for each package, or one for the whole image.
    fn all(product: &'a Product) -> impl Iterator<Item = Self> {
        let whole = product.packages.is_empty().then_some(None);
        product.packages.iter().map(Some).chain(whole).map(|package| Self {
            repository: product.repository.as_deref(),
            digest: product.digest.as_ref(),
            package: package.map(|package| package.name.as_str()),
            version: package.and_then(|package| package.version.as_deref()),
        })
    }

    /// This scope, and all that contain it.
    fn widenings(self) -> impl Iterator<Item = Self> {
        (0..16).map(move |keep| Self {
            repository: self.repository.filter(|_| keep & 1 != 0),
            digest: self.digest.filter(|_| keep & 2 != 0),
            package: self.package.filter(|_| keep & 4 != 0),
            version: self.version.filter(|_| keep & 8 != 0),
        })
    }

    fn overlaps(&self, other: &Self) -> bool {
        fn meet<T: PartialEq>(a: Option<T>, b: Option<T>) -> bool {
            a.zip(b).is_none_or(|(a, b)| a == b)
        }
        meet(self.digest, other.digest)
            && meet(self.repository, other.repository)
            && meet(self.package, other.package)
            && meet(self.version, other.version)
    }
}

/// What the statements that are later than the current one say about one vulnerability.
#[derive(Default)]
struct Later<'a> {
    scopes: HashSet<Scope<'a>>,
    /// The scopes that are, or may be, affected, each with the index of its statement.
    affected: Vec<(Scope<'a>, usize)>,
}

/// Returns what is still in force of the `not_affected` and `fixed` statements. Of two statements with the same
/// timestamp, the one further down is the later.
pub(super) fn current(entries: &[Entry]) -> Result<Vec<Statement>, VexError> {
    let mut order: Vec<_> = entries.iter().enumerate().collect();
    order.sort_by_key(|(_, entry)| entry.time);
    let mut later = HashMap::<String, Later>::new();
    let mut comparisons = 0;
    let mut statements = vec![None; entries.len()];
    for (index, entry) in order.into_iter().rev() {
        let names: Vec<_> = entry.names.iter().map(|name| name.to_ascii_uppercase()).collect();
        if let (Some(reason), [advisory, aliases @ ..]) = (&entry.reason, &entry.names[..]) {
            let known: Vec<_> = names.iter().filter_map(|name| later.get(name)).collect();
            let mut products = Vec::new();
            for product in entry.products.iter().flatten() {
                products.extend(remainder(product, index, &known, &mut comparisons)?);
            }
            statements[index] = (!products.is_empty()).then(|| Statement {
                advisory: advisory.clone(),
                aliases: aliases.to_vec(),
                reason: reason.clone(),
                products,
            });
        }
        for name in names {
            let later = later.entry(name).or_default();
            let scopes = || entry.products.iter().flatten().flat_map(Scope::all);
            later.scopes.extend(scopes());
            if entry.reason.is_none() {
                // A product that we cannot express may overlap anything.
                let unknown = entry.products.iter().any(Result::is_err).then(Scope::default);
                later.affected.extend(scopes().chain(unknown).map(|scope| (scope, index)));
            }
        }
    }
    Ok(statements.into_iter().flatten().collect())
}

/// The part of a product that no later statement replaces.
fn remainder(
    product: &Product,
    index: usize,
    later: &[&Later],
    comparisons: &mut usize,
) -> Result<Option<Product>, VexError> {
    let is_replaced = |scope: &Scope| scope.widenings().any(|wide| later.iter().any(|l| l.scopes.contains(&wide)));
    let kept: Vec<_> = Scope::all(product).filter(|scope| !is_replaced(scope)).collect();
    for affected in later.iter().map(|later| &later.affected) {
        *comparisons += kept.len() * affected.len();
        if *comparisons > MAX_COMPARISONS {
            return Err(VexError::TooLarge("too many products for one vulnerability"));
        }
        // An exception cannot say "all but these".
        if let Some((_, other)) = affected.iter().find(|(affected, _)| kept.iter().any(|s| s.overlaps(affected))) {
            let problem =
                format!("the later statement {} may cancel a part of it; name the same products in both", other + 1);
            return Err(VexError::Statement { position: index + 1, problem });
        }
    }
    let packages = kept.iter().filter_map(|scope| {
        Some(PackageRef { name: scope.package?.to_owned(), version: scope.version.map(str::to_owned) })
    });
    Ok((!kept.is_empty()).then(|| Product { packages: packages.collect(), ..product.clone() }))
}
