//! Operations of clients: the call, and an outcome that can be unknown.

use std::fmt;

use harness_histories::timeline::Moment;

use super::kv::{Answer, Request};

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The client received an answer.
    Ok(Answer, Moment),
    /// The operation certainly had no effect.
    Failed,
    /// The operation can take effect at any time after its call, or never.
    Unknown,
}

/// One operation of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The number of the client.
    pub client: u32,
    /// The request.
    pub request: Request,
    /// When the client sent the request.
    pub called: Moment,
    /// The outcome.
    pub outcome: Outcome,
}

impl Operation {
    /// Returns the answer, if the client received one.
    pub fn answer(&self) -> Option<&Answer> {
        match &self.outcome {
            Outcome::Ok(answer, _) => Some(answer),
            _ => None,
        }
    }

    /// Returns when the answer arrived.
    pub fn returned(&self) -> Option<Moment> {
        match &self.outcome {
            Outcome::Ok(_, moment) => Some(*moment),
            _ => None,
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Operation { client, request, called, outcome } = self;
        write!(f, "{:.3} s client {client}: {request}", called.at.as_secs_f64())?;
        match outcome {
            Outcome::Ok(answer, end) => write!(f, " → {answer} at {:.3} s", end.at.as_secs_f64()),
            Outcome::Failed => f.write_str(" → had no effect"),
            Outcome::Unknown => f.write_str(" → unknown"),
        }
    }
}
