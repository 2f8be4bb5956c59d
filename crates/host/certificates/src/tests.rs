//! TLS handshakes in memory, with certificates that openssl made in common ways. The expected
//! results are those of Go 1.26 with the same files.

use super::*;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, Error, ServerConfig, ServerConnection};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

const HOST: &str = "subjectAltName=IP:127.0.0.1,DNS:localhost";
const P256: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"];
const P384: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384"];
const P521: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-521"];
const RSA: &[&str] = &["-newkey", "rsa:2048"];

/// A directory of test files: `NAME.pem`, `NAME.key`.
struct Files(tempfile::TempDir);

impl Files {
    fn new() -> Files {
        Files(tempfile::tempdir().expect("a directory"))
    }

    fn openssl(&self, arguments: &[&str]) {
        let complaint = self.try_openssl(arguments);
        assert_eq!(complaint, None, "{arguments:?}");
    }

    fn try_openssl(&self, arguments: &[&str]) -> Option<String> {
        let done = Command::new("openssl").args(arguments).current_dir(self.0.path()).output();
        let done = done.expect("openssl is there");
        (!done.status.success()).then(|| String::from_utf8_lossy(&done.stderr).into_owned())
    }

    /// `openssl req -x509`. It makes a CA unless told otherwise.
    fn self_signed(&self, name: &str, key: &[&str], more: &[&str]) {
        let (file, secret) = (format!("{name}.pem"), format!("{name}.key"));
        let subject = format!("/CN={name}");
        let fixed = ["req", "-x509", "-nodes", "-days", "9", "-subj", &subject];
        let out = ["-keyout", &secret, "-out", &file];
        self.openssl(&[&fixed[..], &out, key, more].concat());
    }

    /// `openssl x509 -req`. Without extensions, the certificate has version 1.
    fn signed(&self, name: &str, by: &str, key: &[&str], extensions: &str, more: &[&str]) {
        let path = |end: &str| format!("{name}.{end}");
        let (subject, secret, request) = (format!("/CN={name}"), path("key"), path("csr"));
        let fixed = ["req", "-nodes", "-subj", &subject, "-keyout", &secret, "-out", &request];
        self.openssl(&[&fixed[..], key].concat());
        let (authority, authority_key) = (format!("{by}.pem"), format!("{by}.key"));
        let (file, extension_file) = (path("pem"), path("ext"));
        let signer = ["-CA", &authority, "-CAkey", &authority_key];
        let fixed = ["-in", &request, "-out", &file, "-days", "9"];
        let rest = [&fixed[..], &signer, more].concat();
        if extensions.is_empty() {
            // Since 3.2, OpenSSL makes version 1 only on request.
            let newer = [&["req", "-x509", "-x509v1"], &rest[..]].concat();
            if self.try_openssl(&newer).is_some() {
                self.openssl(&[&["x509", "-req", "-CAcreateserial"], &rest[..]].concat());
            }
            return;
        }
        std::fs::write(self.0.path().join(&extension_file), extensions).expect("written");
        let extended = ["x509", "-req", "-CAcreateserial", "-extfile", &extension_file];
        self.openssl(&[&extended[..], &rest].concat());
    }

    fn read(&self, file: &str) -> Vec<u8> {
        std::fs::read(self.0.path().join(Path::new(file))).expect("a file")
    }

    fn chain(&self, name: &str) -> Vec<CertificateDer<'static>> {
        certificates(&self.read(&format!("{name}.pem"))).expect("certificates")
    }
}

/// The errors of client and server; `None` means that the connection works.
fn meet(files: &Files, server: &str, client: &str, trusted: &[&str]) -> Option<Error> {
    let provider = Arc::new(provider());
    let own = |name: &str| {
        let key = private_key(&files.read(&format!("{name}.key"))).expect("a key");
        own_certificate(files.chain(name), &key).expect("they fit")
    };
    let trusted = trusted.iter().flat_map(|name| files.chain(name)).collect();
    let algorithms = provider.signature_verification_algorithms;
    let verifier = Arc::new(ChainVerifier::new(trusted, algorithms).expect("authorities"));
    let called = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_client_cert_verifier(Arc::clone(&verifier) as _)
        .with_cert_resolver(own(server));
    let calling = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_cert_resolver(own(client));
    let host = ServerName::try_from("localhost").expect("a name");
    let mut client = ClientConnection::new(Arc::new(calling), host).expect("a client");
    let mut server = ServerConnection::new(Arc::new(called)).expect("a server");
    while client.wants_write() || server.wants_write() {
        let mut wire = Vec::new();
        while client.wants_write() {
            client.write_tls(&mut wire).expect("into memory");
        }
        server.read_tls(&mut wire.as_slice()).expect("from memory");
        if let Err(error) = server.process_new_packets() {
            return Some(error);
        }
        wire.clear();
        while server.wants_write() {
            server.write_tls(&mut wire).expect("into memory");
        }
        client.read_tls(&mut wire.as_slice()).expect("from memory");
        if let Err(error) = client.process_new_packets() {
            return Some(error);
        }
    }
    None
}

