//! SCRAM: client and server prove to each other that they know a password, or what was derived from
//! it, without sending either (RFC 5802; RFC 7677 for SHA-256).
//!
//! Kafka, PostgreSQL and MongoDB use it. The stored verifiers are not enough to log in. Not here:
//! how each protocol wraps the messages of the exchange, and what it answers to a failure.

use crate::clients::access::{Access, NoVerifier};
use crate::storage::data_directory::random_bytes;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use ring::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;
use std::sync::OnceLock;

/// Random bytes in the server's part of the nonce, as in PostgreSQL.
const NONCE_BYTES: usize = 18;
/// Iterations of the hash, as in Kafka and PostgreSQL.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).expect("not zero");
const SALT_BYTES: usize = 16;
const VERSION: u8 = 1;

/// The hash function of the exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Sha256,
    Sha512,
}

impl Mechanism {
    const ALL: [Mechanism; 2] = [Mechanism::Sha256, Mechanism::Sha512];

    fn hmac(self) -> hmac::Algorithm {
        match self {
            Mechanism::Sha256 => hmac::HMAC_SHA256,
            Mechanism::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn hashing(self) -> (pbkdf2::Algorithm, &'static digest::Algorithm) {
        match self {
            Mechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, &digest::SHA256),
            Mechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, &digest::SHA512),
        }
    }
}

/// Channel binding: the proof covers the server's certificate, so that it is worthless to a proxy
/// that has shown the client another one (RFC 5802, section 6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChannelBinding<'a> {
    NotOffered,
    /// It was offered, and the client has chosen the mechanism without it.
    Declined,
    /// The client has chosen the mechanism with `-PLUS`. Holds the `tls-server-end-point`.
    Chosen(&'a [u8]),
}

impl ChannelBinding<'_> {
    /// What the client's last message must repeat after this header.
    fn expected(self, header: &str) -> Result<String, ScramError> {
        let data = match (self, header.split(',').next()) {
            (ChannelBinding::Chosen(data), Some("p=tls-server-end-point")) => data,
            // With `y`, the client has seen no offer. If there was one, it was removed on the way.
            (ChannelBinding::NotOffered, Some("n" | "y"))
            | (ChannelBinding::Declined, Some("n")) => &[],
            _ => return Err(ScramError::ChannelBinding),
        };
        Ok(STANDARD.encode([header.as_bytes(), data].concat()))
    }
}

/// A login between the server's first message and the client's last one.
pub struct ScramExchange {
    user: String,
    verifier: ScramVerifier,
    /// Of the accounts that the verifier comes from.
    revision: u64,
    /// The header of the client's first message and the channel binding, for its last message.
    binding: String,
    /// The messages so far, which the proof covers.
    said: String,
    nonce: String,
    /// Why the proof will fail, if it will.
    hint: Option<NoVerifier>,
}

/// A user who has proved the password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramProof {
    pub user: String,
    /// The revision for [`Access::proved`].
    pub revision: u64,
    /// The server's last message, which proves the server to the client.
    pub answer: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramError {
    /// The message does not follow RFC 5802.
    Malformed,
    /// The client's header contradicts the offer of channel binding, or its own choice.
    ChannelBinding,
    /// The system has no random numbers.
    NoRandomNumbers,
    /// The proof, the nonce or the repeated header is wrong. Clients must not learn which of them,
    /// nor whether the user exists.
    Refused,
}

impl ScramExchange {
    /// Reads the client's first message. Returns the server's first message. `user` is for
    /// protocols that name the user elsewhere; otherwise the message does.
    ///
    /// # Errors
    /// Any but [`ScramError::Refused`].
    pub fn begin(
        accounts: &impl Access,
        user: Option<&str>,
        mechanism: Mechanism,
        first: &[u8],
    ) -> Result<(ScramExchange, String), ScramError> {
        ScramExchange::begin_bound(accounts, user, mechanism, ChannelBinding::NotOffered, first)
    }

