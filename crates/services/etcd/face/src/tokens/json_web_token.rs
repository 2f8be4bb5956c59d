//! JSON web tokens (RFC 7519, compact form of RFC 7515), signed with the operator's key. Other
//! programs can check or issue them without a member.
//!
//! Only the configured algorithm is accepted, whatever a token's header says. The claims are
//! etcd's: `username`, `revision`, and optionally `nbf` (valid from) and `exp` (expiry). Numbers
//! may have fractions, as in Go.

use super::signature_keys::{Method, SigningKey, VerifyingKey};
use crate::wire::{Code, ProtocolError};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::path::PathBuf;
use std::time::Duration;
use store::Caller;

/// No header of a request is longer.
const TOKEN_BYTES_MAX: usize = 16 * 1024;

/// Settings of JSON web tokens (etcd's `--auth-token jwt,…`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JwtSettings {
    /// The algorithm (RFC 7518 or RFC 8037).
    pub(crate) method: Method,
    /// PEM file with the public key.
    pub(crate) public_key: Option<PathBuf>,
    /// PEM file with the private key. For HMAC, the file with the secret.
    pub(crate) private_key: Option<PathBuf>,
    /// Validity of a token.
    pub(crate) ttl: Duration,
}

/// Issues tokens, if there is a private key, and checks them.
pub(crate) struct JsonWebTokens {
    method: Method,
    ttl: Duration,
    signing: Option<SigningKey>,
    verifying: VerifyingKey,
}

#[derive(Serialize)]
struct Header {
    alg: &'static str,
    typ: &'static str,
}

#[derive(Deserialize)]
struct AnyHeader {
    alg: String,
}

#[derive(Serialize)]
struct Claims {
    username: String,
    revision: u64,
    exp: u64,
}

/// The claims of any token. If a claim occurs twice, the last one counts.
type AnyClaims = Map<String, Value>;

impl JsonWebTokens {
    /// # Errors
    /// One sentence about a key that cannot be used.
    pub(super) fn new(settings: &JwtSettings) -> Result<JsonWebTokens, String> {
        let read = |file: &PathBuf| {
            std::fs::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))
        };
        let public = settings.public_key.as_ref().map(read).transpose()?;
        let private = settings.private_key.as_ref().map(read).transpose()?;
        let (signing, verifying) = settings.method.keys(public.as_deref(), private.as_deref())?;
        Ok(JsonWebTokens { method: settings.method, ttl: settings.ttl, signing, verifying })
    }

    pub(super) fn issue(&self, name: &str, revision: u64) -> Result<String, ProtocolError> {
        let Some(key) = &self.signing else {
            // etcd's text.
            let text = "auth: token signing attempted with verify-only key";
            return Err(ProtocolError::of(Code::Unknown, text));
        };
        let exp = wall_seconds().saturating_add(self.ttl.as_secs());
        let header = Header { alg: self.method.name(), typ: "JWT" };
        let claims = Claims { username: name.to_owned(), revision, exp };
        let part = |json: serde_json::Result<Vec<u8>>| {
            URL_SAFE_NO_PAD.encode(json.expect("texts and numbers are JSON"))
        };
        let header = part(serde_json::to_vec(&header));
        let signed = format!("{header}.{}", part(serde_json::to_vec(&claims)));
        let signature = key.sign(signed.as_bytes()).ok_or_else(|| {
            ProtocolError::of(Code::Unknown, "quorate: the token could not be signed")
        })?;
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// The user that a valid token names.
    pub(super) fn verify(&self, token: &str) -> Option<Caller> {
        self.verify_at(token, wall_seconds())
    }

    fn verify_at(&self, token: &str, wall_s: u64) -> Option<Caller> {
        if token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header: AnyHeader = read(header)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        let sound = header.alg == self.method.name()
            && self.verifying.verify(signed.as_bytes(), &signature);
        if !sound {
            return None;
        }
        let claims: AnyClaims = read(claims)?;
        let has_begun = date(&claims, "nbf")?.is_none_or(|begins| begins <= wall_s);
        let is_over = date(&claims, "exp")?.is_some_and(|ends| ends <= wall_s);
        let name = claims.get("username")?.as_str()?.to_owned();
        let revision = claims.get("revision")?.as_f64().filter(|revision| *revision >= 0.0)?;
        let caller = Caller::User { name, revision: revision as u64 };
        (has_begun && !is_over).then_some(caller)
    }
}

