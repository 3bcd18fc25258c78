//! Patterns that select beans, such as `kafka.*:type=KafkaController,*` (`javax.management.ObjectName`).

use super::BeanName;

#[derive(Debug)]
pub(crate) struct ObjectName {
    domain: String,
    properties: Vec<(String, String)>,
    /// Whether a bean may have further properties.
    is_open: bool,
}

impl ObjectName {
    pub(super) fn parse(text: &str) -> Option<ObjectName> {
        let text = if text.is_empty() { "*:*" } else { text };
        let (domain, list) = text.split_once(':')?;
        let mut is_quoted = false;
        let items = Vec::from_iter(list.split(|letter| {
            is_quoted ^= letter == '"';
            letter == ',' && !is_quoted
        }));
        let properties = items.iter().filter(|it| **it != "*").map(|item| {
            let (key, value) = item.split_once('=')?;
            Some((key.to_owned(), value.to_owned()))
        });
        Some(ObjectName {
            domain: domain.to_owned(),
            properties: properties.collect::<Option<_>>()?,
            is_open: items.contains(&"*"),
        })
    }

    pub(super) fn matches(&self, bean: &BeanName) -> bool {
        self.compare(bean, matches_wildcards)
    }

    /// Whether this is the bean's name itself, and no pattern for it.
    pub(super) fn equals(&self, bean: &BeanName) -> bool {
        !self.is_open && self.compare(bean, str::eq)
    }

    fn compare(&self, bean: &BeanName, fits: fn(&str, &str) -> bool) -> bool {
        let mut wanted = self.properties.iter();
        fits(&self.domain, bean.domain)
            && (self.is_open || wanted.len() == bean.properties.len())
            && wanted.all(|(key, value)| bean.property(key).is_some_and(|it| fits(value, it)))
    }
}

/// In the pattern, `*` stands for any text, and `?` for one character. The names of our beans are in ASCII.
fn matches_wildcards(pattern: &str, text: &str) -> bool {
    let (mut pattern, mut text) = (pattern.as_bytes(), text.as_bytes());
    // What follows the last star, and the text that this star has not taken.
    let mut retry: Option<(&[u8], &[u8])> = None;
    loop {
        match (pattern, text, retry) {
            ([], [], _) => return true,
            ([b'*', rest @ ..], ..) => (pattern, retry) = (rest, Some((rest, text))),
            ([wanted, rest @ ..], [found, more @ ..], _) if wanted == found || *wanted == b'?' => {
                (pattern, text) = (rest, more);
            }
            (.., Some((rest, [_, more @ ..]))) => {
                (pattern, text, retry) = (rest, more, Some((rest, more)));
            }
            _ => return false,
        }
    }
}
