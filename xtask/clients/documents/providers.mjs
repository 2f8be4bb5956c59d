// Editors with y-websocket and Hocuspocus' provider, which checks.py directs. Each line of the input
// is a call in JSON, and gets one line with its result.

import { createInterface } from "node:readline";
import { inspect } from "node:util";
import { HocuspocusProvider, HocuspocusProviderWebsocket } from "@hocuspocus/provider";
import WebSocket from "ws";
import { WebsocketProvider } from "y-websocket";
import * as Y from "yjs";

const editors = new Map();

function yWebsocket(editor, { base, database, name, ticket }) {
  const options = { WebSocketPolyfill: WebSocket, disableBc: true, params: { ticket } };
  const provider = new WebsocketProvider(`${base}/yjs/${database}`, name, editor.doc, options);
  provider.on("status", ({ status }) => (editor.connections += status === "connected"));
  provider.on("connection-close", (event) => event && editor.closings.push(event.code));
  return provider;
}

// With `beside`, it shares the socket of that editor, and has a session in its name.
function hocuspocus(editor, { base, database, name, ticket, beside }) {
  const url = `${base}/hocuspocus/${database}`;
  editor.socket = editors.get(beside)?.socket;
  editor.socket ??= new HocuspocusProviderWebsocket({ url, WebSocketPolyfill: WebSocket, maxDelay: 1000 });
  const provider = new HocuspocusProvider({
    websocketProvider: editor.socket,
    name,
    document: editor.doc,
    token: ticket,
    sessionAwareness: Boolean(beside),
    onAuthenticated: () => (editor.connections += 1),
    onAuthenticationFailed: ({ reason }) => editor.closings.push(reason),
    onClose: ({ event }) => editor.closings.push(event.code),
  });
  provider.attach();
  return provider;
}

// A value with all that a client can tell of it: the order of keys, the types of numbers.
function shown(value) {
  if (value instanceof Y.Doc) return [value.guid, value.meta, value.autoLoad, value.gc];
  if (value instanceof Y.Text) return value.toDelta().map(({ insert, attributes }) => [shown(insert), sorted(attributes)]);
  if (value instanceof Y.Map) return sorted(Object.fromEntries(value.entries()));
  if (value instanceof Y.XmlElement) return [value.nodeName, sorted(value.getAttributes()), value.toArray().map(shown)];
  if (value instanceof Y.Array || value instanceof Y.XmlFragment) return value.toArray().map(shown);
  return value;
}

// Yjs itself gives the keys of shared maps and attributes no order.
const sorted = (object = {}) => Object.keys(object).sort().map((key) => [key, shown(object[key])]);

const OBJECT = { name: "", street: { z: 1, y: [{ c: 1, b: 2, a: 3 }] }, zip: 1e21, city: null, 7: 0.1 };
const VALUES = [
  () => OBJECT,
  () => [-0, 5n, 2n ** 62n, NaN, -Infinity, 2 ** 40, undefined, new Uint8Array([116, 1])],
  () => -0,
  () => 2 ** 31,
  () => -7,
  () => "é😀",
  () => true,
  () => new Uint8Array([5, 0, 255]),
  () => new Y.Doc({ meta: OBJECT, autoLoad: true, gc: false }),
  () => new Y.Map([["inner", OBJECT]]),
  () => Y.Array.from([OBJECT, 1]),
  () => new Y.Text("inner"),
];

const calls = {
  // Inserts, replaces and deletes content of every kind.
  editContent({ doc }, seed, edits) {
    const below = (bound) => (seed = (seed * 48271) % 2147483647) % bound;
    const value = () => VALUES[below(VALUES.length)]();
    const [map, array, rich, xml] = [doc.getMap("map"), doc.getArray("array"), doc.getText("rich"), doc.getXmlFragment("xml")];
    const remove = (list) => list.length && list.delete(below(list.length), 1);
    const changes = [
      () => map.set(`key${below(20)}`, value()),
      () => array.insert(below(array.length + 1), [value(), value(), value()]),
      () => rich.insert(below(rich.length + 1), "text", { link: OBJECT }),
      () => rich.insertEmbed(below(rich.length + 1), OBJECT, {}),
      () => {
        const element = new Y.XmlElement("p");
        xml.insert(below(xml.length + 1), [element]);
        element.setAttribute("data", OBJECT);
        element.push([new Y.XmlText("inner")]);
      },
      () => remove([array, rich, xml][below(3)]),
    ];
    for (let edit = 0; edit < edits; edit++) changes[below(changes.length)]();
  },
  content({ doc }) {
    const roots = [doc.getMap("map"), doc.getArray("array"), doc.getText("rich"), doc.getXmlFragment("xml")];
    return inspect(roots.map(shown), { depth: null, maxArrayLength: null, breakLength: Infinity });
  },
  connect(editor, options) {
    editor.provider = (options.kind === "hocuspocus" ? hocuspocus : yWebsocket)(editor, options);
    if (options.user) editor.provider.awareness.setLocalState({ user: options.user });
    else editor.provider.awareness.setLocalState(null);
  },
  renew({ provider }, ticket) {
    provider.params.ticket = ticket;
  },
  disconnect(editor) {
    editor.provider.awareness.destroy();
    editor.provider.destroy();
    editor.socket?.destroy();
  },
  insert: ({ text }, at, string) => text.insert(at, string),
  // A word goes before the nth word that is there.
  addWord({ text }, nth, word) {
    const words = text.toString().split(/(?<= )/);
    text.insert(words.slice(0, nth % (words.length + 1)).join("").length, `${word} `);
  },
  removeWord({ text }, nth) {
    const words = text.toString().split(/(?<= )/);
    const place = nth % words.length;
    text.delete(words.slice(0, place).join("").length, words[place].length);
    return words[place].trim();
  },
  // Runs of letters at changing places, and backspaces.
  async type({ text }, keystrokes) {
    let [cursor, random] = [0, 1];
    const below = (bound) => (random = (random * 48271) % 2147483647) % bound;
    for (let typed = 1; typed <= keystrokes; typed++) {
      if (below(30) === 0) cursor = below(text.length + 1);
      if (below(8) === 0 && cursor > 0) text.delete(--cursor, 1);
      else text.insert(cursor++, "etaoin "[below(7)]);
      if (typed % 100 === 0) await new Promise(setImmediate);
    }
  },
  text: ({ text }) => text.toString(),
  encodedBytes: ({ doc }) => Y.encodeStateAsUpdate(doc).length,
  state: ({ provider, connections, closings }) => ({
    synced: provider.synced,
    unsaved: provider.unsyncedChanges,
    scope: provider.authorizedScope,
    present: [...provider.awareness.getStates().values()].map((state) => state.user).sort(),
    connections,
    closings,
  }),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [id, call, ...parameters] = JSON.parse(line);
  if (!editors.has(id)) {
    const doc = new Y.Doc();
    editors.set(id, { doc, text: doc.getText("text"), connections: 0, closings: [] });
  }
  console.log(JSON.stringify((await calls[call](editors.get(id), ...parameters)) ?? null));
}
process.exit(0);
