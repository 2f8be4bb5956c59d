// Requests to the node. The token stays in sessionStorage, which belongs to one tab and one origin.

/**
 * @typedef {Record<string, string | number | null | undefined>} Parameters
 *
 * @typedef {object} MemberAnswer
 * @property {string} member
 * @property {string} id
 * @property {number} started_ms It changes with a restart.
 * @property {number} at_ms When the member made the answer, by its clock.
 * @property {any} answer
 *
 * @typedef {object} Reply
 * @property {string} node The member that the browser talks to.
 * @property {any} answer That member's answer.
 * @property {MemberAnswer[]} answers
 * @property {{member: string, reason: string}[]} missing
 */

const TOKEN = "quorate-token";
const TIMEOUT_MS = 15_000;

/** A request that has failed. Its message is a sentence for the viewer. */
export class Refusal extends Error {
  /** @param {string} sentence @param {number} status 0: the node was not reached. */
  constructor(sentence, status) {
    super(sentence);
    this.status = status;
  }
}

/** @type {(path: string, options?: RequestInit) => Promise<any>} */
export async function request(path, options = {}) {
  const token = sessionStorage.getItem(TOKEN);
  const headers = token ? { Authorization: `Bearer ${token}` } : undefined;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const unreached = () => Promise.reject(new Refusal(`${location.host} is unreachable`, 0));
  const response = await fetch(`api/${path}`, { ...options, headers, signal }).catch(unreached);
  const body = await response.json().catch(unreached);
  if (!response.ok) throw new Refusal(body.error, response.status);
  return body;
}

/** @type {(name: string, parameters: Parameters) => Promise<Reply>} */
export async function ask(name, parameters) {
  const reply = await request(`report/${name}?${encode(parameters)}`);
  /** @type {MemberAnswer[]} */
  const answers = reply.answers;
  return { ...reply, answer: answers.find(({ member }) => member === reply.node)?.answer };
}

/** Leaves out parameters without a value. @type {(parameters: Parameters) => string} */
export function encode(parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value != null);
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
}

/** @type {(name: string, password: string) => Promise<void>} */
export async function logIn(name, password) {
  const body = JSON.stringify({ name, password });
  sessionStorage.setItem(TOKEN, (await request("login", { method: "POST", body })).token);
}

export const logOut = () => sessionStorage.removeItem(TOKEN);

export const hasToken = () => sessionStorage.getItem(TOKEN) !== null;
