//! Stand-ins for the outside systems that an operator calls, for example the API of a cloud.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use harness_env::{Env, Lock};
use harness_sim::{Process, World};
use http::{Request, Response};
use http_body_util::Full;
use serde::Serialize;
use serde_json::Value;

use super::api::Api;
use super::host::Host;
use super::webhooks::read;
use crate::operator::state::mirror::Mirror;
use crate::service::{ClientSettings, HttpService};

/// The machine of the stand-ins, and the port of the first one.
pub(crate) const MACHINE: &str = "outside";
const PORT: u16 = 8000;

/// Answers a request, or only returns the state. Each run has its own.
type Handler = Box<dyn FnMut(Option<Request<Vec<u8>>>) -> (Response<Bytes>, Value) + Send>;

/// An outside system of a test.
#[derive(Clone)]
pub(crate) struct Outside {
    pub name: String,
    kind: Kind,
}

#[derive(Clone)]
enum Kind {
    Handler(Arc<dyn Fn() -> Handler + Send + Sync>),
    /// The host runs it. A request for this path returns its state.
    Hosted(Option<String>),
}

impl Outside {
    pub fn new<S, B>(
        name: String,
        state: S,
        handle: impl Fn(&mut S, Request<Vec<u8>>) -> Response<B> + Send + Sync + 'static,
    ) -> Self
    where
        S: Clone + Serialize + Send + Sync + 'static,
        B: Into<Bytes>,
    {
        let handle = Arc::new(handle);
        let create = move || -> Handler {
            let (mut state, handle) = (state.clone(), handle.clone());
            Box::new(move |request| {
                let response = request.map(|request| handle(&mut state, request).map(Into::into));
                let state = serde_json::to_value(&state).expect("the state can be written as JSON");
                (response.unwrap_or_default(), state)
            })
        };
        Outside { name, kind: Kind::Handler(Arc::new(create)) }
    }

    pub fn hosted(name: String, state_path: Option<String>) -> Self {
        Outside { name, kind: Kind::Hosted(state_path) }
    }

    /// Returns the address of the system with this index.
    pub fn address(world: World, index: usize) -> SocketAddr {
        SocketAddr::new(world.ip(MACHINE), PORT + index as u16)
    }

    /// Starts the system with this index. `None` if its host cannot.
    pub fn start(
        &self,
        world: World,
        index: usize,
        host: &dyn Host,
        mirror: Arc<Lock<Mirror>>,
    ) -> Option<Process> {
        let (name, port) = (self.name.clone(), Self::address(world, index).port());
        let Kind::Handler(create) = &self.kind else {
            return host.start_outside(&name, MACHINE, port);
        };
        let handler = Lock::new(create());
        let call = Arc::new(move |request| {
            let (response, state) = handler.lock()(request);
            mirror.lock().set_outside(&name, state);
            response
        });
        Some(world.start(MACHINE, &self.name, move |env| async move {
            call(None);
            let listener = env.listen_port(port).await.map_err(|error| error.to_string())?;
            let answer = move |request| {
                let call = call.clone();
                async move { call(read(request).await).map(Full::new) }
            };
            harness_http::serve(&env.tasks(), listener, answer).await;
            Ok(())
        }))
    }

    /// Asks a hosted system for its state. `None` if it has none, or if the mirror has it already.
    pub async fn read_state(
        &self,
        world: World,
        index: usize,
        env: &Env,
    ) -> Option<Result<Value, String>> {
        let Kind::Hosted(Some(path)) = &self.kind else { return None };
        let service =
            HttpService::new(env, Self::address(world, index), &ClientSettings::kube(0), None);
        Some(
            Api(service)
                .get(path)
                .await
                .map_err(|error| format!("the state of {} cannot be read: {error}", self.name)),
        )
    }
}
