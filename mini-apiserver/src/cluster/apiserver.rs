//! Starts the apiserver of a release.

use harness_env::host::BoxFuture;
use harness_env::{Env, Listener};

pub use crate::common::server::config::{Config, Error};
use crate::{Version, current, legacy};

/// Runs an apiserver until it fails. Dropping the future stops it.
///
/// # Errors
/// The port is in use.
pub async fn run(env: Env, config: Config) -> Result<(), Error> {
    let port = config.port;
    let listener = env.listen_port(port).await.map_err(|source| Error::Listen { port, source })?;
    serve(env, config, listener).await
}

/// Runs an apiserver on `listener`; `config.port` is ignored.
///
/// # Errors
/// None at present.
pub fn serve(
    env: Env,
    config: Config,
    listener: Box<dyn Listener>,
) -> BoxFuture<'static, Result<(), Error>> {
    match config.version {
        Version::V1_35 => Box::pin(current::apiserver::serve(env, config, listener)),
        _ => Box::pin(legacy::apiserver::serve(env, config, listener)),
    }
}
