//! How single fields are written: fixed-width big-endian numbers; lengths as numbers of 16 or 32
//! bits or, in *flexible* versions, as varints; and tagged fields behind each structure of those.

use crate::error_code::ErrorCode;
use crate::limits::LISTED_MAX;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::ops::Range;

/// The bytes of a client are not a message of the version that they claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed(pub(crate) &'static str);

const TRUNCATED: Malformed = Malformed("it ends too early");

/// A message that is read.
#[derive(Clone, Debug)]
pub(crate) struct Input {
    pub(crate) bytes: Bytes,
    pub(crate) version: i16,
    pub(crate) is_flexible: bool,
    /// How many items its lists may still have, all together.
    pub(crate) items: usize,
}

/// A message that is written.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) bytes: BytesMut,
    pub(crate) version: i16,
    pub(crate) is_flexible: bool,
    /// Where batches of records are.
    pub(crate) batches: Vec<Range<usize>>,
    /// The first error code in it that is no ordinary step of the protocol. A denial replaces it.
    pub(crate) failure: Option<i16>,
}

/// A field of a message.
pub(crate) trait Wire: Sized {
    fn read(input: &mut Input) -> Result<Self, Malformed>;
    fn write(&self, out: &mut Output);
}

impl Input {
    pub(crate) fn new(bytes: Bytes, version: i16, is_flexible: bool) -> Input {
        Input { bytes, version, is_flexible, items: LISTED_MAX }
    }

    fn varint(&mut self) -> Result<u32, Malformed> {
        let mut number = 0_u64;
        for shift in (0..35).step_by(7) {
            let byte = self.bytes.try_get_u8().map_err(|_| TRUNCATED)?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return u32::try_from(number).map_err(|_| Malformed("a length is too large"));
            }
        }
        Err(Malformed("a length does not end"))
    }

    fn take(&mut self, length: usize) -> Result<Bytes, Malformed> {
        if length > self.bytes.len() {
            return Err(TRUNCATED);
        }
        Ok(self.bytes.split_to(length))
    }

    /// A length, or `None` for a missing value.
    fn length(&mut self, is_short: bool) -> Result<Option<usize>, Malformed> {
        if self.is_flexible {
            return Ok(self.varint()?.checked_sub(1).map(|length| length as usize));
        }
        let length = if is_short { i32::from(i16::read(self)?) } else { i32::read(self)? };
        match length {
            -1 => Ok(None),
            length => {
                usize::try_from(length).map(Some).map_err(|_| Malformed("a length is negative"))
            }
        }
    }

    /// Hands the tagged fields behind a structure to `visit`, which ignores those that it does not
    /// know.
    pub(crate) fn tags(
        &mut self,
        mut visit: impl FnMut(u32, &mut Input) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        if !self.is_flexible {
            return Ok(());
        }
        for _ in 0..self.varint()? {
            let (tag, length) = (self.varint()?, self.varint()?);
            let mut field = Input { bytes: self.take(length as usize)?, ..*self };
            visit(tag, &mut field)?;
            self.items = field.items;
        }
        Ok(())
    }
}

impl Output {
    pub(crate) fn new(version: i16, is_flexible: bool) -> Output {
        Output { version, is_flexible, ..Output::default() }
    }

    /// The field that was written last is an error code.
    pub(crate) fn note_error_code(&mut self) {
        let code = self.bytes.last_chunk().map(|code| i16::from_be_bytes(*code));
        if let Some(code) = code.filter(|code| ErrorCode::is_failure(*code))
            && (self.failure.is_none() || crate::audit::denial(code).is_some())
        {
            self.failure = Some(code);
        }
    }

