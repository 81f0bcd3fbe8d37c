//! Passes each gRPC call to its service.

use std::sync::Arc;

use anatomy_proto::etcdserverpb::cluster_server::ClusterServer;
use anatomy_proto::etcdserverpb::kv_server::KvServer;
use anatomy_proto::etcdserverpb::lease_server::LeaseServer;
use anatomy_proto::etcdserverpb::maintenance_server::MaintenanceServer;
use anatomy_proto::etcdserverpb::watch_server::WatchServer;
use anatomy_proto::reflection::server_reflection_server::ServerReflectionServer;
use http::{Request, Response};
use hyper::body::Incoming;
use tonic::Status;
use tonic::body::Body;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::HealthService;
use tower_service::Service;

use super::reflection::Reflection;
use super::{Api, auth, limits};

/// The services that reflection lists.
const SERVICES: &[&str] = &[
    "etcdserverpb.Auth",
    "etcdserverpb.Cluster",
    "etcdserverpb.KV",
    "etcdserverpb.Lease",
    "etcdserverpb.Maintenance",
    "etcdserverpb.Watch",
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
];

/// Answers a call.
pub(super) async fn call(api: Arc<Api>, request: Request<Incoming>) -> Response<Body> {
    let largest = limits::message_bytes(api.shared.config.max_request_bytes);
    let uri = request.uri().clone();
    let (service, method) = uri.path().trim_start_matches('/').split_once('/').unwrap_or_default();
    macro_rules! call {
        ($server:ident) => {
            $server::from_arc(api).max_decoding_message_size(largest).call(request)
        };
    }
    let response = match service {
        "etcdserverpb.Auth" => return Box::pin(auth::answer(&api, method, request)).await,
        "etcdserverpb.Cluster" => call!(ClusterServer),
        "etcdserverpb.KV" => call!(KvServer),
        "etcdserverpb.Lease" => call!(LeaseServer),
        "etcdserverpb.Maintenance" => call!(MaintenanceServer),
        "etcdserverpb.Watch" => call!(WatchServer),
        "grpc.health.v1.Health" => {
            let service = HealthService::from_health_reporter(api.health.clone());
            HealthServer::new(service).call(request)
        }
        "grpc.reflection.v1.ServerReflection" => {
            ServerReflectionServer::new(Reflection::new(SERVICES)).call(request)
        }
        _ => return Status::unimplemented("").into_http(),
    };
    let Ok(response) = response.await;
    limits::with_go_errors(response)
}
