//! Application: the connections of a node that is no member yet. It probes other nodes, and answers
//! those that connect to its peer port.
//!
//! Not here: its decisions (`peer::Applicant`), and the members' side (`admission`).

use super::discovery::{ANSWER_BYTES_MAX, exchange, heard};
use super::handshake::{HandshakeError, Talk, failed, in_time};
use super::handshake_limit::HandshakeLimit;
use super::{BACKOFF_MIN, acceptor};
use crate::clients::tls::{Acceptor, CertificateRotation};
use crate::monotonic_now;
use bytes::BytesMut;
use peer::{Applicant, Hello, JoinAction, JoinReplies, JoinReply, JoinRequest, PREAMBLE, Step};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Clones share the applicant.
#[derive(Clone)]
pub(crate) struct Application {
    applicant: Arc<Mutex<Applicant>>,
    tls: Option<Arc<CertificateRotation>>,
}

impl Application {
    pub(crate) fn new(applicant: Applicant, tls: Option<Arc<CertificateRotation>>) -> Application {
        Application { applicant: Arc::new(Mutex::new(applicant)), tls }
    }

    /// Probes all known nodes at once, and decides.
    pub(crate) async fn round(&self) -> Step {
        let probe = self.applicant().request(JoinAction::Probe);
        let mut probing = JoinSet::new();
        for address in self.applicant().begin_round() {
            let (application, probe) = (self.clone(), probe.clone());
            probing
                .spawn(async move { (address.clone(), application.send(&address, &probe).await) });
        }
        let replies: JoinReplies = probing.join_all().await.into_iter().collect();
        self.applicant().end_round(&replies, monotonic_now())
    }

    /// See [`Applicant::learned`].
    pub(crate) fn learned(&self) -> BTreeSet<String> {
        self.applicant().learned().clone()
    }

    pub(crate) async fn send(&self, to: &str, request: &JoinRequest) -> Result<JoinReply, String> {
        let frame = exchange(self.tls.as_deref(), to, |words| request.encode(words)).await?;
        heard(JoinReply::decode(frame))
    }

    /// Answers callers until it is dropped.
    pub(crate) async fn listen(self, listener: TcpListener) {
        let (acceptor, limit) = (acceptor(self.tls.as_ref()), HandshakeLimit::default());
        let mut calls = JoinSet::new();
        loop {
            while calls.try_join_next().is_some() {}
            let Ok((stream, from)) = listener.accept().await else {
                tokio::time::sleep(BACKOFF_MIN).await;
                continue;
            };
            let (application, acceptor) = (self.clone(), acceptor.clone());
            let mut handshake = limit.enter();
            calls.spawn(async move {
                tokio::select! {
                    ended = in_time(application.answer(&acceptor, stream)) => {
                        if let Err(error) = ended {
                            tracing::debug!(%from, "a call on the peer port failed: {error}");
                        }
                    }
                    () = handshake.sent_off() => {}
                }
            });
        }
    }

    async fn answer(&self, acceptor: &Acceptor, stream: TcpStream) -> Result<(), HandshakeError> {
        let mut talk = Talk::new(acceptor.accept(stream).await.map_err(failed)?, ANSWER_BYTES_MAX);
        talk.hear_preamble().await?;
        let (frame, mut words) = (talk.hear().await?, BytesMut::from(&PREAMBLE[..]));
        if JoinRequest::is_asked_by(&frame) {
            let request = JoinRequest::decode(frame).map_err(failed)?;
            self.applicant().on_request(&request, monotonic_now()).encode(&mut words);
            return talk.say(words).await;
        }
        // A member looks for the node that had this address. Its view tells where the others are.
        Hello::decode(frame).map_err(failed)?.map_err(HandshakeError::Refused)?;
        self.applicant().on_call(monotonic_now());
        self.applicant().request(JoinAction::Probe).encode(&mut words);
        talk.say(words).await?;
        if let Ok(JoinReply::Member(view)) = heard(JoinReply::decode(talk.hear().await?)) {
            self.applicant().learn(&view);
        }
        Ok(())
    }

    fn applicant(&self) -> MutexGuard<'_, Applicant> {
        self.applicant.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