    /// As [`ScramExchange::begin`], for a protocol with channel binding.
    ///
    /// # Errors
    /// Any but [`ScramError::Refused`].
    pub fn begin_bound(
        accounts: &impl Access,
        user: Option<&str>,
        mechanism: Mechanism,
        binding: ChannelBinding<'_>,
        first: &[u8],
    ) -> Result<(ScramExchange, String), ScramError> {
        let ours = random_bytes::<NONCE_BYTES>().map_err(|_| ScramError::NoRandomNumbers)?;
        ScramExchange::answer(accounts, user, mechanism, binding, first, &STANDARD.encode(ours))
    }

    /// `ours` is the server's part of the nonce.
    fn answer(
        accounts: &impl Access,
        user: Option<&str>,
        mechanism: Mechanism,
        binding: ChannelBinding<'_>,
        first: &[u8],
        ours: &str,
    ) -> Result<(ScramExchange, String), ScramError> {
        let first = ClientFirst::read(first)?;
        let binding = binding.expected(first.header)?;
        let user = user.map(str::to_owned).or_else(|| first.user());
        let user = user.ok_or(ScramError::Malformed)?;
        let found = accounts.verifier(&user, mechanism);
        let hint = found.as_ref().err().copied();
        let unknown = || (ScramVerifier::of_unknown_user(&user, mechanism), 0);
        let (verifier, revision) = found.unwrap_or_else(|_| unknown());
        let nonce = format!("{}{ours}", first.nonce);
        let salt = STANDARD.encode(verifier.salt);
        let answer = format!("r={nonce},s={salt},i={}", verifier.iterations);
        let said = format!("{},{answer}", first.bare);
        Ok((ScramExchange { user, verifier, revision, binding, said, nonce, hint }, answer))
    }

    /// Who wants to log in.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Checks the client's last message.
    ///
    /// # Errors
    /// [`ScramError::Malformed`] or [`ScramError::Refused`].
    pub fn finish(self, last: &[u8]) -> Result<ScramProof, ScramError> {
        let last = std::str::from_utf8(last).map_err(|_| ScramError::Malformed)?;
        let (unproved, proof) = last.rsplit_once(",p=").ok_or(ScramError::Malformed)?;
        let proof = STANDARD.decode(proof).map_err(|_| ScramError::Malformed)?;
        let said = format!("{},{unproved}", self.said);
        // The header shows that no one between client and server removed a channel binding.
        // Older releases of librdkafka send their own part of the nonce once more before it.
        let is_same = attribute(unproved, "r=").is_some_and(|nonce| nonce.ends_with(&self.nonce))
            && attribute(unproved, "c=") == Some(&self.binding);
        if !self.verifier.is_right(said.as_bytes(), &proof) || !is_same {
            match self.hint {
                Some(hint @ NoVerifier::OlderPassword) => tracing::info!("a login failed: {hint}"),
                _ => tracing::debug!("a login failed"),
            }
            return Err(ScramError::Refused);
        }
        let signature = self.verifier.server_signature(said.as_bytes());
        let answer = format!("v={}", STANDARD.encode(signature));
        Ok(ScramProof { user: self.user, revision: self.revision, answer })
    }
}

/// The client's first message (RFC 5802, section 7: `client-first-message`).
struct ClientFirst<'a> {
    /// `n,,`, `y,,` or `p=KIND,,`, perhaps with a name between the commas: the client has no
    /// channel binding, has seen no offer, or uses that kind.
    header: &'a str,
    /// The rest, which the proof covers.
    bare: &'a str,
    nonce: &'a str,
}

impl ClientFirst<'_> {
    fn read(message: &[u8]) -> Result<ClientFirst<'_>, ScramError> {
        let message = std::str::from_utf8(message).map_err(|_| ScramError::Malformed)?;
        let bare = message.splitn(3, ',').nth(2).ok_or(ScramError::Malformed)?;
        let header = &message[..message.len() - bare.len()];
        let nonce = attribute(bare, "r=").filter(|nonce| !nonce.is_empty());
        Ok(ClientFirst { header, bare, nonce: nonce.ok_or(ScramError::Malformed)? })
    }

    fn user(&self) -> Option<String> {
        Some(attribute(self.bare, "n=")?.replace("=2C", ",").replace("=3D", "="))
    }
}

