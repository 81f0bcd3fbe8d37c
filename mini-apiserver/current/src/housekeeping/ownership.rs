//! The graph of objects and owners, and the decisions of the garbage collector.
//!
//! Kubernetes asks the apiserver for every owner before it deletes a dependent, because its watches
//! can lag behind each other. Here one watch delivers all objects in order: an owner that is not in
//! the graph is deleted, or never existed. Follows `pkg/controller/garbagecollector` of Kubernetes 1.35.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use apimachinery::deletion::{FOREGROUND, ORPHAN, Propagation};
use mini_apiserver_common::rest_client::accessors;
use serde_json::Value;

use crate::unreadable;

/// The metadata of an object that the collector needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// Its path in the API.
    pub link: String,
    /// Its version, for example `apps/v1`.
    pub api_version: String,
    /// Its kind.
    pub kind: String,
    /// Its namespace; empty for cluster-scoped objects.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// Its owners.
    pub owners: Vec<Owner>,
    /// How its finalizers treat its dependents.
    pub propagation: Propagation,
    /// Whether it is marked for deletion.
    pub is_terminating: bool,
}

/// An entry of `ownerReferences`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The version of the owner's kind.
    pub api_version: String,
    /// The kind.
    pub kind: String,
    /// The name.
    pub name: String,
    /// The uid.
    pub uid: String,
    /// Whether the owner must not be deleted before the dependent.
    pub is_blocked: bool,
}

impl Object {
    /// Reads the metadata of an object.
    pub fn read(object: &Value) -> Self {
        let text = |pointer: &str| accessors::text(object, pointer).to_string();
        let has =
            |name: &str| accessors::items(object, "/metadata/finalizers").contains(&name.into());
        Object {
            link: text("/metadata/selfLink"),
            api_version: text("/apiVersion"),
            kind: text("/kind"),
            namespace: text("/metadata/namespace"),
            name: text("/metadata/name"),
            uid: text("/metadata/uid"),
            owners: read_owners(object),
            propagation: match (has(ORPHAN), has(FOREGROUND)) {
                (true, _) => Propagation::Orphan,
                (_, true) => Propagation::Foreground,
                _ => Propagation::Background,
            },
            is_terminating: accessors::is_terminating(object),
        }
    }

    /// Returns the path of the collection to which the object belongs.
    pub fn collection(&self) -> &str {
        self.link.rsplit_once('/').map_or("", |(collection, _)| collection)
    }

    /// Whether the object has this version and kind.
    pub fn is(&self, api_version: &str, kind: &str) -> bool {
        self.api_version == api_version && self.kind == kind
    }

    fn owner(&self, uid: &str) -> Option<&Owner> {
        self.owners.iter().find(|owner| owner.uid == uid)
    }

    fn waits_for_dependents(&self) -> bool {
        self.is_terminating && self.propagation == Propagation::Foreground
    }
}

/// Reads `ownerReferences`.
pub fn read_owners(object: &Value) -> Vec<Owner> {
    let read = |owner: &Value| {
        let text = |field: &str| owner[field].as_str().unwrap_or_default().to_string();
        Owner {
            api_version: text("apiVersion"),
            kind: text("kind"),
            name: text("name"),
            uid: text("uid"),
            is_blocked: owner["blockOwnerDeletion"] == true,
        }
    };
    accessors::items(object, "/metadata/ownerReferences").iter().map(read).collect()
}

/// The next action of the collector for an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Nothing.
    Keep,
    /// Ask the apiserver whether it serves this kind of the version, and decide again.
    LookUp(String, String),
    /// Delete the object. `unblocks` is set if it and a dependent may wait for each other: then its
    /// owners must not wait for it any more.
    Delete {
        /// How the apiserver treats its dependents.
        propagation: Propagation,
        /// Whether to clear `blockOwnerDeletion` first.
        unblocks: bool,
    },
    /// Remove the references to these owners from the object.
    RemoveOwners(Vec<String>),
    /// Remove the references to the object from these dependents, then its finalizer `orphan`.
    Orphan(Vec<Arc<Object>>),
    /// Remove the finalizer `foregroundDeletion`: no dependent holds the object.
    Finish,
}

