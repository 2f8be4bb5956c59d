//! Binary rows of COPY: read as the data arrives, wherever the client has cut it.

use bytes::{Buf, BytesMut};
use sql_types::error::{Error, state};

use super::BINARY_HEADER;
use super::lines::Field;

const SIGNATURE_BYTES: usize = 11;

#[derive(Default)]
pub(super) struct BinaryRows {
    /// What has not been read.
    data: BytesMut,
    has_header: bool,
    /// The trailer has come: what follows is ignored.
    ended: bool,
    /// There is no more data.
    is_over: bool,
}

impl BinaryRows {
    pub(super) fn add(&mut self, data: &[u8]) {
        if !self.ended {
            self.data.extend_from_slice(data);
        }
    }

    pub(super) fn end(&mut self) {
        self.is_over = true;
    }

    /// Checks the header, once it is complete.
    pub(super) fn read_header(&mut self) -> Result<(), Error> {
        if self.has_header || (self.data.len() < BINARY_HEADER.len() && !self.is_over) {
            return Ok(());
        }
        if !self.data.starts_with(&BINARY_HEADER[..SIGNATURE_BYTES]) {
            return Err(Error::new(state::BAD_COPY_FORMAT, "COPY file signature not recognized"));
        }
        if self.data.len() < BINARY_HEADER.len() {
            return Err(cut_short());
        }
        self.data.advance(BINARY_HEADER.len());
        self.has_header = true;
        Ok(())
    }

    /// The fields of the next row, if it is complete.
    pub(super) fn next(&mut self) -> Result<Option<Vec<Field>>, Error> {
        let mut rest = &self.data[..];
        // Some clients leave out the trailer.
        let count = rest.try_get_i16().ok().filter(|_| self.has_header && !self.ended);
        let Some(count) = count else { return Ok(None) };
        self.ended = count < 0;
        let mut field = || match usize::try_from(rest.try_get_i32().ok()?) {
            Ok(length) => rest.split_off(..length).map(Some),
            Err(_) => Some(None),
        };
        let Some(fields) = (0..count).map(|_| field()).collect::<Option<Vec<_>>>() else {
            return if self.is_over { Err(cut_short()) } else { Ok(None) };
        };
        let owned =
            |field: Option<&[u8]>| field.map_or(Field::Null, |one| Field::Binary(one.into()));
        let (fields, read) =
            (fields.into_iter().map(owned).collect(), self.data.len() - rest.len());
        self.data.advance(read);
        Ok((!self.ended).then_some(fields))
    }
}

fn cut_short() -> Error {
    Error::new(state::BAD_COPY_FORMAT, "unexpected EOF in COPY data")
}
