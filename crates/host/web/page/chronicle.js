// Chronicle: joins the events that the members have seen into one account.
//
// Each member dates what it sees by its own clock. Terms order the leaders of a group, so a clock
// that is wrong can shift a change of leaders but not reverse it.

/**
 * @typedef {object} Event
 * @property {"started" | "leader" | "silent" | "heard" | "added" | "removed"} kind
 * @property {number} at_ms
 * @property {string} witness The member that has seen it.
 * @property {string} [member]
 * @property {number} group With `service`, `term` and `leader`: only of the kind `leader`.
 * @property {string} service
 * @property {number} term
 * @property {string | null} leader
 *
 * @typedef {object} Tenure
 * @property {number} term
 * @property {string} leader
 * @property {number} from
 * @property {number | null} to Null: it lasts.
 * @property {string[]} witnesses
 *
 * @typedef {{group: number, service: string, tenures: Tenure[]}} Succession
 *
 * @typedef {object} Line
 * @property {number} at
 * @property {import("./components.js").Tone} tone
 * @property {string} text
 * @property {string[]} witnesses
 */

/** Members that tell of the same thing within this time have seen one event. */
const SAME_MS = 4000;

/** @type {<T, K>(items: T[], key: (item: T) => K) => T[][]} */
function grouped(items, key) {
  const groups = new Map(items.map((item) => [key(item), /** @type {typeof items} */ ([])]));
  items.forEach((item) => groups.get(key(item))?.push(item));
  return [...groups.values()];
}

/** The leaders of each group, ascending by term. @type {(events: Event[]) => Succession[]} */
export function successions(events) {
  const elections = events.filter(({ kind }) => kind === "leader");
  const groups = grouped(elections, ({ group }) => group).map((seen) => {
    return { group: seen[0].group, service: seen[0].service, tenures: tenures(seen) };
  });
  return groups.sort((one, other) => one.group - other.group);
}

/** @type {(seen: Event[]) => Tenure[]} */
function tenures(seen) {
  const led = seen.filter(({ leader }) => leader !== null).sort((a, b) => a.term - b.term);
  let earliest = -Infinity;
  const all = grouped(led, ({ term }) => term).map((same) => {
    earliest = Math.max(earliest, Math.min(...same.map(({ at_ms }) => at_ms)));
    const { term, leader } = same[same.length - 1];
    const witnesses = [...new Set(same.map(({ witness }) => witness))];
    return { term, leader: String(leader), from: earliest, witnesses };
  });
  return all.map((tenure, n) => {
    const next = all[n + 1]?.from ?? Infinity;
    const end = Math.min(next, lostAt(tenure, next, seen));
    return { ...tenure, to: end === Infinity ? null : Math.max(tenure.from, end) };
  });
}

/**
 * When the last witness of a leader was left without one. A single member that is cut off ends no
 * tenure. The leader's own word does not count against the others.
 * @type {(tenure: Omit<Tenure, "to">, next: number, seen: Event[]) => number}
 */
function lostAt({ term, leader, witnesses }, next, seen) {
  const followers = witnesses.filter((witness) => witness !== leader);
  return Math.max(...(followers.length > 0 ? followers : witnesses).map((witness) => {
    const own = seen.filter((event) => event.witness === witness);
    const last = own.map((event) => event.term === term && event.leader !== null).lastIndexOf(true);
    return own[last + 1]?.at_ms ?? next;
  }));
}

/** The times in which members were silent. @param {Event[]} events */
export function silences(events) {
  const ofLinks = events.filter(({ kind }) => ["silent", "heard", "removed"].includes(kind));
  const starts = events.filter(({ kind }) => kind === "started");
  const links = grouped(ofLinks, ({ witness, member }) => `${witness} ${member}`);
  const all = links.flatMap((seen) => seen.flatMap(({ kind, member, witness, at_ms }, n) => {
    if (kind === "heard" && n === 0) return [{ member, from: -Infinity, to: at_ms }];
    // A witness that restarts reports a lasting silence again, but not the end of an earlier one.
    const restart = starts.find((start) => start.witness === witness && start.at_ms > at_ms);
    const to = Math.min(seen[n + 1]?.at_ms ?? Infinity, restart?.at_ms ?? Infinity);
    return kind === "silent" ? [{ member, from: at_ms, to }] : [];
  }));
  return all.filter((one, n) => !all.slice(0, n).some((other) => {
    return other.member === one.member && other.from < one.to && one.from < other.to;
  }));
}

/** Everything in words, the latest first. @type {(events: Event[]) => Line[]} */
export function lines(events) {
  const others = events.filter(({ kind }) => kind !== "leader").map((event) => {
    const { kind, at_ms: at, witness, member = witness } = event;
    const tone = kind === "silent" ? "bad" : kind === "heard" ? "well" : "idle";
    const words = { started: "started", silent: "became unreachable", heard: "is reachable again" };
    const text = `${member} ${Object(words)[kind] ?? `was ${kind}`}`;
    return /** @type {Line} */ ({ at, tone, text, witnesses: [witness] });
  });
  const merged = together(others, ({ text }) => text).map(joined);
  return [...merged, ...changesOfLeaders(events)].sort((one, other) => other.at - one.at);
}

/** One line for all groups that get the same leader at about one time. @param {Event[]} events */
function changesOfLeaders(events) {
  const changes = successions(events).flatMap(({ service, tenures }) => {
    const won = tenures.map(({ leader, from, witnesses }, n) => {
      const gap = from - (tenures[n - 1]?.to ?? from);
      return { at: from, leader, service, witnesses, gap };
    });
    const { to, witnesses } = tenures.at(-1) ?? { to: null, witnesses: [] };
    return to === null ? won : [...won, { at: to, leader: "", service, witnesses, gap: 0 }];
  });
  return together(changes, ({ leader }) => leader).map((same) => {
    const services = [...new Set(same.map(({ service }) => service))].join(", ");
    const [{ leader }, gap] = [same[0], Math.max(...same.map((change) => change.gap))];
    const after = gap >= 50 ? ` after ${(gap / 1000).toFixed(1)} s without a leader` : "";
    const text = leader ? `${leader} leads ${services}${after}` : `no leader for ${services}`;
    return /** @type {Line} */ ({ ...joined(same), tone: leader ? "well" : "bad", text });
  });
}

/** @type {<T extends {at: number}>(items: T[], key: (item: T) => string) => T[][]} */
function together(items, key) {
  return grouped(items.sort((one, other) => one.at - other.at), key).flatMap((alike) => {
    let first = -Infinity;
    return grouped(alike.map((item) => {
      if (item.at - first > SAME_MS) first = item.at;
      return { item, first };
    }), (one) => one.first).map((run) => run.map(({ item }) => item));
  });
}

/** @type {<T extends {witnesses: string[]}>(same: T[]) => T} */
function joined(same) {
  return { ...same[0], witnesses: [...new Set(same.flatMap((one) => one.witnesses))].sort() };
}
