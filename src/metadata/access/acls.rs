//! Access control entries (`AclControlManager`, `AclCache`), with an index by resource and principal. A look-up takes
//! the same time whether there are ten entries or a hundred thousand.

use std::{borrow::Cow, sync::Arc};

use imbl::{OrdMap, OrdSet};

use crate::{
    protocol::{
        Uuid,
        records::{AccessControlEntryRecord, MetadataRecord, RemoveAccessControlEntryRecord},
    },
    security::{Acl, AclFilter, Operation, PatternType, Permission, ResourceType, acl::WILDCARD},
};

/// Every access control entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Acls {
    by_id: OrdMap<Uuid, Arc<Acl>>,
    /// The same entries. Those of a pattern are adjacent, and among them those of a principal. The id distinguishes
    /// equal entries, which Kafka does not create.
    by_pattern: OrdSet<(Arc<Acl>, Uuid)>,
}

impl Acls {
    pub(crate) fn replay(&mut self, record: &AccessControlEntryRecord) -> Result<(), String> {
        let acl = Arc::new(entry(record));
        if let Some(replaced) = self.by_id.insert(record.id, acl.clone()) {
            self.by_pattern.remove(&(replaced, record.id));
        }
        self.by_pattern.insert((acl, record.id));
        Ok(())
    }

    pub(crate) fn replay_remove(
        &mut self,
        record: &RemoveAccessControlEntryRecord,
    ) -> Result<(), String> {
        let removed = self.by_id.remove(&record.id);
        let removed =
            removed.ok_or_else(|| format!("there is no access control entry {}", record.id))?;
        self.by_pattern.remove(&(removed, record.id));
        Ok(())
    }

    pub fn get(&self, id: Uuid) -> Option<&Acl> {
        self.by_id.get(&id).map(|acl| &**acl)
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(super) fn has_id(&self, id: Uuid) -> bool {
        self.by_id.contains_key(&id)
    }

    /// Returns whether an equal entry exists.
    pub fn contains(&self, acl: &Acl) -> bool {
        let same_or_next = (Arc::new(acl.clone()), Uuid::ZERO);
        let found = self.by_pattern.range(same_or_next..).next();
        found.is_some_and(|(found, _)| **found == *acl)
    }

    /// Returns the records that recreate these entries.
    pub(crate) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        let entries = self.by_id.clone().into_iter();
        entries.map(|(id, acl)| record(id, &acl).into())
    }

