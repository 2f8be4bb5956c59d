//! Writes files and payloads from a seed, with the items that they hold.

use std::ops::Range;

use rdb::{Id, Item, Key, Place, StreamMarks, Text, checksum, put_length, put_text};

pub(crate) struct Writer {
    state: u64,
    is_valkey: bool,
    out: Vec<u8>,
    items: Vec<Item>,
}

pub(crate) struct Written {
    pub(crate) bytes: Vec<u8>,
    pub(crate) keys: Vec<(Key, Vec<Item>)>,
    /// Where the value of each key lies.
    pub(crate) values: Vec<Range<usize>>,
}

const NOW_MS: i64 = 1_800_000_000_000;

impl Writer {
    pub(crate) fn new(seed: u64) -> Writer {
        let mut writer = Writer { state: seed, is_valkey: false, out: vec![], items: vec![] };
        writer.is_valkey = writer.below(4) == 0;
        writer
    }

    pub(crate) fn file(mut self) -> Written {
        self.out.extend(if self.is_valkey { b"VALKEY080" } else { b"REDIS0014" });
        self.out.extend(b"\xfa\x05ctime\xc2\x01\x02\x03\x04\xf5\x04code");
        let (mut keys, mut values, mut database) = (Vec::new(), Vec::new(), 0);
        for _ in 0..=self.below(4) {
            if self.below(3) == 0 {
                database = self.below(16);
                self.out.extend([0xfe, database as u8, 0xfb, 9, 2, 0xf4, 7, 1, 0]);
            }
            let place = Place { offset: self.out.len() as u64, database };
            let expires_ms = self.expiry();
            let (kind, name) = (self.kind(), self.text());
            self.out.push(kind);
            self.string(&name);
            let start = self.out.len();
            self.value(kind);
            values.push(start..self.out.len());
            keys.push((Key { name, expires_ms, place }, std::mem::take(&mut self.items)));
        }
        self.out.push(0xff);
        self.out.extend(checksum(0, &self.out).to_le_bytes());
        Written { bytes: self.out, keys, values }
    }

    pub(crate) fn payload(mut self) -> (Vec<u8>, Vec<Item>) {
        let kind = self.kind();
        self.out.push(kind);
        self.value(kind);
        self.out.extend([if self.is_valkey { 80 } else { 14 }, 0]);
        self.out.extend(checksum(0, &self.out).to_le_bytes());
        (self.out, self.items)
    }

