// The login form.

import { logIn } from "./api.js";
import { el, fill, notice } from "./components.js";
import { sentence } from "./format.js";

/**
 * @param {string} reason Why the last login has ended; empty if there was none.
 * @param {() => void} onLogin
 */
export function loginForm(reason, onLogin) {
  /** @type {(attributes: import("./components.js").Attributes) => HTMLInputElement} */
  const input = (attributes) => /** @type {HTMLInputElement} */ (el("input", attributes));
  const name = input({ autocomplete: "username", autocapitalize: "none", required: true });
  const password = input({ type: "password", autocomplete: "current-password", required: true });
  const problem = el("div.stack", { role: "alert" }, reason && notice("idle", sentence(reason)));
  const isPlain = location.protocol !== "https:";
  const form = el(
    "form.card.stack.login",
    el("h1", "Log in"),
    el("p.faint", `As a user of the cluster at ${location.host}.`),
    isPlain && notice("warn", "This port has no TLS. Your password travels unencrypted."),
    el("label", "User", name),
    el("label", "Password", password),
    problem,
    el("button.primary", "Log in"),
  );
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    logIn(name.value, password.value).then(onLogin, (error) => {
      fill(problem, notice("bad", sentence(error.message)));
      password.select();
    });
  });
  return form;
}
