//! Access control entries (`AclControlManager`, `AclCache`), with indexes by resource and by principal. A look-up takes
//! the same time whether there are ten entries or a hundred thousand.

use std::{
    borrow::Cow,
    iter,
    sync::{Arc, OnceLock},
};

use imbl::{OrdMap, OrdSet};
use kraftd_protocol::{
    Uuid,
    records::{AccessControlEntryRecord, MetadataRecord, RemoveAccessControlEntryRecord},
};
use kraftd_security::{
    Acl, AclFilter, Operation, PatternType, Permission, ResourceType, acl::WILDCARD,
};

/// An entry with its id.
pub(crate) type Entry = (Arc<Acl>, Uuid);

/// Every access control entry.
#[derive(Clone, Debug)]
pub struct Acls {
    by_id: OrdMap<Uuid, Arc<Acl>>,
    /// Empty from [`Acls::postpone_indexes`] to their next use.
    indexes: OnceLock<Indexes>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Indexes {
    /// The entries of a pattern are adjacent, and among them those of a principal. The id distinguishes equal entries,
    /// which Kafka does not create.
    by_pattern: OrdSet<Entry>,
    /// The hash of the principal, and the id. Principals often begin alike, so their texts would be slow to compare.
    by_principal: OrdSet<(u32, Uuid)>,
}

impl Indexes {
    fn of(mut entries: Vec<Entry>) -> Indexes {
        let by_principal = entries.iter().map(|(acl, id)| (hash(&acl.principal), *id));
        let mut by_principal = Vec::from_iter(by_principal);
        by_principal.sort_unstable();
        entries.sort_unstable();
        Indexes {
            by_principal: by_principal.into_iter().collect(),
            by_pattern: entries.into_iter().collect(),
        }
    }

    fn insert(&mut self, acl: Arc<Acl>, id: Uuid) {
        self.by_principal.insert((hash(&acl.principal), id));
        self.by_pattern.insert((acl, id));
    }

    fn remove(&mut self, acl: Arc<Acl>, id: Uuid) {
        self.by_principal.remove(&(hash(&acl.principal), id));
        self.by_pattern.remove(&(acl, id));
    }
}

fn hash(principal: &str) -> u32 {
    crc32c::crc32c(principal.as_bytes())
}

impl Default for Acls {
    fn default() -> Acls {
        Acls {
            by_id: OrdMap::new(),
            indexes: Indexes::default().into(),
        }
    }
}

impl PartialEq for Acls {
    fn eq(&self, other: &Acls) -> bool {
        self.by_id == other.by_id && self.indexes() == other.indexes()
    }
}

impl Acls {
    pub(crate) fn postpone_indexes(&mut self) {
        self.indexes.take();
    }

    fn indexes(&self) -> &Indexes {
        let entries = self.by_id.iter().map(|(id, acl)| (acl.clone(), *id));
        self.indexes.get_or_init(|| Indexes::of(entries.collect()))
    }

    pub(crate) fn replay(&mut self, record: &AccessControlEntryRecord) -> Result<(), String> {
        self.insert(Arc::new(entry(record.clone())), record.id);
        Ok(())
    }

    fn insert(&mut self, acl: Arc<Acl>, id: Uuid) {
        let replaced = self.by_id.insert(id, acl.clone());
        if let Some(indexes) = self.indexes.get_mut() {
            replaced.into_iter().for_each(|it| indexes.remove(it, id));
            indexes.insert(acl, id);
        }
    }

    /// Adds the entries of a snapshot. A tree is built several times as fast from sorted entries, because each
    /// insertion finds its path in the processor's cache.
    pub(crate) fn load(&mut self, entries: Vec<Entry>) {
        let mut by_id = Vec::from_iter(entries.iter().map(|(acl, id)| (*id, acl.clone())));
        by_id.sort_unstable_by_key(|(id, _)| u128::from_be_bytes(id.0));
        let are_all_new = self.is_empty() && by_id.windows(2).all(|it| it[0].0 != it[1].0);
        if !are_all_new {
            return entries
                .into_iter()
                .for_each(|(acl, id)| self.insert(acl, id));
        }
        self.by_id = by_id.into_iter().collect();
        if let Some(indexes) = self.indexes.get_mut() {
            *indexes = Indexes::of(entries);
        }
    }

