//! The settings that only the apiserver of 1.35 has.

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use crate::apiserver::auth::signature::TokenKeys;
use crate::apiserver::auth::token_file::TokenFile;
use crate::apiserver::request::cost::ListCost;
use crate::apiserver::upkeep::identity::Identity;

/// The admission plugins of kube-apiserver that are on by default.
const DEFAULT_PLUGINS: &str = "CertificateApproval CertificateSigning \
    CertificateSubjectRestriction ClusterTrustBundleAttest DefaultIngressClass DefaultStorageClass \
    DefaultTolerationSeconds LimitRanger MutatingAdmissionPolicy MutatingAdmissionWebhook \
    NamespaceLifecycle PersistentVolumeClaimResize PodSecurity PodTopologyLabels Priority \
    ResourceQuota RuntimeClass ServiceAccount StorageObjectInUseProtection TaintNodesByCondition \
    ValidatingAdmissionPolicy ValidatingAdmissionWebhook";
/// The only plugin here that is off by default.
pub(super) const OWNER_PERMISSIONS: &str = "OwnerReferencesPermissionEnforcement";
/// Its other plugins.
const ABSENT_PLUGINS: &str = "AlwaysAdmit AlwaysDeny AlwaysPullImages DenyServiceExternalIPs \
    EventRateLimit ExtendedResourceToleration ImagePolicyWebhook LimitPodHardAntiAffinityTopology \
    NamespaceAutoProvision NamespaceExists NodeRestriction PodNodeSelector PodTolerationRestriction";

/// Settings of an apiserver of 1.35, besides those of all releases.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// `--authorization-mode`. Administrators are allowed everything in each mode.
    pub authorization: Authorization,
    /// `--anonymous-auth`: whether a client of the secure port may have no credentials.
    pub allows_anonymous: bool,
    /// `--token-auth-file`.
    pub tokens: TokenFile,
    /// `--service-account-signing-key-file` and `--service-account-key-file`.
    pub token_keys: TokenKeys,
    /// The issuers that tokens can have besides the one that the server writes.
    pub former_issuers: Vec<String>,
    /// `--api-audiences`; empty for the issuers.
    pub audiences: Vec<String>,
    /// `--allow-privileged`: whether containers can be privileged.
    pub allows_privileged: bool,
    /// `--service-cluster-ip-range`.
    pub service_range: ServiceRange,
    /// `--service-node-port-range`.
    pub node_ports: RangeInclusive<u32>,
    /// `--enable-priority-and-fairness`: requests wait for seats, in place of the two limits on requests in flight.
    pub has_fairness: bool,
    /// Whether the server must write a ConfigMap before it serves.
    pub has_start_hook: bool,
    /// What lists cost.
    pub list_cost: ListCost,
    /// Whether a controller keeps the status of quotas. Then they are enforced by the present objects, and
    /// otherwise by their status.
    pub counts_quotas: bool,
    /// Whether a write gets a warning for each field that has no behaviour here.
    pub warns_about_fields: bool,
    /// The warnings about ignored flags.
    pub notices: Vec<String>,
    /// How long watches have the event of a write on the secure port before its answer leaves; `None` does not wait.
    pub watch_lead: Option<Duration>,
    /// The content of the server's objects in `kube-system`; `None` leaves them out.
    pub identity: Option<Identity>,
    /// The plugins that were turned on or off.
    plugins: BTreeMap<String, bool>,
    /// The `ca.crt` of the Secrets that get tokens; `None` leaves such Secrets alone.
    pub token_secrets: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            authorization: Authorization::Rbac,
            allows_anonymous: true,
            tokens: TokenFile::default(),
            token_keys: TokenKeys::default(),
            former_issuers: Vec::new(),
            audiences: Vec::new(),
            allows_privileged: true,
            service_range: ServiceRange { first: Ipv4Addr::new(10, 96, 0, 0), prefix: 16 },
            node_ports: 30_000..=32_767,
            has_fairness: false,
            has_start_hook: false,
            list_cost: ListCost::default(),
            counts_quotas: true,
            warns_about_fields: true,
            notices: Vec::new(),
            identity: None,
            watch_lead: None,
            plugins: BTreeMap::new(),
            token_secrets: None,
        }
    }
}

impl Settings {
    /// Whether an admission plugin is on. The name is that of kube-apiserver.
    pub fn has_plugin(&self, name: &str) -> bool {
        self.plugins.get(name).copied().unwrap_or(name != OWNER_PERMISSIONS)
    }

    /// Turns an admission plugin on or off. Returns `false` if kube-apiserver could turn it on, and this
    /// server cannot. `ServiceAccount` is a setting of all releases, which this does not change.
    ///
    /// # Errors
    /// kube-apiserver has no such plugin.
    pub fn set_plugin(&mut self, name: &str, is_on: bool) -> Result<bool, String> {
        let is_in = |list: &str| list.split(' ').any(|known| known == name);
        if is_in(ABSENT_PLUGINS) {
            return Ok(!is_on);
        }
        if !is_in(DEFAULT_PLUGINS) && name != OWNER_PERMISSIONS {
            return Err(format!("plugin {name:?} is unknown"));
        }
        self.plugins.insert(name.to_string(), is_on);
        Ok(true)
    }
}

/// The treatment of users that are no administrators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Authorization {
    /// Roles and bindings decide.
    Rbac,
    /// They are allowed everything. The cluster has no built-in roles.
    AlwaysAllow,
    /// They are allowed nothing.
    AlwaysDeny,
}

/// The IPv4 network from which services get their addresses, for example `10.96.0.0/16`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceRange {
    first: Ipv4Addr,
    prefix: u32,
}

impl ServiceRange {
    /// Returns the address of the network. The next one belongs to the service `kubernetes`.
    pub fn first(self) -> Ipv4Addr {
        self.first
    }

    /// Returns the number of addresses, at least 8.
    pub fn size(self) -> u32 {
        1 << (32 - self.prefix)
    }
}

impl FromStr for ServiceRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (address, prefix) = text.trim().split_once('/')?;
            let prefix = prefix.parse::<u32>().ok().filter(|prefix| (8..=29).contains(prefix))?;
            let first: u32 =
                address.parse::<Ipv4Addr>().ok()?.to_bits() & (u32::MAX << (32 - prefix));
            Some(ServiceRange { first: first.into(), prefix })
        };
        parse().ok_or_else(|| format!("expected an IPv4 network from /8 to /29, found {text:?}"))
    }
}

impl fmt::Display for ServiceRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix)
    }
}
