//! Carries the content of updates through `yrs` as opaque bytes.
//!
//! `yrs` parses values and writes them again. That shuffles the keys of objects, turns a `BigInt`
//! into a number, drops the options of subdocuments, and misreads XML hooks and JSON lists. So
//! [`wrap`] rewrites an update before `yrs` reads it, and [`unwrap`] restores what `yrs` writes.
//! Both walk version 1 of Yjs' encoding once, and keep the ids and lengths of all blocks.
//!
//! | Content | What `yrs` sees |
//! |---|---|
//! | binary, embed, format, subdocument | binary: the kind, and then the original bytes |
//! | a value in a map or an array | a buffer with the original bytes, unless it is plain |
//! | XML element or hook | an XML element whose name begins with the original type |
//! | text, deletions, other types | the same |

use crate::encoding::{put_bytes, put_number};
use yrs::Any;
use yrs::encoding::read::{Cursor, Error, Read};

type Result<T> = std::result::Result<T, Error>;

/// The first byte of a block has the kind of its content, and says which fields follow.
const KIND_MASK: u8 = 0x0f;
const HAS_ORIGIN: u8 = 0x80;
const HAS_RIGHT_ORIGIN: u8 = 0x40;
const HAS_KEY: u8 = 0x20;

/// Blocks without content.
const COLLECTED: u8 = 0;
const SKIPPED: u8 = 10;

/// Kinds of content.
const DELETED: u8 = 1;
const JSON_LIST: u8 = 2;
const BINARY: u8 = 3;
const TEXT: u8 = 4;
const EMBED: u8 = 5;
const FORMAT: u8 = 6;
const TYPE: u8 = 7;
const VALUES: u8 = 8;
const SUBDOCUMENT: u8 = 9;

/// The shared types that have a name.
const XML_ELEMENT: u8 = 3;
const XML_HOOK: u8 = 5;

/// lib0's tag of a value that is a buffer.
const BUFFER: u8 = 116;

/// An update as `yrs` is to read it.
pub(super) struct Wrapped {
    pub(super) update: Vec<u8>,
    /// Whether it has content that members of feature level 5 misread: an XML hook, a JSON list,
    /// or half of a surrogate pair in JSON.
    pub(super) needs_level_6: bool,
}

/// Fails if the update is malformed, or has a value that Yjs could not parse.
pub(super) fn wrap(update: &[u8]) -> Result<Wrapped> {
    let Rewriter { out, needs_level_6, .. } = Rewriter::run(update, Rewriter::wrap_content)?;
    Ok(Wrapped { update: out, needs_level_6 })
}

/// Takes an update that `yrs` has made from wrapped ones.
pub(super) fn unwrap(update: &[u8]) -> Vec<u8> {
    Rewriter::run(update, Rewriter::unwrap_content).expect("yrs writes only wrapped content").out
}

struct Rewriter<'a> {
    input: Cursor<'a>,
    out: Vec<u8>,
    needs_level_6: bool,
}

/// Rewrites the content of this kind that comes next, and returns its new kind.
type Rewrite<'a> = fn(&mut Rewriter<'a>, u8) -> Result<u8>;

