//! The arguments and clauses of SQL/JSON functions, and IS JSON.
//!
//! Whatever is an ordinary list of arguments is read as one, without going back.

use super::Parser;
use crate::error::Result;
use crate::tree::{
    Argument, Call, Expr, ExprKind, JsonArguments, JsonBehavior, JsonClauses, JsonFunction,
    JsonWrapper, Test,
};

impl Parser<'_> {
    /// From behind the opening parenthesis up to the closing one.
    pub(super) fn json_arguments(&mut self, call: &mut Call, function: JsonFunction) -> Result<()> {
        let mut clauses = JsonClauses::default();
        if function == JsonFunction::Array && (self.at_query() || self.at_all(&["values", "("])) {
            let mark = self.mark();
            let kind = ExprKind::ArrayQuery(Box::new(self.query()?));
            let value = Expr { kind, span: self.span_from(mark) };
            clauses.arguments = JsonArguments::Query;
            self.add_json_argument(call, &mut clauses, Argument { name: None, value })?;
        } else if !self.at(")") && !self.at("returning") {
            self.json_values(call, &mut clauses, function)?;
        }
        if function.follows_path() && call.arguments.len() == 2 && self.take("passing") {
            clauses.arguments = JsonArguments::Passing;
            self.json_variables(call, &mut clauses)?;
        }
        call.order_by = self.order_by()?;
        self.json_clauses(&mut clauses, function)?;
        call.json = (clauses != JsonClauses::default()).then(|| Box::new(clauses));
        Ok(())
    }

    fn json_values(
        &mut self,
        call: &mut Call,
        clauses: &mut JsonClauses,
        function: JsonFunction,
    ) -> Result<()> {
        loop {
            call.variadic = self.take("variadic");
            let mut argument = self.argument()?;
            let may_pair = function.makes_object() && argument.name.is_none() && !call.variadic;
            if may_pair && call.arguments.is_empty() && matches!(self.word(), "value" | ":") {
                clauses.arguments = JsonArguments::Pairs;
            }
            if clauses.arguments == JsonArguments::Pairs {
                self.expect_any(if may_pair { &["value", ":"] } else { &[] })?;
                call.arguments.push(argument);
                argument = Argument { name: None, value: self.expression()? };
            }
            self.add_json_argument(call, clauses, argument)?;
            if call.variadic || !self.take(",") {
                return Ok(());
            }
        }
    }

    /// What follows PASSING.
    pub(super) fn json_variables(
        &mut self,
        call: &mut Call,
        clauses: &mut JsonClauses,
    ) -> Result<()> {
        loop {
            let (position, value) = (call.arguments.len(), self.expression()?);
            self.add_json_argument(call, clauses, Argument { name: None, value })?;
            self.expect("as")?;
            call.arguments[position].name = Some(self.label()?);
            if !self.take(",") {
                return Ok(());
            }
        }
    }

    fn add_json_argument(
        &mut self,
        call: &mut Call,
        clauses: &mut JsonClauses,
        argument: Argument,
    ) -> Result<()> {
        if self.json_format()? {
            clauses.formatted.push(call.arguments.len());
        }
        call.arguments.push(argument);
        Ok(())
    }

    pub(super) fn json_format(&mut self) -> Result<bool> {
        let has_format = self.take_all(&["format", "json"]);
        if has_format && self.take("encoding") && !self.take("utf8") {
            return Err(self.unsupported("A JSON encoding other than UTF8"));
        }
        Ok(has_format)
    }

    pub(super) fn json_clauses(
        &mut self,
        clauses: &mut JsonClauses,
        function: JsonFunction,
    ) -> Result<()> {
        if function.makes_object() || function.makes_array() {
            clauses.omits_nulls = self.take_any(&["absent", "null"]).map(|word| word == "absent");
            if clauses.omits_nulls.is_some() {
                self.expect_all(&["on", "null"])?;
            }
        }
        if function.makes_object() || function == JsonFunction::Parse {
            clauses.unique_keys = self.unique_keys();
        }
        if !matches!(function, JsonFunction::Parse | JsonFunction::Scalar | JsonFunction::Exists) {
            clauses.returning = self.after("returning", Self::type_name)?;
            if clauses.returning.is_some() {
                self.json_format()?;
            }
        }
        if function == JsonFunction::Query {
            clauses.wrapper = self.json_wrapper()?;
            clauses.omits_quotes = self.take_any(&["omit", "keep"]).map(|word| word == "omit");
            if clauses.omits_quotes.is_some() {
                self.expect("quotes")?;
                self.take_all(&["on", "scalar", "string"]);
            }
        }
        while function.follows_path() && clauses.on_error.is_none() {
            let Some(behavior) = self.json_behavior()? else { break };
            self.expect("on")?;
            if function != JsonFunction::Exists && clauses.on_empty.is_none() && self.take("empty")
            {
                clauses.on_empty = Some(behavior);
            } else {
                self.expect("error")?;
                clauses.on_error = Some(behavior);
            }
        }
        Ok(())
    }

    fn unique_keys(&mut self) -> Option<bool> {
        let word = ["with", "without"].into_iter().find(|word| self.take_all(&[word, "unique"]))?;
        self.take("keys");
        Some(word == "with")
    }

    fn json_wrapper(&mut self) -> Result<Option<JsonWrapper>> {
        let wrapper = match self.take_any(&["with", "without"]) {
            None => return Ok(None),
            Some("without") => JsonWrapper::Without,
            Some(_) => match self.take_any(&["conditional", "unconditional"]) {
                Some("conditional") => JsonWrapper::Conditional,
                _ => JsonWrapper::Unconditional,
            },
        };
        self.take("array");
        self.expect("wrapper").map(|()| Some(wrapper))
    }

    pub(super) fn json_behavior(&mut self) -> Result<Option<JsonBehavior>> {
        let words = ["error", "null", "true", "false", "unknown", "empty", "default"];
        Ok(Some(match self.take_any(&words) {
            None => return Ok(None),
            Some("error") => JsonBehavior::Error,
            Some("null") => JsonBehavior::Null,
            Some("true") => JsonBehavior::True,
            Some("false") => JsonBehavior::False,
            Some("unknown") => JsonBehavior::Unknown,
            Some("empty") => match self.take_any(&["array", "object"]) {
                Some("object") => JsonBehavior::EmptyObject,
                _ => JsonBehavior::EmptyArray,
            },
            Some(_) => JsonBehavior::Default(self.expression()?),
        }))
    }

    /// What follows IS JSON.
    pub(super) fn json_test(&mut self) -> Test {
        let kind = self.take_any(&["value", "object", "array", "scalar"]);
        let unique_keys = self.unique_keys() == Some(true);
        Test::Json { kind: kind.filter(|kind| *kind != "value"), unique_keys }
    }
}
