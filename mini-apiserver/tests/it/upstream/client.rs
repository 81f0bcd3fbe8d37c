//! A client that sends the same requests to Kubernetes and to our apiserver.
//!
//! It blocks, so tests with and without a runtime can use it, and it neither retries nor interprets
//! an answer.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::Value;

/// A server that is silent for so long fails the test.
const SILENCE_MAX: Duration = Duration::from_mins(2);

pub trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

/// The answer to a request.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The HTTP status code.
    pub status: u16,
    /// The headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The body; a string if it is not JSON.
    pub body: Value,
    /// The body as it was sent.
    pub bytes: Vec<u8>,
}

impl Answer {
    /// Returns the values of a header, whose name is in lower case.
    pub fn header<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.headers.iter().filter(move |(known, _)| known == name).map(|(_, value)| &value[..])
    }
}

/// A client with one connection of HTTP/1.1, which it opens for its first request.
pub struct Client {
    address: SocketAddr,
    tls: Option<Arc<ClientConfig>>,
    headers: Vec<(String, String)>,
    connection: Option<BufReader<Box<dyn Stream>>>,
}

impl Client {
    /// Creates a client without TLS and credentials.
    pub fn plain(address: SocketAddr) -> Self {
        Client { address, tls: None, headers: Vec::new(), connection: None }
    }

    /// Creates a client without credentials that trusts one certificate.
    #[expect(deprecated, reason = "ring has no post-quantum algorithms, which tests do not need")]
    pub fn with_tls(address: SocketAddr, trusted: CertificateDer<'static>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(trusted).expect("a certificate");
        let config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
        Client { tls: Some(Arc::new(config)), ..Client::plain(address) }
    }

    /// Adds a header to all requests.
    pub fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_string(), value.to_string()));
        self
    }

    /// Sends all requests as another user.
    pub fn impersonating(self, user: &str, groups: &[&str]) -> Self {
        let client = self.with_header("Impersonate-User", user);
        groups.iter().fold(client, |client, group| client.with_header("Impersonate-Group", group))
    }

    /// Sends GET.
    pub fn get(&mut self, path: &str) -> Answer {
        self.send("GET", path, &Value::Null)
    }

    /// Sends JSON, or no body for null. The body of PATCH is a merge patch.
    pub fn send(&mut self, method: &str, path: &str, body: &Value) -> Answer {
        let form =
            if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let answer = self.try_send(method, path, &[("Content-Type", form)], body.as_bytes());
        answer.unwrap_or_else(|error| panic!("{method} {path}: {error}"))
    }

    /// Sends any request and reads its answer to the end, so a watch needs `timeoutSeconds`.
    pub fn try_send(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<Answer> {
        self.begin(method, path, headers, body)?;
        self.finish(method)
    }

    /// Sends a request, whose answer [`Client::finish`] reads.
    pub fn begin(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<()> {
        let mut connection = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let (host, length) = (self.address, body.len());
        let mut head = format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\n");
        let own = self.headers.iter().map(|(name, value)| (&name[..], &value[..]));
        for (name, value) in own.chain(headers.iter().copied()) {
            head += &format!("{name}: {value}\r\n");
        }
        head += &format!("Content-Length: {length}\r\n\r\n");
        connection.get_mut().write_all(&[head.as_bytes(), body].concat())?;
        connection.get_mut().flush()?;
        self.connection = Some(connection);
        Ok(())
    }

    /// Returns the connection, for example after an upgrade.
    pub fn connection(&mut self) -> &mut BufReader<Box<dyn Stream>> {
        self.connection.as_mut().expect("an open connection")
    }

    /// Reads the answer to a request with this method.
    pub fn finish(&mut self, method: &str) -> io::Result<Answer> {
        let mut connection = self.connection.take().expect("a request was sent");
        let answer = read_answer(&mut connection, method)?;
        if answer.header("connection").all(|value| value != "close") {
            self.connection = Some(connection);
        }
        Ok(answer)
    }

    fn connect(&self) -> io::Result<BufReader<Box<dyn Stream>>> {
        let socket = TcpStream::connect(self.address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(SILENCE_MAX))?;
        let Some(config) = &self.tls else { return Ok(BufReader::new(Box::new(socket))) };
        let tls = ClientConnection::new(config.clone(), self.address.ip().into());
        Ok(BufReader::new(Box::new(StreamOwned::new(tls.map_err(io::Error::other)?, socket))))
    }
}

fn read_line(from: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    match from.read_line(&mut line)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(line.trim_end().to_string()),
    }
}

fn read_answer(from: &mut impl BufRead, method: &str) -> io::Result<Answer> {
    let line = read_line(from)?;
    let status = line.split(' ').nth(1).unwrap_or_default().parse().map_err(io::Error::other)?;
    let mut answer = Answer { status, headers: Vec::new(), body: Value::Null, bytes: Vec::new() };
    while let Some((name, value)) = read_line(from)?.split_once(':') {
        answer.headers.push((name.to_lowercase(), value.trim().to_string()));
    }
    if method == "HEAD" {
        return Ok(answer);
    }
    let mut body = Vec::new();
    if let Some(length) = answer.header("content-length").next() {
        body.resize(length.parse().map_err(io::Error::other)?, 0);
        from.read_exact(&mut body)?;
    } else if answer.header("transfer-encoding").any(|value| value == "chunked") {
        loop {
            let length = u64::from_str_radix(&read_line(from)?, 16).map_err(io::Error::other)?;
            from.by_ref().take(length).read_to_end(&mut body)?;
            read_line(from)?;
            if length == 0 {
                break;
            }
        }
    }
    let text = |_| String::from_utf8_lossy(&body).into_owned().into();
    answer.body = serde_json::from_slice(&body).unwrap_or_else(text);
    answer.bytes = body;
    Ok(answer)
}
