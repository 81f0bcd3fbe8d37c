//! Applies the flags to the description of a cluster, and reads the files that they name.

use std::time::Duration;

use mini_apiserver::cluster::Description;
use mini_apiserver::cluster::apiserver::Authorization;
use mini_apiserver::current::apiserver::Identity;
use mini_apiserver::current::selection::{Controller, Controllers};

use super::flags::{Access, Behaviour, Flags, Mode};
use super::ignored;
use super::process::{read, warn};

/// Applies the flags of the apiserver.
pub fn apply(flags: &Flags, cluster: &mut Description) -> Result<(), String> {
    cluster.settings.allows_anonymous = flags.tls.anonymous_auth.unwrap_or(true);
    if let Some(file) = &flags.tls.token_auth_file {
        cluster.settings.tokens = read("token-auth-file", file, |text| text.parse())?;
    }
    apply_access(&flags.access, cluster)?;
    apply_plugins(&flags.behaviour, cluster)?;
    apply_limits(&flags.behaviour, cluster)?;
    let settings = &mut cluster.settings;
    settings.counts_quotas = cluster.controllers.has(Controller::ResourceQuota);
    // A user who runs no controller expects no behaviour.
    settings.warns_about_fields = cluster.controllers != Controllers::NONE || cluster.nodes > 0;
    let file = flags.tls.client_ca_file.as_ref();
    let client_authorities = file.map(|file| read("client-ca-file", file, Ok)).transpose()?;
    settings.identity =
        Some(Identity { host: host_name(), client_authorities, root_certificate: None });
    settings.notices.iter().for_each(|notice| warn(notice));
    settings.notices.extend(ignored::notices(std::env::args_os().collect()));
    settings.notices.iter_mut().for_each(|notice| notice.insert_str(0, "mini-apiserver: "));
    Ok(())
}

/// Returns the name of this machine as the value of a label.
fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let is_allowed = |c: &char| c.is_ascii_alphanumeric() || "-._".contains(*c);
    let name: String = name.chars().filter(is_allowed).take(63).collect();
    let name = name.trim_matches(['-', '.', '_']);
    if name.is_empty() { "localhost" } else { name }.to_string()
}

fn apply_access(flags: &Access, cluster: &mut Description) -> Result<(), String> {
    let (settings, modes) = (&mut cluster.settings, &flags.authorization_mode);
    settings.authorization = if modes.contains(&Mode::AlwaysAllow) {
        Authorization::AlwaysAllow
    } else if modes.contains(&Mode::Rbac) {
        Authorization::Rbac
    } else {
        Authorization::AlwaysDeny
    };
    if modes.contains(&Mode::Node) {
        let notice =
            "--authorization-mode Node is ignored: a node outside this process needs roles";
        settings.notices.push(notice.to_string());
    }
    if let [issuer, former @ ..] = &flags.service_account_issuer[..] {
        cluster.apiserver.issuer.clone_from(issuer);
        settings.former_issuers = former.to_vec();
    }
    settings.audiences = names(&flags.api_audiences).map(str::to_string).collect();
    let keys = &mut settings.token_keys;
    if let Some(file) = &flags.service_account_signing_key_file {
        read("service-account-signing-key-file", file, |text| keys.sign_with(text.as_bytes()))?;
    }
    for file in &flags.service_account_key_file {
        read("service-account-key-file", file, |text| keys.accept(text.as_bytes()))?;
    }
    Ok(())
}

/// Returns the items of a list that may be empty, or have spaces after its commas.
fn names(list: &[String]) -> impl Iterator<Item = &str> {
    list.iter().map(|name| name.trim()).filter(|name| !name.is_empty())
}

fn apply_plugins(flags: &Behaviour, cluster: &mut Description) -> Result<(), String> {
    let (on, off) = (&flags.enable_admission_plugins, &flags.disable_admission_plugins);
    if let Some(name) = names(on).find(|name| names(off).any(|other| other == *name)) {
        return Err(format!(
            "{name} is in both --enable-admission-plugins and --disable-admission-plugins"
        ));
    }
    for (flag, list, is_on) in [("enable", on, true), ("disable", off, false)] {
        for name in names(list) {
            let set = cluster.settings.set_plugin(name, is_on);
            if !set.map_err(|why| format!("--{flag}-admission-plugins: {why}"))? {
                let notice =
                    format!("the admission plugin {name} is not implemented, and stays disabled");
                cluster.settings.notices.push(notice);
            }
        }
    }
    cluster.apiserver.admits_service_accounts = cluster.settings.has_plugin("ServiceAccount");
    Ok(())
}

fn apply_limits(flags: &Behaviour, cluster: &mut Description) -> Result<(), String> {
    let (settings, config) = (&mut cluster.settings, &mut cluster.apiserver);
    settings.allows_privileged = flags.allow_privileged.unwrap_or(settings.allows_privileged);
    if let Some(ranges) = &flags.service_cluster_ip_range {
        let range = ranges.split(',').find(|range| !range.contains(':')).unwrap_or(ranges);
        settings.service_range =
            range.parse().map_err(|why| format!("--service-cluster-ip-range: {why}"))?;
        if range != ranges {
            let notice =
                format!("services get addresses only from {range}: IPv6 is not implemented");
            settings.notices.push(notice);
        }
    }
    if let Some(ports) = &flags.service_node_port_range {
        settings.node_ports = ports.clone();
    }
    config.max_in_flight = flags.max_requests_inflight.unwrap_or(config.max_in_flight);
    config.max_mutating_in_flight =
        flags.max_mutating_requests_inflight.unwrap_or(config.max_mutating_in_flight);
    if let Some(seconds) = flags.min_request_timeout {
        config.min_request_timeout = Duration::from_secs(seconds.into());
    }
    Ok(())
}
