//! Steady Clock: the time by which a member measures deadlines. No date moves it, and it stands
//! still while the member is down.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::Monotonic;
use store::DecodeError;
use store::codec::get_u64;

/// A reading, and what the machine's own clock showed then.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SteadyClock {
    pub(crate) read_ms: u64,
    at: Monotonic,
}

impl SteadyClock {
    pub(crate) fn read(self, now: Monotonic) -> u64 {
        let passed = now.since(self.at).as_millis();
        self.read_ms.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    /// Goes on from the last reading.
    pub(crate) fn start(&mut self, now: Monotonic) {
        self.at = now;
    }

    /// Notes the reading now. The parts of milliseconds add up.
    pub(crate) fn pass(&mut self, now: Monotonic) {
        const MILLISECOND: u64 = 1_000_000;
        let passed = now.0.saturating_sub(self.at.0) / MILLISECOND;
        self.read_ms = self.read_ms.saturating_add(passed);
        self.at.0 += passed * MILLISECOND;
    }

    pub(crate) fn encode(self, out: &mut BytesMut) {
        out.put_u64(self.read_ms);
        out.put_u64(self.at.0);
    }

    pub(crate) fn decode(input: &mut Bytes) -> Result<SteadyClock, DecodeError> {
        Ok(SteadyClock { read_ms: get_u64(input)?, at: Monotonic(get_u64(input)?) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_goes_on_from_the_last_reading() {
        let at = |micros: u64| Monotonic(micros * 1000);
        let mut clock = SteadyClock::default();
        clock.start(at(900_000));
        (1..=10).for_each(|step| clock.pass(at(900_000 + step * 700)));
        assert_eq!((clock.read_ms, clock.read(at(908_000))), (7, 8));
        // The machine has started again.
        clock.start(at(100));
        assert_eq!((clock.read(at(0)), clock.read(at(5100))), (7, 12));
    }
}
