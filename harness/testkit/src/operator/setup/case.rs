//! The definition of an operator test.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use super::connections::Program;
use super::host::Hosting;
use super::installer::{self, Account};
use super::manifests::Manifests;
use super::outside::Outside;
use super::webhooks;
use crate::operator::state::mirror::ObjectCheck;
use crate::operator::state::pattern::Pattern;
use crate::search::Moment;
use crate::service::ClientSettings;

/// The subject of an operator test: the operator, its workload, its checks and its cluster size.
#[derive(Clone)]
pub struct Operator {
    pub(crate) hosting: Arc<dyn Hosting>,
    /// The number of replicas that always run.
    pub(crate) replicas: u8,
    pub(crate) nodes: u8,
    pub(crate) client: ClientSettings,
    pub(crate) installed: Arc<Manifests>,
    pub(crate) account: Option<Account>,
    /// Whether it may do everything, whatever accounts the manifests have.
    pub(crate) is_administrator: bool,
    pub(crate) webhooks: Option<webhooks::Handler>,
    pub(crate) outside: Vec<Outside>,
    pub(crate) workload: Vec<Step>,
    /// The version that runs until [`Step::Upgrade`].
    pub(crate) old: Option<Arc<Operator>>,
    /// All hooks of the chart, including those that an installation does not create.
    pub(crate) hooks: Vec<Value>,
    /// Whether the search changes the fields of the workload's custom resources.
    pub(crate) mutates: bool,
    pub(crate) fields: FieldRules,
    pub(crate) checks: Vec<(String, UserCheck)>,
    pub(crate) always: Vec<(String, ObjectCheck)>,
    pub(crate) ignored: Vec<Pattern>,
    /// The general checks that are switched off.
    pub(crate) skipped: Vec<&'static str>,
    /// The limit of the check `availability`.
    pub(crate) max_unavailable: Duration,
    /// Whether the workload lacks its last steps.
    pub(crate) is_shortened: bool,
    /// The requests and events that a control delays.
    pub(crate) delays: Vec<(Moment, Duration)>,
}

/// A step of the workload.
#[derive(Clone)]
pub(crate) enum Step {
    Function(Program),
    Apply(Manifests),
    Delete(Manifests),
    Upgrade,
}

/// The user's settings for spec changes. Each has the path of a field, in which `*` matches any text.
#[derive(Clone, Default, Serialize)]
pub(crate) struct FieldRules {
    pub values: Vec<(String, Vec<Value>)>,
    pub broken: Vec<(String, Vec<Value>)>,
    pub excluded: Vec<String>,
}

impl FieldRules {
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.values.iter().chain(&self.broken).map(|it| &it.0).chain(&self.excluded)
    }
}

/// A user's check of the end state.
#[derive(Clone)]
pub(crate) enum UserCheck {
    Function(Program),
    Objects(ObjectCheck),
}

impl Operator {
    pub(crate) fn new(hosting: Arc<dyn Hosting>) -> Self {
        Operator {
            hosting,
            replicas: 1,
            nodes: 0,
            client: ClientSettings::kube(5),
            installed: Arc::default(),
            account: None,
            is_administrator: false,
            webhooks: None,
            outside: Vec::new(),
            workload: Vec::new(),
            old: None,
            hooks: Vec::new(),
            mutates: false,
            fields: FieldRules::default(),
            checks: Vec::new(),
            always: Vec::new(),
            ignored: Vec::new(),
            skipped: Vec::new(),
            max_unavailable: Duration::from_mins(2),
            is_shortened: false,
            delays: Vec::new(),
        }
    }

    /// Returns the number of steps before the last deletion that follows other work.
    pub(crate) fn last_deletion(&self) -> Option<usize> {
        let is_deletion = |step: &Step| matches!(step, Step::Delete(_));
        let mut pairs = self.workload.windows(2);
        pairs.rposition(|it| !is_deletion(&it[0]) && is_deletion(&it[1])).map(|index| index + 1)
    }

    /// Returns the test that ends before that deletion, which would remove the traces of lost work. The checks of
    /// the end state do not apply to it.
    pub(crate) fn before_deletion(&self) -> Option<Operator> {
        let workload = self.workload[..self.last_deletion()?].to_vec();
        Some(Operator { workload, checks: Vec::new(), is_shortened: true, ..self.clone() })
    }

    /// Returns whether the search injects faults. Spec changes replace them, except during an upgrade.
    pub(crate) fn has_faults(&self) -> bool {
        !self.mutates || self.old.is_some()
    }

    /// Returns the manifests with which a run begins.
    pub(crate) fn first_manifests(&self) -> &[Value] {
        let old = self.old.as_deref().filter(|it| !it.installed.objects.is_empty());
        &old.unwrap_or(self).installed.objects
    }

    /// Returns the hooks that an upgrade runs.
    pub(crate) fn upgrade_hooks(&self) -> Vec<Value> {
        let hooks =
            self.hooks.iter().filter(|hook| apimachinery::manifest::helm::is_upgrade_hook(hook));
        hooks.cloned().collect()
    }

    /// Returns the host of the old version, if it is of this type.
    pub(crate) fn old_hosting<H: Hosting>(&self) -> Option<&H> {
        (&*self.old.as_ref()?.hosting as &dyn Any).downcast_ref()
    }

    /// Fails if the new version cannot replace the old one.
    pub(crate) fn check_upgrade(&self) -> Result<(), String> {
        let Some(old) = self.old.as_deref() else { return Ok(()) };
        let kind = |it: &Operator| (it.hosting.is_real(), it.hosting.is_deployed());
        if kind(old) != kind(self) {
            return Err("both versions of an upgrade must be functions, commands or images".into());
        }
        if self.workload.iter().filter(|it| matches!(it, Step::Upgrade)).count() > 1 {
            return Err("a test can have only one upgrade".into());
        }
        let is_known =
            |account| installer::find_accounts(self.first_manifests()).contains(&account);
        if !self.hosting.is_deployed()
            && self.account.is_none()
            && !self.account()?.is_none_or(is_known)
        {
            return Err("the old manifests bind no role to the new version's service account; add their RBAC \
                        manifests, or run both versions as images".into());
        }
        Ok(())
    }

    /// Returns whether a general check is on.
    pub(crate) fn has(&self, check: &str) -> bool {
        !self.skipped.contains(&check)
    }

    /// Returns the service account of the operator; `None` if it may do everything.
    pub(crate) fn account(&self) -> Result<Option<Account>, String> {
        if self.is_administrator && self.account.is_none() {
            return Ok(None);
        }
        self.account
            .clone()
            .map_or_else(|| installer::find_account(&self.installed.objects), |it| Ok(Some(it)))
    }

    /// Returns the namespace of the installed objects that name none.
    pub(crate) fn namespace(&self) -> Result<String, String> {
        let account = match self.hosting.is_deployed() {
            true => installer::find_accounts(&self.installed.objects).into_iter().next(),
            false => self.account()?,
        };
        Ok(account.map_or("default".to_owned(), |(namespace, _)| namespace))
    }

    /// Returns whether the manifests have webhooks that the operator serves.
    pub(crate) fn has_webhooks(&self) -> bool {
        (self.webhooks.is_some() || self.hosting.is_real())
            && self.installed.objects.iter().any(webhooks::is_configuration)
    }
}
