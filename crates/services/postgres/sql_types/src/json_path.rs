//! SQL/JSON path language: what finds values within a document (SQL:2016, 9.39).
//!
//! A path is kept as its text, in the form in which it is shown.

pub mod compare;
pub mod execute;
pub mod parser;
mod template;
mod text;
mod tokens;

use crate::error::Error;
use crate::value::numeric::Numeric;

#[derive(Clone, Debug, PartialEq)]
pub struct Path {
    /// Whatever does not fit is an error.
    pub is_strict: bool,
    pub root: Node,
}

/// An expression, and the steps from its values to others.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub start: Start,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Start {
    /// `$`
    Root,
    /// `@`
    Current,
    /// The last index of the array around.
    Last,
    Variable(String),
    Null,
    Bool(bool),
    Number(Numeric),
    Text(String),
    Negative(Box<Node>),
    Positive(Box<Node>),
    Binary(Operator, Box<Node>, Box<Node>),
    Not(Box<Node>),
    IsUnknown(Box<Node>),
    Exists(Box<Node>),
    LikeRegex {
        value: Box<Node>,
        pattern: String,
        flags: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    StartsWith,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Key(String),
    AnyKey,
    /// `.**{first to last}`; `None` stands for `last`.
    AnyDepth(Option<u32>, Option<u32>),
    AnyElement,
    /// Single ones, and from one to another.
    Elements(Vec<(Node, Option<Node>)>),
    Filter(Box<Node>),
    Method(Method),
    /// With a template.
    DateTime(Option<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Type,
    Size,
    Double,
    Ceiling,
    Floor,
    Abs,
    KeyValue,
}

impl Operator {
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Or => "||",
            Self::And => "&&",
            Self::Equal => "==",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::StartsWith => "starts with",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
        }
    }

    fn priority(self) -> u8 {
        match self {
            Self::Or => 0,
            Self::And => 1,
            Self::Add | Self::Subtract => 3,
            Self::Multiply | Self::Divide | Self::Remainder => 4,
            _ => 2,
        }
    }

    fn is_arithmetic(self) -> bool {
        self.priority() > 2
    }
}

impl Method {
    pub const ALL: [Self; 7] = [
        Self::Type,
        Self::Size,
        Self::Double,
        Self::Ceiling,
        Self::Floor,
        Self::Abs,
        Self::KeyValue,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Type => "type",
            Self::Size => "size",
            Self::Double => "double",
            Self::Ceiling => "ceiling",
            Self::Floor => "floor",
            Self::Abs => "abs",
            Self::KeyValue => "keyvalue",
        }
    }
}

impl From<Start> for Node {
    fn from(start: Start) -> Self {
        Self { start, steps: Vec::new() }
    }
}

impl Node {
    /// Whether it is a condition, which only certain places accept.
    fn is_condition(&self) -> bool {
        self.steps.is_empty()
            && match &self.start {
                Start::Not(_) | Start::IsUnknown(_) | Start::Exists(_) => true,
                Start::LikeRegex { .. } => true,
                Start::Binary(operator, ..) => !operator.is_arithmetic(),
                _ => false,
            }
    }
}

/// The text of a path as it is kept.
pub fn settled(text: &str) -> Result<String, Error> {
    parser::parse(text).map(|path| path.to_string())
}
