//! Access control entries (`AclControlManager`, `AclCache`), with indexes by resource and by principal. A look-up takes
//! the same time whether there are ten entries or a hundred thousand.

use std::{borrow::Cow, cmp::Ordering, iter, sync::Arc};

use imbl::{OrdMap, OrdSet};
use kraftd_protocol::{
    Uuid,
    records::{AccessControlEntryRecord, MetadataRecord, RemoveAccessControlEntryRecord},
};
use kraftd_security::{
    Acl, AclFilter, Operation, PatternType, Permission, ResourceType, acl::WILDCARD,
};

/// Every access control entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Acls {
    by_id: OrdMap<Uuid, Arc<Acl>>,
    /// The same entries. Those of a pattern are adjacent, and among them those of a principal. The id distinguishes
    /// equal entries, which Kafka does not create.
    by_pattern: OrdSet<(Arc<Acl>, Uuid)>,
    by_principal: OrdSet<(ByPrincipal, Uuid)>,
}

/// An entry. Those of a principal are adjacent.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ByPrincipal(Arc<Acl>);

impl Ord for ByPrincipal {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.0.principal, &self.0).cmp(&(&other.0.principal, &other.0))
    }
}

impl PartialOrd for ByPrincipal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Acls {
    pub(crate) fn replay(&mut self, record: &AccessControlEntryRecord) -> Result<(), String> {
        let acl = Arc::new(entry(record));
        if let Some(replaced) = self.by_id.insert(record.id, acl.clone()) {
            self.unindex(replaced, record.id);
        }
        self.by_principal
            .insert((ByPrincipal(acl.clone()), record.id));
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
        self.unindex(removed, record.id);
        Ok(())
    }

    fn unindex(&mut self, acl: Arc<Acl>, id: Uuid) {
        self.by_principal.remove(&(ByPrincipal(acl.clone()), id));
        self.by_pattern.remove(&(acl, id));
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

    /// Returns the entries that a filter selects, and the number of those that it has examined.
    pub(crate) fn search(&self, filter: &AclFilter) -> (Vec<(&Arc<Acl>, Uuid)>, usize) {
        let mut found = self.candidates(filter);
        let examined = found.len();
        found.retain(|(acl, _)| filter.matches(acl));
        (found, examined)
    }

    /// Returns the entries of the resource or principal that a filter names. If it names neither, returns all.
    fn candidates(&self, filter: &AclFilter) -> Vec<(&Arc<Acl>, Uuid)> {
        match (&filter.resource_name, &filter.principal) {
            (Some(name), principal) => {
                let types = self
                    .resource_types()
                    .filter(|it| [ResourceType::ANY, *it].contains(&filter.resource_type));
                let patterns = Vec::from_iter(
                    types.flat_map(|it| self.patterns_named(it, filter.pattern_type, name)),
                );
                let entries = patterns.iter().flat_map(|pattern| {
                    let is_wanted = move |acl: &Acl| {
                        pattern.is_of(acl)
                            && principal.as_ref().is_none_or(|it| *it == acl.principal)
                    };
                    self.from(pattern, principal.as_deref().unwrap_or_default())
                        .take_while(move |(acl, _)| is_wanted(acl))
                });
                entries.collect()
            }
            (None, Some(principal)) => {
                let first = ByPrincipal(Arc::new(Pattern::first(i8::MIN).first_key(principal)));
                let later = self
                    .by_principal
                    .range((first, Uuid::ZERO)..)
                    .map(|(acl, id)| (&acl.0, *id));
                later
                    .take_while(|(acl, _)| acl.principal == *principal)
                    .collect()
            }
            (None, None) => self.by_pattern.iter().map(|(acl, id)| (acl, *id)).collect(),
        }
    }

    /// Returns the types that have entries.
    fn resource_types(&self) -> impl Iterator<Item = ResourceType> {
        let next = |least| {
            Some(
                self.from(&Pattern::first(least), "")
                    .next()?
                    .0
                    .resource_type,
            )
        };
        iter::successors(next(i8::MIN), move |last| next(last.0.checked_add(1)?))
    }

    /// Returns the patterns that the name and the pattern type of a filter select.
    fn patterns_named<'a>(
        &self,
        resource_type: ResourceType,
        pattern_type: PatternType,
        name: &'a str,
    ) -> Vec<Pattern<'a>> {
        let of_type = |pattern_type| Pattern {
            resource_type,
            pattern_type,
            name: Cow::Borrowed(name),
        };
        match pattern_type {
            PatternType::MATCH => self.patterns_for(resource_type, name),
            PatternType::ANY => [PatternType::LITERAL, PatternType::PREFIXED]
                .map(of_type)
                .into(),
            pattern_type => vec![of_type(pattern_type)],
        }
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
    /// Returns a pattern that is not after any of this resource type.
    fn first(resource_type: i8) -> Self {
        Pattern {
            resource_type: ResourceType(resource_type),
            pattern_type: PatternType(i8::MIN),
            name: Cow::Borrowed(""),
        }
    }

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
    use proptest::{collection::vec, option, prelude::*};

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

    proptest! {
        #[test]
        fn a_filter_finds_what_a_pass_over_all_entries_finds(
            changes in vec((0..20u8, option::weighted(0.8, (2..5i8, 3..5i8, "[ab]{1,2}|\\*", "[uv]"))), 0..60),
            (resource_type, pattern_type) in (1..5i8, 1..5i8),
            (resource_name, principal) in (option::of("[ab]{1,2}|\\*"), option::of("[uv]")),
        ) {
            let mut acls = Acls::default();
            for (number, change) in changes {
                let id = Uuid([number; 16]);
                let _may_be_unknown = match change {
                    Some((resource_type, pattern_type, resource_name, principal)) => acls.replay(&AccessControlEntryRecord {
                        id, resource_type, pattern_type, resource_name, principal, ..Default::default()
                    }),
                    None => acls.replay_remove(&RemoveAccessControlEntryRecord { id, ..Default::default() }),
                };
            }
            let (resource_type, pattern_type) = (ResourceType(resource_type), PatternType(pattern_type));
            let (host, operation, permission) = (None, Operation::ANY, Permission::ANY);
            let filter = AclFilter { resource_type, pattern_type, resource_name, principal, host, operation, permission };
            let mut found = Vec::from_iter(acls.search(&filter).0.into_iter().map(|(_, id)| id));
            found.sort();
            let all = acls.by_id.iter().filter(|(_, acl)| filter.matches(acl));
            prop_assert_eq!(found, Vec::from_iter(all.map(|(id, _)| *id)));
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
