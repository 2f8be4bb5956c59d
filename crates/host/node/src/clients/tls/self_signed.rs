//! Self-signed certificates that the node makes. They encrypt connections but prove no identity.
//!
//! ```text
//! key.pem cert.pem   the files in use
//! ends               when the certificate expires, in seconds since 1970
//! ```
//! Invariant: if `ends` exists, key and certificate exist and belong together.

use super::{OwnCertificate, TlsPort};
use crate::storage::private_files::{create_directory, create_file};
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// A certificate that expires sooner than this is replaced at a start.
const RENEW_BEFORE: Duration = Duration::from_secs(30 * 24 * 3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Replaces a self-signed configuration by one with files in `directory`. Makes a new certificate
/// if there is none or it expires soon.
///
/// # Errors
/// One sentence about the file that cannot be written.
pub(crate) fn make_self_signed(port: TlsPort, directory: &Path) -> Result<TlsPort, String> {
    let OwnCertificate::SelfSigned { hosts, years } = port.own else { return Ok(port) };
    let (certificate, key) = (directory.join("cert.pem"), directory.join("key.pem"));
    let ends = directory.join("ends");
    let now = SystemTime::now();
    if !(lasts(&ends, now) && key.exists() && certificate.exists()) {
        let end = now + YEAR * years;
        let (chain, secret) = generate(hosts.clone(), now, end)
            .map_err(|error| format!("cannot make a certificate for {hosts:?}: {error}"))?;
        create_directory(directory)
            .map_err(|error| format!("cannot make {}: {error}", directory.display()))?;
        remove(&ends)?;
        write(&key, &secret)?;
        write(&certificate, &chain)?;
        write(&ends, &seconds(end).to_string())?;
    }
    tracing::warn!(
        "{} is signed by this node alone: it is for trying out, since clients cannot tell this \
         node from another by it",
        certificate.display()
    );
    Ok(TlsPort { own: OwnCertificate::Files { certificate, key }, ..port })
}

/// Reads the recorded expiry. It cannot be computed, because settings may have changed since.
fn lasts(ends: &Path, now: SystemTime) -> bool {
    let text = std::fs::read_to_string(ends).unwrap_or_default();
    let end = text.trim().parse::<u64>();
    end.is_ok_and(|end| end > seconds(now + RENEW_BEFORE))
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

fn generate(
    hosts: Vec<String>,
    now: SystemTime,
    end: SystemTime,
) -> Result<(String, String), rcgen::Error> {
    let mut parameters = CertificateParams::new(hosts)?;
    parameters.distinguished_name.remove(DnType::CommonName);
    parameters.distinguished_name.push(DnType::OrganizationName, "quorate");
    parameters.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    // Clients whose clock is slow must accept it too.
    parameters.not_before = (now - Duration::from_secs(3600)).into();
    parameters.not_after = end.into();
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    Ok((parameters.self_signed(&key)?.pem(), key.serialize_pem()))
}

/// Writes a file atomically. Only this user can read it, whatever file was there before.
fn write(path: &Path, text: &str) -> Result<(), String> {
    let unfinished = path.with_extension("new");
    remove(&unfinished)?;
    let write = || {
        let mut file = create_file(&unfinished)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&unfinished, path)
    };
    write().map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn remove(path: &Path) -> Result<(), String> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(format!("cannot remove {}: {error}", path.display()))
        }
        _ => Ok(()),
    }
}
