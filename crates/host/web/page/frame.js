// The frame: navigation, login, and the page that the address names (`#/NAME/TAB?PARAMETERS`).
//
// A page is a module that exports `open(page)`. Invariants: a page that was left, and a browser tab
// that is hidden, send no requests.

import { ask, encode, hasToken, logOut, request } from "./api.js";
import { el, fill, notice, state } from "./components.js";
import { clock, sentence } from "./format.js";
import { loginForm } from "./login.js";

/**
 * @typedef {import("./api.js").Parameters} Parameters
 * @typedef {import("./api.js").Reply} Reply
 * @typedef {{name: string, title: string, tab: string, module: string}} Entry
 *
 * @typedef {object} Session
 * @property {string | null} user
 * @property {boolean} guarded Whether authentication is on.
 * @property {string} node
 * @property {Record<string, string>} addresses Of this node, by protocol.
 * @property {string | null} temporal_ui
 * @property {Entry[]} pages
 * @property {string[]} styles
 * @property {string[]} questions
 */

const POLL_MS = 2000;

const [nav, account, main] = ["nav", ".session", "main"].map((selector) => {
  return /** @type {HTMLElement} */ (document.querySelector(selector));
});

/** @type {Session | null} */
let session = null;
/** @type {Page | null} */
let current = null;
let shownPath = "";

/** What a page's module works with. */
export class Page {
  /** A column for the page's content. */
  root = el("div.stack");
  /** Failures and missing members. The frame shows them above the root. */
  notices = el("div.stack", { role: "status" });
  #path;
  #isLeft = false;
  /** The notices of each poll. @type {Map<object, string[]>} */
  #problems = new Map();
  #polls = 0;
  #answered = 0;

  /** @param {Session} session @param {string} path @param {URLSearchParams} query */
  constructor(session, path, query) {
    this.session = session;
    this.query = query;
    this.#path = path;
  }

  /** The address of this page, or of another one. @param {Parameters} parameters */
  link(parameters = {}, path = this.#path) {
    const query = encode(parameters);
    return `#/${path}${query && "?"}${query}`;
  }

  /** Opens this page again. @param {Parameters} parameters */
  go(parameters) {
    location.hash = this.link(parameters);
  }

