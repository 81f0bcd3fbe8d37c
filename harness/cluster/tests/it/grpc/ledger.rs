//! The gRPC service `bank.Ledger` on tonic, written by hand so that the tests need no protoc.

use std::pin::Pin;

use axum::routing::post;
use futures_util::Stream;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming, server::Grpc, service::Routes};
use tonic_prost::ProstCodec;
use tower::service_fn;

#[derive(Clone, PartialEq, prost::Message)]
pub struct Empty {}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Position {
    #[prost(uint64, tag = "1")]
    pub index: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Entry {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(int64, tag = "2")]
    pub amount: i64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Balance {
    #[prost(int64, tag = "1")]
    pub amount: i64,
}

pub type Reply<T> = Result<Response<T>, Status>;
pub type Entries = Pin<Box<dyn Stream<Item = Result<Entry, Status>> + Send>>;

#[tonic::async_trait]
pub trait Ledger: Send + Sync + 'static {
    async fn debit(&self, request: Request<Entry>) -> Reply<Balance>;
    async fn read(&self, request: Request<Empty>) -> Reply<Balance>;
    async fn follow(&self, request: Request<Position>) -> Reply<Entries>;
    async fn import(&self, request: Request<Streaming<Entry>>) -> Reply<Balance>;
}

pub fn routes(ledger: std::sync::Arc<dyn Ledger>) -> Routes {
    macro_rules! method {
        ($kind:ident, $name:ident) => {{
            let ledger = ledger.clone();
            post(move |request: axum::extract::Request| async move {
                let handler = service_fn(move |request| {
                    let ledger = ledger.clone();
                    async move { ledger.$name(request).await }
                });
                Grpc::new(ProstCodec::default()).$kind(handler, request).await
            })
        }};
    }
    let router = axum::Router::new()
        .route("/bank.Ledger/Debit", method!(unary, debit))
        .route("/bank.Ledger/Read", method!(unary, read))
        .route("/bank.Ledger/Follow", method!(server_streaming, follow))
        .route("/bank.Ledger/Import", method!(client_streaming, import));
    router.into()
}

#[derive(Clone)]
pub struct LedgerClient(tonic::client::Grpc<Channel>);

macro_rules! call {
    ($client:expr, $kind:ident, $path:literal, $message:expr) => {{
        $client.0.ready().await.map_err(|error| Status::unknown(error.to_string()))?;
        $client.0.$kind(Request::new($message), $path.parse().unwrap(), ProstCodec::default()).await
    }};
}

impl LedgerClient {
    pub fn new(channel: Channel) -> Self {
        LedgerClient(tonic::client::Grpc::new(channel))
    }

    pub async fn debit(&mut self, entry: Entry) -> Reply<Balance> {
        call!(self, unary, "/bank.Ledger/Debit", entry)
    }

    pub async fn read(&mut self, empty: Empty) -> Reply<Balance> {
        call!(self, unary, "/bank.Ledger/Read", empty)
    }

    pub async fn follow(&mut self, from: Position) -> Reply<Streaming<Entry>> {
        call!(self, server_streaming, "/bank.Ledger/Follow", from)
    }

    pub async fn import(&mut self, entries: Vec<Entry>) -> Reply<Balance> {
        call!(self, client_streaming, "/bank.Ledger/Import", futures_util::stream::iter(entries))
    }
}
