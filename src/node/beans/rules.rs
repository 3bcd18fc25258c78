//! Turns the attributes of beans into samples, as the JMX exporter does. The first rule that matches an attribute
//! decides. Its pattern sees a line such as `kafka.server<type=raft-metrics><>current-state: leader`.

use kraftd_security::java_matcher::{Groups, JavaMatcher, TooSlow};

use super::{
    Bean, BeanName, Datum,
    object_name::ObjectName,
    series::{Sample, Type},
};

#[derive(Debug, Default)]
pub(crate) struct Rules {
    pub(super) lowercases_names: bool,
    pub(super) lowercases_labels: bool,
    /// Whether every name that ends with `_total` is that of a counter.
    pub(super) infers_counters: bool,
    /// `None` stands for all beans.
    pub(super) included: Option<Vec<ObjectName>>,
    pub(super) excluded: Vec<ObjectName>,
    /// An empty list stands for all attributes.
    pub(super) included_attributes: Vec<(ObjectName, Vec<String>)>,
    pub(super) excluded_attributes: Vec<(ObjectName, Vec<String>)>,
    pub(super) list: Vec<Rule>,
}

/// Its texts may name the groups of its pattern.
#[derive(Debug)]
pub(super) struct Rule {
    /// The first rule of the file has the position 1.
    pub position: usize,
    pub pattern: Option<JavaMatcher>,
    pub name: Option<String>,
    pub help: Option<String>,
    pub labels: Vec<(String, String)>,
    pub value: Option<String>,
    pub factor: f64,
    pub kind: Type,
    pub has_snake_case: bool,
    /// With `cache: true`, the pattern sees `<cache>` in place of the value.
    pub hides_value: bool,
}

/// The position of a rule whose pattern needs too many steps.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SlowRule(pub usize);

/// An attribute, and the rule that has matched it.
struct Match<'a> {
    rule: &'a Rule,
    groups: Option<Groups<'a>>,
    bean: &'a BeanName,
    attribute: &'a str,
    /// The matched line, without the value.
    origin: &'a str,
}

impl Rules {
    pub(crate) fn apply(&self, beans: &[Bean]) -> Result<Vec<Sample>, SlowRule> {
        let mut samples = Vec::new();
        for Bean { name, attributes } in beans.iter().filter(|it| self.selects(&it.name)) {
            for (attribute, value) in attributes {
                if self.selects_attribute(name, attribute) {
                    samples.extend(self.apply_first(name, attribute, value)?);
                }
            }
        }
        Ok(samples)
    }

    pub(crate) fn remove(&mut self, SlowRule(position): SlowRule) {
        self.list.retain(|rule| rule.position != position);
    }

    fn selects(&self, bean: &BeanName) -> bool {
        let is_in = |names: &[ObjectName]| names.iter().any(|it| it.matches(bean));
        self.included.as_deref().is_none_or(is_in) && !is_in(&self.excluded)
    }

    fn selects_attribute(&self, bean: &BeanName, attribute: &String) -> bool {
        let is_in = |list: &[(ObjectName, Vec<String>)]| {
            list.iter()
                .any(|(name, attributes)| name.equals(bean) && attributes.contains(attribute))
        };
        (self.included_attributes.is_empty() || is_in(&self.included_attributes))
            && !is_in(&self.excluded_attributes)
    }

    fn apply_first(
        &self,
        bean: &BeanName,
        attribute: &str,
        value: &Datum,
    ) -> Result<Option<Sample>, SlowRule> {
        let prefix = format!("{}<{}><>", bean.domain, bean.joined_properties(", "));
        let (spellings, printed) = ([attribute, &snake_case(attribute)], value.to_string());
        let lines = spellings.map(|it| {
            [printed.as_str(), "<cache>"].map(|value| [&prefix, it, ": ", value].concat())
        });
        for rule in &self.list {
            let spelling = usize::from(rule.has_snake_case);
            let (attribute, line) = (
                spellings[spelling],
                &lines[spelling][usize::from(rule.hides_value)],
            );
            let groups = match rule.pattern.as_ref().map(|it| it.groups(line)) {
                Some(Err(TooSlow)) => return Err(SlowRule(rule.position)),
                Some(Ok(None)) => continue,
                Some(Ok(groups)) => groups,
                None => None,
            };
            let origin = &line[..prefix.len() + attribute.len()];
            return Ok(self.sample(
                &Match {
                    rule,
                    groups,
                    bean,
                    attribute,
                    origin,
                },
                value,
            ));
        }
        Ok(None)
    }

