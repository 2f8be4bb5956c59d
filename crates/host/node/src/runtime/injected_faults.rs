//! Injected faults: chaos runs make a node falsify its clocks, its disk and its links, or
//! panic. Dangerous, and available only with `enable-faults`.
//!
//! The faults apply to the whole process, as the clocks do. Without the setting, each check costs
//! one load of a pointer that is never written.
//!
//! Invariants: the monotonic clock never goes back or jumps, at whatever rate it runs. Faults
//! expire by themselves, so that a killed chaos run leaves none behind. An applier that has
//! panicked stays parked, though.
//!
//! Not here: the route that sets them (`admin`).

use clocks::{Monotonic, NodeId, WallTime};
use serde::{Deserialize, Serialize};
use std::sync::{OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

/// Real crystals stay far below this; chaos runs may exceed the error that Quorate tolerates.
const RATE_PPM_MAX: i64 = 100_000;
/// A year.
const WALL_OFFSET_MS_MAX: i64 = 366 * 24 * 3_600_000;
const DISK_DELAY_MS_MAX: u64 = 60_000;
/// Default duration of faults: enough to try one by hand.
const LAPSE_AFTER_MS: u64 = 60_000;
const LAPSE_AFTER_MS_MAX: u64 = 600_000;
const MILLION: u128 = 1_000_000;

static INJECTED: OnceLock<InjectedFaults> = OnceLock::new();

/// The faults to inject; by default none. They are replaced as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PretendedFaults {
    /// Added to the wall clock.
    wall_offset_ms: i64,
    /// How much faster the monotonic clock runs, in parts per million.
    monotonic_rate_ppm: i64,
    /// Added to every synced write of the log.
    disk_delay_ms: u64,
    /// Free disk space to report; `None`: the real value.
    free_bytes: Option<u64>,
    /// Members (ids in hexadecimal) to which no messages are sent.
    drop_to: Vec<String>,
    /// Members whose messages are dropped.
    drop_from: Vec<String>,
    /// The service whose applier panics at its next entry.
    panic_applier: Option<String>,
    /// The service whose background tasks panic, again after each restart.
    panic_tasks: Option<String>,
    /// Time after which the faults expire.
    #[serde(default = "lapse_after_ms")]
    lapse_after_ms: u64,
}

fn lapse_after_ms() -> u64 {
    LAPSE_AFTER_MS
}

/// The faults of this process.
#[derive(Debug, Default)]
pub(crate) struct InjectedFaults {
    state: RwLock<State>,
}

#[derive(Debug, Default)]
struct State {
    pretended: PretendedFaults,
    drop_to: Vec<NodeId>,
    drop_from: Vec<NodeId>,
    lapses_at: Monotonic,
    clock: SkewedClock,
}

/// A clock that showed `shown` at the real time `real`, and runs at its own rate from then until
/// `until`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SkewedClock {
    real: Monotonic,
    shown: Monotonic,
    rate_ppm: i64,
    until: Monotonic,
}

/// Allows faults to be injected into this process.
pub(crate) fn enable() -> &'static InjectedFaults {
    INJECTED.get_or_init(InjectedFaults::default)
}

/// The faults of this process, if they are enabled.
pub(crate) fn injected() -> Option<&'static InjectedFaults> {
    INJECTED.get()
}

impl PretendedFaults {
    /// Parses the faults from JSON.
    ///
    /// # Errors
    /// One sentence about the field that is wrong.
    pub(crate) fn from_json(text: &str) -> Result<PretendedFaults, String> {
        let faults: PretendedFaults =
            serde_json::from_str(text).map_err(|error| format!("not a setting: {error}"))?;
        let rules = [
            (faults.monotonic_rate_ppm.saturating_abs() <= RATE_PPM_MAX, "monotonic_rate_ppm"),
            (faults.wall_offset_ms.saturating_abs() <= WALL_OFFSET_MS_MAX, "wall_offset_ms"),
            (faults.disk_delay_ms <= DISK_DELAY_MS_MAX, "disk_delay_ms"),
            (faults.lapse_after_ms <= LAPSE_AFTER_MS_MAX, "lapse_after_ms"),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            None => Ok(faults),
            Some((_, field)) => Err(format!("{field} is out of its bounds")),
        }
    }

    /// # Errors
    /// One sentence: a field names none of these services.
    pub(crate) fn check_services(&self, services: &[&str]) -> Result<(), String> {
        let mut named = self.panic_applier.iter().chain(&self.panic_tasks);
        match named.find(|name| !services.contains(&name.as_str())) {
            None => Ok(()),
            Some(name) => Err(format!("{name:?} is no service: choose {}", services.join(", "))),
        }
    }
}

