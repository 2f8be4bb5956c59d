//! The items of FROM: tables, subqueries, functions and joins.

use super::Parser;
use crate::error::Result;
use crate::tree::{
    Alias, ExprKind, FromItem, Ident, Join, JoinCondition, JoinKind, Literal, Query, Sample, Span,
    TableFunction,
};

impl Parser<'_> {
    pub(super) fn table_list(&mut self) -> Result<Vec<FromItem>> {
        self.list(Self::joined_table)
    }

    /// `table_ref` in PostgreSQL's grammar.
    pub(super) fn joined_table(&mut self) -> Result<FromItem> {
        self.nested(|parser| {
            let mut left = parser.single_table()?;
            while parser.take_join_prefix() {
                left = FromItem::Join(Box::new(parser.join(left)?));
                parser.grow()?;
            }
            Ok(left)
        })
    }

    /// Whether a join is next. Consumes the `GLOBAL` of other dialects before it.
    fn take_join_prefix(&mut self) -> bool {
        if self.at("global") && self.begins_join(1) {
            self.advance();
        }
        self.begins_join(0)
    }

    fn begins_join(&self, ahead: usize) -> bool {
        let word = self.word_at(ahead);
        matches!(word, "join" | "inner" | "left" | "right" | "full" | "cross" | "natural")
    }

    fn join(&mut self, left: FromItem) -> Result<Join> {
        let prefix = self.take_any(&["cross", "natural"]);
        let kinds = ["inner", "left", "right", "full"];
        let kind = match if prefix == Some("cross") { None } else { self.take_any(&kinds) } {
            Some("left") => JoinKind::Left,
            Some("right") => JoinKind::Right,
            Some("full") => JoinKind::Full,
            _ => JoinKind::Inner,
        };
        if kind != JoinKind::Inner {
            self.take("outer");
        }
        self.expect("join")?;
        let (right, condition) = match prefix {
            Some("cross") => (self.nested(Self::single_table)?, JoinCondition::Cross),
            Some(_) => (self.nested(Self::single_table)?, JoinCondition::Natural),
            // In `a JOIN b JOIN c ON x ON y`, the second join is the right side of the first.
            None => (self.joined_table()?, self.join_condition()?),
        };
        Ok(Join { kind, left, right, condition, alias: None })
    }

    fn join_condition(&mut self) -> Result<JoinCondition> {
        if self.is_lenient && !matches!(self.word(), "on" | "using") {
            return Ok(JoinCondition::On(ExprKind::Literal(Literal::Bool(true)).into()));
        }
        if self.expect_any(&["on", "using"])? == "on" {
            return Ok(JoinCondition::On(self.expression()?));
        }
        let columns = self.enclosed_list(Self::ident)?;
        let alias = if self.at_as_of() { None } else { self.after("as", Self::ident)? };
        Ok(JoinCondition::Using { columns, alias })
    }

    fn single_table(&mut self) -> Result<FromItem> {
        let lateral = self.take("lateral");
        if self.at("(") {
            if !lateral {
                return self.parenthesized_table();
            }
            let query = Box::new(self.enclosed(Self::query)?);
            return Ok(FromItem::Subquery { lateral, query, alias: self.alias()? });
        }
        if self.at_json_table() {
            let query = Box::new(self.nested(Self::json_table)?);
            let own = || Alias { name: Ident::new("json_table"), columns: Vec::new() };
            let alias = Some(self.alias()?.unwrap_or_else(own));
            return Ok(FromItem::Subquery { lateral: true, query, alias });
        }
        let is_function = self.at_function() && !self.at("only");
        if lateral || is_function || self.at_all(&["rows", "from"]) {
            return self.table_functions(lateral);
        }
        let (relation, alias) = (self.relation()?, self.alias()?);
        // Of other dialects. Readers never wait for writers.
        self.take_all(&["with", "(", "nolock", ")"]);
        let sample = self.after("tablesample", Self::sample)?.map(Box::new);
        Ok(FromItem::Table { relation, alias, sample })
    }

    fn parenthesized_table(&mut self) -> Result<FromItem> {
        self.expect("(")?;
        let mark = self.mark();
        let query: Query = if self.at_query() {
            self.query()?
        } else {
            match self.joined_table()? {
                FromItem::Subquery { lateral: false, query, alias: None } => {
                    self.query_after(*query, mark)?
                }
                FromItem::Join(mut join) if join.alias.is_none() => {
                    self.expect(")")?;
                    join.alias = self.alias()?;
                    return Ok(FromItem::Join(join));
                }
                _ => return Err(self.unexpected()),
            }
        };
        self.expect(")")?;
        Ok(FromItem::Subquery { lateral: false, query: Box::new(query), alias: self.alias()? })
    }

    fn take_alias_prefix(&mut self) -> bool {
        if self.at("global") && self.begins_join(1) {
            return self.has_table_called_global();
        }
        !self.at_as_of() && (self.take("as") || self.at_ident())
    }

    /// In `t global JOIN u`, the word is an alias if anything is qualified with it.
    fn has_table_called_global(&mut self) -> bool {
        let mut pairs = self.tokens.windows(2);
        let find = || pairs.any(|pair| pair[0].text == "global" && pair[1].word() == ".");
        *self.qualifies_with_global.get_or_insert_with(find)
    }

    fn alias(&mut self) -> Result<Option<Alias>> {
        if !self.take_alias_prefix() {
            return Ok(None);
        }
        Ok(Some(Alias { name: self.ident()?, columns: self.optional_columns()? }))
    }

    fn sample(&mut self) -> Result<Sample> {
        let (method, arguments) = (self.function_name()?, self.enclosed_list(Self::expression)?);
        let seed = self.after("repeatable", |parser| parser.enclosed(Self::expression))?;
        Ok(Sample { method, arguments, seed })
    }

    fn table_functions(&mut self, lateral: bool) -> Result<FromItem> {
        let mut functions = if self.take_all(&["rows", "from"]) {
            self.enclosed_list(|parser| {
                let call = parser.function()?;
                let columns = parser.after("as", |list| list.enclosed_list(Self::typed_column))?;
                Ok(TableFunction { call, columns: columns.unwrap_or_default() })
            })?
        } else {
            vec![TableFunction { call: self.function()?, columns: Vec::new() }]
        };
        let ordinality = self.take_all(&["with", "ordinality"]);
        if !self.take_alias_prefix() {
            return Ok(FromItem::Functions { lateral, functions, ordinality, alias: None });
        }
        let name = if self.at("(") { None } else { Some(self.ident()?) };
        let has_types = self.at("(") && (name.is_none() || !matches!(self.word_at(2), "," | ")"));
        let mut columns = Vec::new();
        if has_types {
            let span = self.peek_at(1).span;
            let typed = self.enclosed_list(Self::typed_column)?;
            self.only_function(&mut functions, span)?.columns = typed;
        } else {
            columns = self.optional_columns()?;
        }
        let alias = name.map(|name| Alias { name, columns });
        Ok(FromItem::Functions { lateral, functions, ordinality, alias })
    }

    /// The function that a column definition list in an alias belongs to.
    fn only_function<'f>(
        &self,
        functions: &'f mut [TableFunction],
        span: Span,
    ) -> Result<&'f mut TableFunction> {
        let message = match functions {
            [only] if only.columns.is_empty() => return Ok(only),
            [_] => "multiple column definition lists are not allowed for the same function",
            _ => "ROWS FROM() with multiple functions cannot have a column definition list",
        };
        Err(self.error("42601", message, span))
    }
}
