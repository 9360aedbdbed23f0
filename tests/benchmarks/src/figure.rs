//! Figures of runs, their medians, and the targets that they are compared with.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::server::Product;

/// The figures of one run by name.
pub type Figures = BTreeMap<String, f64>;

/// The median, minimum and maximum of several runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

impl Spread {
    /// `None` means there was no run.
    pub fn of(runs: &[f64]) -> Option<Self> {
        let mut sorted: Vec<f64> = runs.iter().copied().filter(|run| run.is_finite()).collect();
        sorted.sort_by(f64::total_cmp);
        let middle = sorted.len() / 2;
        let median = if sorted.len() % 2 == 1 {
            *sorted.get(middle)?
        } else {
            f64::midpoint(*sorted.get(middle.checked_sub(1)?)?, *sorted.get(middle)?)
        };
        Some(Self { median, min: *sorted.first()?, max: *sorted.last()? })
    }
}

/// Whether higher or lower values are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    Higher,
    Lower,
}

/// A target: the required ratio of a figure of roadstead to a baseline from the same runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Target {
    pub figure: &'static str,
    pub better: Better,
    pub baseline: Baseline,
    /// The minimum ratio if higher is better, else the maximum.
    pub ratio: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Baseline {
    /// The best of the other products that were measured.
    BestOther,
    Distribution,
    ZotCommit,
    Etcd,
    Before,
    Minimal,
    /// No other product: the ratio is an absolute value.
    Absolute,
    /// Another figure of roadstead.
    OwnFigure(&'static str),
}

/// All results of a case.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CaseResult {
    pub id: String,
    /// One entry for each run of each product.
    pub runs: Vec<(Product, Figures)>,
    /// Products that could not be measured, with the error.
    pub missing: Vec<(Product, String)>,
    /// Remarks about the setup, such as a registry that could not be filled completely.
    pub notes: Vec<String>,
}

impl CaseResult {
    /// Records that a product could not be measured.
    pub fn record_failure(&mut self, product: Product, error: &anyhow::Error) {
        println!("  {:<14} {error:#}", product.name());
        self.missing.push((product, format!("{error:#}")));
    }

    pub fn products(&self) -> Vec<Product> {
        Product::ALL.into_iter().filter(|product| self.runs.iter().any(|(of, _)| of == product)).collect()
    }

    pub fn spread(&self, product: Product, figure: &str) -> Option<Spread> {
        let runs = self.runs.iter().filter(|(of, _)| *of == product);
        Spread::of(&runs.filter_map(|(_, figures)| figures.get(figure).copied()).collect::<Vec<_>>())
    }
}

/// The result of comparing figures with a target.
#[derive(Clone, Debug, PartialEq)]
pub struct TargetResult {
    pub ratio: f64,
    /// The product that the baseline comes from, unless it is roadstead.
    pub with: Option<Product>,
    pub is_met: bool,
}

impl Target {
    /// A cost at a large size is at most a fifth higher than at a small one.
    pub const fn flat(large: &'static str, small: &'static str) -> Self {
        Self { figure: large, better: Better::Lower, baseline: Baseline::OwnFigure(small), ratio: 1.2 }
    }

    /// `None` means that roadstead or the baseline was not measured.
    pub fn evaluate(&self, measured: &CaseResult) -> Option<TargetResult> {
        let ours = measured.spread(Product::Roadstead, self.figure)?.median;
        let of = |product: Product| measured.spread(product, self.figure).map(|spread| (product, spread.median));
        let better = |a: f64, b: f64| match self.better {
            Better::Higher => a > b,
            Better::Lower => a < b,
        };
        let theirs = match self.baseline {
            Baseline::BestOther => Product::ALL[1..]
                .iter()
                .filter_map(|product| of(*product))
                .reduce(|best, other| if better(other.1, best.1) { other } else { best }),
            Baseline::Distribution => of(Product::Distribution),
            Baseline::ZotCommit => of(Product::ZotCommit),
            Baseline::Etcd => of(Product::Etcd),
            Baseline::Before => of(Product::Before),
            Baseline::Minimal => of(Product::Minimal),
            Baseline::Absolute => Some((Product::Roadstead, 1.0)),
            Baseline::OwnFigure(other) => {
                measured.spread(Product::Roadstead, other).map(|spread| (Product::Roadstead, spread.median))
            }
        };
        let (product, theirs) = theirs?;
        let ratio = ours / theirs;
        let is_met = match self.better {
            Better::Higher => ratio >= self.ratio,
            Better::Lower => ratio <= self.ratio,
        };
        Some(TargetResult { ratio, with: (product != Product::Roadstead).then_some(product), is_met })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_spread_has_the_median_minimum_and_maximum() {
        assert_eq!(Spread::of(&[3.0, 1.0, 2.0]), Some(Spread { median: 2.0, min: 1.0, max: 3.0 }));
        assert_eq!(Spread::of(&[1.0, 2.0]), Some(Spread { median: 1.5, min: 1.0, max: 2.0 }));
        assert_eq!(Spread::of(&[f64::NAN]), None);
    }

    #[test]
    fn a_target_compares_medians_with_its_baseline() {
        let run =
            |product, rate: f64, late: f64| (product, Figures::from([("rate".into(), rate), ("late".into(), late)]));
        let measured = CaseResult {
            runs: vec![
                run(Product::Roadstead, 40.0, 1.0),
                run(Product::Distribution, 10.0, 4.0),
                run(Product::Zot, 5.0, 1.5),
                run(Product::Roadstead, 50.0, 1.0),
            ],
            ..CaseResult::default()
        };
        let target = |figure, better, baseline, ratio| Target { figure, better, baseline, ratio };
        let best = target("rate", Better::Higher, Baseline::BestOther, 4.0).evaluate(&measured).unwrap();
        assert_eq!((best.ratio, best.with, best.is_met), (4.5, Some(Product::Distribution), true));
        let late = target("late", Better::Lower, Baseline::BestOther, 0.5).evaluate(&measured).unwrap();
        assert_eq!((late.with, late.is_met), (Some(Product::Zot), false));
        assert_eq!(target("rate", Better::Higher, Baseline::ZotCommit, 2.0).evaluate(&measured), None);
        let own = target("late", Better::Lower, Baseline::OwnFigure("rate"), 1.0).evaluate(&measured).unwrap();
        assert_eq!((own.with, own.is_met), (None, true));
    }
}
