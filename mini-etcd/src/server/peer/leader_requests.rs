//! Requests that only the leader can serve: renewal and lookup of leases, and promotion of
//! learners.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::wire::{Answer, Content, Frame, Question};
use crate::defects::Defect;
use crate::lease::{LeaseError, Renewed, TimeToLive};
use crate::server::expiry::checkpoints;
use crate::server::rpc_error::RpcError;
use crate::server::shared::Shared;

/// The pause between two requests to the leader (etcd 3.2 etcdserver/v3_server.go `LeaseRenew`).
const PAUSE: Duration = Duration::from_millis(50);

/// The result of a renewal or a lookup.
enum LeaseLookup {
    Found(TimeToLive),
    Failed(LeaseError),
    /// The log holds a checkpoint of the lease, which must be reset first.
    Noted,
}

impl Shared {
    /// Returns the response to another member's request, if it is available without waiting.
    pub(crate) fn answer_now(&self, question: &Question) -> Option<Answer> {
        if question.promote != 0 || (question.renew && !self.is_on_time()) {
            return None;
        }
        match self.lease_here(question.lease, question.renew) {
            LeaseLookup::Found(lease) => Some(about(question, Ok(lease))),
            LeaseLookup::Failed(LeaseError::RunOut) | LeaseLookup::Noted => None,
            LeaseLookup::Failed(error) => Some(about(question, Err(error))),
        }
    }

    /// Returns the response to another member's request.
    pub(crate) async fn answer(&self, question: &Question) -> Answer {
        if question.promote == 0 {
            let limit = self.config.request_timeout();
            let settled = timeout(limit, self.lease_settled(question.lease, question.renew));
            return about(question, settled.await.unwrap_or(Err(LeaseError::NotPrimary)));
        }
        let answer = Answer { number: question.number, primary: true, ..Answer::default() };
        match self.promote_here(question.promote).await {
            Ok(_) => Answer { found: true, ..answer },
            Err(RpcError::NotLeader) => Answer { primary: false, ..answer },
            Err(error) => Answer { refusal: error.to_string(), ..answer },
        }
    }

    fn lease_here(&self, lease: i64, renew: bool) -> LeaseLookup {
        let now = Instant::now();
        let lessor = &mut self.state().lessor;
        if renew {
            match lessor.renew(lease, now) {
                // Without the keys: a lease can have very many, and is renewed often.
                Ok(Renewed::For(granted)) => {
                    self.metrics.leases_renewed.add(1);
                    let (remaining, keys) = (granted, Vec::new());
                    return LeaseLookup::Found(TimeToLive { granted, remaining, keys });
                }
                Ok(Renewed::Noted) => return LeaseLookup::Noted,
                Err(error) => return LeaseLookup::Failed(error),
            }
        }
        lessor.time_to_live(lease, now).map_or_else(LeaseLookup::Failed, LeaseLookup::Found)
    }

    /// Whether this member missed no ticks since its leadership was last confirmed.
    fn is_on_time(&self) -> bool {
        self.tick_monitor.is_on_time(Instant::now())
            || self.config.defects.has(Defect::FormerLeaderDecides)
    }

    /// Whether this member leads. After missed ticks, it asks a quorum.
    async fn confirm_leadership(&self) -> bool {
        if self.is_leader() && !self.is_on_time() {
            let gaps = self.tick_monitor.gaps();
            if self.linearize().await.is_err() {
                return false;
            }
            self.tick_monitor.confirmed(gaps);
        }
        self.is_leader()
    }

    /// Does the same as [`Shared::lease_here`], after pending checkpoints and revocations are
    /// applied.
    async fn lease_settled(&self, lease: i64, renew: bool) -> Result<TimeToLive, LeaseError> {
        loop {
            if renew && !self.confirm_leadership().await {
                return Err(LeaseError::NotPrimary);
            }
            let applied = self.progress.get().applied;
            match self.lease_here(lease, renew) {
                LeaseLookup::Found(lease) => return Ok(lease),
                LeaseLookup::Noted => {
                    if self.propose(checkpoints(vec![(lease, 0)])).await.is_err() {
                        return Err(LeaseError::NotPrimary);
                    }
                }
                LeaseLookup::Failed(LeaseError::RunOut) => tokio::select! {
                    biased;
                    _ = self.progress.wait(|progress| progress.applied != applied) => {}
                    _ = self.leader.wait(|leader| leader.id != self.id) => {}
                },
                LeaseLookup::Failed(error) => return Err(error),
            }
        }
    }

    /// Renews or looks up a lease, on this member or on the leader.
    ///
    /// # Errors
    /// `requested lease not found`, `no leader`, or a timeout if the leader does not respond.
    pub(crate) async fn lease(&self, lease: i64, renew: bool) -> Result<TimeToLive, RpcError> {
        let asking = async {
            loop {
                match self.lease_settled(lease, renew).await {
                    Err(LeaseError::NotPrimary) => {}
                    here => return here.map_err(RpcError::from),
                }
                let question = Question { lease, renew, ..Question::default() };
                if let Some(answer) = self.ask_leader(question, self.config.election).await {
                    let Answer { granted, remaining, keys, found, .. } = answer;
                    let known = TimeToLive { granted, remaining, keys };
                    return if found { Ok(known) } else { Err(RpcError::LeaseNotFound) };
                }
                // The leader changed or is not reachable.
                sleep(PAUSE).await;
            }
        };
        timeout(self.config.request_timeout(), asking).await.unwrap_or(Err(RpcError::Timeout))
    }

    /// Asks the leader to promote a learner.
    ///
    /// # Errors
    /// The leader's error, or a timeout.
    pub(crate) async fn ask_to_promote(&self, id: u64) -> Result<(), RpcError> {
        let limit = self.config.request_timeout();
        let asking = async {
            loop {
                let question = Question { promote: id, ..Question::default() };
                match self.ask_leader(question, limit).await {
                    Some(Answer { found: true, .. }) => return Ok(()),
                    Some(answer) => {
                        return Err(RpcError::of_text(&answer.refusal).unwrap_or(RpcError::Timeout));
                    }
                    None => sleep(PAUSE).await,
                }
            }
        };
        timeout(limit, asking).await.unwrap_or(Err(RpcError::Timeout))
    }

    /// Returns the leader's response, or `None` if it does not respond in time or no longer leads.
    async fn ask_leader(&self, mut question: Question, within: Duration) -> Option<Answer> {
        let leader = self.leader.wait(|l| l.id != 0).await;
        let (number, answer) = self.pending_requests.open();
        question.number = number;
        let frame = Frame { content: Some(Content::Question(question)) };
        if !self.transport.send_frame(leader.id, &frame) {
            return None;
        }
        let answer = timeout(within, answer).await.ok()?.ok()?;
        answer.primary.then_some(answer)
    }
}

/// Returns the response to a request about a lease.
fn about(question: &Question, known: Result<TimeToLive, LeaseError>) -> Answer {
    let number = question.number;
    match known {
        Ok(TimeToLive { granted, remaining, keys }) => Answer {
            number,
            found: true,
            primary: true,
            granted,
            remaining,
            keys,
            ..Answer::default()
        },
        Err(error) => {
            Answer { number, primary: error != LeaseError::NotPrimary, ..Answer::default() }
        }
    }
}