/// The effects of a change.
#[derive(Debug, Default)]
pub struct Effects {
    /// The uids for which [`Ownership::next_action`] may have a new answer.
    pub affected: BTreeSet<String>,
    /// Objects with an owner in another namespace.
    pub misplaced: Vec<(Arc<Object>, Owner)>,
    /// The removed objects.
    pub gone: Vec<Arc<Object>>,
}

/// All objects and their owners.
#[derive(Debug, Default)]
pub struct Ownership {
    objects: BTreeMap<String, Arc<Object>>,
    /// The uids of the dependents of each owner, also of absent ones.
    dependents: BTreeMap<String, BTreeSet<String>>,
    /// Versions and kinds that the apiserver serves, and whether they are namespaced.
    kinds: BTreeMap<(String, String), bool>,
}

impl Ownership {
    /// Returns an object.
    pub fn get(&self, uid: &str) -> Option<&Arc<Object>> {
        self.objects.get(uid)
    }

    /// Returns all objects.
    pub fn objects(&self) -> impl Iterator<Item = &Arc<Object>> + Clone {
        self.objects.values()
    }

    /// Remembers that the apiserver serves a kind.
    pub fn learn(&mut self, api_version: &str, kind: &str, is_namespaced: bool) {
        self.kinds.insert((api_version.to_string(), kind.to_string()), is_namespaced);
    }

    /// Replaces all objects.
    pub fn replace(&mut self, all: Vec<Arc<Object>>) -> Effects {
        let mut effects = Effects::default();
        // The apiserver may have stopped serving a kind.
        self.kinds.clear();
        let uids: BTreeSet<&str> = all.iter().map(|object| object.uid.as_str()).collect();
        let gone = self.objects.keys().filter(|uid| !uids.contains(uid.as_str())).cloned();
        for uid in gone.collect::<Vec<_>>() {
            self.remove(&uid, &mut effects);
        }
        for object in &all {
            // Insert all objects without owners first: an owner can follow its dependents in the
            // list, and `insert` compares their namespaces.
            let plain = || {
                let (owners, is_terminating) = (Vec::new(), false);
                Arc::new(Object { owners, is_terminating, ..(**object).clone() })
            };
            self.objects.entry(object.uid.clone()).or_insert_with(plain);
        }
        for object in all {
            self.insert(object, &mut effects);
        }
        effects
    }

    /// Adds or replaces an object.
    pub fn insert(&mut self, new: Arc<Object>, effects: &mut Effects) {
        let uid = &new.uid;
        self.learn(&new.api_version, &new.kind, !new.namespace.is_empty());
        let old = self.objects.insert(uid.clone(), new.clone());
        let before = old.as_ref().map_or_default(|old| old.owners.as_slice());
        let (known, current) = (by_uid(before), by_uid(&new.owners));
        for owner in before {
            let now = current.get(owner.uid.as_str());
            if now.is_none() {
                self.unlink(&owner.uid, uid);
            }
            if owner.is_blocked && now.is_none_or(|now| !now.is_blocked) {
                effects.affected.insert(owner.uid.clone());
            }
        }
        let mut is_misplaced = false;
        for owner in &new.owners {
            self.dependents.entry(owner.uid.clone()).or_default().insert(uid.clone());
            let is_elsewhere = |owner: &Arc<Object>| {
                !owner.namespace.is_empty() && owner.namespace != new.namespace
            };
            if known.get(owner.uid.as_str()) != Some(&owner)
                && !is_misplaced
                && self.objects.get(&owner.uid).is_some_and(is_elsewhere)
            {
                is_misplaced = true;
                effects.misplaced.push((new.clone(), owner.clone()));
            }
        }
        let state = |object: &Object| (object.is_terminating, object.propagation);
        let has_begun = new.is_terminating
            && new.propagation != Propagation::Background
            && old.as_ref().is_none_or(|old| state(old) != state(&new));
        if has_begun || new.owners != before {
            effects.affected.insert(uid.clone());
        }
        if has_begun && new.propagation == Propagation::Foreground {
            effects.affected.extend(self.dependents.get(uid).into_iter().flatten().cloned());
        }
    }

