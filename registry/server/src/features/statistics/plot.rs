//! A bar chart with a value for each day. It is SVG in the page, so it needs no script. Pure.

use askama::Template;

/// Of the coordinates of the picture.
const HEIGHT: u64 = 100;

#[derive(Debug, Template)]
#[template(path = "statistics/plot.html")]
pub struct Plot<'p> {
    title: &'p str,
    /// The values at the top and in the middle of the axis.
    ticks: [String; 2],
    dates: &'p [String],
    /// For each date, its height and its value as text. `None` if it is not known.
    bars: Vec<Option<(u64, String)>>,
}

/// The lowest round number that is not below `value`, and whose half is a whole number.
fn round_up(value: u64) -> u64 {
    let unit = 10_u64.pow(value.max(1).ilog10());
    let steps = [1, 2, 3, 4, 5, 6, 8, 10].map(|step| unit.saturating_mul(step));
    steps.into_iter().find(|top| *top >= value && top % 2 == 0).unwrap_or(value)
}

impl<'p> Plot<'p> {
    pub fn new(
        title: &'p str,
        dates: &'p [String],
        value: impl Fn(&str) -> Option<u64>,
        text: fn(u64) -> String,
    ) -> Self {
        let top = round_up(dates.iter().filter_map(|date| value(date)).max().unwrap_or_default());
        let bar = |value: u64| (value.saturating_mul(HEIGHT).div_ceil(top), text(value));
        Self {
            title,
            ticks: [top, top / 2].map(text),
            dates,
            bars: dates.iter().map(|date| value(date).map(bar)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_axis_ends_at_a_round_number_and_each_value_above_zero_is_visible() {
        assert_eq!([0, 1, 3, 9, 10, 11, 752, 1001].map(round_up), [2, 2, 4, 10, 10, 20, 800, 2000]);
        let dates = ["unknown", "0", "1", "752"].map(String::from);
        let plot = Plot::new("", &dates, |date| date.parse().ok(), |value| value.to_string());
        let heights: Vec<_> = plot.bars.into_iter().map(|bar| Some(bar?.0)).collect();
        assert_eq!(heights, [None, Some(0), Some(1), Some(94)]);
    }
}
