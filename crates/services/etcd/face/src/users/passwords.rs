//! Bulkhead for passwords: hashes and checks them on separate threads, a few at a time, while a
//! limited number of requests wait. bcrypt deliberately takes tens of milliseconds of a core.
//!
//! A password that was correct recently is recognized by a digest, without bcrypt. Invariant: no
//! password is stored. The digest uses a random key of this process. It covers user, stored hash
//! and password, so that it does not match after a change of the password, or for another user.

use crate::limits::{PASSWORDS_REMEMBERED, PASSWORDS_RUNNING_MAX, PASSWORDS_WAITING};
use crate::wire::errors::{STOPPED, TOO_MANY_REQUESTS};
use crate::wire::{Code, ProtocolError};
use bytes::Bytes;
use node::{random_bytes, scram_verifiers};
use ring::hmac;
use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::Semaphore;

/// Default work factor (etcd's `--bcrypt-cost`).
pub(crate) const DEFAULT_COST: u32 = 10;
/// Highest work factor of a hash that a client sends. Beyond it, a check takes minutes.
const FOREIGN_COST_MAX: u32 = 16;
/// bcrypt ignores further bytes, so longer passwords are refused.
const PASSWORD_BYTES_MAX: usize = 72;

/// Hashes and checks passwords for all runtimes of a node.
pub(crate) struct Passwords {
    cost: u32,
    running: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
    right: Mutex<RightLately>,
    /// Key for the digests of recently correct passwords.
    key: hmac::Key,
    /// Checked if the user has no hash, so that the duration does not reveal whether a user exists.
    unknown_users: Bytes,
}