    /// SplitMix64.
    fn number(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ self.state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    fn below(&mut self, end: u64) -> u64 {
        self.number() % end
    }

    fn kind(&mut self) -> u8 {
        let kind = self.below(if self.is_valkey { 20 } else { 25 }) as u8;
        if kind < 6 { kind } else { kind + 3 }
    }

    fn time_ms(&mut self) -> i64 {
        NOW_MS + self.below(100_000).cast_signed()
    }

    fn expiry(&mut self) -> Option<i64> {
        let ms = self.time_ms();
        let (expires_ms, record) = match self.below(3) {
            0 => (Some(ms), [&[0xfc][..], &ms.to_le_bytes(), b"\xf8\x41\x00"].concat()),
            1 => (Some(ms - ms % 1000), [&[0xfd], &(ms / 1000).to_le_bytes()[..4]].concat()),
            _ => (None, b"\xf9\xff".to_vec()),
        };
        self.out.extend(record);
        expires_ms
    }

    /// Integers of all widths, and strings around the lengths at which encodings change.
    fn text(&mut self) -> Text {
        if self.below(3) == 0 {
            return (self.number().cast_signed() >> self.below(64)).to_string().into_bytes();
        }
        let length = match self.below(100) {
            0 => [4095, 16_376][self.below(2) as usize] + self.below(10),
            1..10 => [60, 124, 250][self.below(3) as usize] + self.below(8),
            _ => self.below(12),
        };
        let period = 1 + self.below(20);
        let pattern: Text = (0..period).map(|_| self.number() as u8 | 0x40).collect();
        pattern.into_iter().cycle().take(length as usize).collect()
    }

    fn length(&mut self, length: u64) {
        put_length(&mut self.out, length);
    }

    fn string(&mut self, text: &[u8]) {
        match integer(text).and_then(|number| i32::try_from(number).ok()) {
            Some(number) => {
                let class = [8, 16, 32].iter().position(|bits| fits(number.into(), *bits));
                let class = class.expect("it has 32 bits");
                self.out.push(0xc0 + class as u8);
                self.out.extend(&number.to_le_bytes()[..1 << class]);
            }
            None if !text.is_empty() && self.below(3) == 0 => {
                let compressed = compress(text);
                self.out.push(0xc3);
                self.length(compressed.len() as u64);
                self.length(text.len() as u64);
                self.out.extend(compressed);
            }
            None => put_text(&mut self.out, text),
        }
    }

    /// Draws an item for a value of this type, and returns its texts.
    fn item(&mut self, kind: u8) -> Vec<Text> {
        let text = match kind {
            11 => (self.number().cast_signed() >> self.below(64)).to_string().into_bytes(),
            _ => self.text(),
        };
        let (item, mut texts) = match kind {
            0 => (Item::String(text.clone()), vec![]),
            1 | 10 | 14 | 18 => (Item::Element(text.clone()), vec![]),
            2 | 11 | 20 => (Item::Member(text.clone()), vec![]),
            3 | 5 | 12 | 17 => {
                let scores = [f64::INFINITY, f64::NEG_INFINITY, -7.0, self.number() as f64 / 3e9];
                let score = scores[self.below(4) as usize];
                (Item::Scored { member: text.clone(), score }, vec![score.to_string().into()])
            }
            _ => {
                let expires_ms = (kind >= 22 && self.below(2) == 0).then(|| self.time_ms());
                let mut rest = vec![self.text()];
                let value = rest[0].clone();
                rest.extend((kind >= 22).then(|| expires_ms.unwrap_or(0).to_string().into()));
                (Item::Field { name: text.clone(), value, expires_ms }, rest)
            }
        };
        self.items.push(item);
        texts.insert(0, text);
        texts
    }

    fn value(&mut self, kind: u8) {
        if matches!(kind, 24 | 25) {
            self.out.extend(NOW_MS.to_le_bytes());
        }
        let count = 1 + self.below(4);
        match kind {
            0 => self.plain_item(kind),
            1..=5 | 22 | 24 => {
                self.length(count);
                (0..count).for_each(|_| self.plain_item(kind));
            }
            14 | 18 => {
                self.length(count);
                for _ in 0..count {
                    let is_plain = kind == 18 && self.below(3) == 0;
                    self.out.extend((kind == 18).then_some(if is_plain { 1 } else { 2 }));
                    if is_plain { self.plain_item(kind) } else { self.packed(kind) }
                }
            }
            15 | 19 | 21 | 26 | 27 => {
                let layout = [15, 19, 21, 26, 27].iter().position(|known| *known == kind);
                self.stream(layout.expect("it is listed") + 1);
            }
            _ => self.packed(kind),
        }
    }

    fn plain_item(&mut self, kind: u8) {
        let texts = self.item(kind);
        match self.items.last().cloned().expect("one was drawn") {
            Item::Scored { member, score } => {
                self.string(&member);
                match kind {
                    5 => self.out.extend(score.to_le_bytes()),
                    _ if score.is_infinite() => self.out.push(if score > 0.0 { 254 } else { 255 }),
                    _ => self.out.extend([&[texts[1].len() as u8], &texts[1][..]].concat()),
                }
            }
            Item::Field { name, value, expires_ms } => {
                if kind >= 22 && !self.is_valkey {
                    let base = if kind == 24 { NOW_MS - 1 } else { 0 };
                    self.length(expires_ms.map_or(0, |ms| ms - base).cast_unsigned());
                }
                self.string(&name);
                self.string(&value);
                if kind == 22 && self.is_valkey {
                    self.out.extend(expires_ms.unwrap_or(-1).to_le_bytes());
                }
            }
            _ => self.string(&texts[0]),
        }
    }

    fn packed(&mut self, kind: u8) {
        let texts: Vec<Text> = (0..=self.below(5)).flat_map(|_| self.item(kind)).collect();
        let packed = match kind {
            9 => zipmap(&texts),
            11 => intset(&texts),
            10 | 12..=14 => ziplist(&texts),
            _ => listpack(&texts, self.below(2) == 0),
        };
        self.string(&packed);
    }

    fn id(&mut self, id: Id) {
        self.length(id.ms);
        self.length(id.sequence);
    }

    fn stream(&mut self, layout: usize) {
        let (nodes, mut last) = (self.below(3), Id { ms: self.number() >> 20, sequence: 0 });
        self.length(nodes);
        (0..nodes).for_each(|_| self.node(&mut last));
        let length = self.items.len() as u64;
        let mut marks = StreamMarks { length, last, deleted: Id::default(), added: length };
        self.length(length);
        self.id(last);
        if layout >= 2 {
            (marks.deleted, marks.added) = (Id { ms: last.ms / 2, sequence: 1 }, length + 7);
            [Id::default(), marks.deleted].into_iter().for_each(|id| self.id(id));
            self.length(marks.added);
        }
        self.items.push(Item::Marks(marks));
        let groups = self.below(3);
        self.length(groups);
        (0..groups).for_each(|number| self.group(format!("g{number}").into(), last, layout));
        if layout >= 4 && self.below(2) == 0 {
            self.out.extend(b"\x40\x64\x40\x64\x00\x00\x00");
        } else if layout >= 4 {
            self.out.extend(b"\x40\x64\x40\x64\x01\x01p\x01\x01i\x05\x00\x01\x00");
            self.items.push(Item::Omitted("its idempotency ids (IDMP)"));
        }
    }

    fn node(&mut self, last: &mut Id) {
        let number = |number: u64| number.cast_signed().to_string().into_bytes();
        let (base, shared) = (*last, [self.text(), self.text()]);
        let mut texts = [&[1, 0, 2].map(number)[..], &shared, &[number(0)]].concat();
        for _ in 0..=self.below(4) {
            *last = Id { ms: last.ms + 1 + self.below(9000), sequence: self.below(3) };
            let (flags, mut pairs) = (self.below(4), Vec::new());
            let sequence = last.sequence.wrapping_sub(base.sequence);
            texts.extend([flags, last.ms - base.ms, sequence].map(number));
            if flags & 2 == 0 {
                pairs = (0..2 + 2 * self.below(2)).map(|_| self.text()).collect();
                texts.push(number(pairs.len() as u64 / 2));
                texts.extend(pairs.clone());
            } else {
                for field in &shared {
                    texts.push(self.text());
                    pairs.extend([field.clone(), texts[texts.len() - 1].clone()]);
                }
            }
            texts.push(number(5));
            self.items.extend((flags & 1 == 0).then_some(Item::Entry { id: *last, pairs }));
        }
        self.string(&raw(base));
        self.string(&listpack(&texts, false));
    }

    fn group(&mut self, name: Text, last: Id, layout: usize) {
        self.string(&name);
        self.id(last);
        let read = (layout >= 2 && self.below(2) == 0).then(|| self.below(100));
        if layout >= 2 {
            self.length(read.unwrap_or(u64::MAX));
        }
        self.items.push(Item::Group { name, last, read });
        // The last owner stands for the released entries.
        let (count, mut owned) = (self.below(5), [vec![], vec![], vec![]]);
        self.length(count);
        for ms in 0..count {
            let (id, delivered_ms, deliveries) = (Id { ms, sequence: 1 }, self.time_ms(), ms * 40);
            self.out.extend([&raw(id)[..], &delivered_ms.to_le_bytes()].concat());
            self.length(deliveries);
            let owner = self.below(if layout >= 5 { 3 } else { 2 }) as usize;
            owned[owner].push((id, Item::Pending { id, delivered_ms, deliveries }));
        }
        self.length(2);
        for (name, pending) in ["ann", "bob", ""].into_iter().zip(owned) {
            if !name.is_empty() {
                self.consumer(name.into(), layout);
            } else if layout < 5 {
                break;
            } else if !pending.is_empty() {
                self.items.push(Item::Consumer { name: vec![], seen_ms: 0, active_ms: None });
            }
            self.length(pending.len() as u64);
            for (id, item) in pending {
                self.out.extend(raw(id));
                self.items.push(item);
            }
        }
    }

    fn consumer(&mut self, name: Text, layout: usize) {
        self.string(&name);
        let seen_ms = self.time_ms();
        self.out.extend(seen_ms.to_le_bytes());
        let mut active_ms = Some(seen_ms);
        if layout >= 3 {
            active_ms = (self.below(2) == 0).then(|| self.time_ms());
            self.out.extend(active_ms.unwrap_or(-1).to_le_bytes());
        }
        self.items.push(Item::Consumer { name, seen_ms, active_ms });
    }
}

fn raw(id: Id) -> Vec<u8> {
    [id.ms.to_be_bytes(), id.sequence.to_be_bytes()].concat()
}

fn integer(text: &[u8]) -> Option<i64> {
    let number: i64 = str::from_utf8(text).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == text).then_some(number)
}

