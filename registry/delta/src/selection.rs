//! Selects the ranges of the bases that have most of the samples of a piece.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use crate::Outline;
use crate::limits::BaseBudget;
use crate::reference::{BaseRange, Excerpt};

/// A sample that is in more spans of a base says little about where the piece is.
const MAX_SPANS_OF_SAMPLE: usize = 8;
/// Spans of the base with the most samples count so many times, so that a piece does not alternate between similar bases.
const BEST_BASE_FACTOR: usize = 4;
/// A gap of at most so many bytes is read too, to save a request. Changed content often has no sample in common, but is similar.
const MAX_GAP_BYTES: u64 = 256 * 1024;
/// A range with fewer samples is not worth its request, unless it is the only one.
const MIN_SAMPLES_OF_RANGE: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    base: usize,
    span: usize,
}

/// Consecutive spans of a base.
#[derive(Debug)]
struct Run {
    base: usize,
    spans: Range<usize>,
    samples: usize,
}

pub(crate) fn select(mut values: Vec<u32>, bases: &[&Outline], mut budget: BaseBudget) -> Vec<Excerpt> {
    values.sort_unstable();
    values.dedup();

    let candidates = rank_spans(&values, bases);
    let chosen = cover(candidates, values.len(), bases, &mut budget);
    let mut runs = join(chosen, bases, &mut budget);

    runs.sort_by_key(|run| Reverse(run.samples));
    let worthwhile = runs.iter().filter(|run| run.samples >= MIN_SAMPLES_OF_RANGE).count();
    runs.truncate(worthwhile.clamp(1, budget.ranges));
    runs.sort_by_key(|run| (run.base, run.spans.start));

    let excerpt = |run: Run| Excerpt {
        start: bases[run.base].spans[run.spans.start].start.clone(),
        bytes: BaseRange { base: run.base, range: bases[run.base].bytes_of(run.spans) },
    };
    runs.into_iter().map(excerpt).collect()
}

/// The spans that have some of the values, each with the indexes of those. The most promising comes first.
fn rank_spans(values: &[u32], bases: &[&Outline]) -> Vec<(Place, Vec<usize>)> {
    let mut hits: BTreeMap<Place, Vec<usize>> = BTreeMap::new();
    let mut totals = vec![0; bases.len()];
    for (base, outline) in bases.iter().enumerate() {
        for (index, value) in values.iter().enumerate() {
            let mut spans = outline.samples.spans_with(*value).take(MAX_SPANS_OF_SAMPLE).peekable();
            totals[base] += usize::from(spans.peek().is_some());
            for span in spans {
                hits.entry(Place { base, span }).or_default().push(index);
            }
        }
    }

    let best_base = (0..bases.len()).min_by_key(|base| Reverse(totals[*base]));
    let factor = |place: &Place| if Some(place.base) == best_base { BEST_BASE_FACTOR } else { 1 };
    let mut candidates: Vec<_> = hits.into_iter().collect();
    candidates.sort_by_key(|(place, indexes)| Reverse(factor(place) * indexes.len()));
    candidates
}

/// Takes each span that has samples which the spans before it lack, and counts those.
fn cover(
    candidates: Vec<(Place, Vec<usize>)>,
    value_count: usize,
    bases: &[&Outline],
    budget: &mut BaseBudget,
) -> BTreeMap<Place, usize> {
    let mut is_covered = vec![false; value_count];
    let mut chosen = BTreeMap::new();

    for (place, indexes) in candidates {
        let samples = indexes.iter().filter(|index| !is_covered[**index]).count();
        if samples > 0 && spend(budget, bases[place.base], place.span..place.span + 1) {
            chosen.insert(place, samples);
            for index in indexes {
                is_covered[index] = true;
            }
        }
    }
    chosen
}

fn join(chosen: BTreeMap<Place, usize>, bases: &[&Outline], budget: &mut BaseBudget) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    for (Place { base, span }, samples) in chosen {
        if let Some(run) = runs.last_mut().filter(|run| run.base == base) {
            let gap = bases[base].bytes_of(run.spans.end..span);
            if gap.end - gap.start <= MAX_GAP_BYTES && spend(budget, bases[base], run.spans.end..span) {
                run.spans.end = span + 1;
                run.samples += samples;
                continue;
            }
        }
        runs.push(Run { base, spans: span..span + 1, samples });
    }
    runs
}

/// Takes spans from the budget, if it is enough for them.
fn spend(budget: &mut BaseBudget, base: &Outline, spans: Range<usize>) -> bool {
    let bytes: usize = spans.clone().map(|span| base.span_bytes(span)).sum();
    let weight: usize = base.spans[spans].iter().map(|span| span.weight).sum();

    let is_affordable = bytes <= budget.bytes && weight <= budget.weight;
    if is_affordable {
        budget.bytes -= bytes;
        budget.weight -= weight;
    }
    is_affordable
}
