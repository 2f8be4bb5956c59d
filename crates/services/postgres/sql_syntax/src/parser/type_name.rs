//! Names of types. The standard's spellings become the names in `pg_catalog`.

use super::Parser;
use crate::error::Result;
use crate::lexer::TokenKind;
use crate::tree::{
    CastForm, Expr, ExprKind, Ident, IntervalFields, Literal, Name, TypeName, TypedColumn,
};

/// Each field of an interval, and those that may follow its TO.
const INTERVAL_FIELDS: [(&str, &[&str]); 6] = [
    ("year", &["month"]),
    ("month", &[]),
    ("day", &["hour", "minute", "second"]),
    ("hour", &["minute", "second"]),
    ("minute", &["second"]),
    ("second", &[]),
];

impl Parser<'_> {
    /// `Typename` in PostgreSQL's grammar, without SETOF.
    pub fn type_name(&mut self) -> Result<TypeName> {
        let mark = self.mark();
        let mut found = if self.at_standard_type() {
            let mut found = self.standard_type()?;
            if found.modifiers.is_empty() {
                match found.name.last() {
                    "bpchar" | "bit" => found.modifiers.push("1".to_owned()),
                    "interval" => self.interval_fields(&mut found)?,
                    _ => {}
                }
            }
            found
        } else {
            let first = self.type_function_ident()?;
            let name = self.name_after(first)?;
            TypeName { modifiers: self.type_modifiers()?, ..TypeName::new(name) }
        };
        found.is_array = self.dimensions()?;
        found.span = self.span_from(mark);
        Ok(found)
    }

    /// PostgreSQL ignores SETOF in a cast.
    pub(super) fn cast_type(&mut self) -> Result<Box<TypeName>> {
        self.take("setof");
        Ok(Box::new(self.type_name()?))
    }

    pub(super) fn typed_column(&mut self) -> Result<TypedColumn> {
        let (name, type_name) = (self.ident()?, self.type_name()?);
        Ok(TypedColumn { name, type_name, collation: self.after("collate", Self::name)? })
    }

    /// Returns whether there are any.
    fn dimensions(&mut self) -> Result<bool> {
        if self.take("array") {
            if self.after("[", Self::unsigned)?.is_some() {
                self.expect("]")?;
            }
            return Ok(true);
        }
        let is_array = self.at("[");
        while self.take("[") {
            if !self.at("]") {
                self.unsigned()?;
            }
            self.expect("]")?;
        }
        Ok(is_array)
    }

    fn at_standard_type(&self) -> bool {
        match self.word() {
            "int" | "integer" | "smallint" | "bigint" | "real" | "float" | "decimal" | "dec"
            | "numeric" | "boolean" | "bit" | "character" | "char" | "varchar" | "nchar"
            | "time" | "timestamp" | "interval" => true,
            "double" => self.word_at(1) == "precision" || self.is_lenient,
            "national" => matches!(self.word_at(1), "character" | "char"),
            _ => false,
        }
    }

    /// Whether a word such as `time` begins a constant here. Otherwise it names a column.
    pub(super) fn at_standard_constant(&self) -> bool {
        self.at_standard_type()
            && match self.word_at(1) {
                "(" | "varying" | "precision" | "character" | "char" => true,
                "with" | "without" => self.word_at(2) == "time",
                _ if self.is_lenient && self.peek_at(1).kind == TokenKind::Number => true,
                _ => self.peek_at(1).kind == TokenKind::String,
            }
    }

    /// `timestamp '…'`. A `char` or `bit` has the length of its value here.
    pub(super) fn standard_constant(&mut self) -> Result<ExprKind> {
        let mut to = self.standard_type()?;
        let value = match self.peek() {
            number if self.is_lenient && number.kind == TokenKind::Number => {
                let kind = ExprKind::Literal(Literal::String(self.number()?));
                Box::new(Expr { kind, span: number.span })
            }
            _ => self.string_constant()?,
        };
        if to.name.last() == "interval" && to.modifiers.is_empty() {
            self.interval_fields(&mut to)?;
        }
        Ok(ExprKind::Cast { value, to: Box::new(to), form: CastForm::Prefix })
    }

    /// Without the fields of an interval, and without a default length.
    fn standard_type(&mut self) -> Result<TypeName> {
        let mark = self.mark();
        self.take("national");
        let (name, modifiers) = match self.advance().word() {
            "int" | "integer" => ("int4", Vec::new()),
            "smallint" => ("int2", Vec::new()),
            "bigint" => ("int8", Vec::new()),
            "real" => ("float4", Vec::new()),
            "boolean" => ("bool", Vec::new()),
            "double" => {
                self.take("precision");
                ("float8", Vec::new())
            }
            "float" => (self.float_type()?, Vec::new()),
            "decimal" | "dec" | "numeric" => ("numeric", self.type_modifiers()?),
            "bit" => (if self.take("varying") { "varbit" } else { "bit" }, self.type_modifiers()?),
            "varchar" => ("varchar", self.length()?),
            "interval" => ("interval", self.length()?),
            first @ ("time" | "timestamp") => {
                let precision = self.length()?;
                let name = match (first, self.has_time_zone()?) {
                    ("time", false) => "time",
                    ("time", true) => "timetz",
                    (_, false) => "timestamp",
                    (_, true) => "timestamptz",
                };
                (name, precision)
            }
            _ => (if self.take("varying") { "varchar" } else { "bpchar" }, self.length()?),
        };
        if self.is_lenient {
            // A display width: `int(11)`.
            self.precision()?;
        }
        let span = self.span_from(mark);
        let parts = ["pg_catalog", name].map(|part| Ident { value: part.to_owned(), span });
        Ok(TypeName { modifiers, ..TypeName::new(Name(parts.into())) })
    }

    fn float_type(&mut self) -> Result<&'static str> {
        let span = self.peek_at(1).span;
        let message = match self.precision()? {
            Some(1..=24) => return Ok("float4"),
            Some(25..=53) | None => return Ok("float8"),
            Some(0) => "precision for type float must be at least 1 bit",
            Some(_) => "precision for type float must be less than 54 bits",
        };
        Err(self.error("22023", message, span))
    }

    fn has_time_zone(&mut self) -> Result<bool> {
        let has_zone = self.take_all(&["with", "time"]);
        if has_zone || self.take_all(&["without", "time"]) {
            self.expect("zone")?;
        }
        Ok(has_zone)
    }

    fn length(&mut self) -> Result<Vec<String>> {
        Ok(Vec::from_iter(self.precision()?.map(|length| length.to_string())))
    }

    fn interval_fields(&mut self, interval: &mut TypeName) -> Result<()> {
        let Some((first, later)) = INTERVAL_FIELDS.into_iter().find(|(field, _)| self.take(field))
        else {
            return Ok(());
        };
        let last =
            if !later.is_empty() && self.take("to") { self.expect_any(later)? } else { first };
        if last == "second" {
            interval.modifiers = self.length()?;
        }
        interval.interval_fields = Some(IntervalFields { first, last });
        Ok(())
    }

    fn type_modifiers(&mut self) -> Result<Vec<String>> {
        if !self.at("(") {
            return Ok(Vec::new());
        }
        self.enclosed_list(|parser| {
            let modifier = parser.expression()?;
            parser.type_modifier(modifier)
        })
    }

    pub(super) fn type_modifier(&self, modifier: Expr) -> Result<String> {
        match modifier.kind {
            ExprKind::Literal(Literal::Number(text) | Literal::String(text)) => Ok(text),
            ExprKind::Column(name) if name.0.len() == 1 => Ok(name.last().to_owned()),
            _ => {
                let message = "type modifiers must be simple constants or identifiers";
                Err(self.error("42601", message, modifier.span))
            }
        }
    }
}