  /** Asks once. @param {string} name @param {Parameters} parameters */
  async ask(name, parameters = {}) {
    return ask(name, parameters).catch((error) => {
      if (error.status === 401 && !this.#isLeft) showLogin(error.message);
      throw error;
    });
  }

  /**
   * Asks now, and again two seconds after each reply, until the page is left.
   * @param {string} name
   * @param {Parameters} parameters
   * @param {(reply: Reply) => void} onReply
   */
  async poll(name, parameters, onReply) {
    const [key, isFirst] = [{}, this.#polls++ === 0];
    /** @type {number | null} */
    let repliedAt = null;
    this.root.setAttribute("aria-busy", "true");
    for (let round = 0; !this.#isLeft; round++) {
      const reply = await this.ask(name, parameters).catch((error) => {
        const since = repliedAt ? ` This page is from ${clock(repliedAt)}.` : "";
        this.#tell(key, [sentence(error.message) + since]);
      });
      if (this.#isLeft) return;
      if (isFirst) this.root.classList.toggle("stale", !reply && repliedAt !== null);
      if (round === 0 && ++this.#answered === this.#polls) this.root.removeAttribute("aria-busy");
      if (reply) {
        repliedAt = Date.now();
        this.#tell(key, missing(reply));
        this.#show(key, () => onReply(reply));
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      await visible();
    }
  }

  leave() {
    this.#isLeft = true;
  }

  /**
   * One answer that a page cannot draw must not end its polls.
   * @type {(key: object, draw: () => void) => void}
   */
  #show(key, draw) {
    try {
      draw();
    } catch (error) {
      reportError(error);
      this.#tell(key, [`The page cannot show this response: ${error}`]);
    }
  }

  /** @type {(key: object, sentences: string[]) => void} */
  #tell(key, sentences) {
    this.#problems.set(key, sentences);
    const all = new Set([...this.#problems.values()].flat());
    fill(this.notices, [...all].map((text) => notice("warn", text)));
  }
}

/** One sentence for each reason. @param {Reply} reply */
function missing(reply) {
  const reasons = [...new Set(reply.missing.map(({ reason }) => reason))];
  return reasons.map((reason) => {
    const names = reply.missing.filter((one) => one.reason === reason).map((one) => one.member);
    return `No data from ${names.join(", ")}: ${reason}.`;
  });
}

async function visible() {
  while (document.hidden) {
    await new Promise((resolve) => {
      document.addEventListener("visibilitychange", resolve, { once: true });
    });
  }
}

/** @param {string} reason */
function showLogin(reason) {
  const form = loginForm(hasToken() ? reason : "", start);
  logOut();
  current?.leave();
  [session, current] = [null, null];
  nav.replaceChildren();
  account.replaceChildren();
  main.replaceChildren(form);
  document.title = "Log in · Quorate";
  form.querySelector("input")?.focus();
}

/** @param {Entry} entry */
const pathOf = ({ name, tab }) => (tab ? `${name}/${tab.toLowerCase()}` : name);

/** @type {() => HTMLElement[]} */
const controls = () => Array.from(main.querySelectorAll("button, input, select"));

/** Shows the page that the address names, or else the first one. */
async function route() {
  if (!session) return;
  const [path, ...query] = location.hash.slice(2).split("?");
  const { pages, node } = session;
  const entry = pages.find((one) => pathOf(one) === path) ??
    pages.find((one) => one.name === path.split("/")[0]) ?? pages[0];
  const tabs = pages.filter(({ name, tab }) => tab && name === entry.name).map((one) => {
    return el("a", { href: `#/${pathOf(one)}`, "aria-current": one === entry && "page" }, one.tab);
  });
  for (const link of nav.querySelectorAll("a")) {
    link.ariaCurrent = link.hash === `#/${entry.name}` ? "page" : null;
  }
  current?.leave();
  const page = (current = new Page(session, pathOf(entry), new URLSearchParams(query.join("?"))));
  const hadFocus = main.contains(document.activeElement);
  const place = controls().findIndex((control) => control === document.activeElement);
  const isSame = shownPath === pathOf(entry);
  shownPath = pathOf(entry);
  main.replaceChildren(el("h1.unseen", entry.title), page.notices, page.root);
  if (tabs.length > 0) page.notices.before(el("nav.tabs", { "aria-label": entry.title }, tabs));
  if (hadFocus) main.focus({ preventScroll: true });
  document.title = `${entry.title} · ${node} · Quorate`;
  page.root.setAttribute("aria-busy", "true");
  try {
    const module = await import(`./${entry.module}`);
    page.root.removeAttribute("aria-busy");
    if (page !== current) return;
    await module.open(page);
    // A control that has opened its page again keeps the focus.
    if (isSame && document.activeElement === main) controls()[place]?.focus();
  } catch (error) {
    fill(page.notices, notice("bad", sentence(/** @type {Error} */ (error).message)));
  }
}

/** @param {Session} session */
function showFrame({ pages, styles, user, node }) {
  const titles = new Map(pages.map(({ name, title }) => [name, title]));
  fill(nav, [...titles].map(([name, title]) => el("a", { href: `#/${name}` }, title)));
  const leave = el("button", { type: "button", onclick: () => showLogin("") }, "Log out");
  const who = user === null ? state("warn", "No authentication") : leave;
  fill(account, el("span", user === null ? "" : `${user} `, "at ", el("span.strong", node)), who);
  const linked = [...document.querySelectorAll("link")].map((link) => link.getAttribute("href"));
  const missing = styles.map((name) => `console/${name}`).filter((href) => !linked.includes(href));
  document.head.append(...missing.map((href) => el("link", { rel: "stylesheet", href })));
}

async function start() {
  try {
    session = await request("session");
  } catch (failure) {
    const { status, message } = /** @type {import("./api.js").Refusal} */ (failure);
    if (status === 401) return showLogin(message);
    fill(main, el("h1", "No connection"), notice("bad", sentence(message)));
    return void setTimeout(() => visible().then(start), POLL_MS);
  }
  showFrame(/** @type {Session} */ (session));
  route();
}

addEventListener("hashchange", route);
start();
