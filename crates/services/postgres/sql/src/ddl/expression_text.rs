//! Text of stored expressions, written as PostgreSQL shows them: with parentheses around each
//! operator, and the type behind each text.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::identifier::quoted;
use sql_types::value::bits;
use sql_types::value::data_type::{DataType, builtin, builtin_by_name, element_of, oid};
use sql_types::value::date_style::DateStyle;
use sql_types::value::text_form::{Forms, Style, input, to_text};
use sql_types::vector::is_vector;
use sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, Expr as Ast, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, InTarget, TypedString, UnaryOperator, Value,
};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use crate::bind::holds_times;
use crate::catalog::Catalog;
use crate::catalog::pretty::is_operation;
use crate::catalog::stored_calls::with_schemas;
use crate::catalog::stored_text::{Edit, edited, printed, quoted_literal, string_of, tokens_of};
use crate::context::Context;
use crate::functions;
use crate::names::{folded, parts};
use crate::plan::Signature;

/// For a literal whose type is not plain to see: it stays as it was written.
const BARE: Option<DataType> = Some(DataType::UNKNOWN);

/// An expression's text, and its type if that is plain to see.
type Shown = (String, Option<DataType>);

#[derive(Clone)]
pub(super) struct Writer<'a> {
    columns: &'a [(String, DataType)],
    catalog: Arc<Catalog>,
    search_path: Arc<[String]>,
    /// Columns belong to several rows, and are shown with the row's name.
    names_rows: bool,
    /// How the session reads times. They are stored as it has meant them; `None` keeps their text.
    style: Option<Arc<Style>>,
    now: i64,
}

impl<'a> Writer<'a> {
    pub(super) fn new(context: &Context, columns: &'a [(String, DataType)]) -> Self {
        let (catalog, search_path) =
            (context.known_catalog.clone(), context.settings.search_path.clone());
        let (style, now) = (Some(context.settings.style.clone()), context.transaction.start);
        Self { columns, catalog, search_path, names_rows: false, style, now }
    }

    /// For WHEN, over `old` and `new`.
    pub(super) fn of_trigger(context: &Context, columns: &'a [(String, DataType)]) -> Self {
        Self { names_rows: true, ..Self::new(context, columns) }
    }

    fn type_name(&self, data_type: DataType) -> String {
        // Without quotes it would have one bit.
        if data_type == DataType::plain(oid::BIT) {
            return "\"bit\"".to_owned();
        }
        self.catalog.shown_type(data_type, &self.search_path)
    }

    /// A default, whose literals have the column's type.
    pub(super) fn default(&self, ast: &Ast, data_type: DataType) -> String {
        let wanted = Some(DataType::plain(data_type.oid));
        let text = Self { style: None, ..self.clone() }.shown(ast, wanted).0;
        self.qualified(&text)
    }

    /// The text as it means the same from any search path.
    fn qualified(&self, text: &str) -> String {
        let (catalog, path) = (&self.catalog, &self.search_path);
        let text = catalog.with_collations(text, path, |oid| catalog.shown_collation(oid, &[]));
        with_schemas(&text, catalog, path)
    }

    /// A text in quotes. A time gets a form that all sessions read alike.
    fn quoted_text(&self, text: &str, kind: Option<DataType>) -> String {
        let Some((kind, style)) =
            kind.filter(|kind| holds_times(kind.oid)).zip(self.style.as_ref())
        else {
            return quoted_literal(text);
        };
        let style = Style { date_style: DateStyle::Iso, ..Style::clone(style) };
        let (catalog, search_path) = (&*self.catalog, &*self.search_path);
        let forms = Forms { style: &style, roles: None, catalog, search_path, now: self.now };
        match input(text, kind, &forms) {
            Ok(value) => quoted_literal(&to_text(&value, kind, &forms)),
            Err(_) => quoted_literal(text),
        }
    }

