//! The certificate of the nodes.

use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub fn acceptor(cert_file: &str, key_file: &str) -> TlsAcceptor {
    let chain = vec![CertificateDer::from_pem_file(cert_file).expect("a certificate")];
    let key = PrivateKeyDer::from_pem_file(key_file).expect("a key");

    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key));
    Arc::new(config.expect("the key of the certificate")).into()
}
