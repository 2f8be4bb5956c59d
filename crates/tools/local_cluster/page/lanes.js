// Lanes: the last seconds of each member. One lane has the roles, two the acknowledged writes.

import { command, el, fill, svg } from "../../../host/web/page/components.js";

/**
 * The types of `scene.rs`. Times are milliseconds.
 *
 * @typedef {"kill" | "cut" | "slow"} Fault
 * @typedef {{compared: number, lost: number}} Tally
 *
 * @typedef {object} Role
 * @property {number} since
 * @property {"unknown" | "silent" | "leaderless" | "follower" | "leader"} role
 * @property {number} [term]
 *
 * @typedef {{name: string, roles: Role[], strong: number[], available: number[]}} Member
 *
 * @typedef {object} Experiment
 * @property {Fault} fault
 * @property {string} member
 * @property {number} began
 * @property {number | null} ended
 * @property {boolean} is_over
 * @property {Tally | null} tally
 * @property {string} cause
 * @property {string} election
 * @property {string} sequel
 * @property {string | null} strong
 * @property {string | null} available
 *
 * @typedef {object} Scene
 * @property {number} from
 * @property {number} now
 * @property {number} bucket_ms
 * @property {number} fault_ms
 * @property {number} writes_per_second
 * @property {{state: "on" | "off" | "unwatched" | "expired"}} load
 * @property {boolean} is_free
 * @property {string | null} leader
 * @property {Member[]} members
 * @property {Experiment[]} experiments The newest is the first one.
 * @property {number} acknowledged
 * @property {Tally | null} tally
 * @property {number | null} database
 * @property {string | null} declaration
 * @property {string | null} console
 */

export const ROLE_WORDS = {
  unknown: "",
  silent: "unreachable",
  leaderless: "no leader",
  follower: "follower",
  leader: "leader",
};
const LETTER_PIXELS = 6.5;

/**
 * @param {HTMLElement} parent
 * @param {Scene} scene
 */
export function drawLanes(parent, scene) {
  const span = scene.members[0].strong.length * scene.bucket_ms;
  /** @type {(time: number) => number} */
  const share = (time) => Math.min(1, Math.max(0, (time - scene.from) / span));
  const last = scene.experiments.find(({ ended }) => share(ended ?? scene.now) > 0);
  /** @type {(draw: (member: Member) => SVGElement[]) => HTMLElement[]} */
  const tracks = (draw) => scene.members.map((member) => {
    const shapes = [...faults(scene, member, share), ...draw(member)];
    return el("div.track", el("span", member.name), svg("svg", { "aria-hidden": "true" }, shapes));
  });
  /** @type {(kind: "strong" | "available") => HTMLElement[]} */
  const writes = (kind) => tracks((member) => [bars(member[kind], scene)]);
  const seconds = [3, 2, 1].map((thirds) => `${Math.round((span * thirds) / 3000)} s ago`);
  fill(
    parent,
    lane("Leader of etcd keys", "elected by a majority", null,
      tracks((member) => roles(member, scene.now, share, parent.clientWidth))),
    lane("Strong writes", "acknowledged once a majority has them", last?.strong, writes("strong")),
    lane("Active-active writes", "acknowledged by each node alone", last?.available,
      scene.database === null ? [hint(scene)] : writes("available")),
    el("div.axis", [...seconds, "now"].map((text) => el("span", text))),
  );
}

/**
 * @param {string} title
 * @param {string} note
 * @param {string | null | undefined} effect What the last fault did.
 * @param {Node[]} rows
 */
function lane(title, note, effect, rows) {
  const header = el("header", el("h3", title), el("p", note), effect && el("p.effect", effect));
  return el("section.lane", header, rows);
}

/** @type {(scene: Scene) => HTMLElement} */
function hint({ declaration }) {
  if (!declaration) return el("div.hint", "This lane needs a node that serves Redis clients.");
  const text = "This lane needs an active-active database. Declaring one cannot be undone:";
  return el("div.hint", el("p", text), command(declaration));
}

/** @type {(from: number, to: number) => {x: string, width: string, height: string}} */
const box = (from, to) => ({ x: `${100 * from}%`, width: `${100 * (to - from)}%`, height: "100%" });

/** @type {(scene: Scene, member: Member, share: (time: number) => number) => SVGElement[]} */
function faults({ experiments, now }, { name }, share) {
  const recent = experiments.filter(({ ended }) => share(ended ?? now) > 0);
  return recent.map(({ member, began, ended }) => {
    const look = member === name ? "rect.during.hit" : "rect.during";
    return svg(look, box(share(began), share(ended ?? now)));
  });
}

/**
 * @param {Member} member
 * @param {number} now
 * @param {(time: number) => number} share
 * @param {number} pixels The width of a track.
 */
function roles(member, now, share, pixels) {
  return member.roles.flatMap(({ since, role, term }, n) => {
    const [from, to] = [share(since), share(member.roles[n + 1]?.since ?? now)];
    if (to <= from || role === "unknown") return [];
    const word = ROLE_WORDS[role];
    const labels = role === "leader" ? [`${word} in term ${term}`, word] : [word];
    const label = labels.find((text) => (text.length + 2) * LETTER_PIXELS < (to - from) * pixels);
    const text = label && svg("text", { x: `${100 * from}%`, dx: 6, y: "50%", dy: 4 }, label);
    return [svg(`g.${role}`, svg("rect", { ...box(from, to), rx: 3 }), text)];
  });
}

/**
 * A member that serves its share fills two thirds of the height; a backlog fills more.
 * @type {(counts: number[], scene: Scene) => SVGElement}
 */
function bars(counts, { writes_per_second, bucket_ms, members }) {
  const usual = (writes_per_second * bucket_ms) / 1000 / members.length;
  const height = (/** @type {number} */ count) => {
    // The share is no whole number, so a count next to it means the same.
    return Math.abs(count - usual) < 1 ? 1 : Math.min(1.5, count / usual);
  };
  const d = counts.map((count, n) => `M${n} 1.5v-${height(count).toFixed(2)}h.72V1.5z`);
  const frame = { viewBox: `0 0 ${counts.length} 1.5`, preserveAspectRatio: "none" };
  return svg("svg", frame, svg("path.bars", { d: d.join("") }));
}
