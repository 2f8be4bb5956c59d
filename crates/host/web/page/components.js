// Components that all pages share.
//
// Invariant: strings become text nodes, never markup. Components set classes, not styles, so the
// content policy holds. Updates keep elements that have not changed, and with them focus and
// selection.

/**
 * @typedef {Node | string | number | null | undefined | false} Child
 * @typedef {Child | (Child | Child[])[]} Content
 * @typedef {"well" | "warn" | "bad" | "idle"} Tone
 * @typedef {Record<string, string | number | boolean | null | undefined | Function>} Attributes
 */

/**
 * An element. `el("a.strong", { href }, "text")`; the attributes may be left out, and those that
 * begin with `on` are listeners.
 * @param {string} name A tag, with classes after dots.
 * @param {...(Attributes | Content)} rest
 * @returns {HTMLElement}
 */
export function el(name, ...rest) {
  const [tag, ...classes] = name.split(".");
  return build(document.createElement(tag), classes, rest);
}

/** As `el`, for SVG. @type {(name: string, ...rest: (Attributes | Content)[]) => SVGElement} */
export function svg(name, ...rest) {
  const [tag, ...classes] = name.split(".");
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), classes, rest);
}

/**
 * Replaces an element's children, unless the new ones are equal. Listeners are not compared: they
 * may depend only on what the content shows.
 * @type {(parent: Element, ...content: Content[]) => void}
 */
export function fill(parent, ...content) {
  const [old, fresh] = [[...parent.childNodes], nodes(content)];
  if (old.length !== fresh.length) return parent.replaceChildren(...fresh);
  if (fresh.some((node, n) => node !== old[n] && old.includes(/** @type {ChildNode} */ (node)))) {
    return parent.replaceChildren(...fresh);
  }
  old.forEach((node, n) => node.isEqualNode(fresh[n]) || node.replaceWith(fresh[n]));
}

/** A section. @type {(title: string, note: Content, ...content: Content[]) => HTMLElement} */
export function card(title, note, ...content) {
  return el("section.card", el("header", el("h2", title), note && el("p", note)), ...content);
}

/** A shape and a word in the tone's colour. @type {(tone: Tone, word: string) => HTMLElement} */
export const state = (tone, word) => el(`span.state.${tone}`, word);

/** @type {(word: string) => HTMLElement} */
export const tag = (word) => el("span.tag", word);

/** A line that qualifies a page. @type {(tone: Tone, ...content: Content[]) => HTMLElement} */
export const notice = (tone, ...content) => el(`p.notice.${tone}`, ...content);

/** A button that copies `text`. @type {(text: string) => HTMLElement} */
export function copyButton(text) {
  const button = el("button.copy", { type: "button", "aria-label": `Copy ${text}` }, "Copy");
  button.addEventListener("click", async () => {
    // Browsers offer the clipboard only with TLS or on the loopback interface.
    const copied = await navigator.clipboard?.writeText(text).then(() => true, () => false);
    if (!copied) getSelection()?.selectAllChildren(button.previousElementSibling ?? button);
    button.textContent = copied ? "Copied" : "Selected";
    setTimeout(() => (button.textContent = "Copy"), 1500);
  });
  return button;
}

/**
 * A button that unfolds and folds what needs no attention.
 * @type {(onChange: () => void) => HTMLElement}
 */
export function foldButton(onChange) {
  const button = el("button", { type: "button", "aria-expanded": "false", hidden: true });
  button.addEventListener("click", () => {
    button.ariaExpanded = String(button.ariaExpanded === "false");
    onChange();
  });
  return button;
}

/**
 * The items to show under a `foldButton`, whose label it sets.
 * @type {<T>(button: HTMLElement, all: T[], isQuiet: (item: T) => boolean, noun: string) => T[]}
 */
export function unfolded(button, all, isQuiet, noun) {
  const [isOpen, quiet] = [button.ariaExpanded === "true", all.filter(isQuiet).length];
  button.hidden = quiet === 0;
  fill(button, `${isOpen ? "Hide" : "Show"} ${quiet} ${noun}${quiet === 1 ? "" : "s"}`);
  return isOpen ? all : all.filter((item) => !isQuiet(item));
}

/** A command with its copy button. @type {(text: string) => HTMLElement} */
export const command = (text) => el("span.command", el("code", text), copyButton(text));

/**
 * The answer to a page's question, in one sentence.
 * @param {Tone} tone
 * @param {string} sentence
 * @param {{detail?: Content, command?: string}} more
 */
export function verdict(tone, sentence, more = {}) {
  const text = el("div", el("p.sentence", sentence), more.detail && el("p.faint", more.detail));
  return el(`div.verdict.${tone}`, text, more.command && command(more.command));
}

/**
 * A row of headline numbers.
 * @param {{title: string, value: Content, note?: Content, tone?: Tone}[]} items
 */
export function figures(items) {
  return el("dl.figures", items.map(({ title, value, note, tone = "idle" }) => {
    return el(`div.${tone}`, el("dt", title), el("dd.value", value), note && el("dd.note", note));
  }));
}

