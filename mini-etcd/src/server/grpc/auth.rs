//! The auth service. Authentication is off, and there are no users or roles.
//!
//! All calls respond like an etcd without users. Calls that would add a user or role return
//! `Unimplemented`.

use std::future::{Ready, ready};

use anatomy_proto::etcdserverpb::AuthDisableResponse;
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::server::{Grpc, UnaryService};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

use super::{Api, limits};
use crate::server::rpc_error::RpcError;

/// Answers a call of `method`.
pub(super) async fn answer(
    api: &Api,
    method: &str,
    request: http::Request<Incoming>,
) -> http::Response<Body> {
    let largest = limits::message_bytes(api.shared.config.max_request_bytes);
    let mut grpc = Grpc::new(ProstCodec::default()).max_decoding_message_size(largest);
    limits::with_go_errors(grpc.unary(Call { api, method }, request).await)
}

struct Call<'a> {
    api: &'a Api,
    method: &'a str,
}

/// No result depends on the fields of the request, and every response has only its header.
impl UnaryService<()> for Call<'_> {
    type Response = AuthDisableResponse;
    type Future = Ready<Result<Response<Self::Response>, Status>>;

    fn call(&mut self, request: Request<()>) -> Self::Future {
        let admitted = self.api.admit(request.metadata());
        let response = Response::new(AuthDisableResponse { header: self.api.header() });
        ready(admitted.and_then(|()| result_of(self.method)).map(|()| response))
    }
}

fn result_of(method: &str) -> Result<(), Status> {
    Err(match method {
        "AuthDisable" | "UserList" | "RoleList" => return Ok(()),
        "AuthEnable" => RpcError::RootUserNotExist.into(),
        "Authenticate" => RpcError::AuthNotEnabled.into(),
        "UserGet" | "UserDelete" | "UserChangePassword" | "UserGrantRole" | "UserRevokeRole" => {
            RpcError::UserNotFound.into()
        }
        "RoleGet" | "RoleDelete" | "RoleGrantPermission" | "RoleRevokePermission" => {
            RpcError::RoleNotFound.into()
        }
        "UserAdd" | "RoleAdd" => Status::unimplemented("mini-etcd keeps no users and roles"),
        _ => Status::unimplemented(""),
    })
}
