// Editors with y-websocket and Hocuspocus' provider, which checks.py directs. Each line of the input
// is a call in JSON, and gets one line with its result.

import { createInterface } from "node:readline";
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

const calls = {
  connect(editor, options) {
    editor.provider = (options.kind === "hocuspocus" ? hocuspocus : yWebsocket)(editor, options);
    if (options.user) editor.provider.awareness.setLocalState({ user: options.user });
    else editor.provider.awareness.setLocalState(null);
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
