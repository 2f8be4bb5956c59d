// Formats: numbers, sizes and times for people. An unknown value (null, undefined, NaN) is a dash.

/** @typedef {number | null | undefined} Amount */

const UNKNOWN = "–";

/** @type {(format: (value: number) => string) => (value: Amount) => string} */
const known = (format) => (value) => (Number.isFinite(value) ? format(Number(value)) : UNKNOWN);

/** One decimal below 10, none above. @type {(value: number) => string} */
const rounded = (value) => {
  return value.toLocaleString("en-US", { maximumFractionDigits: Math.abs(value) < 10 ? 1 : 0 });
};

/** `9,120` */
export const count = known((value) => Math.round(value).toLocaleString("en-US"));

/** `900/s`, from events per second. */
export const rate = known((value) => `${rounded(value)}/s`);

/** `61 %`, from a share between 0 and 1. */
export const percent = known((share) => `${rounded(share * 100)} %`);

/** `12 MiB` */
export const bytes = known((value) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, Math.abs(value))) / 10));
  return `${rounded(value / 1024 ** power)} ${units[power]}`;
});

/** `0.4 ms`, `1.2 s`, `4 min`, `9 days`, from milliseconds. */
export const duration = known((ms) => {
  if (ms > 0 && ms < 0.1) return `${rounded(ms * 1000)} µs`;
  if (ms < 1000) return `${rounded(ms)} ms`;
  if (ms < 90e3) return `${rounded(ms / 1000)} s`;
  if (ms < 90 * 60e3) return `${Math.round(ms / 60e3)} min`;
  if (ms < 48 * 3600e3) return `${rounded(ms / 3600e3)} h`;
  return `${count(ms / 86400e3)} days`;
});

/**
 * `03:12:04`, with the date if it is not today's.
 * @param {Amount} ms Since 1970.
 * @param {"local" | "utc"} zone
 */
export function clock(ms, zone = "local") {
  const date = new Date(ms ?? NaN);
  if (Number.isNaN(date.getTime())) return UNKNOWN;
  // Swedish writes dates as ISO 8601 does.
  const options = zone === "utc" ? { timeZone: "UTC" } : {};
  const [day, time] = date.toLocaleString("sv-SE", options).split(" ");
  return day === new Date().toLocaleDateString("sv-SE", options) ? time : `${day} ${time}`;
}

/** `1 topic`, `2 topics` @type {(amount: number, one: string, many?: string) => string} */
export const plural = (amount, one, many = `${one}s`) => {
  return `${count(amount)} ${amount === 1 ? one : many}`;
};

/**
 * A node's phrase as a sentence. Names with digits or dots, such as `n3`, keep their case.
 * @type {(phrase: string) => string}
 */
export const sentence = (phrase) => {
  const begun = phrase.replace(/^[a-z](?=[a-z]*[ :])/, (letter) => letter.toUpperCase());
  return /[.?]$/.test(begun) ? begun : `${begun}.`;
};

/**
 * A word for a command that a user copies into a shell. Control characters are written as escapes,
 * because a terminal obeys them even within quotes. Backslashes stand outside the quotes, because
 * fish reads them as escapes there.
 * @type {(word: string) => string}
 */
export const quoted = (word) => {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  if (!/\p{Cc}/u.test(word)) return `'${word.replace(/['\\]/g, "'\\$&'")}'`;
  const escape = (/** @type {string} */ letter) => {
    const bytes = [...new TextEncoder().encode(letter)];
    return bytes.map((byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("");
  };
  return `$'${word.replace(/[\p{Cc}'\\]/gu, escape)}'`;
};