    /// A condition without its outermost parentheses.
    pub(super) fn condition(&self, ast: &Ast) -> String {
        let text = self.qualified(&self.shown(ast, None).0);
        let inner = text.strip_prefix('(').and_then(|text| text.strip_suffix(')'));
        match inner {
            Some(inner) if is_balanced(inner) => inner.to_owned(),
            _ => text,
        }
    }

    fn column(&self, name: &str) -> Option<DataType> {
        self.columns.iter().find(|(known, _)| known == name).map(|(_, data_type)| *data_type)
    }

    fn shown(&self, ast: &Ast, wanted: Option<DataType>) -> Shown {
        match ast {
            Ast::Nested(inner) => self.shown(inner, wanted),
            Ast::Identifier(name)
                if name.quote_style.is_none() && self.column(&folded(name)).is_none() =>
            {
                (name.value.to_uppercase(), None)
            }
            Ast::Identifier(name) => (quoted(&folded(name)), self.column(&folded(name))),
            Ast::CompoundIdentifier(names) => {
                let name = names.last().map(folded).unwrap_or_default();
                let row = names.first().filter(|_| self.names_rows && names.len() > 1);
                let row = row.map(|row| format!("{}.", folded(row))).unwrap_or_default();
                (row + &quoted(&name), self.column(&name))
            }
            Ast::Value(value) => self.literal(&value.value, wanted),
            Ast::UnaryOp { op: UnaryOperator::Minus, expr } => {
                let (text, data_type) = self.operand(expr, wanted);
                let is_number = matches!(&**expr, Ast::Value(value)
                    if matches!(value.value, Value::Number(..)));
                match data_type.filter(|_| is_number) {
                    Some(kind) => (format!("'-{text}'::{}", self.type_name(kind)), data_type),
                    None => (format!("(- {text})"), data_type),
                }
            }
            Ast::UnaryOp { op: UnaryOperator::Not, expr } => {
                (format!("(NOT {})", self.shown(expr, None).0), Some(DataType::BOOL))
            }
            Ast::BinaryOp { left, op, right } => self.operator(left, op, right),
            Ast::IsNull(value) => {
                (format!("({} IS NULL)", self.operand(value, None).0), Some(DataType::BOOL))
            }
            Ast::IsNotNull(value) => {
                (format!("({} IS NOT NULL)", self.operand(value, None).0), Some(DataType::BOOL))
            }
            Ast::In { expr, target: InTarget::List(list), negated, .. } => {
                self.in_list(expr, list, *negated)
            }
            Ast::Like { negated, expr, pattern, escape_char: None, .. } => (
                self.like(expr, pattern, if *negated { "!~~" } else { "~~" }),
                Some(DataType::BOOL),
            ),
            Ast::ILike { negated, expr, pattern, escape_char: None, .. } => (
                self.like(expr, pattern, if *negated { "!~~*" } else { "~~*" }),
                Some(DataType::BOOL),
            ),
            Ast::Between { expr, negated: false, low, high } => {
                (self.between(expr, low, high), Some(DataType::BOOL))
            }
            Ast::IsDistinctFrom(left, right) => {
                let (left, kind) = self.operand(left, BARE);
                let right = self.operand(right, kind.or(BARE)).0;
                (format!("({left} IS DISTINCT FROM {right})"), Some(DataType::BOOL))
            }
            Ast::IsNotDistinctFrom(left, right) => {
                let distinct = Ast::IsDistinctFrom(left.clone(), right.clone());
                (format!("(NOT {})", self.shown(&distinct, None).0), Some(DataType::BOOL))
            }
            Ast::QualifiedWildcard(name, _) => (format!("{}.*", parts(name).join(".")), None),
            Ast::Cast { expr, data_type, .. } => {
                let kind = data_type.to_string().to_lowercase();
                let known = builtin_by_name(&kind).map(DataType::plain);
                (self.cast(expr, data_type), known.filter(|kind| kind.oid != oid::VARCHAR))
            }
            Ast::TypedString(typed) => self.typed_text(typed),
            Ast::Function(function) => self.call(function),
            other => (printed(other), None),
        }
    }

