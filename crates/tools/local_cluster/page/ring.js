// Ring: the members as they are now, with the links between them.

import { svg } from "../../../host/web/page/components.js";
import { ROLE_WORDS } from "./lanes.js";

/** @typedef {import("./lanes.js").Scene} Scene */

const RADIUS = 84;
const FAULT_WORDS = { kill: "killed", cut: "partitioned", slow: "slow disk" };

/** @type {(scene: Scene) => SVGElement} */
export function ring({ members, experiments, leader }) {
  const running = experiments.find(({ ended }) => ended === null);
  const nodes = members.map(({ name, roles }, n) => {
    const angle = (2 * Math.PI * n) / members.length;
    const role = roles.at(-1)?.role ?? "unknown";
    const fault = running?.member === name ? running.fault : null;
    const isAway = role === "silent" || fault === "kill" || fault === "cut";
    const isWell = !fault && (role === "leader" || role === "follower");
    return {
      name,
      isAway,
      x: Math.round(RADIUS * Math.sin(angle)),
      y: Math.round(-RADIUS * Math.cos(angle)),
      word: fault ? FAULT_WORDS[fault] : ROLE_WORDS[role],
      tone: isAway ? "bad" : isWell ? "well" : role === "unknown" ? "idle" : "warn",
    };
  });
  const links = nodes.flatMap((a, n) => nodes.slice(n + 1).map((b) => {
    const isLed = a.name === leader || b.name === leader;
    const look = a.isAway || b.isAway ? ".down" : isLed ? ".led" : "";
    return svg(`line${look}`, { x1: a.x, y1: a.y, x2: b.x, y2: b.y });
  }));
  const circles = nodes.map(({ name, isAway, x, y, word, tone }) => {
    return svg(
      `g.${tone}${name === leader && !isAway ? ".leads" : ""}`,
      { transform: `translate(${x} ${y})` },
      svg("circle", { r: 34 }),
      svg("text.name", { y: -1 }, name),
      svg("text.role", { y: 14 }, word),
    );
  });
  const height = 160 + Math.max(...nodes.map(({ y }) => y));
  const label = nodes.map(({ name, word }) => `${name}: ${word}`).join(", ");
  const frame = { viewBox: `-122 -122 244 ${height}`, role: "img", "aria-label": label };
  return svg("svg.ring", frame, links, circles);
}
