//! A protocol with one request line and one response line per connection. It uses only tokio.

use std::io::{self, ErrorKind};
use std::rc::Rc;

use anatomy_cluster::Result;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use crate::secs;

pub async fn serve(handler: impl AsyncFn(String) -> String + 'static) -> Result {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let handler = Rc::new(handler);
    loop {
        let (mut stream, _) = listener.accept().await?;
        let handler = handler.clone();
        spawn_local(async move {
            let response = handler(read_line(&mut stream).await?).await;
            stream.write_all(format!("{response}\n").as_bytes()).await
        });
    }
}

pub async fn echo(_: anatomy_cluster::Env) -> Result {
    serve(async |line| line).await
}

pub async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    line.strip_suffix('\n').map(str::to_owned).ok_or(ErrorKind::UnexpectedEof.into())
}

pub async fn call_without_timeout(host: &str, request: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect((host, 80)).await?;
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    read_line(&mut stream).await
}

pub async fn call(host: &str, request: &str) -> io::Result<String> {
    timeout(secs(2), call_without_timeout(host, request)).await?
}

pub async fn retry(host: &str, request: &str) -> String {
    loop {
        match call(host, request).await {
            Ok(response) => return response,
            Err(_) => sleep(secs(1)).await,
        }
    }
}