    fn varint(&mut self, mut number: u32) {
        while number >= 0x80 {
            self.bytes.put_u8(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.put_u8(number as u8);
    }

    fn length(&mut self, length: Option<usize>, is_short: bool) {
        match length {
            length if self.is_flexible => self.varint(length.map_or(0, |length| length as u32 + 1)),
            Some(length) if is_short => self.bytes.put_i16(length as i16),
            Some(length) => self.bytes.put_i32(length as i32),
            None if is_short => self.bytes.put_i16(-1),
            None => self.bytes.put_i32(-1),
        }
    }

    /// Writes the tagged fields behind a structure, without those that are as if they were missing.
    pub(crate) fn tags(&mut self, fields: &[TaggedField<'_>]) {
        if !self.is_flexible {
            return;
        }
        let written = || fields.iter().filter(|field| field.is_written);
        self.varint(written().count() as u32);
        for TaggedField { tag, write, .. } in written() {
            let mut field = Output::new(self.version, true);
            write(&mut field);
            self.varint(*tag);
            self.varint(field.bytes.len() as u32);
            self.bytes.put_slice(&field.bytes);
        }
    }
}

/// A field that a structure may have behind its others.
pub(crate) struct TaggedField<'a> {
    pub(crate) tag: u32,
    pub(crate) is_written: bool,
    pub(crate) write: &'a dyn Fn(&mut Output),
}

macro_rules! numbers {
    ($($type:ty, $get:ident, $put:ident;)*) => { $(
        impl Wire for $type {
            fn read(input: &mut Input) -> Result<$type, Malformed> {
                input.bytes.$get().map_err(|_| TRUNCATED)
            }

            fn write(&self, out: &mut Output) {
                out.bytes.$put(*self);
            }
        }
    )* };
}

numbers! {
    i8, try_get_i8, put_i8;
    i16, try_get_i16, put_i16;
    i32, try_get_i32, put_i32;
    i64, try_get_i64, put_i64;
    f64, try_get_f64, put_f64;
    u128, try_get_u128, put_u128;
}

impl Wire for bool {
    fn read(input: &mut Input) -> Result<bool, Malformed> {
        i8::read(input).map(|byte| byte != 0)
    }

    fn write(&self, out: &mut Output) {
        out.bytes.put_u8((*self).into());
    }
}

impl Wire for Option<String> {
    fn read(input: &mut Input) -> Result<Option<String>, Malformed> {
        let Some(length) = input.length(true)? else { return Ok(None) };
        let bytes = input.take(length)?;
        let text = std::str::from_utf8(&bytes).map_err(|_| Malformed("a text is not UTF-8"))?;
        Ok(Some(text.to_owned()))
    }

    fn write(&self, out: &mut Output) {
        out.length(self.as_ref().map(String::len), true);
        self.iter().for_each(|text| out.bytes.put_slice(text.as_bytes()));
    }
}

impl Wire for String {
    fn read(input: &mut Input) -> Result<String, Malformed> {
        Option::read(input)?.ok_or(Malformed("a text is missing"))
    }

    fn write(&self, out: &mut Output) {
        out.length(Some(self.len()), true);
        out.bytes.put_slice(self.as_bytes());
    }
}

impl Wire for Option<Bytes> {
    fn read(input: &mut Input) -> Result<Option<Bytes>, Malformed> {
        input.length(false)?.map(|length| input.take(length)).transpose()
    }

    fn write(&self, out: &mut Output) {
        out.length(self.as_ref().map(Bytes::len), false);
        self.iter().for_each(|bytes| out.bytes.put_slice(bytes));
    }
}

impl Wire for Bytes {
    fn read(input: &mut Input) -> Result<Bytes, Malformed> {
        Option::read(input).map(Option::unwrap_or_default)
    }

    fn write(&self, out: &mut Output) {
        out.length(Some(self.len()), false);
        out.bytes.put_slice(self);
    }
}

impl<T: Wire> Wire for Option<Vec<T>> {
    fn read(input: &mut Input) -> Result<Option<Vec<T>>, Malformed> {
        let Some(count) = input.length(false)? else { return Ok(None) };
        // Each takes a byte at least: a count says nothing about what has arrived.
        if count > input.bytes.len() {
            return Err(TRUNCATED);
        }
        // In memory an item takes far more than its byte.
        input.items = input.items.checked_sub(count).ok_or(Malformed("it lists too much"))?;
        (0..count).map(|_| T::read(input)).collect::<Result<_, _>>().map(Some)
    }

    fn write(&self, out: &mut Output) {
        match self {
            Some(items) => items.write(out),
            None => out.length(None, false),
        }
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn read(input: &mut Input) -> Result<Vec<T>, Malformed> {
        Option::read(input).map(Option::unwrap_or_default)
    }

    fn write(&self, out: &mut Output) {
        out.length(Some(self.len()), false);
        self.iter().for_each(|item| item.write(out));
    }
}

/// Record batches, several behind one another, written without joining them first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Records(pub(crate) Vec<Bytes>);

impl Wire for Records {
    fn read(input: &mut Input) -> Result<Records, Malformed> {
        let records = Bytes::read(input)?;
        Ok(Records(if records.is_empty() { Vec::new() } else { vec![records] }))
    }

    fn write(&self, out: &mut Output) {
        out.length(Some(self.0.iter().map(Bytes::len).sum()), false);
        for batch in &self.0 {
            let start = out.bytes.len();
            out.bytes.put_slice(batch);
            out.batches.push(start..out.bytes.len());
        }
    }
}

/// Defines structures whose fields exist in some versions: `name: type = versions`, and what stands
/// for a field that the version lacks (`=> value`, else the type's default). Behind `@` come tagged
/// fields.
macro_rules! messages {
    ($($(#[$attribute:meta])* $name:ident {
        $($field:ident: $type:ty = $versions:expr $(=> $absent:expr)?,)*
        $(@ $tag:literal $tagged:ident: $tagged_type:ty = $tag_versions:expr,)*
    })*) => { $(
        $(#[$attribute])*
        #[derive(Clone, Debug, Default, PartialEq)]
        pub(crate) struct $name {
            $(pub(crate) $field: $type,)*
            $(pub(crate) $tagged: $tagged_type,)*
        }

        impl crate::wire::Wire for $name {
            fn read(input: &mut crate::wire::Input) -> Result<Self, crate::wire::Malformed> {
                $(
                    let $field = if std::ops::RangeBounds::contains(&($versions), &input.version) {
                        <$type as crate::wire::Wire>::read(input)?
                    } else {
                        crate::wire::fields::absent!($($absent)?)
                    };
                )*
                $(let mut $tagged = <$tagged_type>::default();)*
                input.tags(|tag, field| {
                    let _ = &field;
                    match tag {
                        $($tag if std::ops::RangeBounds::contains(
                            &($tag_versions),
                            &field.version,
                        ) => {
                            $tagged = crate::wire::Wire::read(field)?;
                        })*
                        _ => {}
                    }
                    Ok(())
                })?;
                Ok($name { $($field,)* $($tagged,)* })
            }

            fn write(&self, out: &mut crate::wire::Output) {
                $(
                    if std::ops::RangeBounds::contains(&($versions), &out.version) {
                        crate::wire::Wire::write(&self.$field, out);
                        if stringify!($field) == "error_code" {
                            out.note_error_code();
                        }
                    }
                )*
                let version = out.version;
                let _ = version;
                out.tags(&[$(
                    crate::wire::fields::TaggedField {
                        tag: $tag,
                        is_written: std::ops::RangeBounds::contains(&($tag_versions), &version)
                            && self.$tagged != <$tagged_type>::default(),
                        write: &|out| crate::wire::Wire::write(&self.$tagged, out),
                    }
                ),*]);
            }
        }
    )* };
}

macro_rules! absent {
    () => {
        Default::default()
    };
    ($absent:expr) => {
        $absent
    };
}

pub(crate) use {absent, messages};

#[cfg(test)]
mod tests {
    use super::*;

    fn input(bytes: &'static [u8], is_flexible: bool) -> Input {
        Input::new(Bytes::from_static(bytes), 0, is_flexible)
    }

    #[test]
    fn a_count_that_has_not_arrived_takes_no_memory() {
        let huge = Vec::<i64>::read(&mut input(&[0x7f, 0xff, 0xff, 0xff, 1], false));
        assert_eq!(huge, Err(TRUNCATED));
        let huge = Option::<Bytes>::read(&mut input(&[0xff, 0xff, 0xff, 0xff, 0x0f, 1], true));
        assert_eq!(huge, Err(TRUNCATED));
        let many = Bytes::from([&[0x00, 0x0f, 0x42, 0x40][..], &[0; 1_000_000]].concat());
        let listed = Vec::<i8>::read(&mut Input::new(many, 0, false));
        assert_eq!(listed, Err(Malformed("it lists too much")));
        let endless = input(&[0xff; 9], true).varint();
        assert_eq!(endless, Err(Malformed("a length does not end")));
    }

    #[test]
    fn missing_and_empty_values_are_two_things() {
        for is_flexible in [false, true] {
            let mut out = Output::new(0, is_flexible);
            (None::<String>, Some(String::new())).0.write(&mut out);
            Some(String::new()).write(&mut out);
            None::<Vec<i8>>.write(&mut out);
            Some(vec![3_i8]).write(&mut out);
            let mut input = Input::new(out.bytes.freeze(), 0, is_flexible);
            assert_eq!(Option::<String>::read(&mut input), Ok(None));
            assert_eq!(Option::<String>::read(&mut input), Ok(Some(String::new())));
            assert_eq!(Option::<Vec<i8>>::read(&mut input), Ok(None));
            assert_eq!(Option::<Vec<i8>>::read(&mut input), Ok(Some(vec![3])));
        }
    }
}