impl Passwords {
    /// # Errors
    /// The system provides no randomness.
    pub(crate) fn new(cost: u32) -> std::io::Result<Passwords> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Ok(Passwords {
            cost,
            running: Arc::new(Semaphore::new((threads / 2).clamp(1, PASSWORDS_RUNNING_MAX))),
            waiting: Arc::new(Semaphore::new(PASSWORDS_WAITING)),
            right: Mutex::default(),
            key: hmac::Key::new(hmac::HMAC_SHA256, &random_bytes::<32>()?),
            unknown_users: unknown_users_hash(cost),
        })
    }

    /// Hashes a password for storage.
    ///
    /// # Errors
    /// The password is too long, or too many requests wait.
    pub(crate) async fn hash(&self, password: String) -> Result<Bytes, ProtocolError> {
        if password.len() > PASSWORD_BYTES_MAX {
            // etcd's text.
            let text = "bcrypt: password length exceeds 72 bytes";
            return Err(ProtocolError::of(Code::Unknown, text));
        }
        let cost = self.cost;
        let hash = self.work(|| false, move || bcrypt::hash(password, cost)).await?;
        let Worked::Done(hash) = hash else { unreachable!("a hash is always made") };
        hash.map(Bytes::from).map_err(|error| {
            ProtocolError::of(Code::Unknown, format!("quorate: the password: {error}"))
        })
    }

    /// Whether `hash` belongs to the password. Without a hash, the answer is always no.
    ///
    /// # Errors
    /// Too many requests wait.
    pub(crate) async fn verify(
        &self,
        user: &str,
        hash: Option<Bytes>,
        password: String,
    ) -> Result<bool, ProtocolError> {
        let (is_users, unknown_users) = (hash.is_some(), self.unknown_users.clone());
        let hash = hash.unwrap_or_else(|| unknown_users.clone());
        // Digests with the placeholder hash are never stored.
        let digest = self.digest(user, &hash, &password);
        let known = || self.lately().holds(&digest);
        let check = move || match verify(&password, &hash) {
            Ok(right) => right && is_users,
            // The stored text is no hash. This must take as long, too.
            Err(_) => verify(&password, &unknown_users).is_ok_and(|_| false),
        };
        match self.work(known, check).await? {
            Worked::Known => Ok(true),
            Worked::Done(right) => {
                if right {
                    self.lately().note(digest);
                }
                Ok(right)
            }
        }
    }

    /// Derives the SCRAM verifiers of a password.
    ///
    /// # Errors
    /// Too many requests wait, or the system provides no randomness.
    pub(crate) async fn verifiers(&self, password: String) -> Result<Bytes, ProtocolError> {
        let salt = random_bytes().map_err(|error| {
            ProtocolError::of(Code::Unavailable, format!("quorate: no randomness: {error}"))
        })?;
        match self.work(|| false, move || scram_verifiers(&password, salt)).await? {
            Worked::Done(verifiers) => Ok(verifiers),
            Worked::Known => unreachable!("they are always made"),
        }
    }

    /// Runs `work` when its turn comes, unless `known` finds the result before. Work that has begun
    /// cannot be cancelled: it keeps its permits until it ends, even if the caller has gone.
    async fn work<T: Send + 'static>(
        &self,
        known: impl Fn() -> bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<Worked<T>, ProtocolError> {
        if known() {
            return Ok(Worked::Known);
        }
        let place = Arc::clone(&self.waiting).try_acquire_owned();
        let place = place.map_err(|_| TOO_MANY_REQUESTS)?;
        let turn = Arc::clone(&self.running).acquire_owned().await.map_err(|_| STOPPED)?;
        // Of several callers with the same password, only the first does the work.
        if known() {
            return Ok(Worked::Known);
        }
        let work = move || {
            let _held = (place, turn);
            work()
        };
        let done = tokio::task::spawn_blocking(work).await;
        done.map(Worked::Done).map_err(|error| {
            ProtocolError::of(Code::Unknown, format!("quorate: a password check died: {error}"))
        })
    }

    fn digest(&self, user: &str, hash: &Bytes, password: &str) -> Digest {
        let mut context = hmac::Context::with_key(&self.key);
        for part in [user.as_bytes(), hash, password.as_bytes()] {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        context.sign().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    fn lately(&self) -> std::sync::MutexGuard<'_, RightLately> {
        self.right.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

enum Worked<T> {
    Known,
    Done(T),
}

fn verify(password: &str, hash: &[u8]) -> Result<bool, bcrypt::BcryptError> {
    bcrypt::verify(password, str::from_utf8(hash).unwrap_or_default())
}

/// A valid hash with this work factor that matches no known password: salt and digest are zeros.
fn unknown_users_hash(cost: u32) -> Bytes {
    let zeros = ".".repeat(22 + 31);
    Bytes::from(format!("$2b${cost:02}${zeros}"))
}

/// Parses a hash that a client computed itself.
///
/// # Errors
/// It is malformed, or takes too long to check.
pub(crate) fn foreign_hash(base64: &str) -> Result<Bytes, ProtocolError> {
    use base64::Engine;
    let malformed = || {
        let text = "quorate: hashedPassword is not the base64 of a bcrypt hash";
        ProtocolError::of(Code::InvalidArgument, text)
    };
    let bytes = base64::engine::general_purpose::STANDARD.decode(base64);
    let text = String::from_utf8(bytes.map_err(|_| malformed())?).map_err(|_| malformed())?;
    let parts: bcrypt::HashParts = text.parse().map_err(|_| malformed())?;
    if parts.get_cost() > FOREIGN_COST_MAX {
        let text = format!(
            "quorate: the cost of hashedPassword is {}, at most {FOREIGN_COST_MAX} is possible",
            parts.get_cost()
        );
        return Err(ProtocolError::of(Code::InvalidArgument, text));
    }
    Ok(Bytes::from(text))
}

/// Digests of recently correct passwords, in two generations. When the newer one is full, the older
/// one is dropped.
#[derive(Default)]
struct RightLately {
    recent: HashSet<Digest>,
    older: HashSet<Digest>,
}

type Digest = [u8; 32];

impl RightLately {
    fn holds(&self, digest: &Digest) -> bool {
        self.recent.contains(digest) || self.older.contains(digest)
    }

    fn note(&mut self, digest: Digest) {
        if self.recent.len() >= PASSWORDS_REMEMBERED / 2 {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(digest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::block_on;
    use base64::Engine;
    use std::time::{Duration, Instant};

    fn passwords() -> Passwords {
        Passwords::new(4).expect("there is randomness")
    }

    fn base64_of(text: &str) -> String {
        base64::engine::general_purpose::STANDARD.encode(text)
    }

    #[test]
    fn a_password_is_right_only_for_its_user_and_hash() {
        block_on(async {
            let passwords = passwords();
            let hash = passwords.hash("secret".into()).await.unwrap();
            assert!(!hash.windows(6).any(|bytes| bytes == b"secret"));
            for _ in 0..2 {
                let right = passwords.verify("ann", Some(hash.clone()), "secret".into()).await;
                assert_eq!(right, Ok(true));
                let wrong = passwords.verify("ann", Some(hash.clone()), "secreT".into()).await;
                assert_eq!(wrong, Ok(false));
            }
            let other = passwords.hash("other".into()).await.unwrap();
            assert_eq!(passwords.verify("ann", Some(other), "secret".into()).await, Ok(false));
            assert_eq!(passwords.verify("ghost", None, String::new()).await, Ok(false));
            let none = Some(Bytes::new());
            assert_eq!(passwords.verify("ann", none, String::new()).await, Ok(false));
            let long = passwords.hash("x".repeat(PASSWORD_BYTES_MAX + 1)).await.unwrap_err();
            assert_eq!(long.message, "bcrypt: password length exceeds 72 bytes");
            assert!(passwords.hash("x".repeat(PASSWORD_BYTES_MAX)).await.is_ok());
        });
    }

    #[test]
    fn a_hash_made_by_etcd_is_understood() {
        // Go's bcrypt writes version 2a.
        let hash = "$2a$04$W7HOS6bwMgnQ2iBb0e7/puJyWpTQnOT1x9m/LvqfWWBt0K3Ukjrgq";
        let read = foreign_hash(&base64_of(hash)).expect("a hash");
        assert_eq!(&read[..], hash.as_bytes());
        for malformed in ["", "!", &base64_of("secret"), &base64_of("$2a$04$short")] {
            assert!(foreign_hash(malformed).is_err(), "{malformed}");
        }
        let slow = foreign_hash(&base64_of(&hash.replace("$04$", "$31$"))).unwrap_err();
        assert_eq!(slow.code, Code::InvalidArgument);
    }

    #[test]
    fn a_password_that_was_right_lately_costs_nothing() {
        block_on(async {
            let passwords = Passwords::new(9).expect("there is randomness");
            let hash = passwords.hash("secret".into()).await.unwrap();
            let check = || passwords.verify("ann", Some(hash.clone()), "secret".into());
            let began = Instant::now();
            assert_eq!(check().await, Ok(true));
            let first = began.elapsed();
            let mut fastest = Duration::MAX;
            for _ in 0..3 {
                let began = Instant::now();
                for _ in 0..100 {
                    assert_eq!(check().await, Ok(true));
                }
                fastest = fastest.min(began.elapsed());
            }
            assert!(fastest < 10 * first, "a hundred checks took ten times one");
        });
    }

    #[test]
    fn an_unknown_user_takes_as_long_to_check_as_a_known_one() {
        assert!(!verify("", &unknown_users_hash(4)).expect("it is checked to its end"));
        block_on(async {
            let passwords = Passwords::new(9).expect("there is randomness");
            let hash = passwords.hash("secret".into()).await.unwrap();
            let verify = async |hash| {
                let began = Instant::now();
                assert_eq!(passwords.verify("ann", hash, "wrong".into()).await, Ok(false));
                began.elapsed()
            };
            // Takes the fastest of several runs, because a single one may have been delayed.
            let mut with_hash = Duration::MAX;
            for _ in 0..3 {
                with_hash = with_hash.min(verify(Some(hash.clone())).await);
            }
            for hash in [Some(Bytes::new()), Some(Bytes::from_static(b"\xff")), None] {
                let took = verify(hash).await;
                // Without bcrypt, this takes a thousandth of the time.
                assert!(took > with_hash / 10, "{took:?}, not {with_hash:?}");
            }
        });
    }

    #[test]
    fn work_whose_caller_has_left_keeps_its_place_and_turn() {
        block_on(async {
            let passwords = passwords();
            let turns = passwords.running.available_permits();
            let (begin, begun) = tokio::sync::oneshot::channel();
            let (release, released) = std::sync::mpsc::channel::<()>();
            let work = move || {
                begin.send(()).expect("the test waits");
                released.recv().expect_err("nothing is said");
            };
            tokio::select! {
                _ = passwords.work(|| false, work) => panic!("it ends before it may"),
                begun = begun => begun.expect("it begins"),
            }
            assert_eq!(passwords.running.available_permits(), turns - 1);
            assert_eq!(passwords.waiting.available_permits(), PASSWORDS_WAITING - 1);
            drop(release);
            let all = u32::try_from(turns).expect("few");
            drop(passwords.running.acquire_many(all).await.expect("it is open"));
            let all = u32::try_from(PASSWORDS_WAITING).expect("few");
            drop(passwords.waiting.acquire_many(all).await.expect("it is open"));
        });
    }

    #[test]
    fn those_who_wait_and_what_is_remembered_are_bounded() {
        block_on(async {
            let passwords = passwords();
            let places = u32::try_from(PASSWORDS_WAITING).unwrap();
            let all = passwords.waiting.try_acquire_many(places).unwrap();
            assert_eq!(passwords.hash("x".into()).await, Err(TOO_MANY_REQUESTS));
            drop(all);
            assert!(passwords.hash("x".into()).await.is_ok());
        });
        let mut lately = RightLately::default();
        for number in 0..3 * PASSWORDS_REMEMBERED as u64 {
            let mut digest = [0; 32];
            digest[..8].copy_from_slice(&number.to_be_bytes());
            lately.note(digest);
            assert!(lately.holds(&digest));
        }
        assert!(lately.recent.len() + lately.older.len() <= PASSWORDS_REMEMBERED);
    }
}