    pub(crate) fn replay_remove(
        &mut self,
        record: &RemoveAccessControlEntryRecord,
    ) -> Result<(), String> {
        let removed = self.by_id.remove(&record.id);
        let removed =
            removed.ok_or_else(|| format!("there is no access control entry {}", record.id))?;
        if let Some(indexes) = self.indexes.get_mut() {
            indexes.remove(removed, record.id);
        }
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
        let found = self.indexes().by_pattern.range(same_or_next..).next();
        found.is_some_and(|(found, _)| **found == *acl)
    }

    /// Returns the records that recreate these entries. They are ordered by pattern, so that a load need not sort
    /// their texts.
    pub(crate) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        let entries = self.indexes().by_pattern.clone().into_iter();
        entries.map(|(acl, id)| record(id, &acl).into())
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
            let Some((last, _)) = self.indexes().by_pattern.range(..end_key).next_back() else {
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

    fn from<'a>(
        &'a self,
        pattern: &Pattern,
        principal: &str,
    ) -> impl Iterator<Item = (&'a Arc<Acl>, Uuid)> + use<'a> {
        let first = (Arc::new(pattern.first_key(principal)), Uuid::ZERO);
        let entries = self.indexes().by_pattern.range(first..);
        entries.map(|(acl, id)| (acl, *id))
    }

    /// Returns the entries that a filter may select: those of the resource or principal that it names, or else all.
    pub(super) fn candidates<'a>(
        &'a self,
        filter: &'a AclFilter,
    ) -> Box<dyn Iterator<Item = (&'a Arc<Acl>, Uuid)> + 'a> {
        let Indexes {
            by_pattern,
            by_principal,
        } = self.indexes();
        match (&filter.resource_name, &filter.principal) {
            (Some(name), principal) => {
                let types = self
                    .resource_types()
                    .filter(|it| [ResourceType::ANY, *it].contains(&filter.resource_type));
                let patterns =
                    types.flat_map(|it| self.patterns_named(it, filter.pattern_type, name));
                Box::new(patterns.flat_map(move |pattern| {
                    let entries = self.from(&pattern, principal.as_deref().unwrap_or_default());
                    entries.take_while(move |(acl, _)| {
                        pattern.is_of(acl)
                            && principal.as_ref().is_none_or(|it| *it == acl.principal)
                    })
                }))
            }
            (None, Some(principal)) => {
                let hash = hash(principal);
                let ids = by_principal.range((hash, Uuid::ZERO)..=(hash, Uuid([u8::MAX; 16])));
                Box::new(ids.map(|(_, id)| (&self.by_id[id], *id)))
            }
            (None, None) => Box::new(by_pattern.iter().map(|(acl, id)| (acl, *id))),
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
pub(crate) fn entry(record: AccessControlEntryRecord) -> Acl {
    Acl {
        resource_type: ResourceType(record.resource_type),
        pattern_type: PatternType(record.pattern_type),
        resource_name: record.resource_name,
        principal: record.principal,
        host: record.host,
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
            let mut found = Vec::from_iter(acls.candidates(&filter).filter(|(acl, _)| filter.matches(acl)).map(|(_, id)| id));
            found.sort();
            let all = acls.by_id.iter().filter(|(_, acl)| filter.matches(acl));
            prop_assert_eq!(found, Vec::from_iter(all.map(|(id, _)| *id)));
        }
    }

    #[test]
    fn removing_a_duplicate_acl_keeps_the_other_copy() {
        let mut acls = acls(&[(PatternType::LITERAL, "a"), (PatternType::LITERAL, "a")]);
        let (acl, _) = acls
            .indexes()
            .by_pattern
            .iter()
            .next()
            .expect("an entry")
            .clone();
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