    /// A value beside an operator that binds more tightly than NOT.
    fn operand(&self, ast: &Ast, wanted: Option<DataType>) -> Shown {
        let (text, kind) = self.shown(ast, wanted);
        // Forms that are kept as they were typed, such as `a IS TRUE`, have none of their own.
        let needs_parentheses = matches!(ast, Ast::Nested(_)) && is_operation(&text);
        (if needs_parentheses { format!("({text})") } else { text }, kind)
    }

    /// `TIMESTAMP '…'` and its like.
    fn typed_text(&self, typed: &TypedString) -> Shown {
        let kind = builtin_by_name(&self.written_type(&typed.data_type));
        match kind.filter(|kind| holds_times(*kind) && self.style.is_some()) {
            Some(kind) => self.literal(&typed.value.value, Some(DataType::plain(kind))),
            None => (printed(typed), None),
        }
    }

    fn between(&self, value: &Ast, low: &Ast, high: &Ast) -> String {
        let shown = self.operand(value, BARE);
        let above = self.beside(value, shown.clone(), &BinaryOperator::GtEq, low).0;
        let below = self.beside(value, shown, &BinaryOperator::LtEq, high).0;
        format!("({above} AND {below})")
    }

    fn like(&self, value: &Ast, pattern: &Ast, operator: &str) -> String {
        let (value, kind) = self.operand(value, Some(DataType::TEXT));
        let value = as_argument(value, kind);
        format!("({value} {operator} {})", self.operand(pattern, Some(DataType::TEXT)).0)
    }

    fn cast(&self, ast: &Ast, data_type: &sqlparser::ast::DataType) -> String {
        let kind = self.written_type(data_type);
        let text = match ast {
            Ast::Value(value) => match string_of(&value.value) {
                Some(text) => self.quoted_text(text, builtin_by_name(&kind).map(DataType::plain)),
                None => format!("({value})"),
            },
            other => format!("({})", self.shown(other, None).0),
        };
        format!("{text}::{kind}")
    }

