"""One tab of Chromium at a node's console. It notes what a page must never do."""

import pathlib
import time
from collections.abc import Callable
from typing import TypeVar

from playwright.sync_api import Browser, ConsoleMessage

T = TypeVar("T")

# Chromium asks no other host by itself, and a page's request to one gets no address.
FLAGS = ["--disable-gpu", "--disable-background-networking", "--disable-component-update",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
TIMEOUT_SECONDS = 120

# Marks each control that a user can see, and returns their number.
MARK_CONTROLS = """() => {
  const all = [...document.querySelectorAll("a[href], button, input, select, summary")];
  globalThis.unreached = new Set(all.filter((it) => it.checkVisibility() && !it.disabled));
  return unreached.size;
}"""
# Returns the controls that have not had the focus yet. A poll may have replaced some.
NOTE_FOCUS = """() => {
  const it = document.activeElement;
  const isShown = it.matches("input") || getComputedStyle(it).outlineStyle !== "none";
  if (isShown) unreached.delete(it);
  return [...unreached].filter((one) => one.isConnected).map((one) => one.outerHTML.slice(0, 80));
}"""
RUN_AXE = """async () => (await axe.run({ resultTypes: ["violations"] })).violations.map(
  ({ id, nodes }) => `${id} at ${nodes[0].html.slice(0, 120)} ${nodes[0].any[0]?.message ?? ""}`)"""


class Tab:
    def __init__(self, browser: Browser, address: str, width: int = 1280) -> None:
        self.origin = f"https://{address}/"
        # The authority of `dev --secure` is not among the browser's.
        self.context = browser.new_context(
            viewport={"width": width, "height": 800}, ignore_https_errors=True)
        self.page = self.context.new_page()
        self.page.set_default_timeout(TIMEOUT_SECONDS * 1000)
        self.requests: list[str] = []
        self.errors: list[str] = []
        self.page.on("request", lambda request: self.requests.append(request.url))
        self.page.on("pageerror", lambda error: self.errors.append(str(error)))
        self.page.on("dialog", lambda dialog: self.errors.append(f"dialog {dialog.message}"))
        self.page.on("console", self.note_message)
        self.page.goto(self.origin)

    def note_message(self, message: ConsoleMessage) -> None:
        """Breaches of the content policy appear here. Refused requests do too, and are none."""
        if message.type == "error" and "Failed to load resource" not in message.text:
            self.errors.append(message.text)

    def log_in(self, user: str, password: str) -> "Tab":
        """By keyboard alone."""
        self.page.wait_for_selector("input:focus")
        self.page.keyboard.type(user)
        self.page.keyboard.press("Tab")
        self.page.keyboard.type(password)
        self.page.keyboard.press("Enter")
        return self

    def text(self) -> str:
        return self.page.inner_text("main")

    def until(self, is_so: Callable[[], T], what: str) -> T:
        give_up = time.monotonic() + TIMEOUT_SECONDS
        while not (result := is_so()):
            assert time.monotonic() < give_up, f"{what} is missing in: {self.text()[:600]}"
            self.page.wait_for_timeout(200)
        return result

    def open(self, path: str, *words: str) -> None:
        """Opens a page, and waits until it has its answers and shows all these words."""
        self.page.wait_for_selector("nav a")
        self.page.evaluate("""(path) => new Promise((opened) => {
          if (location.hash === `#/${path}`) return opened();
          addEventListener("hashchange", () => opened(), { once: true });
          location.hash = `#/${path}`;
        })""", path)
        is_ready = """() => !document.querySelector("[aria-busy]")
          && !!document.querySelector("main :is(.card, .notice)")
          && !document.querySelector("main").innerText.includes("Reading…")"""
        self.until(lambda: self.page.evaluate(is_ready), f"the content of {path}")
        self.until(lambda: all(word in self.text() for word in words), f"one of {words}")

    def violations(self, axe: pathlib.Path) -> list[str]:
        if not self.page.evaluate("'axe' in globalThis"):
            self.page.evaluate(axe.read_text())
        return self.page.evaluate(RUN_AXE)

    def overflow(self) -> int:
        """The pixels by which the page is wider than the window."""
        return self.page.evaluate("document.documentElement.scrollWidth - innerWidth")

    def unreached_by_keyboard(self) -> list[str]:
        """The controls that Tab does not reach with a visible focus. A time has several stops."""
        left = ["all"]
        for _ in range(2 * self.page.evaluate(MARK_CONTROLS) + 10):
            self.page.keyboard.press("Tab")
            if not (left := self.page.evaluate(NOTE_FOCUS)):
                break
        self.page.evaluate("document.activeElement.blur(); scrollTo(0, 0)")
        return left

    def close(self) -> None:
        """Fails if the tab has done what it must not."""
        self.context.close()
        foreign = [url for url in self.requests if not url.startswith(self.origin)]
        assert not foreign and not self.errors, f"requests {foreign}, errors {self.errors}"
