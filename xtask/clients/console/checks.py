"""Chromium looks at the console of a cluster with troubles. It leaves a picture of each page.

Usage: checks.py BINARY DIRECTORY OFFSET AXE_SCRIPT
"""

import functools
import pathlib
import re
import shutil
import sys
import time

from playwright.sync_api import Browser, sync_playwright
from report import equal, holds, title
from scene import ANNS_PASSWORD, FAILURE, HOSTILE, SECRETS, Scene
from tab import FLAGS, Tab

# Each page, with words that it must show to root once n3 is dead.
PAGES = {
    "cluster": ["start n3", "unreachable", "n3 is down"],
    "time": ["n3 became unreachable", "pg_sleep", "No data from n3"],
    "space": ["needs an hour", "orders", "stock", "onerror"],
    "topics": ["billing", "falls behind", HOSTILE],
    "topics?topic=orders": ["billing", "falls behind"],
    "sql": ["pg_sleep", "onerror", "No data from n3"],
    "workflows": ["pay-2", FAILURE, HOSTILE, "receipt-1"],
    "slots": ["All slots are in their groups", "quorate slots move 0-63"],
    "files": ["payslips"],
    "files?bucket=payslips": ["2024/", "onerror"],
    "data/keys": ["/app/color", HOSTILE],
    "data/topics": ["orders"],
    "data/topics?topic=wages": [HOSTILE],
    "data/tables": ["stock", "onerror"],
    "data/tables?database=postgres&table=public.stock": [HOSTILE, "item 1"],
    "data/redis": ["session:17", HOSTILE],
}
CORE_SHARE_MAX = 0.02
MEASURED_SECONDS = 12


