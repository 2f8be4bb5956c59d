//! The client's side of SCRAM-SHA-256 (RFC 5802 and 7677), without channel binding.

use std::num::NonZeroU32;

use data_encoding::BASE64;
use ring::rand::{SecureRandom, SystemRandom};
use ring::{digest, hmac, pbkdf2};

pub(super) const MECHANISM: &str = "SCRAM-SHA-256";
/// Most rounds that a server may ask for.
const ITERATIONS_MAX: u32 = 1_000_000;

pub(super) struct Scram<'a> {
    user: &'a str,
    nonce: String,
}

pub(super) struct Proof {
    pub(super) message: String,
    /// What a server that knows the password answers.
    pub(super) expected_answer: String,
}

impl Scram<'_> {
    /// PostgreSQL takes the user from the startup message.
    pub(super) fn without_user() -> Scram<'static> {
        let mut nonce = [0; 18];
        SystemRandom::new().fill(&mut nonce).expect("the system has random numbers");
        Scram { user: "", nonce: BASE64.encode(&nonce) }
    }

    pub(super) fn first_message(&self) -> String {
        format!("n,,n={},r={}", self.user, self.nonce)
    }

    /// None if the server's message is malformed.
    pub(super) fn prove(&self, password: &str, challenge: &str) -> Option<Proof> {
        let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
        let nonce = field("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = BASE64.decode(field("s=")?.as_bytes()).ok()?;
        let rounds = field("i=")?.parse().ok().filter(|rounds| *rounds <= ITERATIONS_MAX);
        let (rounds, mut salted) = (NonZeroU32::new(rounds?)?, [0; 32]);
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &mut salted);
        let sign = |key: &[u8], text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
        };
        let unproved = format!("c=biws,r={nonce}");
        let exchange = format!("{},{challenge},{unproved}", &self.first_message()[3..]);
        let client_key = sign(&salted, "Client Key");
        let stored_key = digest::digest(&digest::SHA256, client_key.as_ref());
        let signature = sign(stored_key.as_ref(), &exchange);
        let proof = client_key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b);
        let answer = sign(sign(&salted, "Server Key").as_ref(), &exchange);
        Some(Proof {
            message: format!("{unproved},p={}", BASE64.encode(&proof.collect::<Vec<_>>())),
            expected_answer: format!("v={}", BASE64.encode(answer.as_ref())),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_rfc_7677_gives_its_proof() {
        let scram = Scram { user: "user", nonce: "rOprNGfwEbeRWgbNEkqO".to_owned() };
        let nonce = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let challenge = format!("{nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let Proof { message, expected_answer } = scram.prove("pencil", &challenge).expect("whole");
        let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(message, format!("c=biws,{nonce},p={proof}"));
        assert_eq!(expected_answer, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }
}
