//! Rewrites constants: a string gets its type, and the text that every session reads alike.
//!
//! The text is printed from the value, so a label or the name of a sequence follows a rename.

use sql_syntax::tree::{CastForm, Expr, ExprKind, Literal, TypeName};
use sql_types::value::bits;
use sql_types::value::data_type::{category, element_of, oid};
use sql_types::value::text_form::{Forms, Style, to_text};

use super::notes::{Constant, Named, Role};
use super::rewrite::{Reader, Rewriter};
use crate::bind::holds_times;
use crate::catalog::extensions::of_type;

impl Rewriter<'_> {
    /// Returns whether the node is a constant, with or without a cast.
    pub(super) fn constant(&mut self, expr: &mut Expr) -> bool {
        let span = expr.span;
        match &mut expr.kind {
            ExprKind::Literal(Literal::String(text)) => {
                if let Some(constant) = self.notes.constant(span).filter(|it| self.fixes(it)) {
                    *text = self.text_of(constant, text);
                    self.type_string(expr, constant.data_type.oid);
                }
            }
            ExprKind::Literal(_) if self.queries == 0 => self.spell_number(expr),
            ExprKind::Literal(_) => {}
            ExprKind::Cast { value, to, form } => {
                let ExprKind::Literal(Literal::String(text)) = &mut value.kind else {
                    return false;
                };
                let constant = self.notes.constant(value.span).filter(|it| self.fixes(it));
                if let Some(constant) = constant {
                    *text = self.text_of(constant, text);
                }
                match constant.filter(|constant| self.is_only_type(to, constant)) {
                    Some(constant) => {
                        expr.kind = value.kind.clone();
                        self.type_string(expr, constant.data_type.oid);
                    }
                    None => {
                        *form = CastForm::Operator;
                        self.node(sql_syntax::visit::NodeMut::Type(to));
                    }
                }
            }
            _ => return false,
        }
        expr.span = span;
        true
    }

    /// In a query, only constants change whose meaning could depend on the session or on a name.
    fn fixes(&self, constant: &Constant) -> bool {
        let kind = element_of(constant.data_type.oid).unwrap_or(constant.data_type.oid);
        self.queries == 0
            || holds_times(kind)
            || matches!(category(kind), 'D' | 'T')
            || kind >= oid::FIRST_USER
            || of_type(kind).is_some()
            || (kind == oid::REGCONFIG && constant.value.as_int() >= Some(oid::FIRST_USER.into()))
            || matches!(
                kind,
                oid::REGCLASS | oid::REGTYPE | oid::REGNAMESPACE | oid::REGPROC | oid::REGPROCEDURE
            )
    }

    /// Whether a cast does nothing but give the constant its type.
    fn is_only_type(&self, to: &TypeName, constant: &Constant) -> bool {
        let named = self.notes.named(to.span, Role::Name);
        matches!(named, Some(Named::Type(kind)) if *kind == constant.data_type.oid)
            && to.modifiers.is_empty()
            && to.interval_fields.is_none()
    }

    fn text_of(&self, constant: &Constant, written: &str) -> String {
        let kind = constant.data_type.oid;
        if matches!(element_of(kind).unwrap_or(kind), oid::REGROLE | oid::TID) {
            return written.to_owned();
        }
        let text_in = |style: &Style| {
            let (catalog, search_path) = (self.catalog, self.path);
            let forms = Forms { style, catalog, roles: None, search_path, now: 0 };
            to_text(&constant.value, constant.data_type, &forms)
        };
        let neutral = text_in(&Style::default());
        // Earlier releases stored times as they were written. Index entries may depend on that.
        let stays = holds_times(kind) && self.definition.stored.is_some();
        match self.reader {
            Reader::Session { style, .. }
                if !stays || neutral == written || written.ends_with("+00") =>
            {
                text_in(style)
            }
            _ if stays => written.to_owned(),
            _ => neutral,
        }
    }

    /// Gives a string its type, unless a number or a truth value has it without a cast.
    fn type_string(&self, expr: &mut Expr, kind: u32) {
        let ExprKind::Literal(Literal::String(text)) = &expr.kind else { return };
        let is_unsigned = text.starts_with(|letter: char| letter.is_ascii_digit());
        expr.kind = ExprKind::Literal(match kind {
            oid::BOOL => Literal::Bool(text.starts_with('t')),
            oid::INT4 if is_unsigned => Literal::Number(text.clone()),
            oid::NUMERIC if is_unsigned && text.contains('.') => Literal::Number(text.clone()),
            _ => return self.cast(expr, kind),
        });
    }

    /// PostgreSQL shows negative and large numbers, and bits, as strings with a type.
    fn spell_number(&self, expr: &mut Expr) {
        let Some(kind) = self.kind(expr) else { return };
        let text = match &expr.kind {
            ExprKind::Literal(Literal::Number(digits))
                if digits.starts_with('-') || kind == oid::INT8 =>
            {
                digits.clone()
            }
            ExprKind::Literal(Literal::Bits(digits)) => match bits::read_text(digits) {
                Ok(value) => value.as_text().to_owned(),
                Err(_) => return,
            },
            _ => return,
        };
        expr.kind = ExprKind::Literal(Literal::String(text));
        self.cast(expr, kind);
    }

    pub(super) fn type_null(&self, expr: &mut Expr, kind: u32) {
        if expr.kind == ExprKind::Literal(Literal::Null) {
            self.cast(expr, kind);
        }
    }
}