    /// Returns the patterns with entries that apply to a resource: its own name, the wildcard, and prefixes of the
    /// name.
    pub(super) fn patterns_for<'a>(
        &self,
        resource_type: ResourceType,
        name: &'a str,
    ) -> Vec<Pattern<'a>> {
        let literal = |name| Pattern {
            resource_type,
            pattern_type: PatternType::LITERAL,
            name: Cow::Borrowed(name),
        };
        let mut patterns = vec![literal(name)];
        if name != WILDCARD {
            patterns.push(literal(WILDCARD));
        }
        patterns.retain(|pattern| self.of_pattern(pattern).next().is_some());
        self.add_prefixes(resource_type, name, &mut patterns);
        patterns
    }

    /// Searches the prefixed patterns backwards, beginning at the name itself. Each step goes to a prefix of the name
    /// that has entries, or to the longest one that may have some.
    fn add_prefixes<'a>(
        &self,
        resource_type: ResourceType,
        name: &'a str,
        patterns: &mut Vec<Pattern<'a>>,
    ) {
        let prefixed = |name| Pattern {
            resource_type,
            pattern_type: PatternType::PREFIXED,
            name,
        };
        // The first text after `text`.
        let after = |text: &str| Cow::Owned(format!("{text}\0"));
        let mut end = after(name);
        loop {
            let end_key = (Arc::new(prefixed(end).first_key("")), Uuid::ZERO);
            let Some((last, _)) = self.by_pattern.range(..end_key).next_back() else {
                return;
            };
            if (last.resource_type, last.pattern_type) != (resource_type, PatternType::PREFIXED) {
                return;
            }
            let shared = shared_prefix(name, &last.resource_name);
            if shared.len() == last.resource_name.len() {
                patterns.push(prefixed(Cow::Borrowed(shared)));
                end = Cow::Borrowed(shared);
            } else {
                end = after(shared);
            }
        }
    }

    /// Returns the entries of a pattern.
    fn of_pattern<'a>(
        &'a self,
        pattern: &'a Pattern,
    ) -> impl Iterator<Item = (&'a Arc<Acl>, Uuid)> + 'a {
        self.from(pattern, "")
            .take_while(|(acl, _)| pattern.is_of(acl))
    }

    /// Returns the entries of a pattern for one principal.
    pub(super) fn of_principal<'a>(
        &'a self,
        pattern: &'a Pattern,
        principal: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Acl>> + 'a {
        let entries = self.from(pattern, principal);
        let entries =
            entries.take_while(move |(acl, _)| pattern.is_of(acl) && acl.principal == principal);
        entries.map(|(acl, _)| acl)
    }

    fn from(&self, pattern: &Pattern, principal: &str) -> impl Iterator<Item = (&Arc<Acl>, Uuid)> {
        let first = (Arc::new(pattern.first_key(principal)), Uuid::ZERO);
        self.by_pattern.range(first..).map(|(acl, id)| (acl, *id))
    }

    /// Returns the entries that a filter selects. If it names a resource, only the entries of that resource are
    /// examined.
    pub fn matching(&self, filter: &AclFilter) -> Vec<(Arc<Acl>, Uuid)> {
        let fits = |(acl, _): &(&Arc<Acl>, Uuid)| filter.matches(acl);
        let keep = |(acl, id): (&Arc<Acl>, Uuid)| (acl.clone(), id);
        let Some(name) = filter
            .resource_name
            .as_deref()
            .filter(|_| filter.resource_type != ResourceType::ANY)
        else {
            let all = self.by_pattern.iter().map(|(acl, id)| (acl, *id));
            return all.filter(fits).map(keep).collect();
        };
        let of_type = |pattern_type| Pattern {
            resource_type: filter.resource_type,
            pattern_type,
            name: Cow::Borrowed(name),
        };
        let patterns = match filter.pattern_type {
            PatternType::MATCH => self.patterns_for(filter.resource_type, name),
            PatternType::ANY => [PatternType::LITERAL, PatternType::PREFIXED]
                .map(of_type)
                .into(),
            pattern_type => vec![of_type(pattern_type)],
        };
        let entries = patterns.iter().flat_map(|pattern| self.of_pattern(pattern));
        entries.filter(fits).map(keep).collect()
    }
}

/// Returns the entry that a record creates.
pub(crate) fn entry(record: &AccessControlEntryRecord) -> Acl {
    Acl {
        resource_type: ResourceType(record.resource_type),
        pattern_type: PatternType(record.pattern_type),
        resource_name: record.resource_name.clone(),
        principal: record.principal.clone(),
        host: record.host.clone(),
        operation: Operation(record.operation),
        permission: Permission(record.permission_type),
    }
}

/// Returns the record that creates an entry.
pub(super) fn record(id: Uuid, acl: &Acl) -> AccessControlEntryRecord {
    AccessControlEntryRecord {
        id,
        resource_type: acl.resource_type.0,
        resource_name: acl.resource_name.clone(),
        pattern_type: acl.pattern_type.0,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation.0,
        permission_type: acl.permission.0,
        ..Default::default()
    }
}

/// The resources that entries apply to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pattern<'a> {
    resource_type: ResourceType,
    pattern_type: PatternType,
    name: Cow<'a, str>,
}

