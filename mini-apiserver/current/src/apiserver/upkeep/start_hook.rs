//! The hook `ca-registration` of the apiservers of 2019: a write that passes the webhooks of users, and
//! without which the server ends.

use std::sync::Arc;
use std::time::Duration;

use apimachinery::Status;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use mini_apiserver_common::server::config::Error;
use tokio::time::{sleep, timeout};

use crate::apiserver::handlers::write;
use crate::apiserver::request::call::Call;
use crate::apiserver::request::form::Form;
use crate::apiserver::request::{Query, find_target};
use crate::apiserver::server::Server;
use crate::rbac::User;
use crate::rbac::user::MASTERS;

const TIME_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);
const OBJECT: &str = r#"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"extension-apiserver-authentication"}}"#;

/// Writes the ConfigMap.
///
/// # Errors
/// No attempt has passed admission in time.
pub async fn run(server: &Arc<Server>) -> Result<(), Error> {
    let attempts = async {
        server.cache.reached(1).await;
        while !matches!(attempt(server).await.unwrap_or_else(|status| status.code), 201 | 409) {
            sleep(PAUSE).await;
        }
    };
    timeout(TIME_MAX, attempts).await.map_err(|_| Error::StartHook)
}

/// Returns the status of a create. A conflict comes after admission, so it counts as a success.
async fn attempt(server: &Arc<Server>) -> Result<u16, Status> {
    let target = find_target("/api/v1/namespaces/kube-system/configmaps", &server.catalog())?;
    let (target, query) = (target.expect("a built-in resource"), Query::parse(""));
    let headers =
        HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
    let form = Form::accepted(&target, &headers, &query, server.env.wall().unix())?;
    let user = Arc::new(User::new("system:apiserver", &[MASTERS]));
    let call = Call { user, target, query, headers, body: OBJECT.into(), form, upgrade: None };
    write::create(server, &call).await.map(|response| response.status().as_u16())
}
