// Presses each button of the page that breaks a cluster, in Chromium, against `dev --secure`.
//
// Usage: node break_it.mjs QUORATE DIRECTORY OFFSET. Prints `ok <name>` or `FAIL <name>: <why>`,
// and leaves screenshots in the directory.

import assert from "node:assert/strict";
import { execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import { Browser } from "../../lab/viewer_check.mjs";

/** From the click until the writes are compared. */
const HEALED_WITHIN_MS = 30_000;
const FAULTS = ["kill", "cut", "slow"];

const [binary, directory, offset] = process.argv.slice(2);
const data = join(directory, "data");
const options = ["--secure", "--enable-faults", "--offset", offset, "--data-dir", data];
const dev = spawn(binary, ["dev", ...options], { stdio: ["ignore", "pipe", "inherit"] });
const url = await printedUrl();

async function printedUrl() {
  for await (const line of createInterface({ input: dev.stdout })) {
    if (line.startsWith("break it: ")) return new URL(line.slice("break it: ".length));
  }
  throw new Error("dev has ended");
}

async function call(path, body) {
  const headers = { Authorization: `Bearer ${url.hash.slice(1)}` };
  const request = { headers, method: body ? "POST" : "GET", body: JSON.stringify(body) };
  const response = await fetch(new URL(path, url), request);
  const text = await response.text();
  assert.ok(response.ok, text);
  return text && JSON.parse(text);
}

async function until(what, isSo, timeout = 60_000) {
  const giveUp = Date.now() + timeout;
  for (;;) {
    const result = await isSo();
    if (result) return result;
    assert.ok(Date.now() < giveUp, `after ${timeout / 1000} s, ${what}`);
    await sleep(200);
  }
}

/** Each check builds on those before it. */
async function check(name, run) {
  if (process.exitCode) return;
  try {
    await run();
    console.log(`ok ${name}`);
  } catch (error) {
    console.log(`FAIL ${name}: ${String(error.message).replace(/\s+/g, " ")}`);
    process.exitCode = 1;
  }
}

class Tab extends Browser {
  shows(part, pattern, timeout) {
    const text = () => this.value(`document.getElementById("${part}")?.innerText ?? ""`);
    const found = async () => pattern.exec(await text());
    return until(`${part} does not show ${pattern}`, found, timeout);
  }

  /** By keyboard. */
  async click(button) {
    const element = `document.getElementById("${button}")`;
    const focus = `${element}?.focus(), document.activeElement === ${element}`;
    await until(`${button} is disabled`, () => this.value(focus));
    await this.call("Input.dispatchKeyEvent", { type: "keyDown", key: "Enter", text: "\r" });
  }

  /** Also checks that nothing is wider than the screen. */
  async photograph(name, width, scheme) {
    const screen = { width, height: 800, deviceScaleFactor: 1, mobile: false };
    await this.call("Emulation.setDeviceMetricsOverride", screen);
    const features = [{ name: "prefers-color-scheme", value: scheme }];
    await this.call("Emulation.setEmulatedMedia", { features });
    await this.value(`new Promise((drawn) => {
      new MutationObserver(drawn).observe(document.getElementById("lanes"), { childList: true });
    }).then(() => true)`);
    const used = await this.value("document.documentElement.scrollWidth");
    assert.ok(used <= width, `the page is ${used} pixels wide`);
    await this.screenshot(join(directory, `${name}-${width}-${scheme}.png`));
  }
}

function assertNothingLost({ experiments: [last] }, fault) {
  assert.equal(last.fault, fault);
  assert.ok(last.tally?.compared > 100 && last.tally.lost === 0, JSON.stringify(last));
}

async function pressed(tab, fault) {
  await tab.click(fault);
  const deadline = Date.now() + HEALED_WITHIN_MS;
  await tab.shows("verdict", /(returns|recovers) in [1-7] s/);
  await tab.photograph(fault, fault === "slow" ? 360 : 1280, fault === "kill" ? "dark" : "light");
  await tab.shows("verdict", /writes acknowledged, 0 lost/, deadline - Date.now());
  const scene = await call("scene");
  assertNothingLost(scene, fault);
  const { member, election, strong, available } = scene.experiments[0];
  if (fault !== "slow") {
    assert.match(election, /are a majority, and elected/);
    assert.doesNotMatch(strong, new RegExp(`${member}|all`));
  }
  const serving = fault === "kill" ? /continued at n\d and n\d/ : /continued at all 3 nodes/;
  assert.match(available, serving);
}

async function withOpenTab(tab) {
  await tab.open(url.href);
  await check("the command on the page brings the second lane", async () => {
    const [command] = await tab.shows("lanes", /redis-cli .*'available w=1'/);
    await tab.photograph("first", 1280, "light");
    execSync(command, { stdio: "pipe" });
    await until("the lane is empty", async () => (await call("scene")).members[0].available.at(-1));
  });
  for (const fault of FAULTS) {
    await check(`${fault} heals within 30 seconds with no write lost`, () => pressed(tab, fault));
  }
  await check("a fault can be healed early", async () => {
    await tab.click("kill");
    await tab.click("heal");
    await tab.shows("verdict", /writes acknowledged, 0 lost/);
    const [{ began, ended }] = (await call("scene")).experiments;
    assert.ok(ended - began < 10_000, `it lasted ${ended - began} ms`);
  });
  await check("the page has no error, and asks no other host", async () => {
    await tab.photograph("last", 360, "dark");
    const of = (...methods) => tab.events.filter(({ method }) => methods.includes(method));
    const asked = of("Network.requestWillBeSent").map(({ params }) => params.request.url);
    assert.deepEqual(asked.filter((it) => !it.startsWith(url.origin)), []);
    assert.deepEqual(of("Runtime.exceptionThrown", "Log.entryAdded"), []);
  });
}

/** A poll would keep the load on, so the first one comes when all must be over. */
async function withoutTab(fault) {
  await call("load", { on: true });
  const member = await until("no leader is known", async () => (await call("scene")).leader);
  await call("fault", { fault, member });
  await assert.rejects(call("fault", { fault, member }), /one fault runs at a time/);
  await sleep(HEALED_WITHIN_MS);
  const scene = await call("scene");
  assert.deepEqual([scene.is_free, scene.load.state], [true, "unwatched"]);
  assertNothingLost(scene, fault);
  assert.equal(scene.experiments[0].tally.compared, scene.acknowledged);
}

async function lossIsCounted() {
  const { declaration, tally } = await call("scene");
  const cli = declaration.replace(/ config set .*/, " -n 8");
  const elements = Number(execSync(`${cli} scard quorate-demo/7`, { stdio: "pipe" }));
  assert.ok(elements > 0 && tally.lost === 0);
  execSync(`${cli} del quorate-demo/7`, { stdio: "pipe" });
  const lost = await until("no loss is counted", async () => (await call("scene")).tally.lost);
  assert.equal(lost, elements);
}

try {
  const tab = new Tab();
  await withOpenTab(tab).finally(() => tab.close());
  for (const fault of FAULTS) {
    await check(`${fault} heals with the tab closed`, () => withoutTab(fault));
  }
  await check("writes that another client deletes are counted as lost", lossIsCounted);
} finally {
  dev.kill();
  await once(dev, "exit");
}
