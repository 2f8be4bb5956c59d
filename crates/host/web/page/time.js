// Time: why is it slow, and what happened at 03:12?
//
// The address holds the view: `span` in seconds, `at` (a date, or now), `protocol` and `zone`.

import { lines } from "./chronicle.js";
import { Table, card, el, fill, foldButton, state, verdict } from "./components.js";
import { bytes, clock, duration, percent, plural, rate } from "./format.js";
import { axisOf, drawingOf, hueOf } from "./time_chart.js";
import { Timeline } from "./timeline.js";

/**
 * @typedef {object} Slow
 * @property {string} member
 * @property {number} at_ms
 * @property {number} took_ms
 * @property {{text: string}} [what] Missing if the viewer may not see it.
 * @property {number | null} group
 * @property {[string, number][]} stages
 * @property {string | null} failure
 *
 * @typedef {object} Excerpt One member's history.
 * @property {string} member
 * @property {number} from_ms
 * @property {number} step_ms
 * @property {number} columns
 * @property {Record<string, (number | null)[]>} series
 * @property {string[]} protocols
 * @property {import("./chronicle.js").Event[]} leaders
 * @property {import("./chronicle.js").Event[]} events
 * @property {number} events_left_out
 * @property {Slow[]} slow
 * @property {boolean} is_slow_cut
 * @property {number | null} slow_from_ms
 *
 * @typedef {{span: number, at: number | null, protocol: string | null, zone: "local" | "utc"}} View
 */

const SPANS = [300, 900, 3600, 21_600, 86_400];
/** The lists show so many columns before and after the cursor. */
const NEAR = 8;

/** @param {import("./frame.js").Page} page */
export function open(page) {
  const { query } = page;
  /** @type {View} */
  const view = {
    span: SPANS.find((span) => span === Number(query.get("span"))) ?? 900,
    at: Number(query.get("at")) || null,
    protocol: query.get("protocol"),
    zone: query.get("zone") === "utc" ? "utc" : "local",
  };
  const shown = new TimePage(view, (change) => page.go({ ...view, ...change }));
  page.root.append(...shown.elements);
  const until_ms = view.at && view.at + view.span * 500;
  page.poll("history", { span_s: view.span, until_ms, protocol: view.protocol }, (reply) => {
    const excerpts = reply.answers.map(({ member, answer }) => ({ ...answer, member }));
    const members = [...reply.answers, ...reply.missing].map(({ member }) => member).sort();
    if (excerpts.length > 0) shown.update(excerpts, members, reply.node);
  });
}

class TimePage {
  #view;
  #top = el("div.stack");
  #protocols = /** @type {HTMLSelectElement} */ (el("select"));
  #slider = /** @type {HTMLInputElement} */ (el("input.slider", { type: "range", min: 0 }));
  #chart = el("div");
  #timeline = new Timeline(this.#chart, this.#slider);
  #moment = el("div.controls");
  #release = el("button", { type: "button", hidden: true }, "Show the whole range");
  #draw = () => {};
  #fold = foldButton(() => this.#draw());
  #leftOut = el("p.faint", { hidden: true });
  #slowFrom = el("span");
  #values = this.#valueTable();
  #events;
  #slow;
  /** The time that the viewer has picked. @type {number | null} */
  #cursor;
  /** @type {Excerpt[]} */
  #excerpts = [];
  /** @type {string[]} */
  #members = [];
  #axis = { from: 0, step: 1, columns: 1 };
  /** @type {import("./chronicle.js").Line[]} */
  #lines = [];

