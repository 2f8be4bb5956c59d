//! Prints queries.

use super::Output;
use crate::tree::{
    Alias, CastForm, Direction, ExprKind, FromItem, GroupItem, Join, JoinCondition, JoinKind,
    Literal, LockStrength, LockWait, NamedWindow, Query, QueryBody, Relation, RowLock, SearchOrder,
    Select, SelectItem, SetOperation, SetOperator, SortKey, TableFunction, TypedColumn, WithQuery,
};

impl Output {
    pub(super) fn query(&mut self, query: &Query) {
        if let Some(with) = &query.with {
            self.push(if with.recursive { "WITH RECURSIVE " } else { "WITH " });
            self.list(&with.queries, Self::with_query);
            self.push(" ");
        }
        match &query.body {
            QueryBody::Select(select) => self.select(select),
            QueryBody::Values(rows) => self.clause("VALUES ", rows, |it, row| it.exprs(row)),
            QueryBody::SetOperations { first, rest } => self.set_operations(first, rest),
            QueryBody::Insert(insert) => self.insert(insert),
            QueryBody::Update(update) => self.update(update),
            QueryBody::Delete(delete) => self.delete(delete),
            QueryBody::Merge(merge) => self.merge(merge),
        }
        self.clause(" ORDER BY ", &query.order_by, Self::sort_key);
        match query.limit.as_deref().filter(|_| !query.with_ties) {
            Some(all) if all.kind == ExprKind::Literal(Literal::Null) => self.push(" LIMIT ALL"),
            limit => self.optional(" LIMIT ", limit),
        }
        self.optional(" OFFSET ", query.offset.as_deref());
        if let Some(limit) = query.limit.as_deref().filter(|_| query.with_ties) {
            self.push(" FETCH FIRST ");
            self.enclosed_if(!matches!(limit.kind, ExprKind::Literal(_)), limit);
            self.push(" ROWS WITH TIES");
        }
        query.locks.iter().for_each(|lock| self.lock(lock));
    }

    fn with_query(&mut self, named: &WithQuery) {
        self.ident(&named.name);
        self.idents(&named.columns);
        let keywords = match named.materialized {
            None => " AS ",
            Some(true) => " AS MATERIALIZED ",
            Some(false) => " AS NOT MATERIALIZED ",
        };
        self.subquery(keywords, &named.query);
        if let Some(search) = &named.search {
            let keywords = match search.order {
                SearchOrder::DepthFirst => " SEARCH DEPTH FIRST BY ",
                SearchOrder::BreadthFirst => " SEARCH BREADTH FIRST BY ",
            };
            self.clause(keywords, &search.columns, Self::ident);
            self.push(" SET ");
            self.ident(&search.sequence);
        }
        if let Some(cycle) = &named.cycle {
            self.clause(" CYCLE ", &cycle.columns, Self::ident);
            self.push(" SET ");
            self.ident(&cycle.mark);
            if let Some([marked, unmarked]) = &cycle.values {
                self.optional(" TO ", Some(marked));
                self.optional(" DEFAULT ", Some(unmarked));
            }
            self.push(" USING ");
            self.ident(&cycle.path);
        }
    }

    fn set_operations(&mut self, first: &Query, rest: &[SetOperation]) {
        let is_intersection = intersects(rest);
        self.set_operand(first, is_intersection);
        for operation in rest {
            self.push(match operation.operator {
                SetOperator::Union => " UNION ",
                SetOperator::Intersect => " INTERSECT ",
                SetOperator::Except => " EXCEPT ",
            });
            self.push_if(operation.all, "ALL ");
            self.set_operand(&operation.query, is_intersection);
        }
    }

    fn set_operand(&mut self, query: &Query, in_intersection: bool) {
        let binds_loosely = match &query.body {
            QueryBody::SetOperations { rest, .. } => in_intersection || !intersects(rest),
            _ => false,
        };
        let has_clauses = query.with.is_some()
            || query.limit.is_some()
            || query.offset.is_some()
            || !query.order_by.is_empty()
            || !query.locks.is_empty();
        if binds_loosely || has_clauses { self.subquery("", query) } else { self.query(query) }
    }

