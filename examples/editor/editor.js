// A shared text editor. It works offline, and connects to any node of the cluster.
//
// The page's address may name `document`, `database`, `nodes` (with commas) and `ticket`.

import { defaultKeymap } from "@codemirror/commands";
import { EditorView, keymap, placeholder } from "@codemirror/view";
import { yCollab, yUndoManagerKeymap } from "y-codemirror.next";
import { IndexeddbPersistence } from "y-indexeddb";
import { Awareness } from "y-protocols/awareness";
import { WebsocketProvider } from "y-websocket";
import * as Y from "yjs";

// The web ports of `quorate dev`.
const NODES = "ws://127.0.0.1:2385,ws://127.0.0.1:12385,ws://127.0.0.1:22385";
const NAMES = ["Ada", "Barbara", "Edsger", "Grace", "Leslie", "Nancy"];
const COLORS = ["#b91c1c", "#1d4ed8", "#15803d", "#7e22ce", "#b45309", "#0e7490"];

const settings = new URLSearchParams(location.search);
const title = settings.get("document") ?? "notes";
const database = settings.get("database") ?? "8";

const nameInput = find("#name", HTMLInputElement);
const nodeChoice = find("#node", HTMLSelectElement);
const offlineSwitch = find("#offline", HTMLInputElement);
const status = find("#status", HTMLElement);

const doc = new Y.Doc();
const awareness = new Awareness(doc);
/** @type {WebsocketProvider | undefined} */
let provider;

/**
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} type
 * @returns {T}
 */
function find(selector, type) {
  const element = document.querySelector(selector);
  if (!(element instanceof type)) throw new Error(`the page lacks ${selector}`);
  return element;
}

/**
 * @param {"synced" | "connecting" | "offline" | "refused"} state
 * @param {string} text
 */
function show(state, text) {
  status.dataset.state = state;
  status.textContent = text;
}

/** Follows the choice of the node and the offline switch. The document stays the same. */
function connect() {
  provider?.destroy();
  provider = undefined;
  if (offlineSwitch.checked) return show("offline", "Offline. Your edits stay in this browser.");

  const node = new URL(nodeChoice.value).host;
  const waiting = () => show("connecting", `Connecting to ${node}. You can go on typing.`);
  waiting();
  // Others were told that this client has left. A new state brings it back.
  introduce();
  provider = new WebsocketProvider(`${nodeChoice.value}/yjs/${database}`, encodeURIComponent(title), doc, {
    awareness,
    params: { ticket: settings.get("ticket") ?? "" },
    // Otherwise the tabs of one browser would also sync without a node.
    disableBc: true,
  });
  provider.on("sync", (isSynced) => (isSynced ? show("synced", `Connected to ${node}`) : waiting()));
  provider.on("closed", ({ reason }) => show("refused", `Not saved. Refused by ${node}: ${reason}`));
}

function introduce() {
  const color = COLORS[doc.clientID % COLORS.length];
  const name = nameInput.value || "Anonymous";
  awareness.setLocalStateField("user", { name, color, colorLight: `${color}33` });
}

function showPresent() {
  const items = [...awareness.getStates()].map(([client, { user }]) => {
    const item = document.createElement("li");
    item.textContent = `${user?.name ?? "Anonymous"}${client === doc.clientID ? " (you)" : ""}`;
    item.style.backgroundColor = user?.color ?? "gray";
    return item;
  });
  find("#present", HTMLElement).replaceChildren(...items);
}

document.title = find("#title", HTMLElement).textContent = title;
for (const url of (settings.get("nodes") ?? NODES).split(",")) {
  nodeChoice.add(new Option(new URL(url).host, url));
}
nameInput.value = NAMES[Math.floor(Math.random() * NAMES.length)];
nameInput.addEventListener("input", introduce);
nodeChoice.addEventListener("change", connect);
offlineSwitch.addEventListener("change", connect);
awareness.on("change", showPresent);

// The copy in the browser keeps offline edits across a reload.
await new IndexeddbPersistence(`${database}/${title}`, doc).whenSynced;

const text = doc.getText("text");
new EditorView({
  parent: find("#editor", HTMLElement),
  doc: text.toString(),
  extensions: [
    keymap.of([...yUndoManagerKeymap, ...defaultKeymap]),
    yCollab(text, awareness),
    // A hint and no initial text, which each new client would add once more.
    placeholder("Type here. Open this page again, and choose another node there."),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ "aria-label": "Text of the document" }),
  ],
});
introduce();
connect();
