//! Errors in a text, with PostgreSQL's codes and messages.

pub type Result<T> = std::result::Result<T, Error>;

/// In a box, because most results are none.
pub type Error = Box<SyntaxError>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    /// The SQLSTATE: 42601 for a syntax error, 0A000 for valid syntax that is not implemented, and
    /// 54001 for a statement that is nested too deeply.
    pub code: &'static str,
    pub message: String,
    pub hint: Option<&'static str>,
    /// The character of the text; the first one is 1.
    pub position: Option<u32>,
}

impl SyntaxError {
    pub fn new(code: &'static str, message: impl Into<String>, position: Option<u32>) -> Error {
        Box::new(Self { code, message: message.into(), hint: None, position })
    }
}

impl std::fmt::Display for SyntaxError {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} ({})", self.message, self.code)
    }
}

impl std::error::Error for SyntaxError {}

/// The character that begins at a byte of the text; the first one is 1.
pub fn position_of(text: &str, offset: u32) -> Option<u32> {
    u32::try_from(text.get(..offset as usize)?.chars().count() + 1).ok()
}
