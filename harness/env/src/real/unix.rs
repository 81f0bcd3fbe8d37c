//! The Unix sockets of a real machine.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use tokio::net::{UnixListener, UnixStream};

use crate::net::{Listener, Stream};

/// What a Unix socket reports as its address.
const NO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

pub(super) async fn listen(path: PathBuf) -> io::Result<Box<dyn Listener>> {
    if is_abandoned(&path).await {
        std::fs::remove_file(&path)?;
    }
    Ok(Box::new(Bound { listener: UnixListener::bind(&path)?, path }))
}

pub(super) async fn connect(path: PathBuf) -> io::Result<Box<dyn Stream>> {
    Ok(Box::new(Connection { stream: UnixStream::connect(path).await? }))
}

/// Whether a path is a socket without a listener, as a killed process leaves it.
async fn is_abandoned(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|it| it.file_type().is_socket())
        && UnixStream::connect(path)
            .await
            .is_err_and(|it| it.kind() == ErrorKind::ConnectionRefused)
}

struct Bound {
    listener: UnixListener,
    path: PathBuf,
}

#[async_trait]
impl Listener for Bound {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        Ok(Box::new(Connection { stream: self.listener.accept().await?.0 }))
    }

    fn local_addr(&self) -> SocketAddr {
        NO_ADDRESS
    }
}

impl Drop for Bound {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.path));
    }
}

struct Connection {
    stream: UnixStream,
}

impl Stream for Connection {
    fn local_addr(&self) -> SocketAddr {
        NO_ADDRESS
    }

    fn peer_addr(&self) -> SocketAddr {
        NO_ADDRESS
    }
}

crate::forward_io!(Connection, stream);
