//! Why an operation of a store has failed: whether waiting can help, and what else does.

use crate::http_client::TRANSIENT;
use object_store::client::HttpError;
use std::error::Error;
use std::io::{self, ErrorKind};

/// Stores send whole pages as errors.
const ERROR_CHARS_MAX: usize = 500;

/// Words in the errors of stores, and the remedy for them.
const REMEDIES: [(&[&str], &str); 3] = [
    (
        &["quota", "insufficient storage", "storagefull", "no space left"],
        "if the store is full, free it with quorate archive expire --now",
    ),
    (
        &["incorrectly configured region", "authorizationheadermalformed"],
        "add the bucket's region to the location, as in ?region=eu-west-1",
    ),
    (
        &["invalidaccesskeyid", "signaturedoesnotmatch", "expiredtoken", "authenticationfailed"],
        "correct the credentials, which are read at the start",
    ),
];

pub(crate) struct Failure {
    pub(crate) cause: String,
    /// Whether it can pass without an operator.
    pub(crate) is_transient: bool,
    pub(crate) is_timeout: bool,
}

impl Failure {
    pub(crate) fn timeout() -> Failure {
        Failure { cause: "it does not answer".to_owned(), is_transient: true, is_timeout: true }
    }

    pub(crate) fn of(error: &(dyn Error + 'static)) -> Failure {
        let whole = error.to_string().replace(char::is_control, " ");
        // S3 says the cause at the end, behind the request.
        let field = |tag| whole.split_once(tag).and_then(|(_, rest)| rest.split('<').next());
        let said = field("<Code>").zip(field("<Message>"));
        let cause = match (said, whole.split_once("HTTP error: ")) {
            (Some((code, message)), _) => format!("{code}: {message}"),
            (None, Some((_, cause))) => cause.to_owned(),
            (None, None) => whole.clone(),
        };
        let mut cause: String = cause.chars().take(ERROR_CHARS_MAX).collect();
        let whole = whole.to_ascii_lowercase();
        let fitting = REMEDIES.iter().find(|(words, _)| words.iter().any(|it| whole.contains(it)));
        if let Some((_, remedy)) = fitting {
            cause = format!("{}; {remedy}", cause.trim_end_matches(['.', ' ']));
        }
        let is_transient = std::iter::successors(Some(error), |it| (*it).source()).any(can_pass);
        Failure { cause, is_transient, is_timeout: false }
    }
}

fn can_pass(error: &(dyn Error + 'static)) -> bool {
    if let Some(error) = error.downcast_ref::<HttpError>() {
        return error.kind() == TRANSIENT;
    }
    // A network file system that is away fails in many ways.
    error.downcast_ref::<io::Error>().is_some_and(|error| {
        error.raw_os_error().is_some()
            && !matches!(
                error.kind(),
                ErrorKind::PermissionDenied
                    | ErrorKind::StorageFull
                    | ErrorKind::QuotaExceeded
                    | ErrorKind::ReadOnlyFilesystem
                    | ErrorKind::NotADirectory
                    | ErrorKind::IsADirectory
            )
    })
}
