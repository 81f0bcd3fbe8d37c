//! Lets a function stand for an image in the user's manifests.

use mini_apiserver::kubelet::{matches_pattern, repository};

use crate::hosts::{Main, erase};
use crate::{Env, Result, Sim};

#[derive(Clone)]
pub(super) struct Function {
    pub name: String,
    pub main: Main,
    /// Whether `main` starts a real program, which receives its container's arguments.
    pub is_program: bool,
}

impl Sim {
    /// Runs `main` in every container with this image. Call it before you [apply](crate::Kubectl::apply)
    /// the manifests.
    ///
    /// The image `example.com/acme/shop:1.2` matches `"shop"`, `"example.com/acme/shop"` and its full
    /// reference. If several calls match, the last one wins. `name` is also a fault target.
    ///
    /// A container gets its variables, volumes and service account, and the kubelet runs its HTTP,
    /// TCP and gRPC probes. From now on, the Services of manifests have cluster IPs and port mappings.
    ///
    /// # Panics
    /// Unless the simulation has Kubernetes 1.35 with a node, and [`simulate_os`](crate::Builder::simulate_os) is on.
    #[track_caller]
    pub fn image(self, name: &str, main: impl AsyncFn(Env) -> Result + 'static) {
        self.add_image(name, erase(main), false);
    }

    #[track_caller]
    pub(crate) fn add_image(self, name: &str, main: Main, is_program: bool) {
        let state = self.state();
        let acceptor = state.kubernetes.acceptor.get();
        let acceptor = acceptor.expect("`image` needs Kubernetes 1.35 and a node; add `.nodes(3)`");
        assert!(state.config.simulates_os, "`image` needs `simulate_os(true)`");
        if !state.kubernetes.has_functions() {
            self.start_proxy(acceptor.clone());
        }
        let function = Function { name: name.to_owned(), main, is_program };
        state.kubernetes.functions.borrow_mut().push(function);
    }

    pub(super) fn function_for(self, image: &str) -> Option<Function> {
        let state = &self.state().kubernetes;
        let short = repository(image).rsplit('/').next().unwrap_or_default();
        let matches = |it: &&Function| {
            [image, repository(image), short].iter().any(|name| matches_pattern(&it.name, name))
        };
        let is_deployed = state.images.borrow().contains_key(image);
        state.functions.borrow().iter().rfind(matches).filter(|_| !is_deployed).cloned()
    }
}
