// Timeline: lanes with spans, points, messages and series under one slider.
//
// It imports nothing, fetches nothing and sets classes, not styles, so a page can inline it under
// a strict content policy. Positions are indexes of moments. Not here: what the items mean.

/**
 * @typedef {object} Scale
 * @property {number} low
 * @property {number} high
 * @property {boolean} logarithmic
 * @property {{value: number, label: string}[]} ticks
 *
 * @typedef {object} Lane
 * @property {string} id
 * @property {string} label
 * @property {"process" | "bars" | "series"} kind
 * @property {Scale} [scale] Of a series.
 *
 * @typedef {object} Span
 * @property {string | null} lane Null: behind all lanes.
 * @property {number} from
 * @property {number | null} to Null: it does not end.
 * @property {string} look Classes.
 * @property {string} label
 *
 * @typedef {object} Point
 * @property {string} lane
 * @property {number} at
 * @property {keyof typeof SHAPES} shape
 * @property {string} look
 * @property {string} title
 * @property {string} [label] Written below the lane, if there is room.
 *
 * @typedef {object} Arrow
 * @property {string} key Passed to `onPick`.
 * @property {string} from
 * @property {string} to
 * @property {number} sent
 * @property {number | null} arrived Null: it never did.
 * @property {string} look
 * @property {string} label
 *
 * @typedef {object} Curve
 * @property {string} lane
 * @property {string} look
 * @property {{time: number, value: number | null}[]} samples Null interrupts the curve.
 *
 * @typedef {object} Drawing
 * @property {{time: number, caption: string}[]} moments Nanoseconds, ascending; at least one.
 * @property {"steps" | "time"} axis With steps, every moment has room and idle time shrinks.
 * @property {{time: number, label: string}[]} [ticks] The labels of a time axis. With them, times
 *   may have any unit.
 * @property {Lane[]} lanes
 * @property {Span[]} spans
 * @property {Point[]} points
 * @property {Arrow[]} arrows
 * @property {Curve[]} curves
 */

const LANE_HEIGHTS = { process: 58, bars: 30, series: 96 };
const PLAIN_PROCESS_HEIGHT = 28;
const BAND = 9;
const TOP = 20;
const AXIS = 30;
const MARGIN = 22;
const LETTER = 6;
/** Pixels for a step: few steps fill the width, many scroll. */
const STEP = { least: 13, scrolling: 24, most: 110 };
/** A long span repeats its label after so many pixels. */
const LABEL_EVERY = 700;

const SHAPES = {
  cross: "M-6-6 6 6M-6 6 6-6",
  triangle: "M-4-6 6 0-4 6z",
  ring: "M-3.5-14a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0M0-16v2h2",
  square: "M-3-17h6v6h-6z",
  diamond: "M0 5 4 9 0 13-4 9z",
  flag: "M0-13 13 0 0 13-13 0zM0-6v7M0 4v2",
};

export class Timeline {
  /** @type {(moment: number) => void} */
  onSeek = () => {};
  /** @type {(key: string) => void} */
  onPick = () => {};

  #names = shape("svg", { class: "tl-names", "aria-hidden": "true" });
  #scroller = document.createElement("div");
  #svg = shape("svg", { role: "img", "aria-label": "Events over time" });
  #future = shape("rect", { class: "tl-future", y: 0 });
  #cursor = shape("line", { class: "tl-cursor", y1: TOP - 4 });
  #slider;
  /** @type {number[]} */
  #xs = [];
  /** @type {Map<string, {middle: number, height: number, lane: Lane}>} */
  #rows = new Map();
  #width = 0;
  #bottom = 0;
  /** Cells of the picture that hold a label. @type {Set<string>} */
  #taken = new Set();
  /** The arrows that leave or arrive at each moment. @type {Map<number, SVGElement[]>} */
  #arrowsAt = new Map();
  #moment = 0;