#[test]
#[ignore = "processes"]
fn certificates_that_go_takes_are_taken() {
    let files = Files::new();
    files.self_signed("ca", RSA, &[]);
    files.self_signed("ca384", P384, &["-sha512"]);
    files.self_signed("ca521", P521, &[]);
    let critical = |more: &str| format!("{HOST}\n{more}");
    for (name, by, key, extensions, more) in [
        ("rsa", "ca", RSA, HOST, &[][..]),
        ("p521", "ca", P521, HOST, &[]),
        ("by-p521", "ca521", P521, HOST, &["-sha512"]),
        ("by-p521-over-sha256", "ca521", P256, HOST, &["-sha256"]),
        ("by-p384-over-sha512", "ca384", P384, HOST, &["-sha512"]),
        ("authority", "ca", P256, &critical("basicConstraints=critical,CA:TRUE"), &[]),
        ("policies", "ca", P256, &critical("certificatePolicies=critical,1.2.3.4"), &[]),
        ("any-purpose", "ca", P256, &critical("extendedKeyUsage=anyExtendedKeyUsage"), &[]),
    ] {
        files.signed(name, by, key, extensions, more);
        let refused = meet(&files, name, name, &["ca", "ca384", "ca521"]);
        assert_eq!(refused, None, "{name}");
    }
}

#[test]
#[ignore = "processes"]
fn a_client_of_version_1_is_taken_and_so_is_an_authority() {
    let files = Files::new();
    files.self_signed("ca", P256, &[]);
    files.signed("server", "ca", P256, HOST, &[]);
    files.signed("old", "ca", RSA, "", &[]);
    assert_eq!(meet(&files, "server", "old", &["ca"]), None);
    // A server needs a host name, and version 1 has no field for it.
    let nameless = meet(&files, "old", "server", &["ca"]).expect("no name");
    assert!(nameless.to_string().contains("not valid for"), "{nameless}");
    files.signed("under-old", "old", P256, HOST, &[]);
    assert_eq!(meet(&files, "under-old", "under-old", &["old"]), None);
    // As an intermediate certificate, one of version 1 cannot sign others.
    let chain = [files.read("under-old.pem"), files.read("old.pem")].concat();
    std::fs::write(files.0.path().join("under-old.pem"), chain).expect("written");
    meet(&files, "server", "under-old", &["ca"]).expect("old may not sign");
}

#[test]
#[ignore = "processes"]
fn one_that_signed_itself_is_server_client_and_authority() {
    let files = Files::new();
    for (name, key, more) in [
        ("self", RSA, &[][..]),
        ("self-p521", P521, &[]),
        ("self-no-authority", P256, &["-addext", "basicConstraints=CA:FALSE"]),
        ("self-sha1", RSA, &["-sha1"]),
    ] {
        files.self_signed(name, key, &[&["-addext", HOST][..], more].concat());
        assert_eq!(meet(&files, name, name, &[name]), None, "{name}");
    }
    // A self-signed certificate is refused if only another one is trusted.
    meet(&files, "self", "self", &["self-p521"]).expect("a stranger");
    // A signed certificate is trusted if it is itself in the list, even without its CA.
    files.signed("member", "self", P256, HOST, &[]);
    assert_eq!(meet(&files, "member", "member", &["member"]), None);
    meet(&files, "self", "member", &["self-p521"]).expect("neither is there");
}

#[test]
#[ignore = "processes"]
fn certificates_that_go_refuses_are_refused() {
    let files = Files::new();
    files.self_signed("ca", RSA, &[]);
    files.signed("server", "ca", P256, HOST, &[]);
    for (name, extensions, more) in [
        ("sha1", HOST, &["-sha1"][..]),
        ("for-servers", "extendedKeyUsage=serverAuth", &[]),
        ("unknown-duty", "1.2.3.4=critical,ASN1:NULL", &[]),
    ] {
        files.signed(name, "ca", P256, extensions, more);
        assert!(meet(&files, "server", name, &["ca"]).is_some(), "{name}");
    }
    // The signature is checked over the original bytes: a changed name makes it invalid.
    files.signed("old", "ca", P256, "", &[]);
    let mut bent = files.chain("old")[0].to_vec();
    let at = bent.windows(3).rposition(|text| text == b"old").expect("its name");
    bent[at] = b'b';
    let verifier =
        ChainVerifier::new(files.chain("ca"), provider().signature_verification_algorithms);
    use rustls::server::danger::ClientCertVerifier;
    let verifier = verifier.expect("an authority");
    let now = rustls::pki_types::UnixTime::now();
    verifier.verify_client_cert(&files.chain("old")[0], &[], now).expect("as it was signed");
    verifier.verify_client_cert(&bent.into(), &[], now).expect_err("bent");
}

