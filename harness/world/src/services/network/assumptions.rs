//! Policy decisions that depend on facts outside the manifests.

/// A fact about the real cluster that the model has to assume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assumption {
    IngressController,
    NoIngress,
    ClusterDns,
    Addresses,
    HostNetwork,
    Port,
}

/// Whether a connection matches a policy or a part of one. `min` is "and", and `max` is "or", so an assumption
/// survives only if it decides the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Deny,
    AssumeDeny(Assumption),
    AssumeAllow(Assumption),
    Allow,
}

impl Verdict {
    pub fn certain(is_allowed: bool) -> Self {
        if is_allowed { Verdict::Allow } else { Verdict::Deny }
    }

    pub fn assumed(is_allowed: bool, why: Assumption) -> Self {
        if is_allowed { Verdict::AssumeAllow(why) } else { Verdict::AssumeDeny(why) }
    }

    pub fn is_allowed(self) -> bool {
        matches!(self, Verdict::Allow | Verdict::AssumeAllow(_))
    }

    pub fn is_certain(self) -> bool {
        matches!(self, Verdict::Allow | Verdict::Deny)
    }

    /// Returns the warning about `traffic`, such as "calls to cart", unless the verdict is certain.
    pub fn warning(self, traffic: &str) -> Option<String> {
        let (verb, assumption) = match self {
            Verdict::AssumeAllow(it) => ("allows", it),
            Verdict::AssumeDeny(it) => ("blocks", it),
            Verdict::Allow | Verdict::Deny => return None,
        };
        let why = match assumption {
            Assumption::IngressController => {
                "the Ingress controller's namespace and labels are unknown. To check the policy, add the controller \
                 to the manifests and to the start of the journey's `path`"
            }
            Assumption::NoIngress => {
                "without an Ingress, users' requests come from no pod. If they pass a gateway, add it to the start of \
                 the journey's `path`"
            }
            Assumption::ClusterDns => {
                "the manifests have no DNS server. Allow UDP port 53 to the pods with k8s-app=kube-dns in kube-system, \
                 or add your DNS server with the role `dns`"
            }
            Assumption::Addresses => {
                "an ipBlock decides, and your addresses may differ from the simulated ones (pods 100.64.0.0/10, \
                 nodes 10.3.0.0/16, users 203.0.113.1)"
            }
            Assumption::HostNetwork => {
                "network plugins differ in whether selectors match hostNetwork pods"
            }
            Assumption::Port => {
                "it allows only some ports, and the caller's manifest does not say which one it calls"
            }
        };
        Some(format!("NetworkPolicy: the run assumes that a policy {verb} {traffic}: {why}"))
    }
}