  /**
   * @param {HTMLElement} container
   * @param {HTMLInputElement | null} slider An input of type range; null for a still picture.
   */
  constructor(container, slider) {
    this.#slider = slider;
    container.classList.add("tl");
    this.#scroller.className = "tl-scroller";
    this.#scroller.tabIndex = 0;
    this.#scroller.append(this.#svg);
    container.append(this.#names, this.#scroller);
    slider?.addEventListener("input", () => this.onSeek(Number(slider.value)));
    this.#svg.addEventListener("click", (event) => {
      const arrow = event.target instanceof Element ? event.target.closest("[data-key]") : null;
      if (arrow) return this.onPick(arrow.getAttribute("data-key") ?? "");
      const x = event.clientX - this.#svg.getBoundingClientRect().left;
      const distances = this.#xs.map((at) => Math.abs(at - x));
      this.onSeek(distances.indexOf(distances.reduce((a, b) => Math.min(a, b))));
    });
  }

  /**
   * Replaces the picture.
   * @param {Drawing} drawing
   * @param {number} zoom 1 fills the width, if the moments fit.
   */
  draw(drawing, zoom = 1) {
    this.#svg.replaceChildren();
    this.#taken.clear();
    this.#arrowsAt.clear();
    this.#drawNames(drawing);
    const room = Math.max(120, this.#scroller.clientWidth - 3 * MARGIN);
    const offsets = (drawing.axis === "time" ? byTime : bySteps)(drawing.moments, room);
    this.#xs = offsets.map((offset) => MARGIN + offset * zoom);
    this.#width = Math.floor(Math.max(room + MARGIN, this.#xs.at(-1) ?? 0) + 2 * MARGIN);
    set(this.#svg, { width: this.#width, height: this.#bottom + AXIS });
    this.#drawAxis(drawing);
    drawing.spans.forEach((span) => this.#drawSpan(span));
    drawing.curves.forEach((curve) => this.#drawCurve(curve, drawing));
    const labels = shape("g", {});
    const points = drawing.points.flatMap((point) => this.#point(point, labels));
    drawing.arrows.forEach((arrow) => this.#drawArrow(arrow, labels));
    points.forEach((point) => this.#svg.append(point));
    this.#svg.append(labels);
    if (this.#slider) {
      this.#slider.max = String(this.#xs.length - 1);
      this.#svg.append(this.#future, this.#cursor);
    }
  }

  /**
   * Moves cursor and slider, veils what comes later, and scrolls if needed.
   * @param {number} moment
   */
  seek(moment) {
    this.#arrowsAt.get(this.#moment)?.forEach((arrow) => arrow.classList.remove("tl-now"));
    this.#arrowsAt.get(moment)?.forEach((arrow) => arrow.classList.add("tl-now"));
    this.#moment = moment;
    const x = this.#xs[moment];
    const veiled = moment === this.#xs.length - 1 ? 0 : Math.max(0, this.#width - x - 7);
    set(this.#cursor, { x1: x, x2: x, y2: this.#bottom + 2 });
    set(this.#future, { x: x + 7, width: veiled, height: this.#bottom });
    if (this.#slider) this.#slider.value = String(moment);
    const { scrollLeft, clientWidth } = this.#scroller;
    if (x < scrollLeft + 80 || x > scrollLeft + clientWidth - 80) {
      this.#scroller.scrollLeft = x - clientWidth * 0.6;
    }
  }

  /** @param {Drawing} drawing */
  #drawNames({ lanes, arrows }) {
    this.#names.replaceChildren();
    this.#rows.clear();
    const hasScale = lanes.some((lane) => lane.scale);
    const longest = Math.max(2, ...lanes.map((lane) => (lane.scale ? 0 : lane.label.length)));
    const width = Math.max(hasScale ? 60 : 0, 16 + longest * 8);
    let top = TOP;
    for (const lane of lanes) {
      const isPlain = lane.kind === "process" && arrows.length === 0;
      const height = isPlain ? PLAIN_PROCESS_HEIGHT : LANE_HEIGHTS[lane.kind];
      this.#rows.set(lane.id, { middle: top + height / 2, height, lane });
      const ticks = lane.scale?.ticks.map(({ value, label }) => {
        return shape("text", { x: width - 6, y: this.#level(lane.id, value) + 3 }, label);
      });
      const at = { class: `tl-name tl-${lane.kind}`, x: width - 6, y: top + height / 2 + 4 };
      this.#names.append(...(ticks ?? [shape("text", at, lane.label)]));
      top += height;
    }
    this.#bottom = top;
    set(this.#names, { width, height: top + AXIS });
  }

  /** @param {Drawing} drawing */
  #drawAxis({ moments, axis, ticks }) {
    const y = this.#bottom;
    /** @type {(x: number, lines: string[]) => void} */
    const tick = (x, lines) => {
      this.#svg.append(shape("line", { class: "tl-grid", x1: x, x2: x, y1: TOP, y2: y + 3 }));
      lines.forEach((line, n) => {
        this.#svg.append(shape("text", { class: "tl-tick", x, y: y + 14 + 11 * n }, line));
      });
    };
    if (ticks) {
      ticks.forEach(({ time, label }) => tick(this.#xOfTime(time, moments), [label]));
    } else if (axis === "time") {
      const [first, last] = [moments[0].time, moments[moments.length - 1].time];
      const wanted = (Math.max(1, last - first) * 90) / this.#width;
      const decade = 10 ** Math.floor(Math.log10(wanted));
      const every = decade * ([1, 2, 5].find((factor) => factor * decade >= wanted) ?? 10);
      for (let time = Math.ceil(first / every) * every; time <= last; time += every) {
        tick(this.#xOfTime(time, moments), [duration(time)]);
      }
    } else {
      let free = 0;
      moments.forEach(({ time, caption }, n) => {
        if (this.#xs[n] < free) return;
        tick(this.#xs[n], [caption, duration(time)]);
        free = this.#xs[n] + 70;
      });
    }
    for (const { middle, height, lane } of this.#rows.values()) {
      const levels = lane.scale?.ticks.map(({ value }) => this.#level(lane.id, value));
      for (const level of levels ?? [middle]) {
        const line = { x1: 0, x2: this.#width, y1: level, y2: level };
        this.#svg.append(shape("line", { class: levels ? "tl-grid" : "tl-lane", ...line }));
      }
      const title = { class: "tl-title", x: MARGIN, y: middle - height / 2 + 12 };
      if (lane.scale) this.#svg.append(shape("text", title, lane.label));
    }
  }

  /** @param {Span} span */
  #drawSpan({ lane, from, to, look, label }) {
    const row = lane === null ? null : this.#rows.get(lane);
    if (row === undefined) return;
    const x = this.#xs[from];
    const width = Math.max(3, (to === null ? this.#width - 6 : this.#xs[to]) - x - 1);
    const y = row ? row.middle - BAND : 2;
    const height = row ? 2 * BAND : this.#bottom - 2;
    const group = shape("g", { class: `${row ? "tl-span" : "tl-backdrop"} ${look}` });
    group.append(shape("title", {}, label), shape("rect", { x, y, width, height, rx: 4 }));
    const indent = row?.lane.kind === "process" ? 10 : 5;
    for (let left = indent; left < width; left += LABEL_EVERY) {
      const text = fitted(label, width - left - 2);
      if (text) group.append(shape("text", { x: x + left, y: y + 13 }, text));
    }
    this.#svg.append(group);
  }

  /**
   * @param {Point} point
   * @param {SVGElement} labels
   */
  #point({ lane, at, shape: kind, look, title, label }, labels) {
    const row = this.#rows.get(lane);
    if (!row) return [];
    const [x, y] = [this.#xs[at], row.middle];
    const transform = `translate(${x} ${y})`;
    const mark = shape("path", { class: `tl-point ${look}`, d: SHAPES[kind], transform });
    mark.append(shape("title", {}, title));
    if (label && this.#claim(x, y + 19, 0, label)) {
      labels.append(shape("text", { class: `tl-label tl-remark ${look}`, x, y: y + 23 }, label));
    }
    return [mark];
  }

  /**
   * @param {Arrow} arrow
   * @param {SVGElement} labels
   */
  #drawArrow({ key, from, to, sent, arrived, look, label }, labels) {
    const [source, target] = [this.#rows.get(from), this.#rows.get(to)];
    if (!source || !target) return;
    const down = target.middle > source.middle ? 1 : -1;
    const [x1, y1] = [this.#xs[sent], source.middle + down * BAND];
    let [x2, y2] = [this.#xs[arrived ?? sent], target.middle - (from === to ? 1 : down) * BAND];
    if (arrived === null) {
      // It stops short, and the further its receiver, the steeper it is.
      const lanes = Math.max(1, Math.abs(y2 - y1) / LANE_HEIGHTS.process);
      [x2, y2] = [x1 + 16 / lanes, y1 + down * (14 + 3 * Math.min(lanes, 4))];
    }
    const bends = from === to && arrived !== null;
    const d = `M${x1} ${y1}${bends ? `Q${(x1 + x2) / 2} ${y1 - 26} ` : "L"}${x2} ${y2}`;
    const angle = bends ? Math.atan2(26, (x2 - x1) / 2) : Math.atan2(y2 - y1, x2 - x1);
    const degrees = (angle * 180) / Math.PI;
    const classes = `tl-arrow ${look}${arrived === null ? " tl-lost" : ""}`;
    const group = shape("g", { class: classes, "data-key": key });
    const head = arrived === null ? "M-3-3 3 3M-3 3 3-3" : "M0 0-7-3-7 3z";
    const transform = `translate(${x2} ${y2}) rotate(${degrees})`;
    group.append(
      shape("title", {}, `${label}, ${from} to ${to}${arrived === null ? ", never arrived" : ""}`),
      shape("path", { class: "tl-grip", d }),
      shape("path", { class: "tl-shaft", d }),
      shape("path", { class: "tl-head", d: head, transform }),
    );
    this.#svg.append(group);
    for (const moment of new Set([sent, arrived ?? sent])) {
      this.#arrowsAt.set(moment, [...(this.#arrowsAt.get(moment) ?? []), group]);
    }
    if (arrived === null || bends || Math.hypot(x2 - x1, y2 - y1) < label.length * LETTER) return;
    for (const share of [0.5, 0.7, 0.3, 0.82, 0.18]) {
      const [x, y] = [x1 + (x2 - x1) * share, y1 + (y2 - y1) * share];
      const onBand = [...this.#rows.values()].some((row) => Math.abs(row.middle - y) < 2 * BAND);
      if (onBand || !this.#claim(x, y, angle, label)) continue;
      const turned = `translate(${x} ${y}) rotate(${degrees})`;
      labels.append(shape("text", { class: `tl-label ${look}`, y: -3, transform: turned }, label));
      return;
    }
  }

  /**
   * Each column of pixels shows the least and the greatest of its samples.
   * @param {Curve} curve
   * @param {Drawing} drawing
   */
  #drawCurve({ lane, look, samples }, { moments }) {
    if (!this.#rows.get(lane)?.lane.scale) return;
    /** @type {({x: number, least: number, most: number} | null)[]} */
    const columns = [];
    for (const { time, value } of samples) {
      const [x, last] = [Math.round(this.#xOfTime(time, moments)), columns.at(-1)];
      if (value === null) columns.push(null);
      else if (last?.x !== x) columns.push({ x, least: value, most: value });
      else [last.least, last.most] = [Math.min(last.least, value), Math.max(last.most, value)];
    }
    const moves = columns.map((column, n) => {
      if (!column) return "";
      const [least, most] = [column.least, column.most].map((it) => this.#level(lane, it));
      // A sample without neighbours would be a dot that is hard to see.
      const dash = columns[n - 1] || columns[n + 1] ? "" : "m-2 0h4";
      const move = columns[n - 1] ? "L" : "M";
      return `${move}${column.x} ${least.toFixed(1)}V${most.toFixed(1)}${dash}`;
    });
    this.#svg.append(shape("path", { class: `tl-curve ${look}`, d: moves.join("") }));
  }

  /** @type {(lane: string, value: number) => number} */
  #level(lane, value) {
    const row = this.#rows.get(lane);
    if (!row?.lane.scale) return 0;
    const { low, high, logarithmic } = row.lane.scale;
    const map = logarithmic ? Math.log : Number;
    const share = (map(Math.min(high, Math.max(low, value))) - map(low)) / (map(high) - map(low));
    return row.middle + row.height / 2 - 8 - share * (row.height - 28);
  }

  /** @type {(time: number, moments: Drawing["moments"]) => number} */
  #xOfTime(time, moments) {
    const [first, last] = [moments[0].time, moments[moments.length - 1].time];
    const width = this.#xs[this.#xs.length - 1] - MARGIN;
    return MARGIN + (width * (time - first)) / Math.max(1, last - first);
  }

  /**
   * Reserves the room of a label that is centred here, unless another label has some of it.
   * @type {(x: number, y: number, angle: number, label: string) => boolean}
   */
  #claim(x, y, angle, label) {
    const half = (label.length * LETTER) / 2;
    const cells = [];
    for (let along = -half; along <= half; along += 4) {
      for (const across of [-4, 4]) {
        const column = (x + along * Math.cos(angle) - across * Math.sin(angle)) / 6;
        const row = (y + along * Math.sin(angle) + across * Math.cos(angle)) / 6;
        cells.push(`${Math.round(column)} ${Math.round(row)}`);
      }
    }
    if (cells.some((cell) => this.#taken.has(cell))) return false;
    cells.forEach((cell) => this.#taken.add(cell));
    return true;
  }
}

/**
 * A time for people, such as `1.25 s`.
 * @param {number} nanoseconds
 */
export function duration(nanoseconds) {
  if (nanoseconds === 0) return "0";
  if (nanoseconds >= 1e9) return `${Number((nanoseconds / 1e9).toFixed(3))} s`;
  if (nanoseconds >= 1e6) return `${Number((nanoseconds / 1e6).toFixed(1))} ms`;
  return `${Number((nanoseconds / 1e3).toFixed(1))} µs`;
}

/** @type {(moments: Drawing["moments"], room: number) => number[]} */
function byTime(moments, room) {
  const [first, last] = [moments[0].time, moments[moments.length - 1].time];
  return moments.map(({ time }) => (room * (time - first)) / Math.max(1, last - first));
}

/**
 * A step after a long wait gets up to twice the room of another.
 * @type {(moments: Drawing["moments"], room: number) => number[]}
 */
function bySteps(moments, room) {
  const gaps = moments.map(({ time }, n) => (n === 0 ? 0 : time - moments[n - 1].time));
  const waits = gaps.filter((gap) => gap > 0).sort((a, b) => a - b);
  const long = 30 * (waits[waits.length >> 1] ?? 1);
  let total = -1;
  const offsets = gaps.map((gap) => (total += 1 + Math.min(1, gap / long)));
  const fitting = room / Math.max(1, total);
  const unit = fitting < STEP.least ? STEP.scrolling : Math.min(STEP.most, fitting);
  return offsets.map((offset) => offset * unit);
}

/** @type {(label: string, pixels: number) => string} */
function fitted(label, pixels) {
  const letters = Math.floor(pixels / LETTER);
  if (label.length <= letters) return label;
  return letters < 5 ? "" : `${label.slice(0, letters - 1)}…`;
}

/** @typedef {Record<string, string | number>} Attributes */

/** @type {(name: string, attributes: Attributes, text?: string) => SVGElement} */
function shape(name, attributes, text) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  set(element, attributes);
  if (text !== undefined) element.textContent = text;
  return element;
}

/** @type {(element: Element, attributes: Attributes) => void} */
function set(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
}
