//! Bar charts as SVG: a group of bars for each figure.

use std::fmt::Write as _;

use super::format_number;
use crate::figure::{CaseResult, Spread};
use crate::server::Product;

const WIDTH: f64 = 720.0;
const LABEL_WIDTH: f64 = 90.0;
const VALUE_WIDTH: f64 = 120.0;
const BAR_HEIGHT: f64 = 18.0;
const GAP: f64 = 6.0;

pub const OUR_COLOR: &str = "#0b7285";
pub const OTHER_COLOR: &str = "#adb5bd";

pub struct Bar {
    pub label: &'static str,
    pub color: &'static str,
    pub spread: Spread,
}

const fn color(product: Product) -> &'static str {
    match product {
        Product::Roadstead => OUR_COLOR,
        Product::Distribution => OTHER_COLOR,
        Product::ZotCommit => "#868e96",
        Product::Zot => "#ced4da",
        Product::Etcd | Product::Before | Product::Minimal => "#91a7ff",
    }
}

/// A group for each figure, with a bar for each product.
pub fn bars(figures: &[(&str, &str)], measured: &CaseResult) -> String {
    let bar = |product: Product, figure: &str| {
        Some(Bar { label: product.name(), color: color(product), spread: measured.spread(product, figure)? })
    };
    let group = |figure: &str| Product::ALL.into_iter().filter_map(|product| bar(product, figure)).collect();
    draw(figures.iter().map(|(figure, words)| (*words, group(figure))).collect())
}

/// Draws the medians as bars, each with a line from the minimum to the maximum.
pub fn draw(groups: Vec<(&str, Vec<Bar>)>) -> String {
    let (mut body, mut y) = (String::new(), GAP);
    for (words, lines) in groups {
        let longest = lines.iter().map(|bar| bar.spread.max).fold(f64::MIN_POSITIVE, f64::max);
        let scale = |value: f64| (WIDTH - LABEL_WIDTH - VALUE_WIDTH) * value.max(0.0) / longest;
        let _ = writeln!(body, "<text x=\"0\" y=\"{}\" class=\"figure\">{}</text>", y + 13.0, escaped(words));
        y += BAR_HEIGHT + 2.0;
        for Bar { label, color, spread } in lines {
            let (middle, end) = (y + BAR_HEIGHT / 2.0, LABEL_WIDTH + scale(spread.median));
            let _ = writeln!(
                body,
                "<text x=\"0\" y=\"{}\">{}</text><rect x=\"{LABEL_WIDTH}\" y=\"{y}\" width=\"{:.1}\" height=\"{BAR_HEIGHT}\" fill=\"{}\"/>\
                 <line x1=\"{:.1}\" x2=\"{:.1}\" y1=\"{middle}\" y2=\"{middle}\"/><text x=\"{:.1}\" y=\"{}\">{}</text>",
                y + 13.0,
                label,
                scale(spread.median).max(1.0),
                color,
                LABEL_WIDTH + scale(spread.min),
                LABEL_WIDTH + scale(spread.max),
                end.max(LABEL_WIDTH + scale(spread.max)) + 6.0,
                y + 13.0,
                format_number(spread.median)
            );
            y += BAR_HEIGHT + 2.0;
        }
        y += GAP;
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {y}\" width=\"{WIDTH}\" height=\"{y}\">\n\
         <style>text {{ font: 12px sans-serif; fill: #495057 }} .figure {{ font-weight: bold }} line {{ stroke: #212529 }}</style>\n\
         {body}</svg>\n"
    )
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