/** A bar for a share between 0 and 1. @type {(share: number, text: string, tone?: Tone) => Node} */
export function meter(share, text, tone = "well") {
  const width = `${Math.round(100 * Math.min(1, Math.max(0, share || 0)))}%`;
  const bar = svg("svg", { "aria-hidden": "true" }, svg("rect", { width, height: "100%" }));
  return el(`span.meter.${tone}`, bar, text);
}

/**
 * A small curve from zero to the greatest value. Unknown values are left out.
 * @type {(values: (number | null)[], label: string, tone?: Tone) => SVGElement}
 */
export function sparkline(values, label, tone = "well") {
  const most = Math.max(1e-9, ...values.map((value) => value ?? 0));
  const step = 96 / Math.max(1, values.length - 1);
  const points = values.flatMap((value, n) => {
    return value === null ? [] : [[(n * step).toFixed(1), (19 - (18 * value) / most).toFixed(1)]];
  });
  const d = `M${points.join("L")}`;
  const area = () => svg("path.area", { d: `${d}V20H${points[0][0]}z` });
  const paths = points.length > 1 ? [area(), svg("path", { d })] : [];
  const attributes = { viewBox: "0 0 96 20", role: "img", "aria-label": label };
  return svg(`svg.spark.${tone}`, attributes, paths);
}

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Content} cell
 * @property {"number" | "short" | "code"} [kind] Numbers and short texts do not wrap.
 */

/** Rows that a table shows at first, unless it says otherwise, and adds with each click. */
const ROWS_AT_ONCE = 100;

/**
 * A table whose rows are updated by key. On a phone its rows become cards, sick ones first.
 * @template Row
 */
export class Table {
  element = el("div.rows");
  #body = el("tbody");
  #table;
  #empty;
  #more = el("button", { type: "button", hidden: true });
  #options;
  #limit;
  /** @type {Row[]} */
  #rows = [];
  /** @type {Map<string, HTMLElement>} */
  #shown = new Map();

  /**
   * @param {object} options
   * @param {string} options.label For screen readers.
   * @param {Column<Row>[]} options.columns
   * @param {(row: Row) => string} options.key
   * @param {(row: Row) => Tone | undefined} [options.tone]
   * @param {Content} options.empty Shown instead of a table without rows.
   * @param {number} [options.rowsAtOnce]
   */
  constructor(options) {
    this.#options = options;
    this.#limit = options.rowsAtOnce ?? ROWS_AT_ONCE;
    const titles = options.columns.map(({ title, kind }) => {
      return el("th", { scope: "col", class: kind }, title);
    });
    const head = el("thead", el("tr", titles));
    this.#table = el("table", { "aria-label": options.label, hidden: true }, head, this.#body);
    this.#empty = el("p", { hidden: true }, options.empty);
    this.#more.addEventListener("click", () => {
      this.#limit += ROWS_AT_ONCE;
      this.update(this.#rows);
    });
    this.element.append(this.#table, this.#empty, this.#more);
  }

  /** @param {Row[]} rows In the order in which they are shown. */
  update(rows) {
    this.#rows = rows;
    const wanted = new Map(rows.slice(0, this.#limit).map((row) => [this.#options.key(row), row]));
    for (const [key, line] of this.#shown) {
      if (wanted.has(key)) continue;
      line.remove();
      this.#shown.delete(key);
    }
    const focused = document.activeElement;
    [...wanted].forEach(([key, row], place) => {
      const [line, there] = [this.#line(key, row), this.#body.children[place] ?? null];
      if (line !== there) this.#body.insertBefore(line, there);
    });
    // Moving a row takes the focus from it.
    if (focused instanceof HTMLElement && focused !== document.activeElement) {
      focused.focus({ preventScroll: true });
    }
    this.#table.hidden = rows.length === 0;
    this.#empty.hidden = rows.length > 0;
    this.#more.hidden = rows.length <= this.#limit;
    fill(this.#more, `Show more (${this.#limit} of ${rows.length})`);
  }

  /** @type {(key: string, row: Row) => HTMLElement} */
  #line(key, row) {
    const { columns, tone } = this.#options;
    const line = this.#shown.get(key) ?? el("tr", columns.map(({ title, kind }) => {
      return el("td", { "data-title": title, class: kind }, el("div"));
    }));
    this.#shown.set(key, line);
    line.className = tone?.(row) ?? "";
    columns.forEach(({ cell }, n) => fill(line.children[n].children[0], cell(row)));
    return line;
  }
}

/** @type {<E extends Element>(element: E, classes: string[], rest: any[]) => E} */
function build(element, classes, rest) {
  const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value != null) element.setAttribute(name, String(value));
  }
  if (classes.length > 0) element.classList.add(...classes);
  element.append(...nodes(rest));
  return element;
}

/** @type {(content: Content[]) => Node[]} */
function nodes(content) {
  const present = content.flat(3).filter((it) => it != null && it !== false && it !== "");
  return present.map((it) => (it instanceof Node ? it : document.createTextNode(String(it))));
}
