//! Why etcd or the apiservers do not serve, and why a node is off or lost.

use harness_scenario::internal::FaultEffect;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{ComponentState, FailureReason, Link};
use harness_scenario::platform::Role;
use harness_scenario::{Action, ChangeAction, FaultAction, Programs, SystemKind};

use super::changes::{LAG, with_field};
use super::{Finding, Tracer, state};
use crate::record::quota_pools::Pools;

/// The longest time in seconds for which a directed race waits after the restart of a member.
const RECONNECT_MAX: f64 = 600.0;

/// The seconds in which a killed program serves again.
const RESTART_TIME: f64 = 5.0;

/// The seconds in which etcd elects a leader. A second fault within them belongs to the cause of a lost quorum.
const ELECTION_TIME: f64 = 3.0;

/// Whether an action stops members of etcd or apiservers.
fn is_maintenance(action: &Action) -> bool {
    use ChangeAction::{ConfigureControlPlane, EtcdDefrag, UpgradeMasters};
    matches!(
        action,
        Action::RestartApiservers
            | Action::EtcdUpgrade { .. }
            | Action::EtcdGrow { .. }
            | Action::EtcdRollingRestart
            | Action::Etcdctl(_)
            | Action::Fault(FaultAction::Chaos(_))
            | Action::Change(UpgradeMasters(..) | ConfigureControlPlane(_) | EtcdDefrag)
    )
}