#[test]
#[ignore = "processes"]
fn keys_are_read_in_every_form_that_go_reads() {
    let files = Files::new();
    files.self_signed("rsa", RSA, &[]);
    files.self_signed("p256", P256, &[]);
    files.self_signed("p384", P384, &[]);
    files.self_signed("p521", P521, &[]);
    files.self_signed("edwards", &["-newkey", "ed25519"], &[]);
    files.openssl(&["rsa", "-traditional", "-in", "rsa.key", "-out", "pkcs1"]);
    for curve in ["p256", "p384", "p521"] {
        let (key, sec1) = (format!("{curve}.key"), format!("{curve}.sec1"));
        files.openssl(&["ec", "-in", &key, "-out", &sec1]);
        files.openssl(&["ec", "-in", &key, "-no_public", "-out", &format!("{curve}.half")]);
    }
    files.openssl(&["ecparam", "-name", "prime256v1", "-out", "parameters"]);
    let text = |file: &str| String::from_utf8(files.read(file)).expect("text");
    let mislabelled = text("pkcs1").replace("RSA PRIVATE", "PRIVATE");
    let with_parameters = text("parameters") + &text("p256.sec1");
    let from_windows = format!("Bag Attributes\n{}", text("rsa.key")).replace('\n', "\r\n");
    for (certificate, key) in [
        ("rsa", text("rsa.key")),
        ("rsa", text("pkcs1")),
        ("rsa", mislabelled),
        ("rsa", from_windows),
        ("rsa", text("rsa.pem") + &text("rsa.key")),
        ("p256", text("p256.key")),
        ("p256", with_parameters),
        ("p256", text("p256.half")),
        ("p384", text("p384.sec1")),
        ("p384", text("p384.half")),
        ("p521", text("p521.key")),
        ("p521", text("p521.sec1")),
        ("p521", text("p521.half")),
        ("edwards", text("edwards.key")),
    ] {
        let secret = private_key(key.as_bytes()).expect("a key");
        own_certificate(files.chain(certificate), &secret).expect(certificate);
        let other = if certificate == "rsa" { "p256" } else { "rsa" };
        let mismatch = own_certificate(files.chain(other), &secret).expect_err("another's");
        assert_eq!(mismatch, "the key belongs to another certificate");
    }
    files.openssl(&["pkcs8", "-topk8", "-in", "rsa.key", "-passout", "pass:x", "-out", "locked"]);
    let locked = private_key(&files.read("locked")).expect_err("locked");
    assert!(locked.contains("password"), "{locked}");
}

proptest::proptest! {
    #[test]
    fn garbage_is_no_key_and_never_a_panic(bytes: Vec<u8>) {
        proptest::prop_assert!(CurveKey::read(&bytes).is_none());
        let certificate = CertificateDer::from(bytes);
        proptest::prop_assert!(!is_valid_for(&certificate, "localhost"));
    }
}

#[test]
fn a_certificate_is_described_and_hashed_as_its_signature_says() {
    let files = Files::new();
    let read = |name: &str| {
        let pem = std::fs::read(files.0.path().join(format!("{name}.pem"))).expect("a file");
        certificates(&pem).expect("a certificate").remove(0)
    };
    files.self_signed("ca", P256, &["-sha384"]);
    files.self_signed("edwards", &["-newkey", "ed25519"], &[]);
    let serial = "340282366920938463463374607431768211457";
    files.signed("ann", "ca", P256, HOST, &["-set_serial", serial]);
    let (subject, issuer) = ("/CN=ann".to_owned(), "/CN=ca".to_owned());
    let ann = read("ann");
    assert_eq!(Description::of(&ann), Some(Description { subject, issuer, serial: serial.into() }));
    let lengths = ["ann", "ca", "edwards"].map(|name| Some(end_point_hash(&read(name))?.len()));
    assert_eq!(lengths, [Some(32), Some(48), None]);
    for cut in (0..ann.len()).map(|length| &ann[..length]) {
        assert_eq!((Description::of(cut), end_point_hash(cut)), (None, None));
    }
}
