// Opens a counterexample in Chromium, and steps by keyboard from its start to the violation.
//
// Usage: node viewer_check.mjs PAGE [SCREENSHOT]. It fails on any request or error of the page.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const FLAGS = [
  "--headless",
  "--no-sandbox",
  "--no-first-run",
  "--disable-gpu",
  "--disable-background-networking",
  "--disable-component-update",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  "--remote-debugging-pipe",
];
const TIMEOUT_MS = 240_000;

/** Chromium's DevTools protocol, over a pipe. */
export class Browser {
  events = [];
  #answers = new Map();
  #profile = mkdtempSync(join(tmpdir(), "viewer-check-"));
  #process = spawn("chromium", [...FLAGS, `--user-data-dir=${this.#profile}`], {
    stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"],
    timeout: TIMEOUT_MS,
  });
  #session;

  constructor() {
    let unread = "";
    this.#process.stdio[4].setEncoding("utf8").on("data", (text) => {
      const whole = (unread + text).split("\0");
      unread = whole.pop();
      for (const message of whole.map((json) => JSON.parse(json))) {
        if (message.id) this.#answers.get(message.id)(message);
        else this.events.push(message);
      }
    });
  }

  async call(method, params = {}) {
    const id = this.#answers.size + 1;
    const request = JSON.stringify({ id, method, params, sessionId: this.#session });
    this.#process.stdio[3].write(`${request}\0`);
    const { error, result } = await new Promise((resolve) => this.#answers.set(id, resolve));
    assert.equal(error, undefined, method);
    return result;
  }

  async open(url) {
    const { targetId } = await this.call("Target.createTarget", { url: "about:blank" });
    const attached = await this.call("Target.attachToTarget", { targetId, flatten: true });
    this.#session = attached.sessionId;
    for (const domain of ["Page", "Network", "Runtime", "Log"]) await this.call(`${domain}.enable`);
    const screen = { width: 1280, height: 800, deviceScaleFactor: 1, mobile: false };
    await this.call("Emulation.setDeviceMetricsOverride", screen);
    await this.call("Page.navigate", { url });
    await this.value(`new Promise((loaded) => {
      document.readyState === "complete" ? loaded() : addEventListener("load", () => loaded());
    })`);
  }

  async value(expression) {
    const options = { expression, awaitPromise: true, returnByValue: true };
    return (await this.call("Runtime.evaluate", options)).result.value;
  }

  text(part) {
    return this.value(`document.getElementById("viewer-${part}").innerText`);
  }

  press(key) {
    return this.call("Input.dispatchKeyEvent", { type: "keyDown", key });
  }

  async screenshot(path) {
    const { data } = await this.call("Page.captureScreenshot", { captureBeyondViewport: true });
    writeFileSync(path, Buffer.from(data, "base64"));
  }

  async close() {
    this.#session = undefined;
    void this.call("Browser.close");
    await once(this.#process, "close");
    rmSync(this.#profile, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function check(browser, url) {
  const isAtViolation = () => browser.value(`!!document.querySelector(".at-violation")`);
  const [, last] = / broken at step (\d+)$/.exec(await browser.text("title"));
  assert.ok(await isAtViolation(), "the page opens at the violation");
  assert.notEqual(await browser.text("sentence"), "");
  await browser.press("Home");
  const tables = new Set();
  let presses = 0;
  for (; !(await isAtViolation()); presses++) {
    assert.ok(presses < Number(last), "each key moves on");
    tables.add(await browser.text("nodes"));
    await browser.press("ArrowRight");
  }
  assert.ok(tables.size > 1, "the nodes' states follow the slider");
  assert.equal(await browser.text("place"), `step ${last} of ${last}`);
  assert.equal(await browser.value("location.hash"), `#step=${last}`);
  const of = (...methods) => browser.events.filter(({ method }) => methods.includes(method));
  const requests = of("Network.requestWillBeSent").map(({ params }) => params.request.url);
  assert.deepEqual(requests.filter((it) => !it.startsWith("data:")), [url]);
  assert.deepEqual(of("Runtime.exceptionThrown", "Log.entryAdded"), []);
  console.log(`${presses} keys lead to the violation; the page made no request`);
}

if (import.meta.url === pathToFileURL(process.argv[1]).href) {
  const [page, screenshot] = process.argv.slice(2);
  const [browser, url] = [new Browser(), pathToFileURL(page).href];
  try {
    await browser.open(url);
    await check(browser, url);
    if (screenshot) await browser.screenshot(screenshot);
  } finally {
    await browser.close();
  }
}