impl Pattern<'_> {
    fn is_of(&self, acl: &Acl) -> bool {
        (self.resource_type, self.pattern_type) == (acl.resource_type, acl.pattern_type)
            && self.name == acl.resource_name
    }

    /// Returns a key of the index that is not after any entry of this pattern and principal.
    fn first_key(&self, principal: &str) -> Acl {
        Acl {
            resource_type: self.resource_type,
            pattern_type: self.pattern_type,
            resource_name: self.name.clone().into_owned(),
            principal: principal.to_owned(),
            host: String::new(),
            operation: Operation(i8::MIN),
            permission: Permission(i8::MIN),
        }
    }
}

/// Returns the longest text with which both begin, as a part of `name`.
fn shared_prefix<'a>(name: &'a str, other: &str) -> &'a str {
    let bytes = name.bytes().zip(other.bytes());
    let mut length = bytes.take_while(|(one, other)| one == other).count();
    while !name.is_char_boundary(length) {
        length -= 1;
    }
    &name[..length]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acls(patterns: &[(PatternType, &str)]) -> Acls {
        let mut acls = Acls::default();
        for (number, (pattern_type, name)) in (1..).zip(patterns) {
            let acl = Pattern {
                resource_type: ResourceType::TOPIC,
                pattern_type: *pattern_type,
                name: Cow::Borrowed(name),
            };
            let record = record(Uuid([number; 16]), &acl.first_key("User:a"));
            acls.replay(&record).expect("an entry");
        }
        acls
    }

    /// Compares the search with an examination of all patterns.
    #[test]
    fn every_acl_pattern_that_matches_a_resource_is_found() {
        const NAMES: &[&str] = &[
            "*",
            "a",
            "aa",
            "ab",
            "aba",
            "abc",
            "abd",
            "b",
            "\u{e9}",
            "\u{e9}\u{e9}",
            "\u{e8}a",
        ];
        let both = [PatternType::LITERAL, PatternType::PREFIXED];
        let all: Vec<_> = NAMES
            .iter()
            .flat_map(|name| both.map(|pattern_type| (pattern_type, *name)))
            .collect();
        for skipped in 0..all.len() {
            let some: Vec<_> = (all.iter().enumerate())
                .filter(|(at, _)| at % 5 != skipped % 5 && *at != skipped)
                .map(|(_, pattern)| *pattern)
                .collect();
            let acls = acls(&some);
            for name in NAMES.iter().chain(&["abcd", "c", "\u{e9}a", "*a"]) {
                let applies = |(pattern_type, pattern): &&(PatternType, &str)| match *pattern_type {
                    PatternType::PREFIXED => name.starts_with(pattern),
                    _ => pattern == name || *pattern == WILDCARD,
                };
                let mut expected: Vec<_> = some
                    .iter()
                    .filter(applies)
                    .map(|(pattern_type, name)| (*pattern_type, (*name).to_owned()))
                    .collect();
                let found = acls.patterns_for(ResourceType::TOPIC, name);
                let mut found: Vec<_> = found
                    .into_iter()
                    .map(|pattern| (pattern.pattern_type, pattern.name.into_owned()))
                    .collect();
                expected.sort();
                found.sort();
                assert_eq!(found, expected, "{name}");
                assert!(acls.patterns_for(ResourceType::GROUP, name).is_empty());
            }
        }
    }

    #[test]
    fn removing_a_duplicate_acl_keeps_the_other_copy() {
        let mut acls = acls(&[(PatternType::LITERAL, "a"), (PatternType::LITERAL, "a")]);
        let (acl, _) = acls.by_pattern.iter().next().expect("an entry").clone();
        for left in [true, false] {
            let id = *acls.by_id.keys().next().expect("an entry");
            let record = RemoveAccessControlEntryRecord {
                id,
                ..Default::default()
            };
            acls.replay_remove(&record).expect("removes it");
            assert_eq!(acls.contains(&acl), left);
        }
    }
}