    /// A type as a cast names it.
    fn written_type(&self, data_type: &sqlparser::ast::DataType) -> String {
        let kind = match data_type {
            sqlparser::ast::DataType::Bit(None) => return "bit(1)".to_owned(),
            sqlparser::ast::DataType::Custom(name, modifiers)
                if !modifiers.is_empty()
                    && parts(name)
                        .last()
                        .and_then(|it| builtin_by_name(it))
                        .is_some_and(is_vector) =>
            {
                return data_type.to_string().to_lowercase();
            }
            // Capitals within quotes count.
            sqlparser::ast::DataType::Custom(name, _) => {
                parts(name).iter().map(|part| quoted(part)).collect::<Vec<_>>().join(".")
            }
            sqlparser::ast::DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) => {
                return format!("{}[]", self.written_type(element));
            }
            other => other.to_string().to_lowercase(),
        };
        let known = builtin_by_name(&kind);
        known.map_or(kind, |oid| self.type_name(DataType::plain(oid)))
    }

    fn call(&self, function: &Function) -> Shown {
        let name = parts(&function.name).join(".");
        let FunctionArguments::List(list) = &function.args else {
            return (name.to_uppercase(), None);
        };
        let has_one_type = matches!(name.as_str(), "coalesce" | "greatest" | "least" | "nullif");
        let common = list.args.iter().find_map(|argument| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::Identifier(column))) => {
                self.column(&folded(column))
            }
            _ => None,
        });
        let common = common.filter(|_| has_one_type);
        let mut shown: Vec<Shown> = Vec::with_capacity(list.args.len());
        for argument in &list.args {
            shown.push(match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) if is_text(value) => {
                    (String::new(), BARE)
                }
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => {
                    self.shown(value, common.or(BARE))
                }
                other => (printed(other), None),
            });
        }
        let types: Option<Vec<DataType>> = shown.iter().map(|(_, kind)| *kind).collect();
        let is_own = self.catalog.routines.values().any(|routine| routine.name == name);
        let signature =
            types.filter(|_| !has_one_type && !is_own).and_then(|types| settled(&name, &types));
        let arguments = shown.into_iter().zip(&list.args).enumerate();
        let arguments = arguments.map(|(position, ((text, kind), argument))| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) if kind == BARE => {
                let known = signature.as_ref().and_then(|found| found.arguments.get(position));
                let known = literal_type(&name, position, list.args.len()).or(known.copied());
                self.shown(value, common.or(known).or(BARE)).0
            }
            _ if common.is_none() => as_argument(text, kind),
            _ => text,
        });
        let arguments = arguments.collect::<Vec<_>>().join(", ");
        match name.as_str() {
            "normalize" if !is_own => (format!("NORMALIZE({arguments})"), Some(DataType::TEXT)),
            // These are no functions, but expressions of their own.
            name if has_one_type => (format!("{}({arguments})", name.to_uppercase()), common),
            _ => {
                let name = parts(&function.name).iter().map(called_name).collect::<Vec<_>>();
                (format!("{}({arguments})", name.join(".")), signature.map(|found| found.result))
            }
        }
    }

    fn in_list(&self, value: &Ast, list: &[Ast], negated: bool) -> Shown {
        let (text, data_type) = self.operand(value, BARE);
        // `= ANY` cannot compare with whole arrays.
        if data_type.is_none_or(|kind| element_of(kind.oid).is_some()) {
            let texts: Vec<String> = list.iter().map(|value| self.shown(value, BARE).0).collect();
            let operator = if negated { "NOT IN" } else { "IN" };
            return (format!("({text} {operator} ({}))", texts.join(", ")), Some(DataType::BOOL));
        }
        let varchar = matches!(data_type, Some(DataType { oid: oid::VARCHAR, .. }));
        let wanted =
            data_type.map(|kind| if varchar { DataType::plain(oid::VARCHAR) } else { kind });
        let texts: Vec<String> = list.iter().map(|value| self.shown(value, wanted).0).collect();
        let array = match varchar {
            true => format!("(ARRAY[{}])::text[]", texts.join(", ")),
            false => format!("ARRAY[{}]", texts.join(", ")),
        };
        let text = if varchar { format!("({text})::text") } else { text };
        let operator = if negated { "<> ALL" } else { "= ANY" };
        (format!("({text} {operator} ({array}))"), Some(DataType::BOOL))
    }

    fn literal(&self, value: &Value, wanted: Option<DataType>) -> Shown {
        if let Some(text) = string_of(value) {
            if wanted == BARE {
                return (quoted_literal(text), None);
            }
            let kind = wanted.map_or(DataType::TEXT, |kind| DataType::plain(kind.oid));
            let text = self.quoted_text(text, Some(kind));
            return (format!("{text}::{}", self.type_name(kind)), Some(kind));
        }
        match value {
            Value::SingleQuotedByteStringLiteral(digits) => self.bits(digits),
            Value::HexStringLiteral(digits) => self.bits(&format!("x{digits}")),
            Value::Number(digits, _) => {
                let kind = match digits.parse::<i64>() {
                    Ok(value) if i32::try_from(value).is_ok() => oid::INT4,
                    Ok(_) => oid::INT8,
                    Err(_) => oid::NUMERIC,
                };
                let text = match kind {
                    oid::INT8 => format!("'{digits}'::bigint"),
                    _ => digits.clone(),
                };
                (text, Some(DataType::plain(kind)))
            }
            Value::Boolean(value) => (value.to_string(), Some(DataType::BOOL)),
            Value::Null => match wanted {
                Some(kind) if wanted != BARE => (format!("NULL::{}", self.type_name(kind)), None),
                _ => ("NULL".to_owned(), None),
            },
            other => (other.to_string(), None),
        }
    }

    fn bits(&self, digits: &str) -> Shown {
        let kind = DataType::plain(oid::BIT);
        let text = bits::read_text(digits).unwrap_or_default();
        (format!("{}::{}", quoted_literal(text.as_text()), self.type_name(kind)), Some(kind))
    }

    fn operator(&self, left: &Ast, operator: &BinaryOperator, right: &Ast) -> Shown {
        if matches!(operator, BinaryOperator::And | BinaryOperator::Or) {
            // A chain has one pair of parentheses.
            let mut parts = vec![self.shown(right, None).0];
            let mut rest = left;
            while let Ast::BinaryOp { left, op, right } = rest
                && op == operator
            {
                parts.push(self.shown(right, None).0);
                rest = left;
            }
            parts.push(self.shown(rest, None).0);
            parts.reverse();
            return (format!("({})", parts.join(&format!(" {operator} "))), Some(DataType::BOOL));
        }
        // `<@ ANY` has an array behind it, which keeps its parentheses.
        if matches!(operator, BinaryOperator::Custom(symbol) if symbol.contains(' ')) {
            let (value, array) = (self.operand(left, BARE).0, self.shown(right, BARE).0);
            return (format!("({value} {operator} ({array}))"), Some(DataType::BOOL));
        }
        self.beside(left, self.operand(left, BARE), operator, right)
    }

    /// An operator behind a value. Nothing but literals is written twice: it could be long.
    fn beside(&self, left: &Ast, shown: Shown, operator: &BinaryOperator, right: &Ast) -> Shown {
        let (first, first_type) = shown;
        // A number can have a text behind it, and a document is asked for a key.
        let beside = |known| functions::literal_beside(&operator.to_string(), known);
        let wanted = first_type.map(beside).or(BARE);
        let (second, second_type) = self.operand(right, wanted);
        let before = |known| functions::literal_before(&operator.to_string(), known);
        let (first, second) = match (first_type, second_type) {
            (None, None) if is_text(left) && is_text(right) => {
                let text = Some(DataType::TEXT);
                (self.shown(left, text).0, self.shown(right, text).0)
            }
            (None, Some(known)) if is_text(left) => {
                (self.shown(left, Some(before(known))).0, second)
            }
            _ => (first, second),
        };
        let as_text = |text: String, data_type: Option<DataType>| match data_type {
            Some(DataType { oid: oid::VARCHAR, .. }) if !text.contains("::") => {
                format!("({text})::text")
            }
            Some(DataType { oid: oid::NUMERIC, .. }) | None => text,
            _ => text,
        };
        let numeric = matches!(first_type, Some(DataType { oid: oid::NUMERIC, .. }));
        let integer = matches!(second_type, Some(DataType { oid: oid::INT4, .. }));
        let second = match (
            numeric && integer,
            matches!(first_type, Some(DataType { oid: oid::VARCHAR, .. })),
        ) {
            (true, _) => format!("({second})::numeric"),
            (_, true) => with_casts_to_text(&second),
            _ => second,
        };
        let text = format!("({} {operator} {second})", as_text(first, first_type));
        let comparison = matches!(
            operator,
            BinaryOperator::Eq
                | BinaryOperator::NotEq
                | BinaryOperator::Lt
                | BinaryOperator::LtEq
                | BinaryOperator::Gt
                | BinaryOperator::GtEq
        );
        let result = || settled(&operator.to_string(), &[first_type?, second_type?]);
        let result = || result().map(|found| found.result);
        (text, if comparison { Some(DataType::BOOL) } else { result() })
    }
}