    fn select(&mut self, select: &Select) {
        self.push("SELECT");
        if let Some(on) = &select.distinct {
            self.push(" DISTINCT");
            self.clause(" ON (", on, Self::expr);
            self.push_if(!on.is_empty(), ")");
        }
        self.clause(" ", &select.items, Self::select_item);
        if let Some(into) = &select.into {
            self.push(" INTO ");
            self.push_if(into.temporary, "TEMPORARY ");
            self.push_if(into.unlogged, "UNLOGGED ");
            self.name(&into.name);
        }
        self.clause(" FROM ", &select.from, Self::source);
        self.optional(" AS OF SYSTEM TIME ", select.as_of.as_deref());
        self.optional(" WHERE ", select.filter.as_ref());
        let keywords = if select.group_distinct { " GROUP BY DISTINCT " } else { " GROUP BY " };
        self.clause(keywords, &select.group_by, Self::group_item);
        self.optional(" HAVING ", select.having.as_ref());
        self.clause(" WINDOW ", &select.windows, |output, NamedWindow { name, window }| {
            output.ident(name);
            output.push(" AS ");
            output.window(window);
        });
    }

    pub(super) fn select_item(&mut self, item: &SelectItem) {
        self.expr(&item.expr);
        if let Some(alias) = &item.alias {
            self.push(" AS ");
            self.ident(alias);
        }
    }

    fn group_item(&mut self, item: &GroupItem) {
        match item {
            GroupItem::Expr(expr) => self.expr(expr),
            GroupItem::Empty => self.push("()"),
            GroupItem::Rollup(all) | GroupItem::Cube(all) => {
                self.push(if matches!(item, GroupItem::Cube(_)) { "CUBE" } else { "ROLLUP" });
                self.exprs(all);
            }
            GroupItem::Sets(sets) => {
                self.push("GROUPING SETS ");
                self.enclosed(|output| output.list(sets, Self::group_item));
            }
        }
    }

    pub(super) fn sort_key(&mut self, key: &SortKey) {
        self.expr(&key.expr);
        self.order(key.direction.as_ref(), key.nulls_first);
    }

    pub(super) fn order(&mut self, direction: Option<&Direction>, nulls_first: Option<bool>) {
        match direction {
            None => {}
            Some(Direction::Ascending) => self.push(" ASC"),
            Some(Direction::Descending) => self.push(" DESC"),
            Some(Direction::Using(operator)) => {
                self.push(" USING ");
                self.operator(operator);
            }
        }
        if let Some(first) = nulls_first {
            self.push(if first { " NULLS FIRST" } else { " NULLS LAST" });
        }
    }

    fn lock(&mut self, lock: &RowLock) {
        self.push(match lock.strength {
            LockStrength::KeyShare => " FOR KEY SHARE",
            LockStrength::Share => " FOR SHARE",
            LockStrength::NoKeyUpdate => " FOR NO KEY UPDATE",
            LockStrength::Update => " FOR UPDATE",
        });
        self.clause(" OF ", &lock.of, Self::name);
        self.push(match lock.wait {
            LockWait::Wait => "",
            LockWait::NoWait => " NOWAIT",
            LockWait::SkipLocked => " SKIP LOCKED",
        });
    }