/// The time in a claim, in whole seconds since 1970. `Some(None)` if the claim is missing or 0.
/// `None` if it is not a number, which makes the token invalid.
fn date(claims: &AnyClaims, name: &str) -> Option<Option<u64>> {
    let Some(claim) = claims.get(name) else { return Some(None) };
    // Times before 1970 become 0, which is in the past as well.
    let seconds = claim.as_f64()?;
    Some((seconds != 0.0).then_some(seconds as u64))
}

fn read<T: for<'de> Deserialize<'de>>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

fn wall_seconds() -> u64 {
    node::wall_since_epoch().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::process::Command;

    const SECONDS: u64 = 300;

    fn tokens(method: &str, public: Option<&[u8]>, private: Option<&[u8]>) -> JsonWebTokens {
        let method = Method::named(method).expect("a method");
        let (signing, verifying) = method.keys(public, private).expect("keys");
        let ttl = Duration::from_secs(SECONDS);
        JsonWebTokens { method, ttl, signing, verifying }
    }

    fn ann(revision: u64) -> Option<Caller> {
        Some(Caller::User { name: "ann".into(), revision })
    }

    /// A key pair, made with the usual commands.
    fn openssl(arguments: &[&str], private: Option<&[u8]>) -> Vec<u8> {
        use std::io::Write;
        use std::process::Stdio;
        let mut child = Command::new("openssl")
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("openssl is there");
        let mut input = child.stdin.take().expect("it is piped");
        input.write_all(private.unwrap_or_default()).expect("it reads");
        drop(input);
        child.wait_with_output().expect("it ends").stdout
    }

    #[test]
    #[ignore = "processes"]
    fn every_method_signs_and_checks_and_none_takes_anothers_token() {
        let p256 = openssl(&["ecparam", "-genkey", "-noout", "-name", "prime256v1"], None);
        let p384 =
            openssl(&["genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-384"], None);
        let p521 = openssl(&["ecparam", "-genkey", "-noout", "-name", "secp521r1"], None);
        let rsa = openssl(&["genrsa", "2048"], None);
        let edwards = openssl(&["genpkey", "-algorithm", "ed25519"], None);
        let mut all = Vec::new();
        for (method, private) in [
            ("RS256", &rsa),
            ("RS384", &rsa),
            ("PS256", &rsa),
            ("PS512", &rsa),
            ("ES256", &p256),
            ("ES384", &p384),
            ("ES512", &p521),
            ("EdDSA", &edwards),
        ] {
            let public = openssl(&["pkey", "-pubout"], Some(private));
            let signer = tokens(method, None, Some(private));
            let both = tokens(method, Some(&public), Some(private));
            let reader = tokens(method, Some(&public), None);
            let token = signer.issue("ann", 7).unwrap();
            assert_eq!(signer.verify(&token), ann(7), "{method}");
            assert_eq!(reader.verify(&token), ann(7), "{method}");
            assert_eq!(reader.verify(&both.issue("ann", 8).unwrap()), ann(8), "{method}");
            let refused = reader.issue("ann", 7).unwrap_err();
            assert_eq!(refused.message, "auth: token signing attempted with verify-only key");
            let subject = ["req", "-x509", "-new", "-subj", "/CN=them", "-key", "/dev/stdin"];
            let certificate = openssl(&subject, Some(private));
            let by_certificate = tokens(method, Some(&certificate), None);
            assert_eq!(by_certificate.verify(&token), ann(7), "{method}");
            all.push((method, reader, token));
        }
        let bare = openssl(&["rsa", "-RSAPublicKey_out"], Some(&rsa));
        assert_eq!(tokens("RS256", Some(&bare), None).verify(&all[0].2), ann(7));
        for (method, reader, _) in &all {
            for (other, _, token) in all.iter().filter(|(other, ..)| other != method) {
                assert_eq!(reader.verify(token), None, "{method} took {other}'s");
            }
        }
        let method = Method::named("RS256").unwrap();
        let stranger = openssl(&["genrsa", "2048"], None);
        let public = openssl(&["pkey", "-pubout"], Some(&stranger));
        let mismatch = method.keys(Some(&public), Some(&rsa)).err().expect("two pairs");
        assert_eq!(mismatch, "auth-token: pub-key is not the public key of priv-key");
    }

    /// A token that another program signed with the same key.
    fn made(tokens: &JsonWebTokens, claims: &str) -> String {
        let part = |text: &str| URL_SAFE_NO_PAD.encode(text);
        let signed = format!("{}.{}", part(r#"{"typ":"JWT","alg":"HS256"}"#), part(claims));
        let signature = tokens.signing.as_ref().unwrap().sign(signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    #[test]
    fn a_token_ends_and_a_header_decides_nothing() {
        let tokens = tokens("HS256", None, Some(b"a secret of some length"));
        let token = tokens.issue("ann", 7).unwrap();
        let now = wall_seconds();
        assert_eq!(tokens.verify_at(&token, now + SECONDS - 2), ann(7));
        assert_eq!(tokens.verify_at(&token, now + SECONDS + 1), None);
        let early = made(&tokens, r#"{"username":"ann","revision":7,"nbf":1000.9,"exp":2000.1}"#);
        assert_eq!(tokens.verify_at(&early, 999), None);
        assert_eq!(tokens.verify_at(&early, 1000), ann(7));
        assert_eq!(tokens.verify_at(&early, 1999), ann(7));
        assert_eq!(tokens.verify_at(&early, 2000), None);
        let (_, rest) = token.split_once('.').unwrap();
        let none = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        assert_eq!(tokens.verify(&format!("{none}.{rest}")), None);
        let unsigned = format!("{none}.{}.", rest.split_once('.').unwrap().0);
        assert_eq!(tokens.verify(&unsigned), None);
    }

    #[test]
    fn a_token_that_others_made_is_taken_with_or_without_more_claims() {
        let secret = b"a secret of some length";
        let tokens = tokens("HS256", None, Some(secret));
        let made = |claims: &str| made(&tokens, claims);
        for taken in [
            r#"{"username":"ann","revision":7,"exp":9999999999,"iss":"them"}"#,
            // As in etcd: a token without `exp` never expires, and numbers may have fractions.
            r#"{"username":"ann","revision":7}"#,
            r#"{"username":"ann","revision":7.0,"exp":9999999999.25,"iat":1.5,"nbf":1.7e9}"#,
            r#"{"username":"ann","revision":7,"exp":0,"iat":"then"}"#,
            r#"{"username":"bob","username":"ann","revision":7}"#,
        ] {
            assert_eq!(tokens.verify(&made(taken)), ann(7), "{taken}");
        }
        for lacking in [
            r#"{"username":"ann","revision":7,"exp":"never"}"#,
            r#"{"username":"ann","revision":7,"exp":null}"#,
            r#"{"username":"ann","revision":7,"exp":-1}"#,
            r#"{"username":"ann","revision":7,"exp":1.5}"#,
            r#"{"username":"ann","revision":7,"nbf":9999999999}"#,
            r#"{"username":"ann","revision":7,"nbf":"soon"}"#,
            r#"{"username":"ann","revision":"7"}"#,
            r#"{"username":7,"revision":7}"#,
            r#"{"username":"ann","revision":-1,"exp":9999999999}"#,
            r#"{"revision":7,"exp":9999999999}"#,
            "[]",
        ] {
            assert_eq!(tokens.verify(&made(lacking)), None, "{lacking}");
        }
    }

    proptest! {
        #[test]
        fn garbage_is_no_token_and_never_a_panic(text in "[A-Za-z0-9_.-]{0,80}|.{0,40}") {
            let tokens = tokens("HS512", None, Some(b"a secret of some length"));
            prop_assert_eq!(tokens.verify(&text), None);
        }
    }
}