  /** @param {View} view @param {(change: Partial<View>) => void} go */
  constructor(view, go) {
    this.#view = view;
    this.#cursor = view.at;
    this.#events = eventTable(view.zone);
    this.#slow = slowTable(view.zone);
    this.#slider.ariaLabel = "Moment";
    this.#timeline.onSeek = (column) => this.#pick(this.#axis.from + column * this.#axis.step);
    this.#release.addEventListener("click", () => {
      this.#pick(null);
      this.#slider.focus();
    });
    this.#protocols.onchange = () => go({ protocol: this.#protocols.value || null });
    const note = "Bars show changes of Raft leaders. Click or slide to inspect a moment.";
    const bar = el("div.controls.spread", this.#moment,
      el("div.controls", this.#release, this.#fold));
    this.elements = [
      this.#top,
      controls(view, this.#protocols, go),
      card("History", note, this.#chart, this.#slider, bar, this.#values.element),
      el("div.columns",
        card("Events", "", this.#events.element, this.#leftOut),
        card("Slow requests", this.#slowFrom, this.#slow.element)),
    ];
  }

  /** @param {Excerpt[]} excerpts @param {string[]} members @param {string} node */
  update(excerpts, members, node) {
    const { zone, protocol } = this.#view;
    const events = excerpts.flatMap(({ leaders, events, member }) => {
      return [...leaders, ...events].map((event) => ({ ...event, witness: member }));
    });
    const axis = (this.#axis = axisOf(excerpts));
    [this.#excerpts, this.#members] = [excerpts, members];
    this.#lines = lines(events).filter(({ at }) => at >= excerpts[0].from_ms);
    const pixels = this.#chart.clientWidth - 140;
    this.#draw = () => {
      this.#timeline.draw(drawingOf(excerpts, events, { axis, members, zone, pixels }, this.#fold));
      this.#pick(this.#cursor);
    };
    const used = new Set([protocol ?? [], ...excerpts.map((one) => one.protocols)].flat());
    fill(this.#protocols, ["", ...[...used].sort()].map((value) => {
      return el("option", { value, selected: value === (protocol ?? "") }, value || "all");
    }));
    const leftOut = Math.max(...excerpts.map((one) => one.events_left_out));
    this.#leftOut.hidden = leftOut === 0;
    fill(this.#leftOut, `${plural(leftOut, "earlier event")} not shown. Choose a shorter range.`);
    fill(this.#slowFrom, thresholds(excerpts));
    const cut = excerpts.some((one) => one.is_slow_cut) ? "Earlier ones were not kept. " : "";
    const detail = `${cut}Since ${clock(axis.from, zone)}, as collected by ${node}.`;
    fill(this.#top, headline(this.#slowRequests(), zone, detail));
    this.#draw();
  }

  #slowRequests() {
    const all = this.#excerpts.flatMap(({ slow, member }) => {
      return slow.map((request) => ({ ...request, member }));
    });
    return all.sort((one, other) => other.at_ms - one.at_ms);
  }

  /** @param {number | null} time Null: the latest moment, and all events. */
  #pick(time) {
    const { from, step, columns } = this.#axis;
    const wanted = time === null ? Infinity : Math.round((time - from) / step);
    const column = Math.max(0, Math.min(columns - 1, wanted));
    const at = clock(from + column * step, this.#view.zone);
    /** @type {(when: number) => boolean} */
    const isNear = (when) => time === null || Math.abs(when - time) <= NEAR * step;
    this.#cursor = time;
    this.#timeline.seek(column);
    this.#slider.ariaValueText = at;
    this.#release.hidden = time === null;
    const reach = `The lists below show ${duration(NEAR * step)} before and after.`;
    fill(this.#moment, el("span.strong", `At ${at}`), time !== null && el("span.faint", reach));
    this.#values.update(this.#excerpts.map(({ member, series }) => {
      // All excerpts end at about the same time.
      const values = Object.entries(series).map(([name, all]) => [name, all.at(column - columns)]);
      return { ...Object.fromEntries(values), member };
    }));
    this.#events.update(this.#lines.filter((line) => isNear(line.at)));
    this.#slow.update(this.#slowRequests().filter((request) => isNear(request.at_ms)));
  }

  /** @returns {Table<any>} */
  #valueTable() {
    /** @type {[string, string, (value: number) => string][]} */
    const series = [
      ["Requests", "calls", rate],
      ["Errors", "errors", rate],
      ["Request p99", "p99", duration],
      ["etcd commit p99", "commit", duration],
      ["fsync p99", "sync", duration],
      ["Apply p99", "apply", duration],
      ["CPU", "cpu", percent],
      ["Memory", "memory", bytes],
    ];
    /** @param {{member: string}} row */
    const key = ({ member }) => el(`span.key.${hueOf(member, this.#members)}`, member);
    const columns = series.map(([title, name, format]) => {
      const cell = (/** @type {any} */ row) => format(row[name]);
      return { title, kind: /** @type {const} */ ("number"), cell };
    });
    return new Table({
      label: "Values at this moment",
      key: ({ member }) => member,
      empty: "",
      columns: [{ title: "Node", kind: "short", cell: key }, ...columns],
    });
  }
}

/** Nodes may differ in what they call slow. @param {Excerpt[]} excerpts */
function thresholds(excerpts) {
  const times = [...new Set(excerpts.flatMap(({ slow_from_ms }) => slow_from_ms ?? []))];
  if (times.length === 0) return "Not recorded, because slow-request-ms is 0";
  return `Slower than ${times.map(duration).join(" or ")} (slow-request-ms)`;
}

/** @type {(view: View, protocols: HTMLElement, go: (change: Partial<View>) => void) => Node} */
function controls({ span, at, zone }, protocols, go) {
  /** @type {(text: string, isPressed: boolean, change: Partial<View>) => HTMLElement} */
  const choice = (text, isPressed, change) => {
    const onclick = () => go(change);
    return el("button", { type: "button", "aria-pressed": String(isPressed), onclick }, text);
  };
  const spans = SPANS.map((one) => {
    return choice(one < 3600 ? `${one / 60} min` : `${one / 3600} h`, one === span, { span: one });
  });
  const value = at && clock(at, zone).slice(-8, -3);
  const attributes = { type: "time", required: true, value };
  const time = /** @type {HTMLInputElement} */ (el("input", attributes));
  const jump = el("form.controls", el("label", "Around", time), el("button", "Show"));
  jump.addEventListener("submit", (event) => {
    event.preventDefault();
    go({ at: lastTime(time.value, zone) });
  });
  return el(
    "div.controls.spread",
    el("div.controls",
      el("div.choices", { role: "group", "aria-label": "Time range" }, spans),
      choice("Now", at === null, { at: null }),
      jump),
    el("div.controls",
      el("label", "Protocol", protocols),
      el("div.choices", { role: "group", "aria-label": "Time zone" },
        choice("Local", zone === "local", { zone: "local" }),
        choice("UTC", zone === "utc", { zone: "utc" }))),
  );
}

/** The last date at which clocks showed `HH:MM`. @type {(text: string, zone: string) => number} */
function lastTime(text, zone) {
  const [date, [hours, minutes]] = [new Date(), text.split(":").map(Number)];
  const today = date[zone === "utc" ? "setUTCHours" : "setHours"](hours, minutes, 0, 0);
  return today <= Date.now() ? today : today - 86_400e3;
}

/** @param {Slow} request */
const described = ({ what }) => what?.text ?? "A request that you have no permission to read";

/** `replication 409 ms`, or nothing if the stages are not known. @param {Slow} request */
function slowestStage({ stages }) {
  const [stage] = [...stages].sort((one, other) => other[1] - one[1]);
  return stage ? `${stage[0]} ${duration(stage[1])}` : "";
}

/** @type {(requests: Slow[], zone: View["zone"], detail: string) => HTMLElement} */
function headline(requests, zone, detail) {
  if (requests.length === 0) return verdict("well", "No slow requests.", { detail });
  const worst = requests.reduce((one, other) => (other.took_ms > one.took_ms ? other : one));
  const stage = slowestStage(worst);
  const sentence = `The slowest request took ${duration(worst.took_ms)} at ` +
    `${clock(worst.at_ms, zone)}${stage && `, including ${stage}`}.`;
  const what = described(worst).replace(/(?<=^.{120}).+/s, "…");
  const counted = plural(requests.length, "slow request");
  const more = `${what}, at ${worst.member}. ${counted}. ${detail}`;
  return verdict("warn", sentence, { detail: more });
}

/** @type {(zone: View["zone"]) => Table<import("./chronicle.js").Line>} */
function eventTable(zone) {
  return new Table({
    label: "Events",
    key: ({ at, text }) => `${Math.round(at / 1000)} ${text}`,
    empty: "No leader or node has changed in this range.",
    columns: [
      { title: "Time", kind: "short", cell: ({ at }) => clock(at, zone) },
      { title: "Event", cell: ({ tone, text }) => [state(tone, ""), text] },
      { title: "Seen by", kind: "short", cell: ({ witnesses }) => witnesses.join(", ") },
    ],
  });
}

/** @type {(zone: View["zone"]) => Table<Slow>} */
function slowTable(zone) {
  /** @param {Slow} request */
  const what = (request) => {
    const stage = slowestStage(request);
    const notes = [stage && `including ${stage}`, request.failure].filter(Boolean).join("; ");
    const group = request.group === null ? "" : ` in group ${request.group}`;
    return [described(request) + group, notes && el("div.faint", notes)];
  };
  return new Table({
    label: "Slow requests",
    key: (request) => `${request.member} ${request.took_ms} ${described(request)}`,
    empty: "None in this range.",
    rowsAtOnce: 12,
    columns: [
      { title: "Time", kind: "short", cell: ({ at_ms }) => clock(at_ms, zone) },
      { title: "Node", kind: "short", cell: ({ member }) => member },
      { title: "Duration", kind: "number", cell: ({ took_ms }) => duration(took_ms) },
      { title: "Request", cell: what },
    ],
  });
}