class Checks:
    def __init__(self, scene: Scene, browser: Browser, axe: pathlib.Path) -> None:
        self.scene, self.browser, self.axe = scene, browser, axe
        self.pictures = scene.directory / "pictures"

    def tab(self, width: int = 1280) -> Tab:
        return Tab(self.browser, self.scene.nodes["n1"]["web"], width)

    def roots_tab(self, width: int = 1280) -> Tab:
        return self.tab(width).log_in("root", self.scene.password)

    def a_login_needs_the_password_and_leaves_no_cookie(self) -> None:
        tab = self.tab(360).log_in("root", "wrong")
        tab.until(lambda: "no user with this name and password" in tab.text(), "the refusal")
        equal(tab.violations(self.axe), [])
        tab.page.screenshot(path=self.pictures / "login.png")
        tab.page.reload()
        tab.log_in("root", self.scene.password).open("cluster", "Healthy: 3 of 3")
        equal((tab.context.cookies(), tab.page.evaluate("localStorage.length")), ([], 0))
        tab.page.get_by_role("button", name="Log out").press("Enter")
        tab.page.reload()
        tab.page.wait_for_selector("input[type=password]")
        tab.close()

    def an_open_page_costs_a_node_under_two_per_cent_of_a_core(self) -> None:
        def share() -> float:
            used, begun = self.scene.processor_seconds("n1"), time.monotonic()
            time.sleep(MEASURED_SECONDS)
            return (self.scene.processor_seconds("n1") - used) / (time.monotonic() - begun)

        idle, tab, costs = share(), self.roots_tab(), {}
        for path in ["cluster", "time", "space", "topics", "sql", "workflows"]:
            tab.open(path)
            costs[path] = share() - idle
        tab.close()
        told = ", ".join(f"{path} {100 * cost:.1f} %" for path, cost in costs.items())
        print(f"      an idle node takes {100 * idle:.1f} % of a core; pages add: {told}")
        assert max(costs.values()) < CORE_SHARE_MAX, told

    def a_hidden_tab_asks_nothing(self) -> None:
        tab = self.roots_tab()
        tab.open("cluster")
        hide = """(value) => {
          Object.defineProperty(document, "hidden", { value, configurable: true });
          document.dispatchEvent(new Event("visibilitychange"));
        }"""
        tab.page.evaluate(hide, True)
        asked = len(tab.requests)
        tab.page.wait_for_timeout(5000)
        equal(tab.requests[asked:], [])
        tab.page.evaluate(hide, False)
        tab.until(lambda: len(tab.requests) > asked, "a new request")
        tab.close()

    def a_slow_statement_at_n3_leads_the_page_at_n1(self) -> None:
        tab = self.roots_tab()
        tab.open("sql")
        first = tab.page.locator("table[aria-label=Statements] tbody tr").first

        def leads() -> object:
            # On a slow disk, the statements that made the data have taken long too.
            self.scene.run_slow_statement("n3")
            return re.search(r"pg_sleep.*n3", first.inner_text(), re.DOTALL)

        tab.until(leads, "its lead")
        first.get_by_role("button", name="Show").click()
        plan = tab.page.locator("section.card", has_text="of a recent call")
        tab.until(lambda: re.search(r"Seq Scan on stock.*at n3", plan.inner_text(), re.DOTALL), "its plan")
        equal(tab.violations(self.axe), [])
        tab.close()

    def healthy_groups_are_folded_until_a_viewer_unfolds_them(self) -> None:
        tab = self.roots_tab()
        for path, noun, selector in [
                ("cluster", "healthy group", "table[aria-label='Raft groups'] tbody tr:visible"),
                ("time", "stable Raft group", ".tl-span")]:
            tab.open(path, noun)
            shown = tab.page.locator(selector)
            if path == "cluster":
                tab.open(path, "All replicas are caught up")
                equal(shown.count(), 0)
            folded = shown.count()
            tab.page.screenshot(path=self.pictures / f"{path}-folded.png", full_page=True)
            tab.page.get_by_role("button", name=noun, expanded=False).press("Enter")
            with tab.page.expect_request_finished(), tab.page.expect_request("**/api/report/*"):
                equal(tab.violations(self.axe), [])
            assert shown.count() > folded, path
            equal(tab.page.evaluate("document.activeElement.ariaExpanded"), "true")
        tab.close()

    def finished_workflows_are_listed_by_status(self) -> None:
        tab = self.roots_tab()
        tab.open("workflows", "receipt-1", "receipt-2")
        tab.page.get_by_role("combobox").select_option("Failed")
        tab.until(lambda: "receipt-1" not in tab.text() and "receipt-2" in tab.text(), "the filter")
        tab.close()

    def the_history_outlives_a_restart_of_all_nodes(self) -> None:
        tab = self.roots_tab()
        tab.open("time?span=3600", "n3 became unreachable", "pg_sleep")
        tab.until(lambda: tab.text().count("n1 started") == 2, "both starts")
        tab.page.screenshot(path=self.pictures / "time-after-restart.png", full_page=True)
        tab.close()

    def with_a_node_dead_cluster_and_status_give_the_same_sentence(self) -> None:
        self.scene.kill("n3")
        tab = self.roots_tab()
        tab.open("cluster", "start n3")
        tab.page.wait_for_selector("table[aria-label='Raft groups'] tbody tr")

        def are_equal() -> bool:
            said = self.scene.quorate("status", check=False).splitlines()[-1]
            return tab.page.inner_text(".sentence") == f"{said}."

        tab.until(are_equal, "the sentence of quorate status")
        tab.close()

    def look_at(self, tab: Tab, path: str, width: int) -> None:
        tab.open(path, *PAGES[path])
        equal(tab.page.locator("#hostile, main img").count(), 0)
        name = re.sub(r"\W+", "-", path)
        for scheme in ("light", "dark"):
            tab.page.emulate_media(color_scheme=scheme)
            tab.page.screenshot(path=self.pictures / f"{name}-{width}-{scheme}.png", full_page=True)
            equal(tab.violations(self.axe), [])
        equal(tab.overflow(), 0)
        equal(tab.unreached_by_keyboard(), [])

    def every_page(self, width: int) -> bool:
        tab = self.roots_tab(width)
        results = [holds(f"{path} at {width} pixels, light and dark, by keyboard, with axe",
                         functools.partial(self.look_at, tab, path, width)) for path in PAGES]
        return holds(f"at {width} pixels, no page fails or asks another host", tab.close) and all(
            results)

    def the_suite_knows_every_page(self) -> None:
        tab = self.roots_tab()
        tab.open("data/keys")
        links = tab.page.eval_on_selector_all("nav a", "(all) => all.map((a) => a.hash.slice(2))")
        equal(set(links) - set(PAGES), {"data"})
        tab.close()

    def the_slider_picks_a_moment_and_keeps_the_focus_while_the_page_polls(self) -> None:
        tab = self.roots_tab()
        tab.open("time?span=300&zone=utc", "became unreachable")
        tab.page.get_by_role("slider").press("Home")
        tab.until(lambda: "before and after" in tab.text(), "the moment")
        assert "became unreachable" not in tab.text(), "the lists follow the slider"
        asked = len(tab.requests)
        tab.until(lambda: len(tab.requests) > asked + 1, "two polls")
        equal(tab.page.evaluate("document.activeElement.ariaLabel"), "Moment")
        tab.close()

    def terms_order_the_leaders_although_a_clock_is_wrong(self) -> None:
        seen = [("n1", 7, "n1", 5000), ("n2", 8, "n2", 1000), ("n1", 9, "n3", 9000)]
        events = [{"kind": "leader", "group": 1, "witness": witness, "term": term,
                   "leader": leader, "at_ms": at} for witness, term, leader, at in seen]
        tab = self.tab()
        tenures = tab.page.evaluate("""async (events) => {
          const { successions } = await import("/console/chronicle.js");
          return successions(events)[0].tenures.map(({ leader, from }) => [leader, from]);
        }""", events)
        equal(tenures, [["n1", 5000], ["n2", 5000], ["n3", 9000]])
        tab.close()

    def a_user_gets_nothing_that_her_rights_do_not_cover(self) -> None:
        tab = self.tab()
        responses = []
        tab.page.on("requestfinished", lambda request: responses.append(request.response()))
        tab.log_in("ann", ANNS_PASSWORD).open("topics", "orders")
        for path in PAGES:
            tab.open(path)
        # A refusal may repeat the name that was asked for.
        answers = [one.text() for one in list(responses) if "/api/" in one.url and one.ok]
        equal([(word, text[:300]) for text in answers for word in SECRETS if word in text], [])
        tab.close()

    def without_a_majority_cluster_and_time_answer_and_name_their_node(self) -> None:
        self.scene.kill("n2")
        tab = self.roots_tab()
        tab.open("cluster", "No majority: writes wait; start n2, n3", "As n1 sees it",
                 "up, without a majority")
        tab.page.screenshot(path=self.pictures / "cluster-without-majority.png", full_page=True)
        tab.open("time", "as collected by n1", "No data from n2, n3", "n2 became unreachable",
                 "no leader for")
        tab.page.screenshot(path=self.pictures / "time-without-majority.png", full_page=True)
        self.scene.kill("n1")
        tab.until(lambda: "is unreachable. This page is from" in tab.text(), "the page's age")
        tab.close()

    def run(self) -> bool:
        def all_hold(*checks) -> list[bool]:
            return [holds(title(check), check) for check in checks]

        self.scene.fill()
        results = all_hold(self.a_login_needs_the_password_and_leaves_no_cookie,
                           self.healthy_groups_are_folded_until_a_viewer_unfolds_them,
                           self.a_slow_statement_at_n3_leads_the_page_at_n1,
                           self.an_open_page_costs_a_node_under_two_per_cent_of_a_core)
        self.scene.trouble()
        results += all_hold(self.a_hidden_tab_asks_nothing,
                            self.finished_workflows_are_listed_by_status,
                            self.the_suite_knows_every_page,
                            self.terms_order_the_leaders_although_a_clock_is_wrong,
                            self.with_a_node_dead_cluster_and_status_give_the_same_sentence)
        results += [self.every_page(width) for width in (1280, 360)]
        return all(results + all_hold(
            self.the_slider_picks_a_moment_and_keeps_the_focus_while_the_page_polls,
            self.a_user_gets_nothing_that_her_rights_do_not_cover,
            self.without_a_majority_cluster_and_time_answer_and_name_their_node))


def main() -> None:
    binary, directory, offset, axe = sys.argv[1:]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
        scene = Scene(binary, pathlib.Path(directory), offset)
        checks = Checks(scene, browser, pathlib.Path(axe))
        with scene:
            has_held = checks.run()
        with scene:
            check = checks.the_history_outlives_a_restart_of_all_nodes
            has_held &= holds(title(check), check)
    sys.exit(not has_held)


if __name__ == "__main__":
    main()
