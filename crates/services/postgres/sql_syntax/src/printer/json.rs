//! Prints the arguments and clauses of SQL/JSON functions.

use super::Output;
use crate::tree::{Call, ExprKind, JsonArguments, JsonBehavior, JsonClauses, JsonWrapper};

impl Output {
    /// What stands between the parentheses.
    pub(super) fn json_arguments(&mut self, call: &Call, clauses: &JsonClauses) {
        for (position, argument) in call.arguments.iter().enumerate() {
            self.push(match (clauses.arguments, position) {
                (_, 0) => "",
                (JsonArguments::Pairs, _) if position % 2 == 1 => " : ",
                (JsonArguments::Passing, 2) => " PASSING ",
                _ => ", ",
            });
            match (clauses.arguments, &argument.value.kind) {
                (JsonArguments::Query, ExprKind::ArrayQuery(query)) => self.query(query),
                _ => self.expr(&argument.value),
            }
            self.push_if(clauses.formatted.contains(&position), " FORMAT JSON");
            if let Some(name) = &argument.name {
                self.push(" AS ");
                self.ident(name);
            }
        }
        self.clause(" ORDER BY ", &call.order_by, Self::sort_key);
        self.either(clauses.omits_nulls, " ABSENT ON NULL", " NULL ON NULL");
        self.either(clauses.unique_keys, " WITH UNIQUE KEYS", " WITHOUT UNIQUE KEYS");
        if let Some(returning) = &clauses.returning {
            self.push(if call.arguments.is_empty() { "RETURNING " } else { " RETURNING " });
            self.type_name(returning);
        }
        self.push(match clauses.wrapper {
            None => "",
            Some(JsonWrapper::Without) => " WITHOUT WRAPPER",
            Some(JsonWrapper::Conditional) => " WITH CONDITIONAL WRAPPER",
            Some(JsonWrapper::Unconditional) => " WITH UNCONDITIONAL WRAPPER",
        });
        self.either(clauses.omits_quotes, " OMIT QUOTES", " KEEP QUOTES");
        for (behavior, case) in [(&clauses.on_empty, " ON EMPTY"), (&clauses.on_error, " ON ERROR")]
        {
            if let Some(behavior) = behavior {
                self.json_behavior(behavior);
                self.push(case);
            }
        }
    }

    fn either(&mut self, choice: Option<bool>, if_true: &str, if_false: &str) {
        self.push(choice.map_or("", |choice| if choice { if_true } else { if_false }));
    }

    fn json_behavior(&mut self, behavior: &JsonBehavior) {
        match behavior {
            JsonBehavior::Error => self.push(" ERROR"),
            JsonBehavior::Null => self.push(" NULL"),
            JsonBehavior::True => self.push(" TRUE"),
            JsonBehavior::False => self.push(" FALSE"),
            JsonBehavior::Unknown => self.push(" UNKNOWN"),
            JsonBehavior::EmptyArray => self.push(" EMPTY ARRAY"),
            JsonBehavior::EmptyObject => self.push(" EMPTY OBJECT"),
            JsonBehavior::Default(value) => self.optional(" DEFAULT ", Some(value)),
        }
    }
}
