//! Groups the samples of rules by name, and writes them for Prometheus. Probes search this text with `grep`, so even
//! the form of numbers and the commas are the exporter's.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Write},
};

use super::Datum;

/// The exporter removes these endings from names since release 1.0.
const RESERVED_ENDINGS: [&str; 4] = ["_total", "_created", "_bucket", "_info"];

/// The same rules give other names since release 1.0 of the exporter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    Before1,
    Since1,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    Counter,
    Gauge,
    Untyped,
}

#[derive(Debug)]
pub(crate) struct Sample {
    pub name: String,
    pub labels: Vec<(String, String)>,
    pub value: f64,
    pub kind: Type,
    pub help: String,
    /// The bean and the attribute.
    pub origin: String,
}

/// Metrics in the text format of Prometheus.
#[derive(Default)]
pub(crate) struct Series {
    pub text: String,
    pub names: BTreeSet<String>,
}

impl Series {
    pub(crate) fn of(samples: Vec<Sample>, release: Release) -> Series {
        let mut families: BTreeMap<String, Vec<Sample>> = BTreeMap::new();
        for sample in samples {
            let name = match release {
                Release::Before1 => &sample.name,
                Release::Since1 => without_reserved_endings(&sample.name),
            };
            families.entry(name.to_owned()).or_default().push(sample);
        }

        let mut series = Series::default();
        for (mut name, mut samples) in families {
            let kind = type_of(&name, &samples, release);
            if release == Release::Since1 {
                tell_apart(&mut samples);
                name.extend((kind == Type::Counter).then_some("_total"));
            }
            let _infallible = write_family(&mut series.text, &name, kind, &samples, release);
            series.names.insert(name);
        }
        series
    }
}

fn without_reserved_endings(mut name: &str) -> &str {
    while let Some(rest) = RESERVED_ENDINGS.iter().find_map(|it| name.strip_suffix(it)) {
        name = if rest.is_empty() { &name[1..] } else { rest };
    }
    name
}

fn type_of(name: &str, samples: &[Sample], release: Release) -> Type {
    let first = samples[0].kind;
    let is_untyped = match release {
        // These releases add `_total` in the header of a counter, but not in its samples.
        Release::Before1 => first == Type::Counter && !name.ends_with("_total"),
        Release::Since1 => samples.iter().any(|it| it.kind != first),
    };
    if is_untyped { Type::Untyped } else { first }
}

/// Sorts the labels. If two samples have the same ones, all samples get their origin as a further label.
fn tell_apart(samples: &mut [Sample]) {
    samples.iter_mut().for_each(|it| it.labels.sort());
    if BTreeSet::from_iter(samples.iter().map(|it| &it.labels)).len() < samples.len() {
        for Sample { labels, origin, .. } in samples {
            labels.push(("_objectname".to_owned(), origin.clone()));
            labels.sort();
        }
    }
}

/// Leaves out repeated labels and samples, for which Prometheus would reject the scrape.
fn write_family(
    text: &mut String,
    name: &str,
    kind: Type,
    samples: &[Sample],
    release: Release,
) -> fmt::Result {
    let kind = match kind {
        Type::Counter => "counter",
        Type::Gauge => "gauge",
        Type::Untyped => "untyped",
    };
    writeln!(
        text,
        "# HELP {name} {}\n# TYPE {name} {kind}",
        escaped(&samples[0].help)
    )?;

    let mut written = BTreeSet::new();
    for sample in samples {
        let mut names = BTreeSet::new();
        let labels = Vec::from_iter(sample.labels.iter().filter(|(name, _)| names.insert(name)));
        if !written.insert(BTreeSet::from_iter(labels.clone())) {
            continue;
        }
        text.push_str(name);
        for (at, (name, value)) in labels.iter().enumerate() {
            let separator = if at == 0 { '{' } else { ',' };
            write!(
                text,
                "{separator}{name}=\"{}\"",
                escaped(value).replace('"', "\\\"")
            )?;
        }
        text.push_str(match release {
            _ if labels.is_empty() => "",
            Release::Before1 => ",}",
            Release::Since1 => "}",
        });
        writeln!(text, " {}", Datum::Double(sample.value))?;
    }
    Ok(())
}

fn escaped(text: &str) -> String {
    text.replace('\\', r"\\").replace('\n', r"\n")
}
