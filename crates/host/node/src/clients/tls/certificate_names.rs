//! Reads from a certificate the common name of its subject, and the hosts that it is valid for.
//!
//! The certificate's chain was verified before. A name that cannot be parsed counts as missing.

use super::TlsPort;
use certificates::der::{Element, element, expect, tag};
use certificates::is_valid_for;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// ASN.1 tags of the text types that a name may have (X.680).
mod text_tag {
    pub(super) const UTF8_STRING: u8 = 0x0c;
    pub(super) const PRINTABLE_STRING: u8 = 0x13;
    pub(super) const TELETEX_STRING: u8 = 0x14;
    pub(super) const IA5_STRING: u8 = 0x16;
}

/// 2.5.4.3, id-at-commonName (RFC 5280, appendix A.1).
const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
/// Longest common name that is read (RFC 5280: 64 characters).
const NAME_BYTES_MAX: usize = 256;

/// The common name of the subject, the last one if there are several; never empty.
pub(crate) fn common_name(certificate: &[u8]) -> Option<String> {
    let mut rest = certificate;
    let mut certificate = expect(&mut rest, tag::SEQUENCE)?;
    let mut to_be_signed = expect(&mut certificate, tag::SEQUENCE)?;
    if to_be_signed.first() == Some(&tag::CONTEXT_0) {
        element(&mut to_be_signed)?;
    }
    // Serial number, signature algorithm, issuer, validity (RFC 5280, section 4.1).
    for _ in 0..4 {
        element(&mut to_be_signed)?;
    }
    let mut subject = expect(&mut to_be_signed, tag::SEQUENCE)?;
    let mut name = None;
    while !subject.is_empty() {
        let mut relative = expect(&mut subject, tag::SET)?;
        while !relative.is_empty() {
            let mut attribute = expect(&mut relative, tag::SEQUENCE)?;
            if expect(&mut attribute, tag::OBJECT_IDENTIFIER)? == COMMON_NAME {
                name = Some(text(&mut attribute)?);
            }
        }
    }
    name
}

fn text(input: &mut &[u8]) -> Option<String> {
    use text_tag::{IA5_STRING, PRINTABLE_STRING, TELETEX_STRING, UTF8_STRING};
    let Element { tag, content: bytes, .. } = element(input)?;
    let known = [UTF8_STRING, PRINTABLE_STRING, TELETEX_STRING, IA5_STRING].contains(&tag);
    let fits = (1..=NAME_BYTES_MAX).contains(&bytes.len());
    if known && fits { String::from_utf8(bytes.to_vec()).ok() } else { None }
}

/// Checks a port's additional rules for certificates.
pub(super) fn check(port: &TlsPort, certificate: &CertificateDer<'_>) -> Result<(), String> {
    let names = &port.allowed_common_names;
    if !names.is_empty() {
        let name = common_name(certificate);
        if !name.as_ref().is_some_and(|name| names.contains(name)) {
            let name = name.unwrap_or_default();
            return Err(format!("the certificate's common name, {name:?}, is not allowed"));
        }
    }
    let hosts = &port.allowed_hostnames;
    if !hosts.is_empty() && !hosts.iter().any(|host| is_valid_for(certificate, host)) {
        return Err(format!("the certificate is not valid for {}", hosts.join(" or ")));
    }
    Ok(())
}
