//! Lays out the tables of commands.

use std::ops::Range;

const GAP: usize = 2;
/// A last column of text is wrapped if that leaves it this width. Otherwise it moves to a further table.
const MIN_TEXT_WIDTH: usize = 30;

/// Aligns the rows, the first of which has the titles. Scripts read one line for each row, so only a terminal gives a
/// `width`. Columns that do not fit into it continue in further tables, which repeat the names of the rows.
pub fn format<const N: usize>(rows: &[[String; N]], width: Option<usize>) -> String {
    let widths: [usize; N] = std::array::from_fn(|column| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.max().unwrap_or(0)
    });
    let table = Table {
        rows,
        widths,
        key_columns: match rows.first().and_then(|titles| titles.get(1)) {
            Some(title) if title == "PARTITION" => 2,
            Some(_) | None => 1,
        },
        width: width.unwrap_or(usize::MAX),
    };

    let (mut parts, mut start) = (Vec::new(), table.key_columns);
    while start < N {
        let fitting = (start + 2..=N).take_while(|end| table.fits(start..*end));
        let end = fitting.last().unwrap_or(start + 1);
        parts.extend(table.part(start..end));
        start = end;
    }
    parts.join("\n")
}

struct Table<'a, const N: usize> {
    rows: &'a [[String; N]],
    widths: [usize; N],
    /// The number of columns that name a row.
    key_columns: usize,
    width: usize,
}

impl<const N: usize> Table<'_, N> {
    /// Returns the position of the last of these columns.
    fn indent(&self, columns: Range<usize>) -> usize {
        let before = (0..self.key_columns).chain(columns.start..columns.end - 1);
        before.map(|column| self.widths[column] + GAP).sum()
    }

    fn fits(&self, columns: Range<usize>) -> bool {
        let needed = match self.widths[columns.end - 1] {
            width if columns.end == N => width.min(MIN_TEXT_WIDTH),
            width => width,
        };
        needed == 0 || self.indent(columns) + needed <= self.width
    }

    /// Returns the table of some columns. A further table leaves out the rows that have nothing there, and is `None`
    /// without any.
    fn part(&self, columns: Range<usize>) -> Option<String> {
        let is_first = columns.start == self.key_columns;
        let has_content = |row: &&[String; N]| {
            is_first
                || row[columns.clone()]
                    .iter()
                    .any(|it| !it.is_empty() && it != "-")
        };
        let rows = Vec::from_iter(self.rows.iter().skip(1).filter(has_content));
        let titles = self.rows.first().filter(|_| is_first || !rows.is_empty())?;
        let lines = [titles].into_iter().chain(rows);
        Some(lines.map(|row| self.line(row, columns.clone())).collect())
    }

    fn line(&self, row: &[String; N], columns: Range<usize>) -> String {
        let (last, indent) = (columns.end - 1, self.indent(columns.clone()));
        let mut line = String::new();
        for column in (0..self.key_columns).chain(columns.start..last) {
            line += &format!("{:<1$}", row[column], self.widths[column] + GAP);
        }

        let room = self.width.saturating_sub(indent);
        line += &match row[last].chars().count() <= room {
            true => row[last].clone(),
            false => {
                let options = textwrap::Options::new(room)
                    .break_words(false)
                    .word_splitter(textwrap::WordSplitter::NoHyphenation);
                textwrap::wrap(&row[last], options).join(&format!("\n{:indent$}", ""))
            }
        };
        format!("{}\n", line.trim_end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_fits_its_terminal_and_loses_no_cell() {
        let note = "waits until broker 101 is back with all its disks";
        let rows = [
            ["TOPIC", "PARTITION", "STATE", "REPLICAS", "NOTE"],
            ["orders", "0", "offline", "101,102", note],
            ["orders", "1", "healthy", "102,101", ""],
        ]
        .map(|row| row.map(str::to_owned));

        let whole = "TOPIC   PARTITION  STATE    REPLICAS  NOTE\n\
                     orders  0          offline  101,102   waits until broker 101 is back with all its disks\n\
                     orders  1          healthy  102,101\n";
        assert_eq!(format(&rows, None), whole);
        let wrapped = whole.replace(" with all", &format!("\n{:38}with all", ""));
        assert_eq!(format(&rows, Some(70)), wrapped);
        let split = [
            "TOPIC   PARTITION  STATE    REPLICAS",
            "orders  0          offline  101,102",
            "orders  1          healthy  102,101",
            "",
            "TOPIC   PARTITION  NOTE",
            "orders  0          waits until broker 101 is back",
            "                   with all its disks",
        ];
        assert_eq!(Vec::from_iter(format(&rows, Some(50)).lines()), split);
    }
}