    /// Removes an object.
    pub fn remove(&mut self, uid: &str, effects: &mut Effects) {
        let Some(old) = self.objects.remove(uid) else { return };
        for owner in &old.owners {
            self.unlink(&owner.uid, uid);
            effects.affected.insert(owner.uid.clone());
        }
        effects.affected.extend(self.dependents.get(uid).into_iter().flatten().cloned());
        if unreadable::is_uid(uid) {
            effects.affected.extend(self.dependents.values().flatten().cloned());
        }
        effects.gone.push(old);
    }

    fn unlink(&mut self, owner: &str, dependent: &str) {
        if let Some(dependents) = self.dependents.get_mut(owner) {
            dependents.remove(dependent);
            if dependents.is_empty() {
                self.dependents.remove(owner);
            }
        }
    }

    /// Whether an unreadable object has the kind and the name of an owner.
    fn is_unreadable(&self, owner: &Owner, dependent: &Object) -> bool {
        let is_in = |namespace| {
            self.objects.contains_key(&unreadable::uid(&owner.kind, namespace, &owner.name))
        };
        is_in(dependent.namespace.as_str()) || is_in("")
    }

    fn dependents(&self, uid: &str) -> impl Iterator<Item = &Arc<Object>> {
        let uids = self.dependents.get(uid).into_iter().flatten();
        uids.filter_map(|uid| self.objects.get(uid))
    }

    /// Decides what to do with an object.
    pub fn next_action(&self, uid: &str) -> Action {
        let Some(object) = self.objects.get(uid) else { return Action::Keep };
        if object.is_terminating {
            let holds = |dependent: &Arc<Object>| {
                dependent.owner(uid).is_some_and(|owner| owner.is_blocked)
            };
            return match object.propagation {
                Propagation::Orphan => Action::Orphan(self.dependents(uid).cloned().collect()),
                Propagation::Foreground if !self.dependents(uid).any(holds) => Action::Finish,
                _ => Action::Keep,
            };
        }
        let (mut is_owned, mut gone, mut waiting) = (false, Vec::new(), Vec::new());
        for owner in &object.owners {
            match self.objects.get(&owner.uid).filter(|found| is_owner(found, owner, object)) {
                Some(found) if found.waits_for_dependents() => waiting.push(owner.uid.clone()),
                Some(_) => is_owned = true,
                None if self.is_unreadable(owner, object) => is_owned = true,
                None => match self.kinds.get(&(owner.api_version.clone(), owner.kind.clone())) {
                    None => return Action::LookUp(owner.api_version.clone(), owner.kind.clone()),
                    // A cluster-scoped object cannot have a namespaced owner: the reference is invalid.
                    Some(true) if object.namespace.is_empty() => return Action::Keep,
                    Some(_) => gone.push(owner.uid.clone()),
                },
            }
        }
        if is_owned || gone.is_empty() && waiting.is_empty() {
            gone.append(&mut waiting);
            return if gone.is_empty() { Action::Keep } else { Action::RemoveOwners(gone) };
        }
        if !waiting.is_empty() && self.dependents(uid).next().is_some() {
            let unblocks = self.dependents(uid).any(|dependent| dependent.waits_for_dependents());
            return Action::Delete { propagation: Propagation::Foreground, unblocks };
        }
        Action::Delete { propagation: object.propagation, unblocks: false }
    }
}

/// Returns the first reference with each uid.
fn by_uid(owners: &[Owner]) -> BTreeMap<&str, &Owner> {
    owners.iter().rev().map(|owner| (owner.uid.as_str(), owner)).collect()
}

/// Whether `found`, which has the uid of the reference, also matches its kind, name and namespace.
fn is_owner(found: &Object, reference: &Owner, dependent: &Object) -> bool {
    found.kind == reference.kind
        && found.name == reference.name
        && group(&found.api_version) == group(&reference.api_version)
        && (found.namespace.is_empty() || found.namespace == dependent.namespace)
}

fn group(api_version: &str) -> &str {
    api_version.rsplit_once('/').map_or("", |(group, _)| group)
}

#[cfg(test)]
mod tests;
