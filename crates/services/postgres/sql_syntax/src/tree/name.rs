//! Positions, names and the names of types.

/// The bytes of the source text that a node was read from.
///
/// All spans are equal, so that trees compare by content. `key` tells nodes apart.
#[derive(Clone, Copy, Debug, Default)]
pub struct Span {
    pub start: u32,
    pub end: u32,
}

impl PartialEq for Span {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Span {
    /// For a node that has no source.
    pub const NONE: Self = Self { start: 0, end: 0 };

    /// From the start of this span to the end of `last`.
    #[must_use]
    pub fn to(self, last: Self) -> Self {
        Self { start: self.start, end: last.end }
    }

    /// The first byte, unless the node has no source.
    pub fn location(self) -> Option<u32> {
        (self.end > 0).then_some(self.start)
    }

    /// Identifies a node among those of its kind in one text.
    pub fn key(self) -> u64 {
        u64::from(self.start) << 32 | u64::from(self.end)
    }

    pub fn of(self, text: &str) -> &str {
        text.get(self.start as usize..self.end as usize).unwrap_or_default()
    }
}

/// An identifier: without quotes, folded to lower case unless it had them, and cut to 63 bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct Ident {
    pub value: String,
    pub span: Span,
}

impl Ident {
    pub fn new(value: impl Into<String>) -> Self {
        Self { value: value.into(), span: Span::NONE }
    }
}

/// Identifiers with dots between them. Invariant: at least one.
#[derive(Clone, Debug, PartialEq)]
pub struct Name(pub Vec<Ident>);

impl Name {
    pub fn new(parts: &[&str]) -> Self {
        Self(parts.iter().copied().map(Ident::new).collect())
    }

    /// The name without its qualifiers.
    pub fn last(&self) -> &str {
        self.0.last().map_or("", |part| &part.value)
    }

    pub fn parts(&self) -> Vec<&str> {
        self.0.iter().map(|part| part.value.as_str()).collect()
    }

    /// The last part, if the name has no qualifier or `pg_catalog`.
    pub fn builtin(&self) -> Option<&str> {
        match &self.0[..] {
            [name] => Some(&name.value),
            [schema, name] if schema.value == "pg_catalog" => Some(&name.value),
            _ => None,
        }
    }

    pub fn span(&self) -> Span {
        let ends = self.0.first().zip(self.0.last());
        ends.map_or(Span::NONE, |(first, last)| first.span.to(last.span))
    }
}

impl From<Ident> for Name {
    fn from(name: Ident) -> Self {
        Self(vec![name])
    }
}

/// A type as it is written.
///
/// The standard's spellings become their names in the catalog, as in PostgreSQL: `integer` is
/// `pg_catalog.int4`, `float(10)` is `pg_catalog.float4`, and `char` is `pg_catalog.bpchar(1)`.
/// The printer restores them. All other names, such as `text` and `serial`, stay as they are.
#[derive(Clone, Debug, PartialEq)]
pub struct TypeName {
    pub name: Name,
    /// Numbers, words or strings in parentheses. For an interval, the precision of its seconds.
    pub modifiers: Vec<String>,
    pub interval_fields: Option<IntervalFields>,
    /// PostgreSQL ignores the number and the bounds of dimensions.
    pub is_array: bool,
    /// `table.column%TYPE` in the signature of a function: `name` is that of a column.
    pub is_of_column: bool,
    pub span: Span,
}

impl TypeName {
    pub fn new(name: Name) -> Self {
        let span = name.span();
        Self {
            name,
            modifiers: Vec::new(),
            interval_fields: None,
            is_array: false,
            is_of_column: false,
            span,
        }
    }
}

/// `DAY TO SECOND`. A single field is both the first and the last.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct IntervalFields {
    /// `year`, `month`, `day`, `hour`, `minute` or `second`.
    pub first: &'static str,
    pub last: &'static str,
}
