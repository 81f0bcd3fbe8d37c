//! Checks before a membership change is proposed (etcd 3.4 etcdserver/server.go `mayAddMember`,
//! `mayRemoveMember`, `mayPromote`). The change is validated again when it is applied.

use std::time::Duration;

use anatomy_proto::etcdserverpb::Member;
use anatomy_proto::raftpb::ConfChangeType;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::apply::Reply;
use super::input::Input;
use super::membership::ChangeContext;
use super::rpc_error::RpcError;
use super::shared::Shared;

/// The minimum age of a healthy connection (etcd 3.2 etcdserver/server.go `HealthInterval`).
const HEALTH: Duration = Duration::from_secs(5);
/// The share of the leader's log that a learner must have before its promotion (etcd 3.4
/// `readyPercent`).
const READY: f64 = 0.9;

impl Shared {
    /// Proposes a change and returns the members after it.
    ///
    /// # Errors
    /// Why the change is not valid, or a timeout.
    pub async fn reconfigure(
        &self,
        kind: ConfChangeType,
        id: u64,
        to: ChangeContext,
    ) -> Result<Vec<Member>, RpcError> {
        match self.configure(kind, id, to).await? {
            Reply::Members(members) => Ok(members),
            other => unreachable!("a change was answered with {other:?}"),
        }
    }

    /// Checks that a member may be added: for a voter, the started members must be a quorum of the
    /// new cluster, and all voters must have been connected to this member for 5 s.
    pub fn may_add(&self, is_learner: bool) -> Result<(), RpcError> {
        if !self.config.strict_reconfig_check {
            return Ok(());
        }
        if !is_learner && !self.state().membership.ready_to_add() {
            return Err(RpcError::NotEnoughStarted);
        }
        let (connected, all) = self.healthy();
        if connected < all { Err(RpcError::Unhealthy) } else { Ok(()) }
    }

    /// Checks that a member may be removed: it is down, or the others are a quorum without it.
    pub fn may_remove(&self, id: u64) -> Result<(), RpcError> {
        if !self.config.strict_reconfig_check {
            return Ok(());
        }
        {
            let state = self.state();
            let Some(member) = state.membership.members.get(&id) else {
                return Err(RpcError::MemberNotFound);
            };
            if member.is_learner {
                return Ok(());
            }
            if !state.membership.ready_to_remove(id) {
                return Err(RpcError::NotEnoughStarted);
            }
        }
        if id != self.id && self.transport.active_since(id).is_none() {
            return Ok(());
        }
        let (connected, all) = self.healthy();
        if connected.saturating_sub(1) < 1 + (all - 1) / 2 {
            return Err(RpcError::Unhealthy);
        }
        Ok(())
    }

    /// Promotes a learner, on the leader. Returns the members after it.
    ///
    /// # Errors
    /// [`RpcError::NotLeader`] on other members, why the promotion is not allowed, or a timeout.
    pub async fn promote_here(&self, id: u64) -> Result<Vec<Member>, RpcError> {
        let (sender, receiver) = oneshot::channel();
        let question = Input::LearnerProgress { id, reply: sender };
        if self.inputs.send(question).await.is_err() {
            return Err(RpcError::Stopped);
        }
        let progress = receiver.await.map_err(|_| RpcError::Stopped)?;
        if !self.is_leader() {
            return Err(RpcError::NotLeader);
        }
        if let Some((learner, leader)) = progress
            && (learner as f64) < leader as f64 * READY
        {
            return Err(RpcError::LearnerNotReady);
        }
        if self.config.strict_reconfig_check && !self.state().membership.ready_to_promote() {
            return Err(RpcError::NotEnoughStarted);
        }
        let member = Member { id, ..Member::default() };
        let context = ChangeContext { member, promote: true };
        self.reconfigure(ConfChangeType::ConfChangeAddNode, id, context).await
    }

    fn healthy(&self) -> (usize, usize) {
        match Instant::now().checked_sub(HEALTH) {
            Some(since) => self.connected_since(since),
            None => (0, usize::MAX),
        }
    }
}
