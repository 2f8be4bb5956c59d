// The chart of the page Time: what `timeline.js` draws for the members' histories.

import { silences, successions } from "./chronicle.js";
import { unfolded } from "./components.js";
import { clock, duration, percent, rate } from "./format.js";

/**
 * @typedef {import("./time.js").Excerpt} Excerpt
 * @typedef {import("./timeline.js").Drawing} Drawing
 * @typedef {{from: number, step: number, columns: number}} Axis Milliseconds.
 */

/** The series that have a lane. `least` keeps a quiet lane from magnifying noise. */
const LANES = [
  { id: "p99", label: "Request latency, p99", format: duration, least: 0 },
  { id: "calls", label: "Requests", format: rate, least: 2 },
  { id: "sync", label: "fsync, p99", format: duration, least: 0 },
  { id: "cpu", label: "CPU, share of one core", format: percent, least: 0.1 },
];
/** Seconds between two labels of the axis. */
const TICKS = [10, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];
const TICK_PIXELS = 90;
/** The number of colours in time.css. */
const HUES = 5;

/**
 * The columns of the first excerpt, without those before any member's history begins.
 * @type {(excerpts: Excerpt[]) => Axis}
 */
export function axisOf(excerpts) {
  const [{ from_ms, step_ms: step, columns }] = excerpts;
  const firsts = excerpts.map(({ series }) => series.cpu.findIndex((value) => value !== null));
  const known = Math.min(...firsts.filter((first) => first >= 0));
  const skipped = Math.max(0, Math.min(known - 1, columns - 20));
  return { from: from_ms + skipped * step, step, columns: columns - skipped };
}

/**
 * The class for a member's colour. It stays while members come and go.
 * @type {(member: string, all: string[]) => string}
 */
export const hueOf = (member, all) => `hue-${Math.max(0, all.indexOf(member)) % HUES}`;

/**
 * @param {Excerpt[]} excerpts
 * @param {import("./chronicle.js").Event[]} events
 * @param {{axis: Axis, members: string[], zone: "local" | "utc", pixels: number}} view
 * @param {HTMLElement} fold The button for groups that have kept their leader.
 * @returns {Drawing}
 */
export function drawingOf(excerpts, events, { axis, members, zone, pixels }, fold) {
  const { from, step, columns } = axis;
  const end = from + (columns - 1) * step;
  /** @type {(time: number) => number} */
  const column = (time) => Math.max(0, Math.min(columns - 1, Math.floor((time - from) / step)));
  const all = successions(events);
  /** @param {import("./chronicle.js").Succession} group */
  const isStable = ({ tenures }) => {
    return tenures.at(-1)?.to === null && tenures.slice(1).every((tenure) => tenure.from <= from);
  };
  const groups = unfolded(fold, all, isStable, "stable Raft group");
  const tenures = groups.flatMap(({ group, tenures }) => {
    const shown = tenures.filter(({ to }) => to === null || to > from);
    return shown.map(({ leader, from, to }) => {
      const [lane, look] = [`group ${group}`, hueOf(leader, members)];
      return { lane, from: column(from), to: to === null ? null : column(to), look, label: leader };
    });
  });
  const silent = silences(events).map(({ member, from, to }) => {
    const [until, label] = [to === Infinity ? null : column(to), `${member} unreachable`];
    return { lane: null, from: column(from), to: until, look: "silence", label };
  });
  const curves = LANES.flatMap(({ id }) => excerpts.map(({ member, series, from_ms, step_ms }) => {
    const samples = series[id].map((value, n) => ({ time: from_ms + n * step_ms, value }));
    const shown = samples.filter(({ time }) => time >= from && time <= end + step);
    return { lane: id, look: hueOf(member, members), samples: shown };
  }));
  /** @type {Drawing["lanes"]} */
  const lanes = LANES.map((lane) => {
    const own = curves.filter((curve) => curve.lane === lane.id);
    const values = own.flatMap(({ samples }) => samples.flatMap(({ value }) => value ?? []));
    return { id: lane.id, label: lane.label, kind: "series", scale: scaleOf(lane, values) };
  });
  for (const { group, service } of groups) {
    const isOnly = all.filter((other) => other.service === service).length === 1;
    const label = isOnly ? service : `${service} ${group}`;
    lanes.push({ id: `group ${group}`, label, kind: "bars" });
  }
  return {
    axis: "time",
    moments: Array.from({ length: columns }, (_, n) => ({ time: from + n * step, caption: "" })),
    ticks: ticksOf(from, end, zone, pixels),
    lanes,
    spans: [...silent, ...tenures],
    points: [],
    arrows: [],
    curves,
  };
}

/**
 * Latencies get a logarithmic scale over whole decades; the others begin at zero.
 * @type {(lane: (typeof LANES)[number], values: number[]) => import("./timeline.js").Scale}
 */
function scaleOf({ format, least }, values) {
  /** @type {(value: number) => {value: number, label: string}} */
  const tick = (value) => ({ value, label: format(value) });
  if (format === duration) {
    const powers = values.map((value) => Math.log10(Math.max(0.01, value)));
    const low = Math.floor(Math.min(0, ...powers));
    const high = Math.ceil(Math.max(1, ...powers));
    const every = Math.ceil((high - low) / 3);
    const ticks = [];
    for (let power = high; power >= low; power -= every) ticks.push(tick(10 ** power));
    return { low: 10 ** low, high: 10 ** high, logarithmic: true, ticks };
  }
  const most = Math.max(least, ...values);
  const decade = 10 ** Math.floor(Math.log10(most));
  const high = decade * ([1, 2, 4, 6, 8].find((factor) => factor * decade >= most) ?? 10);
  return { low: 0, high, logarithmic: false, ticks: [0, high / 2, high].map(tick) };
}

/** @param {number} from @param {number} end @param {"local" | "utc"} zone @param {number} pixels */
function ticksOf(from, end, zone, pixels) {
  const wanted = ((end - from) * TICK_PIXELS) / pixels;
  const every = 1000 * (TICKS.find((seconds) => seconds * 1000 >= wanted) ?? 43_200);
  const ticks = [];
  for (let time = Math.ceil(from / every) * every; time <= end; time += every) {
    ticks.push({ time, label: clock(time, zone).slice(-8, every < 60e3 ? undefined : -3) });
  }
  return ticks;
}