impl InjectedFaults {
    /// Replaces the current faults. `now` reads the real clock after this function has locked the
    /// state, so that the falsified clock never goes back.
    ///
    /// # Errors
    /// One sentence about a malformed member id.
    pub(crate) fn pretend(
        &self,
        faults: PretendedFaults,
        now: impl FnOnce() -> Monotonic,
    ) -> Result<(), String> {
        let (drop_to, drop_from) = (ids(&faults.drop_to)?, ids(&faults.drop_from)?);
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        let now = now();
        let shown = state.clock.show(now);
        let lapses_at = now.after(Duration::from_millis(faults.lapse_after_ms));
        let rate_ppm = faults.monotonic_rate_ppm;
        let clock = SkewedClock { real: now, shown, rate_ppm, until: lapses_at };
        *state = State { pretended: faults, drop_to, drop_from, lapses_at, clock };
        Ok(())
    }

    /// The current faults and their remaining duration, as JSON.
    pub(crate) fn to_json(&self, now: Monotonic) -> String {
        let pretended = self.look(now, |state| {
            let left = u64::try_from(state.lapses_at.since(now).as_millis()).unwrap_or(u64::MAX);
            PretendedFaults { lapse_after_ms: left, ..state.pretended.clone() }
        });
        serde_json::to_string(&pretended).expect("numbers and strings are always JSON")
    }

    pub(crate) fn monotonic(&self, real: Monotonic) -> Monotonic {
        self.state().clock.show(real)
    }

    /// The falsified wall time. `now` is the real monotonic time, here and below.
    pub(crate) fn wall(&self, real: WallTime, now: Monotonic) -> WallTime {
        let offset = self.look(now, |state| state.pretended.wall_offset_ms);
        WallTime(real.0.saturating_add_signed(offset))
    }

    pub(crate) fn disk_delay(&self, now: Monotonic) -> Duration {
        Duration::from_millis(self.look(now, |state| state.pretended.disk_delay_ms))
    }

    pub(crate) fn free_bytes(&self, now: Monotonic) -> Option<u64> {
        self.look(now, |state| state.pretended.free_bytes)
    }

    pub(crate) fn drops_to(&self, member: NodeId, now: Monotonic) -> bool {
        self.look(now, |state| state.drop_to.contains(&member))
    }

    pub(crate) fn drops_from(&self, member: NodeId, now: Monotonic) -> bool {
        self.look(now, |state| state.drop_from.contains(&member))
    }

    pub(crate) fn panics_applier(&self, service: &str, now: Monotonic) -> bool {
        self.look(now, |state| state.pretended.panic_applier.as_deref() == Some(service))
    }

    pub(crate) fn panics_tasks(&self, service: &str, now: Monotonic) -> bool {
        self.look(now, |state| state.pretended.panic_tasks.as_deref() == Some(service))
    }

