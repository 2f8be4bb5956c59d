//! Verifies the certificate chain of the other side, up to a trusted CA. Go accepts some
//! certificates that `webpki` refuses; this module accepts them too.
//!
//! `webpki` checks validity, purpose, names, signatures and revocation. It gets certificates in a
//! form that it can read (`legible_certificate`). As in Go, a certificate that is itself in the
//! list of CAs needs no signature.

use crate::legible_certificate::{Parts, Role, SignedBytes, legible, signed_by};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, CertificateRevocationListDer, InvalidSignature,
    ServerName, SignatureVerificationAlgorithm, TrustAnchor, UnixTime, alg_id,
};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
};
use rustls_webpki as webpki;
use std::sync::Arc;
use webpki::{
    CertRevocationList, EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter,
    KeyUsage, OwnedCertRevocationList, RequiredEkuNotFoundContext, RevocationCheckDepth,
    RevocationOptionsBuilder, UnknownStatusPolicy,
};

/// Verifies the certificates of clients and servers.
#[derive(Debug)]
pub struct ChainVerifier {
    /// `None`: accepts any certificate, if the other side has its private key.
    authorities: Option<Authorities>,
    revoked: Vec<CertRevocationList<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
struct Authorities {
    anchors: Vec<TrustAnchor<'static>>,
    certificates: Vec<CertificateDer<'static>>,
    /// Sent to clients, which choose their certificate by them.
    names: Vec<DistinguishedName>,
}

impl ChainVerifier {
    /// A verifier that trusts these certificates, and those that they signed.
    ///
    /// # Errors
    /// One of them cannot be used.
    pub fn new(
        authorities: Vec<CertificateDer<'static>>,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<ChainVerifier, String> {
        let mut roots = RootCertStore::empty();
        for certificate in &authorities {
            let added = roots.add(legible(certificate, Role::Intermediate).into_owned());
            added.map_err(|error| error.to_string())?;
        }
        let names = roots.subjects();
        let anchors = roots.roots;
        let authorities = Some(Authorities { anchors, certificates: authorities, names });
        Ok(ChainVerifier { authorities, revoked: Vec::new(), algorithms })
    }

    /// A verifier that only checks that the other side has the private key of its certificate.
    #[must_use]
    pub fn believing_all(algorithms: WebPkiSupportedAlgorithms) -> ChainVerifier {
        ChainVerifier { authorities: None, revoked: Vec::new(), algorithms }
    }

    /// Adds revocation lists.
    ///
    /// # Errors
    /// One of them cannot be read.
    pub fn without(
        self,
        lists: &[CertificateRevocationListDer<'_>],
    ) -> Result<ChainVerifier, String> {
        let read = |list: &CertificateRevocationListDer<'_>| {
            let list = OwnedCertRevocationList::from_der(list).map_err(|error| error.to_string());
            list.map(CertRevocationList::from)
        };
        Ok(ChainVerifier { revoked: lists.iter().map(read).collect::<Result<_, _>>()?, ..self })
    }

    fn verify(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), Error> {
        let Some(authorities) = &self.authorities else { return Ok(()) };
        let verified = if authorities.certificates.contains(own) {
            self.verify_authority(own, now, usage)
        } else {
            self.verify_chain(authorities, own, intermediates, now, usage)
        };
        verified.map_err(in_rustls_words)
    }

    fn verify_chain(
        &self,
        authorities: &Authorities,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), webpki::Error> {
        let read = legible(own, Role::Own);
        let between: Vec<_> =
            intermediates.iter().map(|one| legible(one, Role::Intermediate)).collect();
        let all = intermediates.iter().zip(&between).chain([(own, &read)]);
        let signed: Vec<_> = all.filter_map(|(one, read)| SignedBytes::of(one, read)).collect();
        let algorithms = self.algorithms.all.iter();
        let algorithms: Vec<_> = algorithms
            .map(|algorithm| OverSigned { algorithm: *algorithm, signed: &signed })
            .collect();
        let algorithms: Vec<&dyn SignatureVerificationAlgorithm> =
            algorithms.iter().map(|algorithm| algorithm as _).collect();
        let lists: Vec<_> = self.revoked.iter().collect();
        let revocation = RevocationOptionsBuilder::new(&lists).ok().map(|options| {
            let options = options.with_depth(RevocationCheckDepth::EndEntity);
            options.with_status_policy(UnknownStatusPolicy::Allow).build()
        });
        let (anchors, usage) = (&authorities.anchors, Usage(usage));
        let own = EndEntityCert::try_from(&read)?;
        own.verify_for_usage(&algorithms, anchors, &between, now, usage, revocation, None)?;
        Ok(())
    }

