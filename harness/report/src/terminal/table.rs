//! Tables with columns as wide as their content. The last column wraps at the width of the page.

use anstyle::Style;
use comfy_table::presets::NOTHING;
use harness_scenario::escape;
use textwrap::core::display_width;

use super::text::{Paint, wrap};

/// A table with a head for each column.
pub struct Table {
    heads: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

/// The indentation of the table, and the space between its columns.
const INDENT: usize = 2;
const GAP: u16 = 2;
/// The minimum width of the last column, even if the table becomes wider than the page.
const LAST_MIN: usize = 20;

impl Table {
    /// Returns an empty table with these columns.
    pub fn new(heads: &[&'static str]) -> Self {
        Table { heads: heads.to_vec(), rows: Vec::new() }
    }

    /// Adds a row. Cells are escaped for a terminal.
    ///
    /// # Panics
    /// If the number of cells differs from the number of columns.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cells: Vec<String> = cells.into_iter().map(|cell| escape::terminal(&cell)).collect();
        assert_eq!(cells.len(), self.heads.len(), "a cell for each column");
        self.rows.push(cells);
    }

    /// Returns whether the table has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Renders the table.
    pub fn text(&self) -> String {
        let last = self.heads.len() - 1;
        // `comfy-table` could wrap the cells too, but it would split long paths and commands.
        let before: usize = (0..last).map(|n| self.column_width(n) + usize::from(GAP)).sum();
        let room = super::width().saturating_sub(INDENT + before).max(LAST_MIN);
        let mut table = comfy_table::Table::new();
        table.load_style(NOTHING).set_header(&self.heads);
        for mut row in self.rows.iter().cloned() {
            row[last] = wrap(&row[last], room).join("\n");
            table.add_row(row);
        }
        for column in table.column_iter_mut() {
            column.set_padding((0, GAP));
        }
        let mut page = String::new();
        for (n, line) in table.lines().enumerate() {
            let style = if n == 0 { Paint::DIM } else { Style::new() };
            let line = format!("{:INDENT$}{line}", "");
            page += &format!("{style}{}{style:#}\n", line.trim_end());
        }
        page
    }

    fn column_width(&self, n: usize) -> usize {
        let cells = self.rows.iter().map(|row| row[n].as_str()).chain([self.heads[n]]);
        cells.map(display_width).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use anstream::adapter::strip_str;

    use super::*;

    #[test]
    fn columns_fit_their_content_and_the_last_one_wraps() {
        let mut table = Table::new(&["factor", "to", "what changes"]);
        table.row(["linkerd".to_owned(), "1.0.0".to_owned(), "nothing ".repeat(15)]);
        table.row(["e".to_owned(), "a longer level".to_owned(), "little".to_owned()]);
        let text = strip_str(&table.text()).to_string();
        assert!(text.lines().all(|line| line.chars().count() <= crate::terminal::WIDTH), "{text}");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "  factor   to              what changes");
        assert!(lines[1].starts_with("  linkerd  1.0.0           nothing nothing"));
        assert!(lines[2].starts_with("                           nothing"), "{text}");
        assert_eq!(lines.last(), Some(&"  e        a longer level  little"));
    }
}
