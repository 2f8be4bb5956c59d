"""examples/editor in Chromium, at the nodes of `quorate dev`. It leaves pictures in the directory.

Usage: browser.py QUORATE DIRECTORY OFFSET EDITOR_FOLDER
"""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import urllib.request

import redis
from nodes import HOST, until
from playwright.sync_api import BrowserContext, Page, sync_playwright
from report import equal, run
from scene import TIMEOUT, eventually

BINARY, DIRECTORY, OFFSET, EDITOR = sys.argv[1], pathlib.Path(sys.argv[2]), int(sys.argv[3]), sys.argv[4]
NODES = [f"ws://{HOST}:{port + OFFSET}" for port in (2385, 12385, 22385)]
PAGE_PORT = 8000 + OFFSET
# Chromium asks no other host by itself, and a page's request to one gets no address.
FLAGS = ["--disable-gpu", "--disable-background-networking", "--disable-component-update",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
# The names at the cursors are no part of the text.
TEXT = """() => [...document.querySelectorAll(".cm-line")].map((line) => {
  const copy = line.cloneNode(true);
  copy.querySelectorAll(".cm-ySelectionCaret, .cm-placeholder").forEach((it) => it.remove());
  return copy.textContent;
}).join("\\n")"""
errors: list[str] = []


@contextlib.contextmanager
def running(log: str, *command: object, **options: object):
    with open(DIRECTORY / log, "wb") as file:
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=file, stderr=file,
                                   start_new_session=True, **options)
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGTERM)
        process.wait()


def declare() -> bool:
    with contextlib.suppress(redis.RedisError):
        return redis.Redis(HOST, 6379 + OFFSET).config_set("database-8", "available w=1")
    return False


def open_tab(profile: BrowserContext, name: str, node: int) -> Page:
    tab = profile.new_page()
    tab.set_default_timeout(1000 * TIMEOUT)
    tab.on("pageerror", lambda error: errors.append(str(error)))
    tab.goto(f"http://{HOST}:{PAGE_PORT}/?nodes={','.join(NODES)}")
    tab.wait_for_selector(".cm-content")
    tab.fill("#name", name)
    choose(tab, node)
    return tab


def choose(tab: Page, node: int) -> None:
    tab.select_option("#node", NODES[node])
    tab.get_by_text(f"Connected to {NODES[node][5:]}").wait_for()


def write(tab: Page, key: str, text: str) -> None:
    tab.focus(".cm-content")
    tab.keyboard.press(key)
    tab.keyboard.type(text)


def shows(tab: Page, text: str) -> None:
    eventually(lambda: tab.evaluate(TEXT), text, "the text is another")


def present(tab: Page) -> list[str]:
    return sorted(tab.locator("#present li").all_inner_texts())


def two_profiles_see_each_other_at_different_nodes() -> None:
    write(ann, "Control+End", "Agenda\nCut the network.")
    shows(bob, "Agenda\nCut the network.")
    write(bob, "Control+End", "\nKeep typing.")
    shows(ann, "Agenda\nCut the network.\nKeep typing.")
    eventually(lambda: present(ann), ["Ann (you)", "Bob"], "one is missing")
    ann.locator(".cm-ySelectionInfo", has_text="Bob").wait_for()
    ann.screenshot(path=DIRECTORY / "together.png")


def a_profile_that_was_offline_merges_at_a_third_node() -> None:
    bob.check("#offline")
    write(bob, "Control+End", " Even offline.")
    write(ann, "Control+Home", "Our ")
    eventually(lambda: present(ann), ["Ann (you)"], "one stays")
    equal(bob.evaluate(TEXT), "Agenda\nCut the network.\nKeep typing. Even offline.")
    bob.screenshot(path=DIRECTORY / "offline.png")
    bob.select_option("#node", NODES[2])
    bob.uncheck("#offline")
    for tab in (ann, bob):
        shows(tab, "Our Agenda\nCut the network.\nKeep typing. Even offline.")
    eventually(lambda: present(ann), ["Ann (you)", "Bob"], "one does not return")
    eventually(lambda: present(bob), ["Ann", "Bob (you)"], "one does not return")


def tabs_of_one_profile_sync_only_through_a_node_and_keep_a_copy() -> None:
    before = ann.evaluate(TEXT)
    second = open_tab(ann.context, "Second", 0)
    second.check("#offline")
    write(second, "Control+End", " Kept.")
    write(ann, "Control+Home", "1. ")
    shows(bob, f"1. {before}")
    equal(second.evaluate(TEXT), f"{before} Kept.")
    second.reload()
    shows(bob, f"1. {before} Kept.")


def no_page_has_thrown() -> None:
    equal(errors, [])


signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
with (running("dev.log", BINARY, "dev", "--offset", str(OFFSET), "--data-dir", DIRECTORY / "data"),
      running("npm.log", "npm", "start", cwd=EDITOR, env={**os.environ, "PORT": str(PAGE_PORT)}),
      sync_playwright() as playwright):
    until(declare, TIMEOUT, "the cluster does not start")
    until(lambda: urllib.request.urlopen(f"http://{HOST}:{PAGE_PORT}/").status == 200, TIMEOUT,
          "the page is not served")
    browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
    ann, bob = (open_tab(browser.new_context(viewport={"width": 900, "height": 360}), name, node)
                for node, name in enumerate(["Ann", "Bob"]))
    run([two_profiles_see_each_other_at_different_nodes,
         a_profile_that_was_offline_merges_at_a_third_node,
         tabs_of_one_profile_sync_only_through_a_node_and_keep_a_copy, no_page_has_thrown])