/// A word of SQL may name a function as it is. Capitals and other signs need quotes.
fn called_name(name: impl AsRef<str>) -> String {
    let name = name.as_ref();
    let is_plain = |sign: char| sign.is_ascii_lowercase() || sign.is_ascii_digit() || sign == '_';
    if name.chars().all(is_plain) { name.to_owned() } else { quoted(name) }
}

/// A varchar is shown as the text that a function gets.
fn as_argument(text: String, kind: Option<DataType>) -> String {
    match kind {
        Some(DataType { oid: oid::VARCHAR, .. }) => format!("({text})::text"),
        _ => text,
    }
}

fn is_text(ast: &Ast) -> bool {
    matches!(ast, Ast::Value(value) if string_of(&value.value).is_some())
}

/// Turns each cast to a varchar of any length into one to text.
fn with_casts_to_text(text: &str) -> String {
    edited(text, |tokens, at| match &tokens[at..] {
        [Token::DoubleColon, Token::Word(first), _, Token::Word(second), rest @ ..]
            if (first.keyword, second.keyword) == (Keyword::CHARACTER, Keyword::VARYING)
                && rest.first() != Some(&Token::LParen) =>
        {
            Some(Edit { tokens: 4, text: "::text".to_owned() })
        }
        _ => None,
    })
}