    /// Checks only validity and purpose.
    fn verify_authority(
        &self,
        own: &CertificateDer<'_>,
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), webpki::Error> {
        let read = signed_by(own, Presence::ID).ok_or(webpki::Error::BadDer)?;
        let own = EndEntityCert::try_from(&read)?;
        for list in self.revoked.iter().filter(|list| list.issuer() == own.issuer()) {
            if list.find_serial(own.serial())?.is_some() {
                return Err(webpki::Error::CertRevoked);
            }
        }
        let anchor = TrustAnchor {
            subject: own.issuer().into(),
            subject_public_key_info: Presence::KEY.into(),
            name_constraints: None,
        };
        let (anchors, usage) = ([anchor], Usage(usage));
        own.verify_for_usage(&[&Presence], &anchors, &[], now, usage, None, None)?;
        Ok(())
    }
}

/// The methods that both of rustls' verifier traits require, for the signature of a handshake.
macro_rules! check_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, &legible(own, Role::Own), signature, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, &legible(own, Role::Own), signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ClientCertVerifier for ChainVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.authorities.as_ref().map_or(&[], |authorities| &authorities.names)
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(own, intermediates, now, KeyUsage::client_auth())?;
        Ok(ClientCertVerified::assertion())
    }

    check_signatures!();
}

impl ServerCertVerifier for ChainVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(own, intermediates, now, KeyUsage::server_auth())?;
        if self.authorities.is_some() {
            verify_server_name(&ParsedCertificate::try_from(&legible(own, Role::Own))?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    check_signatures!();
}

/// Whether the certificate is valid for `host`, a DNS name or an IP address.
pub fn is_valid_for(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let certificate = legible(certificate, Role::Own);
    let Ok(parsed) = ParsedCertificate::try_from(&certificate) else { return false };
    let Ok(host) = ServerName::try_from(host) else { return false };
    verify_server_name(&parsed, &host).is_ok()
}

/// The complete SubjectPublicKeyInfo.
pub(crate) fn public_key<'a>(certificate: &'a CertificateDer<'_>) -> Option<&'a [u8]> {
    Parts::of(certificate).map(|parts| parts.key)
}

/// Checks a signature over the original bytes, although `webpki` read a rewritten certificate.
#[derive(Debug)]
struct OverSigned<'a> {
    algorithm: &'static dyn SignatureVerificationAlgorithm,
    signed: &'a [SignedBytes<'a>],
}

impl SignatureVerificationAlgorithm for OverSigned<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let message = self.signed.iter().find_map(|one| one.behind(message)).unwrap_or(message);
        self.algorithm.verify_signature(public_key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}

/// Replaces the signature check for a certificate that is itself in the list of CAs.
#[derive(Debug)]
struct Presence;

impl Presence {
    const ID: AlgorithmIdentifier = alg_id::ED25519;
    /// A key of that algorithm with zero bits (SubjectPublicKeyInfo without its header).
    const KEY: &[u8] = &[0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x01, 0x00];
}

impl SignatureVerificationAlgorithm for Presence {
    fn verify_signature(&self, _: &[u8], _: &[u8], _: &[u8]) -> Result<(), InvalidSignature> {
        Ok(())
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        Presence::ID
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        Presence::ID
    }
}

/// The required purpose. As in Go, a certificate for any purpose is accepted too.
struct Usage(KeyUsage);

/// anyExtendedKeyUsage (RFC 5280, section 4.2.1.12).
const ANY: KeyPurposeId<'static> = KeyPurposeId::new(&[0x55, 0x1d, 0x25, 0x00]);

impl ExtendedKeyUsageValidator for Usage {
    fn validate(&self, purposes: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        let mut present = Vec::new();
        for purpose in purposes {
            let purpose = purpose?;
            let numbers = purpose.to_decoded_oid();
            if purpose == ANY || self.0.oid_values().eq(numbers.iter().copied()) {
                return Ok(());
            }
            present.push(numbers);
        }
        if present.is_empty() {
            return Ok(());
        }
        let context = RequiredEkuNotFoundContext { required: self.0, present };
        Err(webpki::Error::RequiredEkuNotFoundContext(context))
    }
}

/// The error as rustls itself would report it, because the other side is told that one.
fn in_rustls_words(error: webpki::Error) -> Error {
    use webpki::Error::{
        CertExpired, CertNotValidYet, CertRevoked, InvalidSignatureForPublicKey,
        RequiredEkuNotFoundContext, UnknownIssuer,
    };
    let error = match error {
        CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
        CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        CertRevoked => CertificateError::Revoked,
        InvalidSignatureForPublicKey => CertificateError::BadSignature,
        RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        UnknownIssuer => CertificateError::UnknownIssuer,
        error => CertificateError::Other(OtherError(Arc::new(error))),
    };
    Error::InvalidCertificate(error)
}
