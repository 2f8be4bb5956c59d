//! Discovery: how a node that is not a member yet asks about the cluster, both sides. See
//! `peer::Answer`. A member with a damaged state asks in the same way (`peer::HealthReport`).

use super::connect::connect;
use super::handshake::{HandshakeError, Talk, failed, in_time};
use super::{Network, tls_client};
use crate::clients::tls::{CertificateRotation, SecureStream};
use bytes::BytesMut;
use peer::{
    Answer, Frame, HealthQuestion, HealthReport, PREAMBLE, Question, Refusal, RefusalReason,
};

pub(super) const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Asks the member at `address` which members the cluster has.
pub(crate) async fn ask(
    tls: Option<&CertificateRotation>,
    address: &str,
    question: &Question,
) -> Result<Answer, String> {
    let frame = exchange(tls, address, |words| question.encode(words)).await?;
    heard(Answer::decode(frame))
}

/// Asks the member at `address` what it can contribute while this one gets new copies.
pub(crate) async fn ask_health(
    tls: Option<&CertificateRotation>,
    address: &str,
    question: HealthQuestion,
) -> Result<HealthReport, String> {
    let frame = exchange(tls, address, |words| question.encode(words)).await?;
    heard(HealthReport::decode(frame))
}

pub(super) fn heard<T>(
    decoded: Result<Result<T, Refusal>, peer::DecodeError>,
) -> Result<T, String> {
    let answer = decoded.map_err(failed).and_then(|answer| answer.map_err(HandshakeError::Refused));
    answer.map_err(|error| error.to_string())
}

/// Sends one question on a new connection, and returns the answer.
pub(super) async fn exchange(
    tls: Option<&CertificateRotation>,
    address: &str,
    question: impl FnOnce(&mut BytesMut),
) -> Result<Frame, String> {
    let stream = connect(address).await.map_err(|error| error.to_string())?;
    let stream = match tls {
        None => SecureStream::Plain(stream),
        Some(tls) => tls_client::secure(tls, address, stream).await.map_err(|e| e.to_string())?,
    };
    let mut talk = Talk::new(stream, ANSWER_BYTES_MAX);
    let exchange = async {
        let mut words = BytesMut::from(&PREAMBLE[..]);
        question(&mut words);
        talk.say(words).await?;
        talk.hear_preamble().await?;
        talk.hear().await
    };
    in_time(exchange).await.map_err(|error| error.to_string())
}

/// Answers a caller that asked a question instead of introducing itself. The preamble was read
/// already.
pub(super) async fn answer(
    network: &Network,
    frame: Frame,
    talk: &mut Talk,
) -> Result<(), HandshakeError> {
    let mut words = BytesMut::from(&PREAMBLE[..]);
    let answer = match Question::decode(frame).map_err(failed)? {
        Ok(question) => members(network, &question).await,
        Err(refusal) => Err(refusal),
    };
    match answer {
        Ok(answer) => answer.encode(&mut words),
        Err(refusal) => refusal.encode(&mut words),
    }
    talk.say(words).await
}

/// As [`answer`], for a question about this member's health.
pub(super) async fn answer_health(
    network: &Network,
    frame: Frame,
    talk: &mut Talk,
) -> Result<(), HandshakeError> {
    let question = HealthQuestion::decode(frame).map_err(failed)?;
    let refusal = |reason, text: &str| Refusal { reason, text: text.to_owned() };
    let report = if question.cluster_id != network.local.cluster {
        Err(refusal(RefusalReason::NotAMember, "this node is of another cluster"))
    } else if network.directory.feature_level() < HealthQuestion::FEATURE_LEVEL {
        Err(refusal(RefusalReason::FeatureLevel, "a node runs an older version"))
    } else {
        let report = network.directory.health().await;
        report.map_err(|text| refusal(RefusalReason::NotAMember, &text))
    };
    let mut words = BytesMut::from(&PREAMBLE[..]);
    match report {
        Ok(report) => report.encode(&mut words),
        Err(refusal) => refusal.encode(&mut words),
    }
    talk.say(words).await
}

async fn members(network: &Network, question: &Question) -> Result<Answer, Refusal> {
    // A member that was removed and added again must learn its new id, so answer from current
    // state.
    if let Err(text) = network.directory.settle().await {
        return Err(Refusal { reason: RefusalReason::NotAMember, text });
    }
    let level = network.directory.feature_level();
    if question.feature_level < level {
        let text = format!(
            "the caller speaks feature level {}, the cluster already uses {level}: start a newer \
             version",
            question.feature_level
        );
        return Err(Refusal { reason: RefusalReason::FeatureLevel, text });
    }
    Ok(Answer {
        cluster_id: network.local.cluster,
        cluster_feature_level: level,
        members: network.directory.members(),
    })
}