impl Tracer<'_> {
    /// Returns why a machine has no power within a period.
    pub(super) fn power_loss(self, machine: &str, period: (f64, f64)) -> Option<Finding> {
        let off = self.entered((machine, ""), ComponentState::PoweredOff, period)?;
        let near = (off.at - 1.0, off.at + 1.0);
        let recreated = self.event(kinds::NODE_RECREATED, near, with_field("node", machine));
        let recreated = recreated
            .map(|it| Finding::of(self.link(it)).after(self.silence(machine, off.at - 1.0)));
        let upgrade = || {
            self.running(off.at, 0.0, |it| {
                matches!(
                    it,
                    Action::Change(ChangeAction::UpgradeNodes(..))
                        | Action::Fault(FaultAction::Chaos(_))
                )
            })
        };
        recreated.or_else(|| self.author(off)).or_else(upgrade)
    }

    /// Returns why a node is off, or counts as lost, at a time.
    pub(super) fn lost_node(self, node: &str, time: f64) -> Option<Finding> {
        let is_own = with_field("node", node);
        let lost = self.event(kinds::NODE_LOST, (f64::MIN, time + 1.0), is_own);
        let lost = lost
            .filter(|it| self.event(kinds::NODE_READY, (it.0, time - LAG / 3.0), is_own).is_none());
        let off = self.power_loss(node, (lost.map_or(time, |it| it.0).min(time), time));
        off.or_else(|| lost.map(|it| Finding::of(self.link(it)).after(self.silence(node, it.0))))
    }

    /// Returns why the reports of a kubelet do not arrive.
    fn silence(self, node: &str, time: f64) -> Option<Finding> {
        let period = (time - LAG, time);
        self.cut_off((node, "kubelet"), Programs::Kubelets, period)
            .or_else(|| self.control_plane(period))
    }

    /// Returns why the etcd client of an apiserver for a resource hangs at a time.
    pub(super) fn stuck_client(self, resource: &str, time: f64) -> Option<Finding> {
        let changes = [kinds::QUOTA_LOST, kinds::QUOTA_RECOVERED, kinds::APISERVER_STARTED]
            .into_iter()
            .flat_map(|kind| self.all(kind));
        let (mut changes, mut pools) =
            (Vec::from_iter(changes.filter(|it| it.0 <= time)), Pools::default());
        changes.sort_by_key(|it| it.1.id);
        changes.iter().for_each(|it| pools.apply(it.1));
        let is_own = with_field("client", resource);
        let lost =
            self.event(kinds::QUOTA_LOST, (f64::MIN, time), |it| is_own(it) && pools.is_stuck(it))?;
        let is_directed =
            self.event(kinds::RACE_DIRECTED, (lost.0 - 1.0, lost.0), is_own).is_some();
        let input = if is_directed { ", which the scenario directs," } else { "" };
        let text = format!(
            "an apiserver's etcd client for {resource} loses a race in gRPC (grpc-go#1005){input} and hangs"
        );
        let reconnect = self
            .running(lost.0, if is_directed { RECONNECT_MAX } else { LAG }, is_maintenance)
            .or_else(|| self.plane_faults((lost.0 - LAG, lost.0)));
        // Only a member that limits the streams of its clients has a quota to lose.
        let limit =
            self.all(kinds::ETCD_READY).iter().find(|it| it.1.fields.contains_key("stream_limit"));
        let upgrade = limit
            .and_then(|it| self.running(it.0, 0.0, |it| matches!(it, Action::EtcdUpgrade { .. })));
        let found = Finding::of(Link { text, ..self.link(lost) }).after(reconnect).after(upgrade);
        Some(Finding {
            reliefs: self.later(lost.0, |it| *it == Action::RestartApiservers),
            ..found
        })
    }

    /// Returns why requests to the control plane, or to the real programs of the machines, fail within a period.
    pub(super) fn control_plane(self, period: (f64, f64)) -> Option<Finding> {
        let lately = (period.0 - LAG / 2.0, period.1);
        let found = self
            .control_plane_down(period)
            .or_else(|| self.plane_faults(period))
            .or_else(|| self.maintenance(period.1, LAG / 2.0).map(Finding::inferred));
        let found =
            found.or_else(|| self.control_plane_down(lately)).or_else(|| self.plane_faults(lately));
        found
            .or_else(|| self.stuck_client("deployments", period.1))
            .or_else(|| self.plane_load(self.onset))
    }

    /// As [`Tracer::control_plane`], without Kubernetes. No record ties a request to a machine there, so a fault is only
    /// a guess if such failures began before it. A command or a damaged file changes a program without a recorded state.
    pub(super) fn standalone(self, period: (f64, f64)) -> Option<Finding> {
        let (found, patience) = (self.control_plane(period), self.scenario.workload.patience);
        let onset = (self.own_onset - patience.as_secs_f64(), self.own_onset);
        if let Some(first) = self.control_plane(onset) {
            let known = first.root().0;
            let is_new = |it: &Finding| it.root().0.iter().all(|it| !known.contains(it));
            return found
                .map(|it| if self.tied.is_some() && is_new(&it) { it.inferred() } else { it });
        }
        let is_command = |it: &Action| matches!(it, Action::Fault(FaultAction::Command(..)));
        let is_damage = |it: &Action| it.fault_effect() == Some(FaultEffect::Damage);
        let last = self.last_step(self.own_onset, |it| is_command(it) || is_damage(it));
        let changed = last.filter(|it| self.own_onset - it.at < LAG).map(|link| {
            let later = self.later(link.at, is_command);
            Finding::of(link).relieved_by(later)
        });
        changed.or(found).map(Finding::inferred)
    }

    /// As [`Tracer::control_plane`], only if the control plane has a state that shows its failure.
    pub(super) fn control_plane_down(self, (from, to): (f64, f64)) -> Option<Finding> {
        let webhook = self.series(kinds::WEBHOOK_FAILED, to, |_| true).map(|link| {
            let is_installed =
                |it: &Action| matches!(it, Action::Change(ChangeAction::InstallWebhook(..)));
            let mut services = self.scenario.platform.with_role(Role::Webhook);
            let deeper = Tracer { depth: self.depth + 1, onset: self.onset.min(link.at), ..self };
            let down = services.find_map(|it| {
                (self.depth < 2).then(|| {
                    deeper
                        .unavailable(it, to)
                        .or_else(|| deeper.within(it, FailureReason::TimedOut, (link.at, link.at)))
                })?
            });
            let removals = self.later(link.at, |it| {
                is_installed(it) || matches!(it, Action::Change(ChangeAction::RemoveWebhook(_)))
            });
            let installed = self.last_step(link.at, is_installed).map(Finding::of);
            Finding::of(link).after(down).after(installed).relieved_by(removals)
        });
        let ends = [kinds::APISERVER_FAILED, kinds::APISERVER_OVERLOADED]
            .into_iter()
            .find_map(|kind| self.series(kind, to, |_| true));
        let down = self
            .outcome
            .classified_downtimes()
            .find(|(it, _)| it.start <= to && it.end.is_none_or(|end| end >= from));
        let recovery = down
            .and_then(|(it, _)| it.end)
            .map(|at| state(at, "serving", "the control plane serves again".to_owned()));
        if let Some(link) = ends {
            let cause = webhook
                .or_else(|| self.plane_load(link.at))
                .or_else(|| self.plane_faults((link.at - LAG, link.at)));
            return Some(Finding::of(link).after(cause));
        }
        let down = down.map(|(down, kind)| {
            let since =
                |lead: f64| self.plane_faults((down.start - lead, down.start + ELECTION_TIME));
            let cause = since(ELECTION_TIME)
                .or_else(|| self.maintenance(down.start + 1.0, ELECTION_TIME))
                .or_else(|| since(LAG / 2.0))
                .or_else(|| self.maintenance(down.start + 1.0, LAG));
            // A short downtime before the failures is recorded as one with theirs.
            let is_over = |now: &Finding| {
                let (steps, first) = (now.root().0, cause.as_ref().map(|it| it.root().0));
                now.latest() <= self.onset
                    && first.is_some_and(|it| it.iter().all(|n| !steps.contains(n)))
            };
            let cause = self.plane_faults((from, to)).filter(is_over).or(cause);
            let at =
                cause.iter().flat_map(|it| &it.links).map(|it| it.at).fold(down.start, f64::max);
            let text = kind.reason.describe().to_owned();
            Finding::state(at, "downtime", text).until(recovery).after(cause)
        });
        let abandoned = || {
            let last = self.event(kinds::CLIENT_WITHOUT_ENDPOINTS, (f64::MIN, to), |_| true)?;
            let is_restarted = self
                .event(kinds::APISERVER_STARTED, (last.0, from), |it| it.machine == last.1.machine)
                .is_some();
            let cause =
                self.plane_faults((last.0 - LAG, last.0)).or_else(|| self.maintenance(last.0, LAG));
            let found = Finding {
                reliefs: self.later(last.0, |it| *it == Action::RestartApiservers),
                ..Finding::of(self.link(last)).after(cause)
            };
            (!is_restarted).then_some(found)
        };
        down.or(webhook).or_else(abandoned)
    }

    /// Returns the steps of maintenance that run at a time, or did `lag` seconds before.
    fn maintenance(self, time: f64, lag: f64) -> Option<Finding> {
        let steps = self.steps().filter(|(.., action)| is_maintenance(action));
        let all = steps.filter_map(|(.., own)| self.running(time, lag, |it| std::ptr::eq(it, own)));
        let found = Finding::default().after(all);
        found.has_step().then(|| Finding { is_inferred: found.root().0.len() > 1, ..found })
    }

    /// Returns the faults of the control plane within a period: all that stop a machine, and the worst that slows one.
    fn plane_faults(self, (from, to): (f64, f64)) -> Option<Finding> {
        let is_standalone = self.scenario.world != SystemKind::KUBERNETES;
        let is_part = |machine: &String| is_standalone || !machine.starts_with("node-");
        let (mut stops, mut delays) = (Vec::new(), Vec::new());
        for change in
            self.outcome.state_changes.iter().filter(|it| it.at <= to && is_part(&it.machine))
        {
            let lasts = match change.state {
                _ if !self.has_part(std::slice::from_ref(&change.machine)) => false,
                ComponentState::Failed => change.at >= from - RESTART_TIME,
                ComponentState::Paused | ComponentState::PoweredOff => {
                    self.entered((&change.machine, &change.process), change.state, (from, to))
                        == Some(change)
                }
                _ => false,
            };
            stops.extend(lasts.then(|| self.author(change)).flatten());
        }
        let faults = self.faults((from, to));
        for fault in faults.filter(|it| !it.targets.is_empty() && it.targets.iter().all(is_part)) {
            match self.action_of(fault) {
                _ if fault.is_clock_skew() => {}
                // The end of one of its faults is not that of the step.
                Some(chaos @ Action::Fault(FaultAction::Chaos(_))) => {
                    stops.extend(self.running(to, to - from, |it| std::ptr::eq(it, chaos)));
                }
                Some(Action::Fault(it))
                    if matches!(it.effect(), FaultEffect::Delay(_) | FaultEffect::Loss(_)) =>
                {
                    delays.push(fault)
                }
                _ => stops.extend(self.fault(fault)),
            }
        }
        let worst = self.worst(delays);
        // Maintenance stops programs too, but leaves no fault in the record.
        let maintenance =
            self.maintenance(to, to - from).filter(|_| !stops.is_empty() || worst.is_some());
        let mut is_inferred = stops.is_empty() && maintenance.is_some();
        stops.extend(maintenance);
        stops.extend(
            worst.filter(|it| self.delay(it) >= self.least_delay).and_then(|it| self.fault(it)),
        );
        let found = Finding::default().after(stops);
        is_inferred |= found.root().0.len() > 1;
        (!found.links.is_empty()).then_some(Finding { is_inferred, ..found })
    }

    /// Returns the last change of the size of the control plane or of its clients before a time, and the later ones.
    fn plane_load(self, time: f64) -> Option<Finding> {
        let matters = |action: &Action| match action {
            Action::Change(ChangeAction::ConfigureControlPlane(_)) => true,
            Action::Change(ChangeAction::Configure(_, keys))
                if keys.keys().any(|it| it.starts_with("api-")) =>
            {
                true
            }
            action => action
                .service()
                .is_some_and(|it| self.scenario.platform.profile(it).api_request.is_some()),
        };
        let reliefs =
            self.later(time, |it| matters(it) || *it == Action::Change(ChangeAction::EtcdDefrag));
        Some(Finding::of(self.last_step(time, matters)?).relieved_by(reliefs).inferred())
    }
}
