// Plans: what a statement has recently run with, at each member.

import { card, el, fill, notice } from "./components.js";
import { duration } from "./format.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {{text: string, database: string, plan: string, age_ms: number}} Sample
 */

/** A card that stays hidden until a statement is chosen. */
export class Plans {
  #page;
  #content = el("div.stack");
  /** @type {string | undefined} */
  #chosen;
  element = card("Plan", "of a recent call", this.#content);

  /** @param {Page} page */
  constructor(page) {
    this.#page = page;
    this.element.hidden = true;
    this.element.tabIndex = -1;
  }

  /** A button that shows the plans of a statement. @param {string} text */
  button(text) {
    return el("button", { type: "button", onclick: () => this.#show(text) }, "Show");
  }

  /** @param {string} text */
  async #show(text) {
    this.#chosen = text;
    const shown = await this.#page.ask("sql.plans", {}).then(
      (reply) => plansOf(text, reply.answers),
      (error) => [notice("warn", error.message)],
    );
    if (this.#chosen !== text) return;
    fill(this.#content, el("code", text), shown);
    this.element.hidden = false;
    this.element.focus();
  }
}

/** Each different plan once. @type {(text: string, answers: any[]) => HTMLElement[]} */
function plansOf(text, answers) {
  /** @type {Map<string, Set<string>>} */
  const places = new Map();
  for (const { member, answer } of answers) {
    for (const it of /** @type {Sample[]} */ (answer.plans?.top ?? [])) {
      if (it.text !== text) continue;
      const place = `${it.database} at ${member}, ${duration(it.age_ms)} ago`;
      places.set(it.plan, (places.get(it.plan) ?? new Set()).add(place));
    }
  }
  if (places.size === 0) return [notice("idle", "This statement has not run with a plan.")];
  return [...places].map(([plan, where]) => {
    return el("div", el("pre", plan), el("p.faint", [...where].join("; ")));
  });
}
