//! rustls checks certificates against the simulated wall clock.

use std::sync::Arc;

use anatomy_cluster::{Result, Sim, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::{ServerConfig, crypto::CryptoProvider, pki_types::PrivateKeyDer};

/// Requests a page from a server whose certificate is valid only after the default date.
async fn request(sim: Sim) -> Result<u16> {
    let key = rcgen::KeyPair::generate()?;
    let mut params = rcgen::CertificateParams::new(["web".into()])?;
    params.not_before = rcgen::date_time_ymd(2030, 1, 1);
    let certificate = params.self_signed(&key)?.der().clone();
    let root = reqwest::Certificate::from_der(&certificate)?;
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let provider = CryptoProvider::get_default().expect("the test has chosen one");
    let config = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    sim.host("web", async move |_| {
        let listener = TcpListener::bind("0.0.0.0:443").await?;
        let mut stream = acceptor.accept(listener.accept().await?.0).await?;
        stream.read_u8().await?;
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
        std::future::pending().await
    });
    let client = reqwest::Client::builder().tls_certs_only([root]).build()?;
    Ok(client.get("https://web/").send().await?.status().as_u16())
}

#[test]
fn later_certificate_needs_a_start_date() {
    crate::use_ring();
    let failure = sim().try_run(request).unwrap_err();
    assert!(failure.message.contains("NotValidYet"), "{failure}");
    assert_eq!(sim().start_date("2030-06-01").sweep(0..2, request)[0].value, 204);
}