fn settled(name: &str, types: &[DataType]) -> Option<Signature> {
    let (_, signature) = functions::resolve(name, types).ok()?;
    let is_plain = |kind: &DataType| {
        kind.oid != oid::UNKNOWN && builtin(kind.oid).is_some_and(|found| found.kind != 'p')
    };
    Some(signature).filter(|found| found.arguments.iter().all(is_plain) && is_plain(&found.result))
}

/// What a text among the arguments of a function is.
fn literal_type(function: &str, position: usize, count: usize) -> Option<DataType> {
    Some(DataType::plain(match (function, position, count) {
        ("nextval", ..) => oid::REGCLASS,
        ("setweight", 1, _) => oid::CHAR,
        ("json_to_tsvector" | "jsonb_to_tsvector", 0, 3) => oid::REGCONFIG,
        ("json_to_tsvector" | "jsonb_to_tsvector", ..) => oid::TEXT,
        (name, 0, 2) if name.ends_with("to_tsvector") || name.ends_with("to_tsquery") => {
            oid::REGCONFIG
        }
        _ => return None,
    }))
}

/// The text of an expression in which a column has another name.
pub(super) fn renamed(text: &str, old: &str, new: &str) -> Result<String, Error> {
    if tokens_of(text).is_empty() {
        return Err(Error::new(state::SYNTAX_ERROR, format!("cannot read \"{text}\"")));
    }
    Ok(edited(text, |tokens, at| is_column(tokens, at, old).then(|| Edit::of_token(quoted(new)))))
}

/// Whether an expression uses a column.
pub(super) fn mentions(text: &str, column: &str) -> bool {
    let tokens = tokens_of(text);
    (0..tokens.len()).any(|at| is_column(&tokens, at, column))
}

/// Whether the token at this place is the column, and no function, type, table or schema.
fn is_column(tokens: &[Token], at: usize, column: &str) -> bool {
    match &tokens[at..] {
        [_, Token::LParen, ..] | [_, Token::Period, Token::Word(_) | Token::Mul, ..] => false,
        [Token::Word(_), ..] if is_in_type(&tokens[..at]) => false,
        // Some forms, such as CASE, are kept as they were typed. Keywords are in capitals there.
        [Token::Word(word), ..] if word.quote_style.is_none() => {
            let is_keyword = word.keyword != Keyword::NoKeyword
                && !word.value.contains(|letter: char| letter.is_lowercase());
            !is_keyword && word.value.to_ascii_lowercase() == column
        }
        [Token::Word(word), ..] => word.value == column,
        _ => false,
    }
}

/// Whether a word behind these tokens is a part of the type of a cast, or names a collation.
fn is_in_type(before: &[Token]) -> bool {
    match before {
        [.., Token::DoubleColon] => true,
        [rest @ .., Token::Word(_), Token::Period] => is_in_type(rest),
        // `timestamp(3) with time zone`
        [.., Token::Word(word), Token::Whitespace(_)] => match word.keyword {
            Keyword::WITH | Keyword::WITHOUT | Keyword::COLLATE => true,
            Keyword::TIME | Keyword::DOUBLE | Keyword::CHARACTER | Keyword::BIT => {
                is_in_type(&before[..before.len() - 2])
            }
            _ => false,
        },
        _ => false,
    }
}

/// Whether no parenthesis of the text is closed before it is opened.
fn is_balanced(text: &str) -> bool {
    let depth = tokens_of(text).iter().try_fold(0_usize, |depth, token| match token {
        Token::LParen => Some(depth + 1),
        Token::RParen => depth.checked_sub(1),
        _ => Some(depth),
    });
    depth == Some(0)
}
