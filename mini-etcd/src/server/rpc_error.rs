//! The errors of requests. Clients compare the code *and* the text, so both equal etcd's exactly
//! (etcd 3.4 etcdserver/api/v3rpc/rpctypes/error.go). The last three are limits of mini-etcd.

use tonic::{Code, Status};

use crate::lease::LeaseError;
use crate::mvcc::StoreError;

macro_rules! rpc_errors {
    ($($name:ident $code:ident $text:literal,)*) => {
        /// Why a request is rejected.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
        #[expect(missing_docs, reason = "the texts describe the variants")]
        pub enum RpcError {
            $(#[error($text)] $name,)*
        }

        impl RpcError {
            /// Returns the gRPC code.
            pub fn code(self) -> Code {
                match self { $(RpcError::$name => Code::$code,)* }
            }

            const ALL: &[RpcError] = &[$(RpcError::$name),*];

            /// Returns the error with this text.
            pub fn of_text(text: &str) -> Option<RpcError> {
                RpcError::ALL.iter().copied().find(|error| error.to_string() == text)
            }
        }
    };
}

rpc_errors! {
    EmptyKey InvalidArgument "etcdserver: key is not provided",
    KeyNotFound InvalidArgument "etcdserver: key not found",
    ValueProvided InvalidArgument "etcdserver: value is provided",
    LeaseProvided InvalidArgument "etcdserver: lease is provided",
    TooManyOps InvalidArgument "etcdserver: too many operations in txn request",
    DuplicateKey InvalidArgument "etcdserver: duplicate key given in txn request",
    RequestTooLarge InvalidArgument "etcdserver: request is too large",
    BadMemberUrls InvalidArgument "etcdserver: given member URLs are invalid",
    Compacted OutOfRange "etcdserver: mvcc: required revision has been compacted",
    FutureRevision OutOfRange "etcdserver: mvcc: required revision is a future revision",
    LeaseTtlTooLarge OutOfRange "etcdserver: too large lease TTL",
    TooManyRequests ResourceExhausted "etcdserver: too many requests",
    NoSpace ResourceExhausted "etcdserver: mvcc: database space exceeded",
    LeaseNotFound NotFound "etcdserver: requested lease not found",
    MemberNotFound NotFound "etcdserver: member not found",
    LeaseExists FailedPrecondition "etcdserver: lease already exists",
    PeerUrlExists FailedPrecondition "etcdserver: Peer URLs already exists",
    MemberExists FailedPrecondition "etcdserver: member ID already exist",
    NotEnoughStarted FailedPrecondition
        "etcdserver: re-configuration failed due to not enough started members",
    TooManyLearners FailedPrecondition "etcdserver: too many learner members in cluster",
    MemberNotLearner FailedPrecondition "etcdserver: can only promote a learner member",
    LearnerNotReady FailedPrecondition
        "etcdserver: can only promote a learner member which is in sync with leader",
    NotLeader FailedPrecondition "etcdserver: not leader",
    BadTransferee FailedPrecondition "etcdserver: bad leader transferee",
    AuthNotEnabled FailedPrecondition "etcdserver: authentication is not enabled",
    RootUserNotExist FailedPrecondition "etcdserver: root user does not exist",
    UserNotFound FailedPrecondition "etcdserver: user name not found",
    RoleNotFound FailedPrecondition "etcdserver: role name not found",
    Corrupt DataLoss "etcdserver: corrupt cluster",
    NoLeader Unavailable "etcdserver: no leader",
    LeaderChanged Unavailable "etcdserver: leader changed",
    Stopped Unavailable "etcdserver: server stopped",
    Timeout Unavailable "etcdserver: request timed out",
    TimeoutLeaderFailed Unavailable
        "etcdserver: request timed out, possibly due to previous leader failure",
    TimeoutConnectionLost Unavailable
        "etcdserver: request timed out, possibly due to connection lost",
    TimeoutTransfer Unavailable "etcdserver: request timed out, leader transfer took too long",
    Unhealthy Unavailable "etcdserver: unhealthy cluster",
    NotForLearner Unavailable "etcdserver: rpc not supported for learner",
    TooDeep InvalidArgument
        "etcdserver: request is nested too deeply: at most 49 levels of transactions are allowed",
    ResponseTooLarge ResourceExhausted
        "etcdserver: the reads of the transaction return over 128 MiB more than the database holds",
    TooManyWatches ResourceExhausted "etcdserver: too many watches on this member",
}

impl From<RpcError> for Status {
    fn from(error: RpcError) -> Status {
        Status::new(error.code(), error.to_string())
    }
}

impl From<StoreError> for RpcError {
    fn from(error: StoreError) -> RpcError {
        match error {
            StoreError::Compacted => RpcError::Compacted,
            StoreError::Future => RpcError::FutureRevision,
        }
    }
}

impl From<LeaseError> for RpcError {
    fn from(error: LeaseError) -> RpcError {
        match error {
            LeaseError::NotFound => RpcError::LeaseNotFound,
            LeaseError::Exists => RpcError::LeaseExists,
            LeaseError::TooLargeTtl => RpcError::LeaseTtlTooLarge,
            LeaseError::NotPrimary | LeaseError::RunOut => RpcError::NotLeader,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_texts_are_unique_and_have_the_etcd_prefix() {
        let texts: std::collections::BTreeSet<String> =
            RpcError::ALL.iter().map(ToString::to_string).collect();
        assert!(texts.iter().all(|text| text.starts_with("etcdserver: ")));
        assert_eq!(texts.len(), RpcError::ALL.len());
        assert!(RpcError::ALL.iter().all(|r| RpcError::of_text(&r.to_string()) == Some(*r)));
    }
}
