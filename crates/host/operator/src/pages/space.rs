//! The page Storage: one member's disk, and how long it will last.
//!
//! The forecast is a least-squares line through the size of the state in the last hours. Merges
//! make the size rise and fall, so two single points would mislead. The disk's free space gives no
//! trend, since other programs change it too. The services say what they store.

use crate::history::{History, Window, second};
use crate::machine::{DataDisk, DiskSpace};
use node::{NodeHandle, ReportError};
use serde::Serialize;
use std::time::Duration;

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// A forecast looks at six hours by minute. It needs one: a burst of minutes says nothing of days.
const MINUTES_SEEN: i64 = 360;
const MINUTES_MIN: usize = 60;

/// Sizes are bytes.
#[derive(Serialize)]
pub(super) struct Space {
    disk: Option<DiskSpace>,
    state: u64,
    log: u64,
    /// Zero: none limits the whole state.
    quota: u64,
    /// Whether it refuses some writes for lack of space.
    is_full: bool,
    /// The size of the state by minute, from the first that is known.
    trend: Vec<Option<f64>>,
    forecast: Option<Forecast>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Forecast {
    /// The time that it is made from.
    seen_ms: usize,
    /// Bytes a day.
    state_growth: f64,
    /// The limit that refuses writes first; `None` if none comes nearer.
    limit: Option<Limit>,
}

/// The page shows both figures from which the time follows.
#[derive(Debug, PartialEq, Serialize)]
struct Limit {
    /// `disk` or `quota`.
    kind: &'static str,
    /// The bytes that are left, and those that the state takes in a day.
    room: u64,
    growth: f64,
    full_in_ms: f64,
}

pub(super) async fn answer(
    node: &NodeHandle,
    history: Option<&History>,
    disk: &DataDisk,
) -> Result<Space, ReportError> {
    let status = node.status(STATUS_TIMEOUT).await;
    let status = status.map_err(|error| ReportError::Unavailable(error.to_string()))?;
    let first_second =
        (second(history.map(History::now).unwrap_or_default()) / 60 + 1 - MINUTES_SEEN) * 60;
    let window = Window { first_second, step_s: 60, columns: MINUTES_SEEN };
    let trend = history.map(|history| history.series().read("state", window));
    let trend: Vec<_> = trend.into_iter().flatten().skip_while(Option::is_none).collect();
    let (disk, state) = (disk.space(), node.engine_bytes());
    let quota = if node.quota_covers_state() { node.quota_bytes() } else { 0 };
    let room = Room {
        on_disk: disk.map(|disk| disk.free.saturating_sub(disk.short_below)),
        in_quota: (quota > 0).then(|| quota.saturating_sub(state)),
    };
    Ok(Space {
        disk,
        state,
        log: status.log_bytes,
        quota,
        is_full: room.on_disk == Some(0) || status.short_of_space.contains(&node.member_id()),
        forecast: forecast(&trend, room),
        trend,
    })
}

/// The bytes that may still be written.
#[derive(Clone, Copy)]
struct Room {
    on_disk: Option<u64>,
    in_quota: Option<u64>,
}

fn forecast(state: &[Option<f64>], room: Room) -> Option<Forecast> {
    const DAY_MINUTES: f64 = 24.0 * 60.0;
    let growth = slope(state)?;
    let limits = [("disk", room.on_disk), ("quota", room.in_quota)];
    let nearing = limits.into_iter().filter_map(|(kind, room)| {
        let room = room.filter(|_| growth > 0.0)?;
        let full_in_ms = room as f64 / growth * 60e3;
        Some(Limit { kind, room, growth: growth * DAY_MINUTES, full_in_ms })
    });
    Some(Forecast {
        seen_ms: (state.len() - 1) * 60_000,
        state_growth: growth * DAY_MINUTES,
        limit: nearing.min_by(|one, other| one.full_in_ms.total_cmp(&other.full_in_ms)),
    })
}

/// The change from one value to the next, by least squares.
fn slope(values: &[Option<f64>]) -> Option<f64> {
    let known = values.iter().enumerate().filter_map(|(x, y)| Some((x as f64, (*y)?)));
    let points: Vec<(f64, f64)> = known.collect();
    if points.len() < MINUTES_MIN {
        return None;
    }
    let mean_x = points.iter().map(|(x, _)| x).sum::<f64>() / points.len() as f64;
    let first_y = points[0].1;
    let covariance: f64 = points.iter().map(|(x, y)| (x - mean_x) * (y - first_y)).sum();
    Some(covariance / points.iter().map(|(x, _)| (x - mean_x).powi(2)).sum::<f64>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minutes_left(state: impl Iterator<Item = u32>, in_quota: Option<u64>) -> Option<f64> {
        let state: Vec<_> = state.map(|bytes| Some(f64::from(bytes))).collect();
        let room = Room { on_disk: Some(1000), in_quota };
        Some(forecast(&state, room)?.limit?.full_in_ms / 60e3)
    }

    fn growing(minutes: u32) -> impl Iterator<Item = u32> {
        (0..minutes).map(|minute| 5 * minute)
    }

    #[test]
    fn the_nearer_limit_decides() {
        assert_eq!(minutes_left(growing(60), None), Some(200.0));
        assert_eq!(minutes_left(growing(60), Some(50)), Some(10.0));
    }

    #[test]
    fn less_than_an_hour_of_history_gives_no_forecast() {
        assert_eq!(minutes_left(growing(59), Some(50)), None);
    }

    #[test]
    fn a_state_that_does_not_grow_fills_nothing_however_little_is_free() {
        let rises_and_falls = [900, 1000, 1000, 900].into_iter().cycle().take(60);
        assert_eq!(minutes_left(rises_and_falls, Some(1)), None);
    }

    #[test]
    fn minutes_without_a_sample_keep_their_place() {
        let state = growing(120).map(|bytes| (bytes % 2 == 0).then_some(f64::from(bytes)));
        assert_eq!(slope(&state.collect::<Vec<_>>()), Some(5.0));
    }
}
