//! A private certificate authority (CA) for the nodes of one cluster.
//!
//! Its certificates follow RFC 5280's profile, which strict clients such as Python 3.13 enforce:
//! key usages, basic constraints and key identifiers. All keys are on P-256. Not here: files.

use std::time::{Duration, SystemTime};

use certificates::ChainVerifier;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SerialNumber, SignatureAlgorithm,
};
use ring::rand::{SecureRandom, SystemRandom};
use tokio_rustls::rustls::client::danger::ServerCertVerifier;
use tokio_rustls::rustls::pki_types::{ServerName, UnixTime};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// The lifetime of a CA.
pub const AUTHORITY_DAYS: u32 = 3650;

/// A CA with its private key. Errors are one sentence.
pub struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
}

/// A new pair of keys, in PEM.
pub struct Keys {
    pub private: String,
    pub public: String,
}

/// What a node's certificate says.
pub struct Subject<'a> {
    pub name: &'a str,
    /// Host names, wildcards such as `*.example.com`, and IP addresses.
    pub hosts: &'a [String],
    /// In PEM.
    pub public_key: &'a str,
    pub days: u32,
}

impl Keys {
    pub fn generate() -> Result<Keys, String> {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(cannot)?;
        Ok(Keys { private: pair.serialize_pem(), public: pair.public_key_pem() })
    }
}

impl CertificateAuthority {
    /// A new CA with this common name.
    pub fn create(name: &str) -> Result<CertificateAuthority, String> {
        let (parameters, key) =
            (of_authority(name)?, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(cannot)?);
        let certificate = parameters.self_signed(&key).map_err(cannot)?.pem();
        Ok(CertificateAuthority { issuer: Issuer::new(parameters, key), certificate })
    }

    /// A CA that was created with this name, from its certificate and key in PEM.
    pub fn load(
        name: &str,
        certificate: String,
        key: &str,
    ) -> Result<CertificateAuthority, String> {
        let key = KeyPair::from_pem(key).map_err(|error| format!("the CA's key: {error}"))?;
        Ok(CertificateAuthority { issuer: Issuer::new(of_authority(name)?, key), certificate })
    }

    /// In PEM.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// In PEM.
    pub fn private_key(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// A certificate in PEM, for use as a server and as a client of other nodes.
    pub fn issue(&self, subject: &Subject<'_>) -> Result<String, String> {
        let mut parameters = parameters(subject.name, subject.hosts, subject.days)?;
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.use_authority_key_identifier_extension = true;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let point = certificates::public_key_bits(subject.public_key.as_bytes());
        let key = Point(point.ok_or_else(|| format!("{} has no public key", subject.name))?);
        let issued = parameters.signed_by(&key, &self.issuer).map_err(cannot)?.pem();
        self.verify(&issued, subject.hosts).map_err(|error| {
            format!("the CA's certificate and key make no valid one for {}: {error}", subject.name)
        })?;
        Ok(issued)
    }

    /// Finds out whether certificate and key of the CA belong together, before a node does.
    fn verify(&self, issued: &str, hosts: &[String]) -> Result<(), String> {
        let algorithms = certificates::provider().signature_verification_algorithms;
        let trusted = certificates::certificates(self.certificate.as_bytes())?;
        let verifier = ChainVerifier::new(trusted, algorithms).map_err(|it| it.to_string())?;
        let chain = certificates::certificates(issued.as_bytes())?;
        let host = hosts.first().map_or("", String::as_str);
        let host = ServerName::try_from(host).map_err(|error| error.to_string())?;
        let verified = verifier.verify_server_cert(&chain[0], &[], &host, &[], UnixTime::now());
        verified.map(drop).map_err(|error| error.to_string())
    }
}

fn of_authority(name: &str) -> Result<CertificateParams, String> {
    let mut parameters = parameters(name, &[], AUTHORITY_DAYS)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(parameters)
}

fn parameters(name: &str, hosts: &[String], days: u32) -> Result<CertificateParams, String> {
    let mut parameters = CertificateParams::new(hosts).map_err(cannot)?;
    parameters.distinguished_name.push(DnType::CommonName, name);
    let now = SystemTime::now();
    // Machines whose clock is slow must accept it too.
    parameters.not_before = (now - DAY).into();
    parameters.not_after = (now + DAY * days).into();
    // The default follows from the key, which a renewal keeps.
    let mut serial = [0; 16];
    SystemRandom::new().fill(&mut serial).map_err(|_| "the system has no random numbers")?;
    parameters.serial_number = Some(SerialNumber::from_slice(&serial));
    Ok(parameters)
}

fn cannot(error: rcgen::Error) -> String {
    format!("cannot make a certificate: {error}")
}

/// A public key on P-256.
struct Point(Vec<u8>);

impl PublicKeyData for Point {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}