    /// An item of FROM.
    pub(super) fn source(&mut self, item: &FromItem) {
        match item {
            FromItem::Table { relation, alias, sample } => {
                self.relation(relation);
                self.alias(alias.as_ref());
                if let Some(sample) = sample {
                    self.push(" TABLESAMPLE ");
                    self.object_name(&sample.method);
                    self.push(" ");
                    self.exprs(&sample.arguments);
                    self.optional(" REPEATABLE (", sample.seed.as_ref());
                    self.push_if(sample.seed.is_some(), ")");
                }
            }
            FromItem::Subquery { lateral, query, alias } => {
                self.subquery(if *lateral { "LATERAL " } else { "" }, query);
                self.alias(alias.as_ref());
            }
            FromItem::Functions { lateral, functions, ordinality, alias } => {
                self.push_if(*lateral, "LATERAL ");
                self.functions(functions, *ordinality, alias.as_ref());
            }
            FromItem::Join(join) if join.alias.is_some() => {
                self.enclosed(|output| output.join(join));
                self.alias(join.alias.as_ref());
            }
            FromItem::Join(join) => self.join(join),
        }
    }

    pub(super) fn relation(&mut self, relation: &Relation) {
        self.push_if(relation.only, "ONLY ");
        self.name(&relation.name);
    }

    fn alias(&mut self, alias: Option<&Alias>) {
        if let Some(alias) = alias {
            // The parser skips this word before JOIN.
            self.push(if alias.name.value == "global" && !self.text.ends_with(" AS") {
                " AS "
            } else {
                " "
            });
            self.ident(&alias.name);
            self.idents(&alias.columns);
        }
    }

    fn functions(&mut self, functions: &[TableFunction], ordinality: bool, alias: Option<&Alias>) {
        let names_columns = ordinality || alias.is_some_and(|alias| !alias.columns.is_empty());
        match functions {
            [only] if only.columns.is_empty() => self.table_function(only),
            [only] if !names_columns => {
                self.function_call(only);
                self.push(" AS");
                self.alias(alias);
                self.push_if(alias.is_none(), " ");
                return self.enclosed(|output| output.list(&only.columns, Self::typed_column));
            }
            _ => {
                self.push("ROWS FROM ");
                self.enclosed(|output| output.list(functions, Self::table_function));
            }
        }
        self.push_if(ordinality, " WITH ORDINALITY");
        self.alias(alias);
    }

    fn table_function(&mut self, function: &TableFunction) {
        self.function_call(function);
        self.clause(" AS (", &function.columns, Self::typed_column);
        self.push_if(!function.columns.is_empty(), ")");
    }

    fn function_call(&mut self, function: &TableFunction) {
        match &function.call.kind {
            ExprKind::Cast { value, to, .. } => self.cast(value, to, CastForm::Function),
            _ => self.bare(&function.call),
        }
    }

    fn typed_column(&mut self, column: &TypedColumn) {
        self.ident(&column.name);
        self.push(" ");
        self.type_name(&column.type_name);
        if let Some(collation) = &column.collation {
            self.push(" COLLATE ");
            self.object_name(collation);
        }
    }

    fn join(&mut self, join: &Join) {
        self.source(&join.left);
        self.push_if(join.condition == JoinCondition::Natural, " NATURAL");
        self.push(match (join.kind, &join.condition) {
            (_, JoinCondition::Cross) => " CROSS JOIN ",
            (JoinKind::Inner, _) => " JOIN ",
            (JoinKind::Left, _) => " LEFT JOIN ",
            (JoinKind::Right, _) => " RIGHT JOIN ",
            (JoinKind::Full, _) => " FULL JOIN ",
        });
        match &join.right {
            FromItem::Join(inner) if inner.alias.is_none() => self.enclosed(|it| it.join(inner)),
            right => self.source(right),
        }
        match &join.condition {
            JoinCondition::Cross | JoinCondition::Natural => {}
            JoinCondition::On(condition) => self.optional(" ON ", Some(condition)),
            JoinCondition::Using { columns, alias } => {
                self.push(" USING ");
                self.idents(columns);
                self.push_if(alias.is_some(), " AS ");
                alias.iter().for_each(|alias| self.ident(alias));
            }
        }
    }
}

fn intersects(operations: &[SetOperation]) -> bool {
    operations.iter().all(|one| one.operator == SetOperator::Intersect)
}
