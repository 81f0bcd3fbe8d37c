//! Lets a function stand for an image in the user's manifests.

use harness_env::pattern::matches_pattern;
use mini_apiserver::kubelet::repository;

use super::cluster::{Exec, Function, Kubernetes, kubernetes};
use super::proxy;
use crate::hosts::launch::Main;
use crate::state::{self, config};

const NEEDS_NODES: &str = "`image` needs Kubernetes 1.35 and a node; add `.nodes(3)`";

#[track_caller]
pub(crate) fn add(name: &str, main: Main, exec: Option<Exec>) {
    let cluster = state::require::<Kubernetes>(NEEDS_NODES);
    let acceptor = cluster.acceptor.get().expect(NEEDS_NODES);
    assert!(config().simulates_os, "`image` needs `simulate_os(true)`");
    if !cluster.has_functions() {
        proxy::start(acceptor.clone());
    }
    cluster.functions.borrow_mut().push(Function { name: name.to_owned(), main, exec });
}

pub(super) fn function_for(image: &str) -> Option<Function> {
    let cluster = kubernetes();
    if cluster.images.borrow().contains_key(image) {
        return None;
    }
    let short = repository(image).rsplit('/').next().unwrap_or_default();
    let names = [image, repository(image), short];
    let functions = cluster.functions.borrow();
    let mut latest_first = functions.iter().rev();
    latest_first
        .find(|function| names.iter().any(|name| matches_pattern(&function.name, name)))
        .cloned()
}