fn fits(number: i64, bits: u32) -> bool {
    matches!(number >> (bits - 1), 0 | -1)
}

/// The first of these tags whose bytes hold the number.
fn tagged(number: i64, tags: &[(u8, usize)]) -> Vec<u8> {
    let found = tags.iter().find(|(_, bytes)| fits(number, 8 * *bytes as u32));
    let (tag, bytes) = *found.expect("the last has eight bytes");
    [&[tag], &number.to_le_bytes()[..bytes]].concat()
}

/// `pads`: a length that just fills its groups of seven bits gets one more, as in Redis 7.
pub(crate) fn listpack(texts: &[Text], pads: bool) -> Vec<u8> {
    let mut body = Vec::new();
    for text in texts {
        let element = match (integer(text), text.len()) {
            (Some(number @ 0..128), _) => vec![number as u8],
            (Some(number @ -4096..4096), _) => {
                (number as u16 & 0x1fff | 0xc000).to_be_bytes().into()
            }
            (Some(number), _) => tagged(number, &[(0xf1, 2), (0xf2, 3), (0xf3, 4), (0xf4, 8)]),
            (None, length @ ..64) => [&[0x80 | length as u8], &text[..]].concat(),
            (None, length @ ..4096) => {
                [&(0xe000 | length as u16).to_be_bytes(), &text[..]].concat()
            }
            (None, length) => [&[0xf0][..], &(length as u32).to_le_bytes(), text].concat(),
        };
        let length = element.len();
        let groups =
            1 + usize::from(length > 127) + usize::from(length + usize::from(pads) > 16_383);
        body.extend(element);
        body.extend((0..groups).rev().map(|group| {
            (length >> (7 * group)) as u8 & 0x7f | if group + 1 < groups { 0x80 } else { 0 }
        }));
    }
    let size = (body.len() as u32 + 7).to_le_bytes();
    [&size[..], &(texts.len() as u16).to_le_bytes(), &body, &[0xff]].concat()
}

