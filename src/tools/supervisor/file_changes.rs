//! Changes the settings in a configuration file, and keeps its comments and its order.

use kraftd_base::properties;
use kraftd_node::config::values::Values;

/// A property that differs from the original file. If `value` is `None`, the property is left out.
pub(crate) struct Change {
    pub key: String,
    pub value: Option<String>,
    pub why: String,
}

pub(crate) fn set(key: &str, value: &str, why: &str) -> Change {
    Change {
        key: key.to_owned(),
        value: Some(value.to_owned()),
        why: why.to_owned(),
    }
}

pub(crate) fn leave_out(key: &str, why: &str) -> Change {
    Change {
        key: key.to_owned(),
        value: None,
        why: why.to_owned(),
    }
}

/// Rewrites the file with the changes. In Java, the last line of a key counts. So the first line of a changed
/// key gets the new value, and its other lines are removed.
pub(crate) fn rewrite(text: &str, header: &str, values: &Values, changes: &[Change]) -> Vec<u8> {
    let values = values.all_set();
    let differs = |change: &&Change| values.get(&change.key) != change.value.as_ref();
    let mut pending: Vec<&Change> = changes.iter().filter(differs).collect();
    let changed: Vec<&str> = pending.iter().map(|change| change.key.as_str()).collect();
    let mut written = header.to_owned();
    for line in logical_lines(text) {
        let key = key(line);
        let Some(key) = key.filter(|key| changed.contains(&key.as_str())) else {
            written.push_str(line);
            continue;
        };
        let Some(at) = pending.iter().position(|change| change.key == key) else {
            continue;
        };
        let Change { value, why, .. } = pending.remove(at);
        let was = values.get(&key).map_or("", String::as_str);
        match value {
            Some(value) => {
                let (was, value) = (properties::escape(was), properties::escape(value));
                written.push_str(&format!("# Was {was}: {why}.\n{key}={value}\n"));
            }
            None => written.push_str(&format!("# Without {key}: {why}.\n")),
        }
    }
    if !written.ends_with('\n') {
        written.push('\n');
    }
    for Change { key, value, why } in pending {
        if let Some(value) = value {
            written.push_str(&format!(
                "# Added: {why}.\n{key}={}\n",
                properties::escape(value)
            ));
        }
    }
    // Each character stands for one byte or is ASCII.
    written.chars().map(|char| char as u8).collect()
}

/// Splits a properties file into logical lines: a line that ends with a backslash includes its continuation.
fn logical_lines(text: &str) -> Vec<&str> {
    let (mut lines, mut start, mut end) = (Vec::new(), 0, 0);
    for line in text.split_inclusive('\n') {
        end += line.len();
        let whole = &text[start..end];
        let is_comment = whole.trim_start().starts_with(['#', '!']);
        let content = line.trim_end_matches(['\r', '\n']);
        let backslashes = content.len() - content.trim_end_matches('\\').len();
        if is_comment || backslashes % 2 == 0 {
            lines.push(whole);
            start = end;
        }
    }
    if start < end {
        lines.push(&text[start..end]);
    }
    lines
}

/// Returns the key that a line sets.
fn key(line: &str) -> Option<String> {
    properties::parse(line).ok()?.into_keys().next()
}
