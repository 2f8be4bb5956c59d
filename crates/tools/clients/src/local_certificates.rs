//! The CA of a local cluster and the certificates of its members, for trying TLS out without other
//! infrastructure.
//!
//! The CA's private key is never stored. A user who can read the directory can pose as a member,
//! but cannot sign new certificates.

use std::path::{Path, PathBuf};

use crate::certificate_authority::{AUTHORITY_DAYS, CertificateAuthority, Keys, Subject};

/// Host names and addresses of all members of local clusters, and of their S3 buckets.
const HOSTS: [&str; 5] = ["localhost", "127.0.0.1", "::1", "s3.localhost", "*.s3.localhost"];

/// Directory of the certificates, beside the members' directories.
pub const DEV_DIRECTORY: &str = "tls";

/// The certificate files of one local cluster.
#[derive(Debug, Clone)]
pub struct LocalCertificates {
    /// The CA's certificate.
    pub authority: PathBuf,
    /// The certificate that every member presents to clients and other members.
    pub member: PathBuf,
    /// Its private key.
    pub member_key: PathBuf,
}

impl LocalCertificates {
    /// The files of the `quorate dev` cluster in this directory, if it uses TLS.
    pub fn of_cluster(directory: &Path) -> Option<LocalCertificates> {
        LocalCertificates::in_directory(&directory.join(DEV_DIRECTORY)).ok()
    }

    /// Creates the files in `directory`, unless they exist.
    ///
    /// # Errors
    /// One sentence about a file that cannot be written.
    pub fn make(directory: &Path) -> Result<LocalCertificates, String> {
        LocalCertificates::make_for(directory, &[])
    }

    /// Like [`LocalCertificates::make`], for members that are also reached at these hosts.
    ///
    /// # Errors
    /// One sentence about a file that cannot be written.
    pub fn make_for(directory: &Path, hosts: &[String]) -> Result<LocalCertificates, String> {
        let files = match LocalCertificates::in_directory(directory) {
            Ok(files) => return Ok(files),
            Err(files) => files,
        };
        std::fs::create_dir_all(directory)
            .map_err(|error| format!("cannot make {}: {error}", directory.display()))?;
        let signed = sign(hosts)?;
        let paths = [&files.member_key, &files.member, &files.authority];
        for (path, text) in paths.into_iter().zip(signed) {
            write_secret(path, &text)?;
        }
        Ok(files)
    }

    /// The files in this directory; as an error if they do not exist yet.
    fn in_directory(directory: &Path) -> Result<LocalCertificates, LocalCertificates> {
        let files = LocalCertificates {
            authority: directory.join("ca.pem"),
            member: directory.join("member.pem"),
            member_key: directory.join("member-key.pem"),
        };
        // This file is written last, so the others exist too.
        if files.authority.exists() { Ok(files) } else { Err(files) }
    }

    /// The options for a member. etcd's have the same names.
    pub fn arguments(&self) -> Vec<String> {
        let options = [
            ("--cert-file", &self.member),
            ("--key-file", &self.member_key),
            ("--peer-cert-file", &self.member),
            ("--peer-key-file", &self.member_key),
            ("--peer-trusted-ca-file", &self.authority),
        ];
        let words = options.map(|(flag, path)| [flag.to_owned(), path.display().to_string()]);
        let mut words: Vec<String> = words.into_iter().flatten().collect();
        words.push("--peer-client-cert-auth".to_owned());
        words
    }
}

/// Creates a private key for the members, their certificate, and that of the CA.
fn sign(more_hosts: &[String]) -> Result<[String; 3], String> {
    let (authority, keys) = (CertificateAuthority::create("quorate dev")?, Keys::generate()?);
    let (hosts, days) = (&[&HOSTS.map(str::to_owned)[..], more_hosts].concat(), AUTHORITY_DAYS);
    let member = Subject { name: "member", hosts, public_key: &keys.public, days };
    let certificate = authority.issue(&member)?;
    Ok([keys.private, certificate, authority.certificate().to_owned()])
}

/// Writes a file that only this user can read.
pub fn write_secret(path: &Path, text: &str) -> Result<(), String> {
    use std::io::Write;
    use std::os::unix::fs::OpenOptionsExt;
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let written = options.open(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}
