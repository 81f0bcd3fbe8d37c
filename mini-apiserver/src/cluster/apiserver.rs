//! Starts the apiserver of a release.

use harness_env::host::BoxFuture;
use harness_env::{Env, Listener};

pub use crate::common::server::config::{Config, Error};
pub use crate::current::apiserver::{Authorization, SecurePort, Settings};
use crate::{Version, current, legacy};

/// Runs an apiserver until it fails. Dropping the future stops it.
///
/// # Errors
/// The port is in use.
pub async fn run(env: Env, config: Config) -> Result<(), Error> {
    let listener = listen(&env, config.port).await?;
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
        _ => Box::pin(legacy::apiserver::serve(env, config, listener, false)),
    }
}

pub(super) async fn listen(env: &Env, port: u16) -> Result<Box<dyn Listener>, Error> {
    env.listen_port(port).await.map_err(|source| Error::Listen { port, source })
}

/// As [`serve`], where only 1.35 compacts etcd. Here every release does. Only 1.35 has `settings` and a
/// `secure` port.
///
/// # Errors
/// As [`current::apiserver::serve_with`].
pub fn serve_and_compact(
    env: Env,
    config: Config,
    settings: Settings,
    listener: Box<dyn Listener>,
    secure: Option<SecurePort>,
) -> BoxFuture<'static, Result<(), Error>> {
    match config.version {
        Version::V1_35 => {
            Box::pin(current::apiserver::serve_with(env, config, settings, listener, secure))
        }
        _ => Box::pin(legacy::apiserver::serve(env, config, listener, true)),
    }
}
