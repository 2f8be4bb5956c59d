//! What a service adds to the web console: pages, their scripts, and the questions that they ask.
//!
//! A page's script asks a question by name. The node passes it to the faces of the service that
//! declares it ([`crate::Face::report`]), at this member or at all. The web port shares the answer
//! between viewers and removes what a viewer may not see.
//!
//! Not here: the port, the frame of the pages and the filter (`host/web`).

pub(crate) mod gathering;
pub(crate) mod report_queue;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;
use tasks::Pending;

/// The most that one member's answer may have as JSON text.
pub const REPORT_BYTES_MAX: usize = 2 << 20;

/// One service's part of the console.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConsolePart {
    pub pages: &'static [Page],
    pub files: &'static [PageFile],
    pub questions: &'static [QuestionRule],
}

/// An entry of the console's navigation. Services that declare the same name get a tab each.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Page {
    /// In the address: `#/NAME`.
    pub name: &'static str,
    pub title: &'static str,
    /// The title of this service's tab; empty if the page has no tabs.
    pub tab: &'static str,
    /// Pages and tabs are listed in ascending order. The console's own pages end at 30.
    pub order: u16,
    /// The name of the [`PageFile`] that exports `open(page)`.
    pub module: &'static str,
}

/// A script or a style sheet, served without a login as `/console/NAME`.
#[derive(Clone, Copy, Debug)]
pub struct PageFile {
    /// Ends in `.js` or `.css`, and is unique among all services.
    pub name: &'static str,
    pub text: &'static str,
}

/// A question that pages may ask. Every question needs a login while authentication is on.
#[derive(Clone, Copy, Debug)]
pub struct QuestionRule {
    /// Unique among all services. The page Space asks all whose names end in `.space`, and
    /// Cluster all that end in `.findings`.
    pub name: &'static str,
    pub answered: Answered,
}

/// Where a question is answered, and for whom.
///
/// A shared answer is made for `Caller::Cluster`, and reused for the given time. Each JSON object
/// in it that tells of a resource must name it, as in `"needs": "topic:orders"`, or several in an
/// array. A viewer gets the object only with the right to read them all, or if its `"owner"` is the
/// viewer's name. `"write topic:orders"` asks for the right to write instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answered {
    /// By the member that the browser talks to, for all viewers.
    Here(Duration),
    /// By every member, for all viewers.
    Everywhere(Duration),
    /// By the member that the browser talks to, for one viewer. The face checks the rights.
    ForCaller,
}

/// What a page asks: `GET /api/report/NAME?PARAMETERS`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Question {
    pub name: String,
    pub parameters: BTreeMap<String, String>,
}

/// Why a question has no answer, in a sentence for the viewer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportError {
    /// Correct a parameter.
    Invalid(String),
    /// The caller lacks a right.
    Denied(String),
    /// Ask again later.
    Unavailable(String),
}

/// An answer that is being made.
pub type Reporting = Pending<Result<Value, ReportError>>;

impl Question {
    /// A question without parameters.
    #[must_use]
    pub fn named(name: &str) -> Question {
        Question { name: name.to_owned(), parameters: BTreeMap::new() }
    }

    /// Checks that the question has only these parameters. A shared question calls this before it
    /// works, since each unknown parameter would make it work again.
    ///
    /// # Errors
    /// It has another one.
    pub fn takes_only(&self, known: &[&str]) -> Result<(), ReportError> {
        let unknown = self.parameters.keys().find(|name| !known.contains(&name.as_str()));
        unknown.map_or(Ok(()), |name| {
            Err(ReportError::Invalid(format!("{} has no parameter {name:?}", self.name)))
        })
    }

    /// The value of an optional parameter.
    ///
    /// # Errors
    /// The value is not a `T`.
    pub fn optional<T: FromStr>(&self, name: &str) -> Result<Option<T>, ReportError> {
        let parse = |text: &String| {
            text.parse().map_err(|_| ReportError::Invalid(format!("{name} cannot be {text:?}")))
        };
        self.parameters.get(name).map(parse).transpose()
    }

    /// The value of a parameter that must be given.
    ///
    /// # Errors
    /// It is missing, or not a `T`.
    pub fn required<T: FromStr>(&self, name: &str) -> Result<T, ReportError> {
        let missing = || ReportError::Invalid(format!("the parameter {name} is missing"));
        self.optional(name)?.ok_or_else(missing)
    }
}

impl fmt::Display for ReportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ReportError::Invalid(sentence)
        | ReportError::Denied(sentence)
        | ReportError::Unavailable(sentence)) = self;
        f.write_str(sentence)
    }
}

impl std::error::Error for ReportError {}
