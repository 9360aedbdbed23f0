//! Tables for people: a line of headings, and columns as wide as their widest cell. Programs use `--json`.

use crate::terminal::escape_invisible;

/// Prints a table. The columns whose headings are in `numbers` are aligned to the right. Cells may contain text of clients.
pub(crate) fn print_table<const N: usize>(
    headings: [&str; N],
    numbers: &[&str],
    rows: impl Iterator<Item = [String; N]>,
) {
    for line in lines(headings, numbers, &rows.collect::<Vec<_>>()) {
        println!("{line}");
    }
}

/// Prints a table without numbers.
pub fn print_rows<const N: usize>(headings: [&str; N], rows: impl Iterator<Item = [String; N]>) {
    print_table(headings, &[], rows);
}

/// A cell with the marks that apply.
pub fn marks<const N: usize>(all: [(bool, &str); N]) -> String {
    all.into_iter().filter_map(|(applies, mark)| applies.then_some(mark)).collect::<Vec<_>>().join(",")
}

fn lines<const N: usize>(headings: [&str; N], numbers: &[&str], rows: &[[String; N]]) -> Vec<String> {
    let escaped = rows.iter().map(|row| row.each_ref().map(|cell| escape_invisible(cell)));
    let rows: Vec<[String; N]> = std::iter::once(headings.map(str::to_owned)).chain(escaped).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: [usize; N] = std::array::from_fn(width);
    let cell = |(column, text): (usize, &String)| {
        let width = widths[column];
        if numbers.contains(&headings[column]) { format!("{text:>width$}") } else { format!("{text:<width$}") }
    };
    let line =
        |row: &[String; N]| row.iter().enumerate().map(cell).collect::<Vec<_>>().join("  ").trim_end().to_owned();
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = [["team/app".to_owned(), "12".to_owned()], ["a\u{1b}".to_owned(), "1912".to_owned()]];
        assert_eq!(lines(["NAME", "TAGS"], &["TAGS"], &rows), ["NAME      TAGS", "team/app    12", "a\\u{1b}   1912"]);
    }
}