/// A length in one byte, or in five.
fn short_or_long(length: usize) -> Vec<u8> {
    match length {
        ..254 => vec![length as u8],
        _ => [&[254][..], &(length as u32).to_le_bytes()].concat(),
    }
}

fn ziplist(texts: &[Text]) -> Vec<u8> {
    let (mut body, mut previous) = (Vec::new(), 0);
    for text in texts {
        let mut element = short_or_long(previous);
        match integer(text) {
            Some(number @ 0..13) => element.push(0xf1 + number as u8),
            Some(number) => {
                element.extend(tagged(
                    number,
                    &[(0xfe, 1), (0xc0, 2), (0xf0, 3), (0xd0, 4), (0xe0, 8)],
                ));
            }
            None => put_text(&mut element, text),
        }
        previous = element.len();
        body.extend(element);
    }
    let [size, tail] = [body.len() + 11, body.len() + 10 - previous].map(|it| it as u32);
    let count = (texts.len() as u16).to_le_bytes();
    [&size.to_le_bytes()[..], &tail.to_le_bytes(), &count, &body, &[0xff]].concat()
}

fn zipmap(texts: &[Text]) -> Vec<u8> {
    let mut out = vec![texts.len() as u8 / 2];
    for [name, value] in texts.as_chunks().0 {
        let spare = value.len() % 3;
        out.extend(
            [&short_or_long(name.len()), name, &short_or_long(value.len())].into_iter().flatten(),
        );
        out.extend([&[spare as u8], &value[..], &vec![0xff; spare]].concat());
    }
    [out, vec![0xff]].concat()
}

fn intset(texts: &[Text]) -> Vec<u8> {
    let numbers: Vec<i64> = texts.iter().filter_map(|text| integer(text)).collect();
    let holds = |width: &u32| numbers.iter().all(|number| fits(*number, 8 * width));
    let width = [2, 4, 8].into_iter().find(holds).expect("they have 64 bits");
    let mut out = [width, numbers.len() as u32].map(u32::to_le_bytes).concat();
    numbers.iter().for_each(|number| out.extend(&number.to_le_bytes()[..width as usize]));
    out
}

/// LZF, with a search over a few distances.
fn compress(text: &[u8]) -> Vec<u8> {
    let (mut out, mut at) = (Vec::new(), 0);
    while at < text.len() {
        let common = |back: usize| {
            let pairs = text[at..].iter().zip(&text[at - back..]).take(264);
            (pairs.take_while(|(one, other)| one == other).count(), back - 1)
        };
        let found = (1..=at.min(20)).chain((at > 300).then_some(300)).map(common).max();
        match found {
            Some((count @ 3.., back)) => {
                out.push(((count - 2).min(7) << 5 | back >> 8) as u8);
                out.extend(count.checked_sub(9).map(|more| more as u8));
                out.push(back as u8);
                at += count;
            }
            _ => {
                let count = (1 + at % 32).min(text.len() - at);
                out.push(count as u8 - 1);
                out.extend(&text[at..at + count]);
                at += count;
            }
        }
    }
    out
}
