//! P46: the published figures of this program, beside those of an earlier one.

use super::Run;
use super::rollout::{
    self, COLD, FIRST_BYTE, MANIFESTS, NEXT_NODE, PUSH, RANGES, ROLLOUT, ROLLOUT_MEMORY, ROLLOUT_READ, SLOW,
    SMALL_IMAGE, SMALL_IMAGES,
};
use crate::cases::{Case, Needs, Plan, Work};
use crate::figure::{Baseline, Better, Target};
use crate::server::Product;

/// The share of its speed that the program must keep.
const KEPT: f64 = 0.97;

const fn rate(figure: &'static str) -> Target {
    Target { figure, better: Better::Higher, baseline: Baseline::Before, ratio: KEPT }
}

const fn cost(figure: &'static str) -> Target {
    Target { figure, better: Better::Lower, baseline: Baseline::Before, ratio: 1.0 / KEPT }
}

pub const CASE: Case = Case {
    id: "P46",
    title: "The published figures, before and after a change",
    description: "the work of P32, with shorter times. The 40 nodes, like all other clients, share the token of one robot. \
                  A ratio means little if the ranges of its two figures overlap: measure more rounds then",
    needs: Needs::NONE,
    products: &[Product::Roadstead, Product::Before],
    figures: &[
        COLD,
        FIRST_BYTE,
        SLOW,
        RANGES,
        ROLLOUT,
        ROLLOUT_READ,
        ROLLOUT_MEMORY,
        NEXT_NODE,
        PUSH,
        SMALL_IMAGE,
        SMALL_IMAGES,
        MANIFESTS,
    ],
    targets: &[
        rate(COLD),
        cost(FIRST_BYTE),
        rate(SLOW),
        rate(RANGES),
        cost(ROLLOUT),
        cost(ROLLOUT_READ),
        cost(ROLLOUT_MEMORY),
        cost(NEXT_NODE),
        rate(PUSH),
        cost(SMALL_IMAGE),
        rate(SMALL_IMAGES),
        rate(MANIFESTS),
    ],
    limit: None,
    work: Work::Production(|run| {
        Box::pin(async move {
            let plan = &Plan { time: run.plan.time * 3 / 10, ..*run.plan };
            rollout::on_a_bucket(Run { plan, ..run }).await
        })
    }),
};
