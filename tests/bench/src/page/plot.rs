//! Bar charts as SVG: a group of bars for each figure, with a bar for each product.

use std::fmt::Write as _;

use super::format_number;
use crate::figure::CaseResult;
use crate::server::Product;

const WIDTH: f64 = 720.0;
const LABEL_WIDTH: f64 = 90.0;
const VALUE_WIDTH: f64 = 120.0;
const BAR_HEIGHT: f64 = 18.0;
const GAP: f64 = 6.0;

const fn color(product: Product) -> &'static str {
    match product {
        Product::Roadstead => "#0b7285",
        Product::Distribution => "#adb5bd",
        Product::ZotCommit => "#868e96",
        Product::Zot => "#ced4da",
        Product::Etcd => "#91a7ff",
    }
}

/// Draws the medians as bars, each with a line from the minimum to the maximum.
pub fn bars(figures: &[(&str, &str)], measured: &CaseResult) -> String {
    let (mut body, mut y) = (String::new(), GAP);
    for (figure, words) in figures {
        let lines: Vec<_> =
            Product::ALL.into_iter().filter_map(|product| Some((product, measured.spread(product, figure)?))).collect();
        let longest = lines.iter().map(|(_, spread)| spread.max).fold(f64::MIN_POSITIVE, f64::max);
        let scale = |value: f64| (WIDTH - LABEL_WIDTH - VALUE_WIDTH) * value.max(0.0) / longest;
        let _ = writeln!(body, "<text x=\"0\" y=\"{}\" class=\"figure\">{}</text>", y + 13.0, escaped(words));
        y += BAR_HEIGHT + 2.0;
        for (product, spread) in lines {
            let (middle, end) = (y + BAR_HEIGHT / 2.0, LABEL_WIDTH + scale(spread.median));
            let _ = writeln!(
                body,
                "<text x=\"0\" y=\"{}\">{}</text><rect x=\"{LABEL_WIDTH}\" y=\"{y}\" width=\"{:.1}\" height=\"{BAR_HEIGHT}\" fill=\"{}\"/>\
                 <line x1=\"{:.1}\" x2=\"{:.1}\" y1=\"{middle}\" y2=\"{middle}\"/><text x=\"{:.1}\" y=\"{}\">{}</text>",
                y + 13.0,
                product.name(),
                scale(spread.median).max(1.0),
                color(product),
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