    /// Returns `None` if the rule drops the attribute: its name is empty, or its value is no number.
    fn sample(&self, found: &Match, value: &Datum) -> Option<Sample> {
        let Match {
            rule,
            bean,
            attribute,
            ..
        } = found;
        let value = match &rule.value {
            Some(text) => number(&found.fill(text))?,
            None => value.number()?,
        };
        let (name, mut labels) = found.name_and_labels()?;
        let name = safe_name(&name, self.lowercases_names);
        labels.retain(|(name, value)| !name.is_empty() && !value.is_empty());
        for (name, _) in &mut labels {
            *name = safe_name(&name.replace(':', "_"), self.lowercases_labels);
        }
        let is_counter = self.infers_counters && name.ends_with("_total");
        (!name.is_empty()).then(|| Sample {
            name,
            labels,
            value: value * rule.factor,
            kind: if is_counter { Type::Counter } else { rule.kind },
            help: match &rule.help {
                Some(text) => found.fill(text),
                None => format!("{bean},attribute={attribute}"),
            },
            origin: found.origin.to_owned(),
        })
    }
}

impl Match<'_> {
    fn fill(&self, text: &str) -> String {
        self.groups
            .as_ref()
            .map_or_else(|| text.to_owned(), |it| it.fill(text))
    }

    /// If the rule has no name, the bean's first property goes into the name, and the others become labels.
    fn name_and_labels(&self) -> Option<(String, Vec<(String, String)>)> {
        if let Some(name) = &self.rule.name {
            let labels = self.rule.labels.iter();
            let labels = labels.map(|(name, value)| (self.fill(name), self.fill(value)));
            return Some((self.fill(name), labels.collect()));
        }
        let ((_, first), others) = self.bean.properties.split_first()?;
        let labels = others
            .iter()
            .map(|(key, value)| (key.to_string(), value.clone()));
        let name = format!("{}_{first}_{}", self.bean.domain, self.attribute);
        Some((name, labels.collect()))
    }
}

/// Parses a number as Java does, which allows a letter for the type at the end.
pub(super) fn number(text: &str) -> Option<f64> {
    match text.trim() {
        // These are YAML's words.
        ".nan" => Some(f64::NAN),
        ".inf" => Some(f64::INFINITY),
        "-.inf" => Some(f64::NEG_INFINITY),
        text => text
            .strip_suffix(['d', 'D', 'f', 'F'])
            .unwrap_or(text)
            .parse()
            .ok(),
    }
}

/// Replaces each run of underscores and of characters that Prometheus forbids by one underscore.
fn safe_name(name: &str, in_lower_case: bool) -> String {
    let mut safe = String::new();
    if name.starts_with(|it: char| it.is_ascii_digit()) {
        safe.push('_');
    }
    for letter in name.chars() {
        if letter.is_ascii_alphanumeric() || letter == ':' {
            safe.push(letter);
        } else if !safe.ends_with('_') {
            safe.push('_');
        }
    }
    if in_lower_case {
        safe.make_ascii_lowercase();
    }
    safe
}

/// Turns `OneMinuteRate` into `one_minute_rate`.
fn snake_case(name: &str) -> String {
    let (mut words, mut last) = (String::new(), '_');
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !last.is_ascii_uppercase() && last != '_' {
            words.push('_');
        }
        words.push(letter.to_ascii_lowercase());
        last = letter;
    }
    words
}
