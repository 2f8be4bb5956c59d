//! Stored row: a sequence as a transaction reads and writes it.
//!
//! While a counter gives its numbers, the row holds a mark that lies ahead of them. It is safe to
//! count on from there, since writing the row voids the counter. A row is named by the sequence's
//! cluster number (`catalog::origin`).

use bytes::Bytes;
use sql_transactions::{
    Check, NumberBlock, SequenceRow, SequenceState, SequenceSteps, Transaction,
};
use sql_types::error::{Error, state};

use crate::catalog::Sequence;
use crate::catalog::temporary;
use crate::outcome::{Result, refuse};

/// The feature level from which the row of a sequence has an epoch.
const EPOCH_LEVEL: u32 = 5;

impl Sequence {
    pub(crate) fn steps(&self) -> SequenceSteps {
        let &Sequence { increment, least, greatest, cycle, .. } = self;
        SequenceSteps { increment, least, greatest, cycle }
    }
}

pub(crate) fn sequence_key(number: u32) -> Bytes {
    if temporary::is_number(number) {
        temporary::sequence_key(number)
    } else {
        SequenceRow::key(number)
    }
}

/// `None`: the sequence was never used or set.
pub(crate) fn read_row(
    transaction: &mut Transaction,
    number: u32,
    check: Check,
) -> Result<Option<SequenceRow>> {
    let value = transaction.get(&sequence_key(number), check)?;
    value.map(SequenceRow::decode).transpose().map_err(|why| {
        Error::new(state::IO_ERROR, format!("a sequence cannot be read: {}", why.0)).into()
    })
}

/// An epoch that no row in the transaction's snapshot has.
pub(crate) fn new_epoch(transaction: &Transaction) -> i64 {
    match transaction.feature_level() >= EPOCH_LEVEL {
        true => transaction.timestamp().0.cast_signed(),
        false => 0,
    }
}

/// Writes the row for a transaction that has created or restarted the sequence.
pub(crate) fn put_own(transaction: &mut Transaction, number: u32, state: SequenceState) {
    let row = SequenceRow { state, epoch: new_epoch(transaction) };
    transaction.put(sequence_key(number), row.encode());
}

/// Has the commit end the counter of an altered sequence, which knows only the old definition.
pub(crate) fn void_counter(transaction: &mut Transaction, number: u32) -> Result<()> {
    if let Some(row) = read_row(transaction, number, Check::Never)? {
        transaction.put(sequence_key(number), row.encode());
    }
    Ok(())
}

/// Up to `count` numbers; one at least, or the sequence has reached its limit.
pub(crate) fn next_block(
    row: SequenceRow,
    sequence: &Sequence,
    name: &str,
    count: u32,
) -> Result<NumberBlock> {
    if let Some(block) = NumberBlock::after(row, sequence.steps(), count) {
        return Ok(block);
    }
    let (end, limit) = match sequence.increment > 0 {
        true => ("maximum", sequence.greatest),
        false => ("minimum", sequence.least),
    };
    let message = format!("nextval: reached {end} value of sequence \"{name}\" ({limit})");
    refuse(state::SEQUENCE_LIMIT, message)
}

#[cfg(test)]
mod tests {
    use sql_types::value::datum::Datum;
    use sql_types::value::row_encoding::encode_row;

    use super::*;

    /// Earlier releases read and write it so.
    #[test]
    fn the_row_has_the_encoding_of_a_table_s_row() {
        for last in [i64::MIN, -65, -1, 0, 63, 64, 1 << 40, i64::MAX] {
            for (called, epoch, columns) in [(false, 0, 2), (true, 0, 2), (true, 300, 3)] {
                let values = [Datum::Int(last), Datum::Bool(called), Datum::Int(epoch)];
                let row = SequenceRow { state: SequenceState { last, called }, epoch };
                assert_eq!(row.encode(), encode_row(&values[..columns]));
            }
        }
    }
}
