//! Lifted clauses: those that `sqlparser` does not read, and that have no other spelling.
//!
//! They are removed from the tokens, and put into the finished tree in a field that the statement
//! does not otherwise use.

use sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation, ColumnDef, ColumnOption, CreateIndex, Expr, Ident,
    ObjectName, SequenceOptions, Statement,
};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::leftovers::object_name;
use super::rewrites::{closing, is};
use super::spelling::words_at;

/// Stands among the storage options of an index.
const ONLY: &str = "(only)";

#[derive(Default)]
pub(super) struct Lifted {
    /// `CREATE INDEX … ON ONLY`.
    only: bool,
    /// SEQUENCE NAME, for each identity column that has options.
    sequence_names: Vec<Option<ObjectName>>,
}

/// Whether an index leaves out the partitions that the table has now.
pub(crate) fn is_on_only(create: &CreateIndex) -> bool {
    create.with.iter().any(|option| matches!(option, Expr::Identifier(name) if name.value == ONLY))
}

/// What WITH says in CREATE INDEX.
pub(crate) fn index_options(create: &CreateIndex) -> &[Expr] {
    &create.with[..create.with.len() - usize::from(is_on_only(create))]
}

/// The name that the options of an identity column give to its sequence.
pub(crate) fn sequence_name(options: &[SequenceOptions]) -> Option<&ObjectName> {
    options.iter().find_map(|option| match option {
        // The column owns the sequence, so its options cannot say OWNED BY.
        SequenceOptions::OwnedBy(name) => name.as_ref(),
        _ => None,
    })
}

impl Lifted {
    pub(super) fn take(tokens: &mut Vec<TokenWithSpan>) -> Self {
        let mut lifted = Self::default();
        if !words_at(tokens, 0, &["create"]) && !words_at(tokens, 0, &["alter"]) {
            return lifted;
        }
        if (1..3).any(|at| words_at(tokens, at, &["index"]))
            && let Some(at) = (2..tokens.len()).find(|&at| words_at(tokens, at, &["on", "only"]))
        {
            tokens.remove(at + 1);
            lifted.only = true;
        }
        let mut at = 0;
        while at < tokens.len() {
            if words_at(tokens, at, &["as", "identity"]) && is(tokens, at + 2, &Token::LParen) {
                lifted.sequence_names.push(take_sequence_name(tokens, at + 2));
            }
            at += 1;
        }
        lifted
    }

    pub(super) fn put_into(self, statement: &mut Statement) {
        let identities: Vec<&mut Vec<SequenceOptions>> = match statement {
            Statement::CreateIndex(create) if self.only => {
                return create.with.push(Expr::Identifier(Ident::new(ONLY)));
            }
            Statement::CreateTable(create) => create.columns.iter_mut().flat_map(options).collect(),
            Statement::AlterTable(alter) => alter.operations.iter_mut().flat_map(added).collect(),
            _ => return,
        };
        let with_options = identities.into_iter().filter(|options| !options.is_empty());
        for (options, name) in with_options.zip(self.sequence_names) {
            options.extend(name.map(|name| SequenceOptions::OwnedBy(Some(name))));
        }
    }
}

/// Leaves at least one option between the parentheses, by which the tree shows that there were any.
fn take_sequence_name(tokens: &mut Vec<TokenWithSpan>, open: usize) -> Option<ObjectName> {
    let close = closing(tokens, open)?;
    let at = (open..close).find(|&at| words_at(tokens, at, &["sequence", "name"]));
    let name = at.map(|at| object_name(tokens, at + 2));
    if let (Some(at), Some(name)) = (at, &name) {
        // The parts of the name, and the periods between them.
        tokens.drain(at..(at + 2 + (2 * name.0.len()).saturating_sub(1)).min(close));
    }
    if is(tokens, open + 1, &Token::RParen) {
        let span = tokens[open].span;
        let word = |text| TokenWithSpan { token: Token::make_keyword(text), span };
        tokens.splice(open + 1..open + 1, [word("NO"), word("CYCLE")]);
    }
    name
}

fn options(column: &mut ColumnDef) -> Vec<&mut Vec<SequenceOptions>> {
    let identities = column.options.iter_mut().filter_map(|one| match &mut one.option {
        ColumnOption::Generated { sequence_options, .. } => sequence_options.as_mut(),
        _ => None,
    });
    identities.collect()
}

fn added(operation: &mut AlterTableOperation) -> Vec<&mut Vec<SequenceOptions>> {
    match operation {
        AlterTableOperation::AddColumn { column_def, .. } => options(column_def),
        AlterTableOperation::AlterColumn {
            op: AlterColumnOperation::AddGenerated { sequence_options, .. },
            ..
        } => sequence_options.iter_mut().collect(),
        _ => Vec::new(),
    }
}
