//! INSERT, UPDATE, DELETE and MERGE.

use super::Parser;
use crate::error::Result;
use crate::tree::{
    Assignment, ConflictAction, ConflictTarget, Delete, Expr, ExprKind, Ident, IndexElement,
    Insert, Merge, MergeAction, MergeClause, MergeMatch, OnConflict, Overriding, QueryBody,
    Relation, Returning, Span, Target, TargetColumn, Update,
};

impl Parser<'_> {
    pub fn at_write(&self) -> bool {
        matches!(self.word(), "insert" | "update" | "delete" | "merge")
    }

    pub(super) fn write(&mut self) -> Result<QueryBody> {
        Ok(match self.expect_any(&["insert", "update", "delete", "merge"])? {
            "insert" => QueryBody::Insert(Box::new(self.insert()?)),
            "update" => QueryBody::Update(Box::new(self.update()?)),
            "delete" => QueryBody::Delete(Box::new(self.delete()?)),
            _ => QueryBody::Merge(Box::new(self.merge()?)),
        })
    }

    fn insert(&mut self) -> Result<Insert> {
        self.expect("into")?;
        let relation = Relation { name: self.name()?, only: false };
        let target = Target { relation, alias: self.after("as", Self::ident)? };
        let has_columns = self.at("(")
            && !matches!(self.word_at(1), "(" | "select" | "table" | "with")
            && !self.at_all(&["(", "values", "("]);
        let columns = if has_columns { self.target_columns()? } else { Vec::new() };
        let overriding = self.after("overriding", Self::overriding)?;
        let source = if !has_columns && overriding.is_none() && self.take("default") {
            self.expect("values").map(|()| None)?
        } else {
            Some(self.query()?)
        };
        let on_conflict = self.after("on", Self::on_conflict)?;
        Ok(Insert {
            target,
            columns,
            overriding,
            source,
            on_conflict,
            returning: self.returning()?,
        })
    }

    fn target_column(&mut self) -> Result<TargetColumn> {
        let name = self.ident()?;
        Ok(TargetColumn { name, steps: self.nested(Self::steps)? })
    }

    fn target_columns(&mut self) -> Result<Vec<TargetColumn>> {
        self.enclosed_list(Self::target_column)
    }

    fn overriding(&mut self) -> Result<Overriding> {
        let is_system = self.expect_any(&["system", "user"])? == "system";
        self.expect("value")?;
        Ok(if is_system { Overriding::SystemValue } else { Overriding::UserValue })
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        self.expect("conflict")?;
        let target = if self.at("(") {
            let elements = self.enclosed_list(Self::index_element)?;
            Some(ConflictTarget::Index { elements, filter: self.after("where", Self::expression)? })
        } else if self.take("on") {
            self.expect("constraint")?;
            Some(ConflictTarget::Constraint(self.ident()?))
        } else {
            None
        };
        self.expect("do")?;
        if self.expect_any(&["nothing", "update"])? == "nothing" {
            return Ok(OnConflict { target, action: ConflictAction::Nothing });
        }
        let (assignments, filter) = (self.assignments()?, self.after("where", Self::expression)?);
        Ok(OnConflict { target, action: ConflictAction::Update { assignments, filter } })
    }

    /// `index_elem` in PostgreSQL's grammar.
    pub fn index_element(&mut self) -> Result<IndexElement> {
        let expr = if self.at("(") {
            self.enclosed(Self::expression)?
        } else if self.at_function() {
            self.function()?
        } else {
            let column = self.ident()?;
            Expr { span: column.span, kind: ExprKind::Column(column.into()) }
        };
        let collation = self.after("collate", Self::name)?;
        let has_class = self.at_ident() && !self.at_nulls_order();
        let operator_class = if has_class { Some(self.name()?) } else { None };
        let has_options = has_class && self.at("(");
        let class_options =
            if has_options { self.enclosed_list(Self::class_option)? } else { Vec::new() };
        let (direction, nulls_first) = (self.direction(), self.nulls_first());
        Ok(IndexElement { expr, collation, operator_class, class_options, direction, nulls_first })
    }

    fn class_option(&mut self) -> Result<(Ident, Option<String>)> {
        let name = self.label()?;
        let value = self.after("=", |parser| match () {
            () if parser.at_number() => parser.number(),
            () if parser.at_string() => parser.string(),
            () => Ok(parser.label()?.value),
        })?;
        Ok((name, value))
    }

    fn returning(&mut self) -> Result<Returning> {
        let mut returning = Returning::default();
        if !self.take("returning") {
            return Ok(returning);
        }
        let aliases = self.after("with", |parser| parser.enclosed_list(Self::row_alias))?;
        for (row, span, alias) in aliases.unwrap_or_default() {
            let known = if row == "old" { &mut returning.old } else { &mut returning.new };
            if known.replace(alias).is_some() {
                let message = format!("{} cannot be specified multiple times", row.to_uppercase());
                return Err(self.error("42601", message, span));
            }
        }
        Ok(Returning { items: self.select_items()?, ..returning })
    }

    /// `OLD AS name` or `NEW AS name`.
    fn row_alias(&mut self) -> Result<(&'static str, Span, Ident)> {
        let (span, row) = (self.peek().span, self.expect_any(&["old", "new"])?);
        self.expect("as")?;
        Ok((row, span, self.ident()?))
    }

    fn target(&mut self) -> Result<Target> {
        let relation = self.relation()?;
        let has_alias = self.take("as") || (self.at_ident() && !self.at("set"));
        let alias = if has_alias { Some(self.ident()?) } else { None };
        // Of other dialects. All nodes have all tables.
        if self.take_all(&["on", "cluster"]) {
            if self.at_string() { self.string().map(drop)? } else { self.ident().map(drop)? }
        }
        Ok(Target { relation, alias })
    }

    fn assignments(&mut self) -> Result<Vec<Assignment>> {
        self.expect("set")?;
        self.list(|parser| {
            if parser.at("(") {
                let columns = parser.target_columns()?;
                parser.expect("=")?;
                return Ok(Assignment::Multiple { columns, value: parser.expression()? });
            }
            let column = parser.target_column()?;
            parser.expect("=")?;
            Ok(Assignment::Single { column, value: parser.expression()? })
        })
    }

    /// The condition or the cursor of an UPDATE or DELETE, and its RETURNING.
    fn filter_and_returning(&mut self) -> Result<(Option<Expr>, Option<Ident>, Returning)> {
        let found = match self.take_all(&["where", "current", "of"]) {
            true => (None, Some(self.ident()?), self.returning()?),
            false => (self.after("where", Self::expression)?, None, self.returning()?),
        };
        // Of other dialects. Without LIMIT, it selects the same rows.
        self.order_by()?;
        Ok(found)
    }

    fn update(&mut self) -> Result<Update> {
        let (target, assignments) = (self.target()?, self.assignments()?);
        let from = self.after("from", Self::table_list)?.unwrap_or_default();
        let (filter, current_of, returning) = self.filter_and_returning()?;
        Ok(Update { target, assignments, from, filter, current_of, returning })
    }

    fn delete(&mut self) -> Result<Delete> {
        // Other dialects name the target twice: `DELETE t FROM t`.
        let mark = self.mark();
        let repeats = self.at_ident() && matches!(self.word_at(1), "from" | ".");
        let repeated = if repeats { Some(self.name()?) } else { None };
        self.expect("from")?;
        let target = self.target()?;
        let known_as = || target.alias.clone().map_or(target.relation.name.clone(), Into::into);
        if repeated.is_some_and(|repeated| repeated != known_as()) {
            self.rewind(mark);
            return Err(self.unexpected());
        }
        let using = self.after("using", Self::table_list)?.unwrap_or_default();
        let (filter, current_of, returning) = self.filter_and_returning()?;
        Ok(Delete { target, using, filter, current_of, returning })
    }

    fn merge(&mut self) -> Result<Merge> {
        self.expect("into")?;
        let target = self.target()?;
        self.expect("using")?;
        let source = self.joined_table()?;
        self.expect("on")?;
        let on = self.expression()?;
        let mut clauses = vec![self.merge_clause()?];
        while self.at("when") {
            clauses.push(self.merge_clause()?);
        }
        Ok(Merge { target, source, on, clauses, returning: self.returning()? })
    }

    fn merge_clause(&mut self) -> Result<MergeClause> {
        self.expect("when")?;
        let is_matched = !self.take("not");
        self.expect("matched")?;
        let kind = match is_matched {
            true => MergeMatch::Matched,
            false => match self.after("by", |parser| parser.expect_any(&["source", "target"]))? {
                Some("source") => MergeMatch::NotMatchedBySource,
                _ => MergeMatch::NotMatchedByTarget,
            },
        };
        let condition = self.after("and", Self::expression)?;
        self.expect("then")?;
        let actions: &[&str] = match kind {
            MergeMatch::NotMatchedByTarget => &["insert", "do"],
            MergeMatch::Matched | MergeMatch::NotMatchedBySource => &["update", "delete", "do"],
        };
        let action = match self.expect_any(actions)? {
            "insert" => self.merge_insert()?,
            "update" => MergeAction::Update(self.assignments()?),
            "delete" => MergeAction::Delete,
            _ => self.expect("nothing").map(|()| MergeAction::Nothing)?,
        };
        Ok(MergeClause { kind, condition, action })
    }

    fn merge_insert(&mut self) -> Result<MergeAction> {
        let (mut columns, mut overriding, mut values) = (Vec::new(), None, Vec::new());
        if !self.take_all(&["default", "values"]) {
            if self.at("(") {
                columns = self.target_columns()?;
            }
            overriding = self.after("overriding", Self::overriding)?;
            self.expect("values")?;
            values = self.enclosed_list(Self::expression)?;
        }
        Ok(MergeAction::Insert { columns, overriding, values })
    }
}