impl<'a> Rewriter<'a> {
    fn run(update: &'a [u8], rewrite: Rewrite<'a>) -> Result<Rewriter<'a>> {
        let (input, out) = (Cursor::new(update), Vec::with_capacity(update.len()));
        let mut rewriter = Rewriter { input, out, needs_level_6: false };
        for _client in 0..rewriter.copy_number()? {
            let blocks = rewriter.copy_number()?;
            rewriter.copy_id()?;
            (0..blocks).try_for_each(|_| rewriter.block(rewrite))?;
        }
        // The rest is the set of deletions.
        rewriter.out.extend_from_slice(&update[rewriter.input.next..]);
        Ok(rewriter)
    }

    fn block(&mut self, rewrite: Rewrite<'a>) -> Result<()> {
        let (info, place) = (self.input.read_u8()?, self.out.len());
        self.out.push(info);
        if info == COLLECTED || info == SKIPPED {
            return self.copy_number().map(drop);
        }
        for origin in [HAS_ORIGIN, HAS_RIGHT_ORIGIN] {
            if info & origin != 0 {
                self.copy_id()?;
            }
        }
        if info & (HAS_ORIGIN | HAS_RIGHT_ORIGIN) == 0 {
            let is_in_root = self.copy_number()? == 1;
            if is_in_root { self.copy_bytes() } else { self.copy_id() }?;
            if info & HAS_KEY != 0 {
                self.copy_bytes()?;
            }
        }
        let kind = match info & KIND_MASK {
            DELETED => self.copy_number().map(|_| DELETED),
            TEXT => self.copy_bytes().map(|()| TEXT),
            kind => rewrite(self, kind),
        }?;
        self.out[place] = (info & !KIND_MASK) | kind;
        Ok(())
    }

    fn wrap_content(&mut self, kind: u8) -> Result<u8> {
        let start = self.input.next;
        match kind {
            VALUES => return self.wrap_values().map(|()| VALUES),
            JSON_LIST => return self.wrap_json_list().map(|()| JSON_LIST),
            TYPE => return self.wrap_type().map(|()| TYPE),
            BINARY => _ = self.input.read_buf()?,
            EMBED => self.skip_json()?,
            FORMAT => {
                self.input.read_string()?;
                self.skip_json()?;
            }
            SUBDOCUMENT => {
                self.input.read_string()?;
                let Any::Map(_options) = Any::decode(&mut self.input)? else {
                    return Err(Error::UnexpectedValue);
                };
            }
            _ => return Err(Error::UnexpectedValue),
        }
        let wrapped = [&[kind], self.since(start)].concat();
        put_bytes(&mut self.out, &wrapped);
        Ok(BINARY)
    }

    fn unwrap_content(&mut self, kind: u8) -> Result<u8> {
        match kind {
            BINARY => {
                let (kind, content) = split_tag(self.input.read_buf()?)?;
                self.out.extend_from_slice(content);
                return Ok(kind);
            }
            VALUES => (0..self.copy_number()?).try_for_each(|_| self.unwrap_value())?,
            JSON_LIST => (0..self.copy_number()?).try_for_each(|_| self.copy_bytes())?,
            TYPE => match self.input.read_u8()? {
                XML_ELEMENT => {
                    let (shared_type, name) = split_tag(self.input.read_buf()?)?;
                    self.out.push(shared_type);
                    put_bytes(&mut self.out, name);
                }
                shared_type => self.out.push(shared_type),
            },
            _ => return Err(Error::UnexpectedValue),
        }
        Ok(kind)
    }

    fn wrap_values(&mut self) -> Result<()> {
        for _ in 0..self.copy_number()? {
            let value = self.value()?;
            if is_plain(value) {
                self.out.extend_from_slice(value);
            } else {
                self.out.push(BUFFER);
                put_bytes(&mut self.out, value);
            }
        }
        Ok(())
    }

    fn unwrap_value(&mut self) -> Result<()> {
        match self.value()? {
            [BUFFER, buffer @ ..] => self.out.extend_from_slice(Cursor::new(buffer).read_buf()?),
            plain => self.out.extend_from_slice(plain),
        }
        Ok(())
    }

    /// `yrs` keeps these texts as they are, but reads one more than their count says.
    fn wrap_json_list(&mut self) -> Result<()> {
        let count: u32 = self.input.read_var()?;
        put_number(&mut self.out, count.checked_sub(1).ok_or(Error::UnexpectedValue)?.into());
        self.needs_level_6 = true;
        for _ in 0..count {
            let text = self.input.read_string()?;
            if text != "undefined" {
                check_json(text)?;
            }
            put_bytes(&mut self.out, text.as_bytes());
        }
        Ok(())
    }

    fn wrap_type(&mut self) -> Result<()> {
        match self.input.read_u8()? {
            shared_type @ (XML_ELEMENT | XML_HOOK) => {
                self.needs_level_6 |= shared_type == XML_HOOK;
                self.out.push(XML_ELEMENT);
                put_bytes(&mut self.out, &[&[shared_type], self.input.read_buf()?].concat());
            }
            shared_type => self.out.push(shared_type),
        }
        Ok(())
    }

    /// The bytes of the next value, which is checked.
    fn value(&mut self) -> Result<&'a [u8]> {
        let start = self.input.next;
        Any::decode(&mut self.input)?;
        Ok(self.since(start))
    }

    fn skip_json(&mut self) -> Result<()> {
        let text = self.input.read_string()?;
        if Any::from_json(text).is_err() {
            check_json(text)?;
            self.needs_level_6 = true;
        }
        Ok(())
    }

    fn since(&self, start: usize) -> &'a [u8] {
        &self.input.buf[start..self.input.next]
    }

    fn copy_number(&mut self) -> Result<u32> {
        let number: u32 = self.input.read_var()?;
        put_number(&mut self.out, number.into());
        Ok(number)
    }

    /// A client and its clock.
    fn copy_id(&mut self) -> Result<()> {
        put_number(&mut self.out, self.input.read_var()?);
        self.copy_number().map(drop)
    }

    fn copy_bytes(&mut self) -> Result<()> {
        put_bytes(&mut self.out, self.input.read_buf()?);
        Ok(())
    }
}

/// Whether `yrs` keeps a value: a string, a boolean, null, undefined, or an integer but -0. These
/// are not wrapped, since a buffer takes more memory.
fn is_plain(value: &[u8]) -> bool {
    matches!(value, [119..=121 | 125..=127, ..]) && value != [125, 0x40]
}

/// JavaScript escapes half of a surrogate pair as `\ud800`, which no Rust string can hold.
fn check_json(text: &str) -> Result<()> {
    Any::from_json(&text.replace("\\ud", "\\u0")).map(drop)
}

fn split_tag(bytes: &[u8]) -> Result<(u8, &[u8])> {
    bytes.split_first().map(|(tag, rest)| (*tag, rest)).ok_or(Error::UnexpectedValue)
}