    /// Reads the current faults; returns the default once they have expired.
    fn look<T: Default>(&self, now: Monotonic, at: impl FnOnce(&State) -> T) -> T {
        let state = self.state();
        if now < state.lapses_at { at(&state) } else { T::default() }
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SkewedClock {
    fn show(&self, real: Monotonic) -> Monotonic {
        let passed = real.0.saturating_sub(self.real.0);
        let skewed = passed.min(self.until.0.saturating_sub(self.real.0));
        let rate = MILLION.saturating_add_signed(self.rate_ppm.into());
        let shown = u128::from(skewed) * rate / MILLION + u128::from(passed - skewed);
        Monotonic(u64::try_from(u128::from(self.shown.0) + shown).unwrap_or(u64::MAX))
    }
}

fn ids(texts: &[String]) -> Result<Vec<NodeId>, String> {
    let id = |text: &String| {
        u64::from_str_radix(text, 16).map(NodeId).map_err(|_| format!("{text:?} is no node's id"))
    };
    texts.iter().map(id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Monotonic = Monotonic(1);

    fn set(faults: &InjectedFaults, json: &str, now: u64) {
        let pretended = PretendedFaults::from_json(json).expect("it makes sense");
        faults.pretend(pretended, || Monotonic(now)).expect("it makes sense");
    }

    #[test]
    fn nothing_is_pretended_at_first() {
        let faults = InjectedFaults::default();
        assert_eq!(faults.monotonic(Monotonic(12_345)), Monotonic(12_345));
        assert_eq!(faults.wall(WallTime(99), NOW), WallTime(99));
        assert_eq!((faults.disk_delay(NOW), faults.free_bytes(NOW)), (Duration::ZERO, None));
        assert!(!faults.drops_to(NodeId(1), NOW) && !faults.drops_from(NodeId(1), NOW));
        assert!(injected().is_none(), "no test of this process may enable it");
    }

    #[test]
    fn a_rate_changes_without_a_step_and_never_back() {
        let faults = InjectedFaults::default();
        set(&faults, r#"{"monotonic_rate_ppm": 200}"#, 1_000_000);
        assert_eq!(faults.monotonic(Monotonic(1_000_000)), Monotonic(1_000_000));
        assert_eq!(faults.monotonic(Monotonic(2_000_000)), Monotonic(2_000_200));
        set(&faults, r#"{"monotonic_rate_ppm": -200}"#, 2_000_000);
        assert_eq!(faults.monotonic(Monotonic(2_000_000)), Monotonic(2_000_200));
        assert_eq!(faults.monotonic(Monotonic(3_000_000)), Monotonic(3_000_000));
        set(&faults, "{}", 3_000_000);
        assert_eq!(faults.monotonic(Monotonic(4_000_000)), Monotonic(4_000_000));
        assert_eq!(faults.monotonic(Monotonic(2_999_999)), Monotonic(3_000_000), "read before");
    }

    #[test]
    fn everything_else_is_as_set_last() {
        let faults = InjectedFaults::default();
        let json = r#"{"wall_offset_ms": -50, "disk_delay_ms": 7, "free_bytes": 0,
                       "drop_to": ["a"], "drop_from": ["ff"]}"#;
        set(&faults, json, 0);
        assert_eq!(faults.wall(WallTime(120), NOW), WallTime(70));
        assert_eq!(faults.wall(WallTime(20), NOW), WallTime(0), "1970 is the least");
        assert_eq!(faults.disk_delay(NOW), Duration::from_millis(7));
        assert_eq!(faults.free_bytes(NOW), Some(0));
        assert!(faults.drops_to(NodeId(10), NOW) && !faults.drops_to(NodeId(255), NOW));
        assert!(faults.drops_from(NodeId(255), NOW) && !faults.drops_from(NodeId(10), NOW));
        assert!(faults.to_json(NOW).contains("\"wall_offset_ms\":-50"));
        set(&faults, "{}", 0);
        assert_eq!(faults.free_bytes(NOW), None);
    }

    #[test]
    fn everything_lapses_by_itself_and_clocks_without_a_step() {
        let faults = InjectedFaults::default();
        let json = r#"{"wall_offset_ms": 50, "disk_delay_ms": 7, "free_bytes": 0,
                       "drop_to": ["a"], "drop_from": ["a"], "monotonic_rate_ppm": 500,
                       "lapse_after_ms": 2}"#;
        set(&faults, json, 1_000_000);
        let (last, lapsed) = (Monotonic(2_999_999), Monotonic(3_000_000));
        assert_eq!(faults.free_bytes(last), Some(0));
        assert!(faults.to_json(Monotonic(1_999_999)).contains("\"lapse_after_ms\":1"));
        assert_eq!(faults.wall(WallTime(99), lapsed), WallTime(99));
        assert_eq!((faults.disk_delay(lapsed), faults.free_bytes(lapsed)), (Duration::ZERO, None));
        assert!(!faults.drops_to(NodeId(10), lapsed) && !faults.drops_from(NodeId(10), lapsed));
        assert!(faults.to_json(lapsed).contains("\"disk_delay_ms\":0"));
        assert_eq!(faults.monotonic(lapsed), Monotonic(3_001_000));
        assert_eq!(faults.monotonic(Monotonic(9_000_000)), Monotonic(9_001_000));
        // Also of faults that no request ends.
        set(&faults, r#"{"free_bytes": 0}"#, 0);
        assert_eq!(faults.free_bytes(Monotonic(LAPSE_AFTER_MS * 1_000_000)), None);
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        let refusal = |json| PretendedFaults::from_json(json).expect_err("it makes no sense");
        assert!(refusal("{").contains("not a setting"));
        assert!(refusal(r#"{"wall_offset": 1}"#).contains("wall_offset"));
        assert!(refusal(r#"{"monotonic_rate_ppm": 100001}"#).contains("monotonic_rate_ppm"));
        assert!(refusal(r#"{"monotonic_rate_ppm": -9223372036854775808}"#).contains("bounds"));
        assert!(refusal(r#"{"disk_delay_ms": 60001}"#).contains("disk_delay_ms"));
        assert!(refusal(r#"{"lapse_after_ms": 600001}"#).contains("lapse_after_ms"));
        let misspelt = PretendedFaults::from_json(r#"{"panic_tasks": "topic"}"#).expect("a word");
        let sentence = misspelt.check_services(&["keys", "topics"]).expect_err("no service");
        assert_eq!(sentence, r#""topic" is no service: choose keys, topics"#);
        let unknown = PretendedFaults::from_json(r#"{"drop_to": ["n1"]}"#).expect("a word");
        let refusal = InjectedFaults::default().pretend(unknown, || Monotonic(0));
        assert!(refusal.expect_err("not an id").contains("\"n1\""));
    }
}
