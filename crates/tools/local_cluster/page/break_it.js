// The page that breaks the cluster: polls the scene, shows it, and sends the user's requests.
//
// It keeps no state of the cluster, and a fault ends without it. A hidden tab does not poll, so
// the load stops.

import {
  Table, el, figures, fill, notice, state, verdict,
} from "../../../host/web/page/components.js";
import { count, plural } from "../../../host/web/page/format.js";
import { drawLanes } from "./lanes.js";
import { ring } from "./ring.js";

/**
 * @typedef {import("./lanes.js").Scene} Scene
 * @typedef {import("./lanes.js").Experiment} Experiment
 * @typedef {import("./lanes.js").Fault} Fault
 * @typedef {import("./lanes.js").Tally} Tally
 * @typedef {import("../../../host/web/page/components.js").Tone} Tone
 */

const POLL_MS = 250;
/** Pause after a poll that failed. */
const RETRY_MS = 2000;
const GONE = "quorate dev is unreachable. After a restart, open its new address.";

/** @type {Record<Fault, (target: string) => string>} */
const BUTTONS = {
  kill: (target) => `Kill ${target}`,
  cut: (target) => `Partition ${target}`,
  slow: (target) => `Slow ${target}’s disk`,
};
const STOPPED = {
  off: "stopped",
  unwatched: "stopped while no page was open",
  expired: "stopped after ten minutes",
};

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const target = /** @type {HTMLSelectElement} */ (part("target"));

/** @type {Table<Experiment>} */
const history = new Table({
  label: "Faults so far",
  columns: [
    { title: "Fault", cell: ({ cause }) => cause },
    { title: "Leader", cell: ({ election }) => election },
    { title: "Strong writes", cell: ({ strong }) => strong ?? "–" },
    { title: "Active-active writes", cell: ({ available }) => available ?? "–" },
    { title: "Result", kind: "short", cell: result },
  ],
  key: ({ began }) => String(began),
  tone: ({ tally }) => (tally?.lost ? "bad" : undefined),
  empty: "",
});

/** @type {Scene | null} */
let shown = null;
/** Why the last request of the user failed. */
let refusal = "";
/** A page that opens starts the load. */
let startsLoad = true;

/**
 * @param {string} path
 * @param {object} [body] Makes it a POST.
 * @returns {Promise<string>} Rejected with a sentence.
 */
async function call(path, body) {
  const headers = { Authorization: `Bearer ${location.hash.slice(1)}` };
  const request = { headers, method: body ? "POST" : "GET", body: JSON.stringify(body) };
  const response = await fetch(path, request).catch(() => Promise.reject(GONE));
  const text = await response.text();
  return response.ok ? text : Promise.reject(`${text.charAt(0).toUpperCase()}${text.slice(1)}.`);
}

/** @type {(path: string, body: object) => Promise<void>} */
async function act(path, body) {
  refusal = await call(path, body).then(() => "", String);
}

/** @type {(experiment: Experiment) => Node} */
function result({ is_over, tally }) {
  if (!is_over) return state("idle", "running");
  if (!tally?.compared) return state("warn", "not compared");
  return state(toneOf(tally), `${count(tally.lost)} of ${count(tally.compared)} lost`);
}

/** @type {(scene: Scene) => {tone: Tone, sentence: string, detail: string}} */
function headline({ experiments: [last], tally, leader, members, is_free }) {
  if (last && !last.is_over) {
    return { tone: "warn", sentence: `${last.cause} ${last.election}`, detail: last.sequel };
  }
  const story = last ? `${last.cause} ${last.election} ${last.sequel}` : "";
  if (tally?.lost) return { tone: "bad", sentence: tallied(tally), detail: story };
  const silent = members.filter(({ roles }) => roles.at(-1)?.role === "silent");
  if (silent.length && is_free) {
    const sentence = `Unreachable: ${silent.map(({ name }) => name).join(", ")}.`;
    const detail = "A fault needs all nodes. quorate dev has printed how to start one.";
    return { tone: "warn", sentence, detail };
  }
  if (last && tally?.compared) return { tone: "well", sentence: tallied(tally), detail: story };
  if (last) return { tone: "idle", sentence: last.cause, detail: last.sequel };
  const nodes = plural(members.length, "node");
  return {
    tone: leader ? "well" : "idle",
    sentence: leader ? `${leader} leads ${nodes}. Break something.` : "No leader is known yet.",
    detail: "These are real processes. Each acknowledged write is read back from every node.",
  };
}

/** @type {(tally: Tally) => string} */
function tallied({ compared, lost }) {
  return `${plural(compared, "write")} acknowledged, ${count(lost)} lost.`;
}

/** @type {(tally: Tally | null) => Tone} */
const toneOf = (tally) => (tally?.lost ? "bad" : "well");

/** @type {(scene: Scene) => void} */
function showControls(scene) {
  const { members, leader, is_free, experiments, load, writes_per_second, fault_ms } = scene;
  const names = members.map(({ name }) => el("option", { value: name }, name));
  fill(target, el("option", { value: "" }, "the leader"), names);
  for (const [fault, label] of Object.entries(BUTTONS)) {
    fill(part(fault), label(target.value || "the leader"));
    part(fault).toggleAttribute("disabled", !is_free || !leader);
  }
  part("heal").toggleAttribute("disabled", experiments[0]?.ended !== null);
  fill(part("rule"), `a fault lasts ${fault_ms / 1000} s`);
  fill(part("load"), load.state === "on" ? "Stop load" : "Start load");
  const rate = `${writes_per_second} writes per second of each kind, spread over the nodes`;
  fill(part("rate"), load.state === "on" ? rate : STOPPED[load.state]);
}

/** @type {(scene: Scene) => void} */
function show(scene) {
  const { tally, experiments } = (shown = scene);
  const { tone, sentence, detail } = headline(scene);
  fill(part("verdict"), verdict(tone, sentence, { detail }));
  // Screen readers hear of faults, not of every count.
  fill(part("spoken"), experiments[0] && `${experiments[0].cause} ${experiments[0].election}`);
  part("theatre").hidden = false;
  showControls(scene);
  fill(part("ring"), ring(scene));
  drawLanes(part("lanes"), scene);
  fill(part("tally"), figures([
    { title: "Acknowledged", value: count(scene.acknowledged), note: "writes under quorate-demo/" },
    { title: "Compared", value: count(tally?.compared), note: "with what every node holds" },
    { title: "Lost", value: count(tally?.lost), note: "missing at any node", tone: toneOf(tally) },
  ]));
  history.update(experiments);
  part("history").hidden = experiments.length === 0;
  part("console").hidden = !scene.console;
  part("console").setAttribute("href", scene.console ?? "");
}

async function poll() {
  /** @type {Scene} */
  const scene = JSON.parse(await call("scene"));
  if (startsLoad || scene.load.state === "unwatched") await call("load", { on: true });
  startsLoad = false;
  show(scene);
}

async function keepPolling() {
  const problem = document.hidden ? "" : await poll().then(() => "", String);
  fill(part("problem"), (problem || refusal) && notice("bad", problem || refusal));
  part("theatre").classList.toggle("stale", problem !== "");
  setTimeout(keepPolling, problem ? RETRY_MS : POLL_MS);
}

for (const fault of Object.keys(BUTTONS)) {
  part(fault).addEventListener("click", () => {
    void act("fault", { fault, member: target.value || shown?.leader });
  });
}
part("heal").addEventListener("click", () => void act("heal", {}));
part("load").addEventListener("click", () => void act("load", { on: shown?.load.state !== "on" }));
part("history").append(history.element);
void keepPolling();