fn attribute<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    message.split(',').find_map(|part| part.strip_prefix(name))
}

/// What the server stores of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramVerifier {
    /// Sent to the client.
    pub salt: [u8; SALT_BYTES],
    /// Sent to the client.
    pub iterations: u32,
    mechanism: Mechanism,
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
}

impl fmt::Debug for ScramVerifier {
    /// Hides the keys: with the server's key, another machine could pose as this server.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ScramVerifier({:?}, ..)", self.mechanism)
    }
}

impl ScramVerifier {
    /// A verifier for an unknown user, which no password matches. Its salt depends only on the
    /// name, so that a login does not reveal which users exist.
    #[must_use]
    pub fn of_unknown_user(name: &str, mechanism: Mechanism) -> ScramVerifier {
        static SECRET: OnceLock<[u8; 64]> = OnceLock::new();
        let secret = SECRET.get_or_init(|| random_bytes().unwrap_or([0; 64]));
        let keyed = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, secret), name.as_bytes());
        let (salt, key) = keyed.as_ref().split_at(SALT_BYTES);
        let key = [key, key].concat()[..mechanism.hashing().1.output_len()].to_vec();
        ScramVerifier {
            salt: salt.try_into().expect("it was cut so"),
            iterations: ITERATIONS.get(),
            mechanism,
            stored_key: key.clone(),
            server_key: key,
        }
    }

    /// With its keys, as PostgreSQL stores one for SHA-256 (RFC 5803).
    #[must_use]
    pub fn secret_text(&self) -> String {
        let [salt, stored_key, server_key] =
            [&self.salt[..], &self.stored_key, &self.server_key].map(|it| STANDARD.encode(it));
        format!("SCRAM-SHA-256${}:{salt}${stored_key}:{server_key}", self.iterations)
    }

    /// Whether the verifier belongs to this password. Takes some milliseconds.
    #[must_use]
    pub fn is_password(&self, password: &str) -> bool {
        let tried = ScramVerifier::of(password, self.salt, self.mechanism);
        // HMAC verification takes constant time.
        let key = hmac::Key::new(self.mechanism.hmac(), &self.server_key);
        let tag = hmac::sign(&key, &self.stored_key);
        hmac::verify(&key, &tried.stored_key, tag.as_ref()).is_ok()
    }

    fn of(password: &str, salt: [u8; SALT_BYTES], mechanism: Mechanism) -> ScramVerifier {
        let (pbkdf2, digest) = mechanism.hashing();
        let mut salted = vec![0; digest.output_len()];
        pbkdf2::derive(pbkdf2, ITERATIONS, &salt, password.as_bytes(), &mut salted);
        let salted = hmac::Key::new(mechanism.hmac(), &salted);
        let client_key = hmac::sign(&salted, b"Client Key");
        ScramVerifier {
            salt,
            iterations: ITERATIONS.get(),
            mechanism,
            stored_key: digest::digest(digest, client_key.as_ref()).as_ref().to_vec(),
            server_key: hmac::sign(&salted, b"Server Key").as_ref().to_vec(),
        }
    }

    /// Checks the client's proof over all messages of the exchange. A wrong proof takes as long as
    /// a right one.
    #[must_use]
    pub fn is_right(&self, said: &[u8], proof: &[u8]) -> bool {
        let key = hmac::Key::new(self.mechanism.hmac(), &self.stored_key);
        let signature = hmac::sign(&key, said);
        if proof.len() != signature.as_ref().len() {
            return false;
        }
        let client_key: Vec<u8> =
            proof.iter().zip(signature.as_ref()).map(|(proof, byte)| proof ^ byte).collect();
        let (_, algorithm) = self.mechanism.hashing();
        let found = digest::digest(algorithm, &client_key);
        // HMAC verification takes constant time.
        let tag = hmac::sign(&key, &self.stored_key);
        hmac::verify(&key, found.as_ref(), tag.as_ref()).is_ok()
    }

    /// The signature by which the server proves itself to the client.
    #[must_use]
    pub fn server_signature(&self, said: &[u8]) -> Vec<u8> {
        let key = hmac::Key::new(self.mechanism.hmac(), &self.server_key);
        hmac::sign(&key, said).as_ref().to_vec()
    }
}

/// Derives the verifiers of a password, one for each mechanism. Takes some milliseconds.
#[must_use]
pub fn verifiers(password: &str, salt: [u8; SALT_BYTES]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    out.put_u32(ITERATIONS.get());
    out.put_slice(&salt);
    for mechanism in Mechanism::ALL {
        let verifier = ScramVerifier::of(password, salt, mechanism);
        out.put_slice(&verifier.stored_key);
        out.put_slice(&verifier.server_key);
    }
    out.freeze()
}

/// Reads the verifier for `mechanism`; `None` if a newer version wrote the data.
pub(crate) fn read(mut stored: Bytes, mechanism: Mechanism) -> Option<ScramVerifier> {
    if stored.try_get_u8().ok()? != VERSION {
        return None;
    }
    let iterations = stored.try_get_u32().ok()?;
    let mut salt = [0; SALT_BYTES];
    stored.try_copy_to_slice(&mut salt).ok()?;
    for found in Mechanism::ALL {
        let length = found.hashing().1.output_len();
        if stored.len() < 2 * length {
            return None;
        }
        let keys = stored.split_to(2 * length);
        if found == mechanism {
            let (stored_key, server_key) = keys.split_at(length);
            let (stored_key, server_key) = (stored_key.to_vec(), server_key.to_vec());
            return Some(ScramVerifier { salt, iterations, mechanism, stored_key, server_key });
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use keyspace::command::PermissionKind;
    use keyspace::reply::AuthError;
    use store::Caller;

    fn hex(text: &str) -> Vec<u8> {
        let byte = |place| u8::from_str_radix(&text[place..place + 2], 16).expect("digits");
        (0..text.len()).step_by(2).map(byte).collect()
    }

    /// One user, and the exchange of RFC 7677, section 3.
    struct Accounts;

    const FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const OURS: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const ANSWER: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
        s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const LAST: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const SIGNATURE: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    impl Access for Accounts {
        fn is_guarded(&self) -> bool {
            true
        }

        fn verifier(
            &self,
            user: &str,
            mechanism: Mechanism,
        ) -> Result<(ScramVerifier, u64), NoVerifier> {
            let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("base64");
            let stored = verifiers("pencil", salt.try_into().expect("16 bytes"));
            let verifier = read(stored, mechanism).expect("it was just written");
            if user == "user" { Ok((verifier, 5)) } else { Err(NoVerifier::NoPassword) }
        }

        fn may_use(&self, _: Option<&Caller>, _: &str, _: PermissionKind) -> Result<(), AuthError> {
            Ok(())
        }
    }

    fn begin(user: Option<&str>, first: &str) -> Result<(ScramExchange, String), ScramError> {
        begin_bound(user, ChannelBinding::NotOffered, first)
    }

    fn begin_bound(
        user: Option<&str>,
        binding: ChannelBinding<'_>,
        first: &str,
    ) -> Result<(ScramExchange, String), ScramError> {
        ScramExchange::answer(&Accounts, user, Mechanism::Sha256, binding, first.as_bytes(), OURS)
    }

    #[test]
    fn a_bound_proof_holds_only_for_the_certificate_that_the_client_saw() {
        let attempt = |binding, header: &str, seen: &str| {
            let first = format!("{header}n=user,r=a");
            let (exchange, answer) = begin_bound(None, binding, &first)?;
            let last = last_message(&first, &answer, "pencil", &format!("{header}{seen}"));
            exchange.finish(last.as_bytes()).map(drop)
        };
        let (chosen, header) = (ChannelBinding::Chosen(b"ours"), "p=tls-server-end-point,,");
        assert_eq!(attempt(chosen, header, "ours"), Ok(()));
        assert_eq!(attempt(chosen, header, "another"), Err(ScramError::Refused));
        assert_eq!(attempt(ChannelBinding::Declined, "n,,", ""), Ok(()));
        let declined = ChannelBinding::Declined;
        for (binding, header) in
            [(declined, "y,,"), (declined, header), (chosen, "n,,"), (chosen, "p=tls-unique,,")]
        {
            assert_eq!(attempt(binding, header, ""), Err(ScramError::ChannelBinding), "{header}");
        }
    }

    fn repeating_its_nonce(first: &str, answer: &str) -> String {
        let own = attribute(first, "r=").expect("a nonce");
        let nonce = attribute(answer, "r=").expect("a nonce");
        last_message_with(&format!("{own}{nonce}"), first, answer, ("pencil", "n,,"))
    }

    /// What a client with this password sends last, if its messages have these headers.
    fn last_message(first: &str, answer: &str, password: &str, binding: &str) -> String {
        let nonce = attribute(answer, "r=").expect("a nonce");
        last_message_with(nonce, first, answer, (password, binding))
    }

    fn last_message_with(
        nonce: &str,
        first: &str,
        answer: &str,
        (password, binding): (&str, &str),
    ) -> String {
        let bare = first.splitn(3, ',').nth(2).expect("a header");
        let salt = STANDARD.decode(attribute(answer, "s=").expect("a salt")).expect("base64");
        let unproved = format!("c={},r={nonce}", STANDARD.encode(binding));
        let said = format!("{bare},{answer},{unproved}");
        let mut salted = [0; 32];
        let pbkdf2 = pbkdf2::PBKDF2_HMAC_SHA256;
        pbkdf2::derive(pbkdf2, ITERATIONS, &salt, password.as_bytes(), &mut salted);
        let sign = |key: &[u8], text: &[u8]| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text).as_ref().to_vec()
        };
        let client_key = sign(&salted, b"Client Key");
        let stored = digest::digest(&digest::SHA256, &client_key);
        let signature = sign(stored.as_ref(), said.as_bytes());
        let proof: Vec<u8> = client_key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        format!("{unproved},p={}", STANDARD.encode(proof))
    }

    fn attempt(first: &str, password: &str, binding: &str) -> Result<ScramProof, ScramError> {
        let (exchange, answer) = begin(None, first)?;
        exchange.finish(last_message(first, &answer, password, binding).as_bytes())
    }

    #[test]
    fn the_published_exchange_logs_in() {
        let (exchange, answer) = begin(None, FIRST).expect("the message is right");
        assert_eq!(answer, ANSWER);
        let answer = SIGNATURE.to_owned();
        let proof = ScramProof { user: "user".to_owned(), revision: 5, answer };
        assert_eq!(exchange.finish(LAST.as_bytes()), Ok(proof));
    }

    #[test]
    fn a_wrong_proof_nonce_or_binding_is_refused() {
        let finish = |last: &str| {
            let (exchange, _) = begin(None, FIRST).expect("the message is right");
            exchange.finish(last.as_bytes()).expect_err("the message is wrong")
        };
        for (right, wrong) in [("p=dH", "p=dI"), ("Nl", "nl"), ("biws", "eSws"), ("c=biws,", "")] {
            assert_eq!(finish(&LAST.replace(right, wrong)), ScramError::Refused, "{wrong}");
        }
        for last in ["", "c=biws", "c=biws,r=a,p=???", &LAST.replace(",p=", ",q=")] {
            assert_eq!(finish(last), ScramError::Malformed, "{last}");
        }
        // The proof covers the header, so it may be right where the header is not.
        assert!(attempt(FIRST, "pencil", "n,,").is_ok());
        assert_eq!(attempt(FIRST, "pencil", "y,,"), Err(ScramError::Refused));
        assert_eq!(attempt(FIRST, "Pencil", "n,,"), Err(ScramError::Refused));
        assert_eq!(attempt("n,,n=nobody,r=a", "pencil", "n,,"), Err(ScramError::Refused));
    }

    /// The first messages of libpq with and without TLS, of librdkafka and Java's Kafka client, and
    /// one with an authorization identity.
    #[test]
    fn stock_clients_log_in() {
        for first in ["n,,n=,r=a", "y,,n=,r=a", "n,,n=*,r=a"] {
            let (exchange, answer) = begin(Some("user"), first).expect("libpq may");
            let last = last_message(first, &answer, "pencil", &first[..3]);
            assert!(exchange.finish(last.as_bytes()).is_ok(), "{first}");
        }
        assert!(attempt("n,,n=user,r=1xkzd", "pencil", "n,,").is_ok());
        assert!(attempt("n,,n=user,r=1xkzd,tokenauth=true", "pencil", "n,,").is_ok());
        assert!(attempt("y,a=user,n=user,r=1xkzd", "pencil", "y,a=user,").is_ok());
        let (exchange, answer) = begin(None, "n,,n=user,r=1xkzd").expect("librdkafka may");
        let last = repeating_its_nonce("n,,n=user,r=1xkzd", &answer);
        assert!(exchange.finish(last.as_bytes()).is_ok(), "librdkafka before 2.6.1");
    }

    #[test]
    fn a_first_message_must_have_the_right_form() {
        let error = |user, first| begin(user, first).err();
        for first in ["", "n", "n,,", "n,,n=user", "n,,n=user,r=", "n,,r=a"] {
            assert_eq!(error(None, first), Some(ScramError::Malformed), "{first}");
        }
        assert_eq!(error(Some("user"), "n,,r=a"), None);
        for first in ["p=tls-server-end-point,,n=user,r=a", "now,,n=user,r=a", ",,n=user,r=a"] {
            assert_eq!(error(None, first), Some(ScramError::ChannelBinding), "{first}");
        }
        let named = |name| ClientFirst::read(name).ok().and_then(|first| first.user());
        assert_eq!(named(b"n,,n=a=2Cb=3D2C,r=a").as_deref(), Some("a,b=2C"));
    }

    /// RFC 7677, section 3.
    #[test]
    fn the_published_exchange_is_right() {
        let salt = hex("5b6d99689d12358eeca04b141236fa81").try_into().expect("16 bytes");
        let said = b"n=user,r=rOprNGfwEbeRWgbNEkqO,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)\
            hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTC\
            AfuxFIlj)hNlF$k0";
        let stored = verifiers("pencil", salt);
        let verifier = read(stored.clone(), Mechanism::Sha256).expect("it was just written");
        let proof = hex("747cdb65aa56224e2352137e52d7bdcad6a0f738df30782caa69a2cfb0277554");
        assert!(verifier.is_right(said, &proof));
        assert!(!verifier.is_right(&said[1..], &proof) && !verifier.is_right(said, &proof[1..]));
        let signature = hex("eabae24d1062db75a9451ff0b6ea7e98c8546549ff741e672d3251b2397de46e");
        assert_eq!(verifier.server_signature(said), signature);
        let other = read(stored.clone(), Mechanism::Sha512).expect("it was just written");
        assert_eq!(other.server_signature(said).len(), 64);
        assert!(verifier.is_password("pencil") && !verifier.is_password("Pencil"));
        for mechanism in Mechanism::ALL {
            let unknown = ScramVerifier::of_unknown_user("user", mechanism);
            assert_eq!(unknown, ScramVerifier::of_unknown_user("user", mechanism));
            assert!(!unknown.is_password("pencil"));
        }
        for length in 0..stored.len() {
            assert!(read(stored.slice(..length), Mechanism::Sha512).is_none());
        }
    }
}
