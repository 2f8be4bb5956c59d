"""The report: for each attempt at a stage, its figures and charts of latency, memory and disk."""

import base64
import html
import io
import math
from collections import defaultdict

from ledger import SERVICES
from machines import HOSTS, MEMORY_BYTES, SAMPLE_SECONDS
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from scene import DIRECTORY, SHARE, Entry, recorded

REPORT = DIRECTORY / "report.html"
POINTS = 80
HEAD = """<!doctype html><html lang="en"><meta charset="utf-8"><title>Rehearsal</title>
<style>body { font: 16px sans-serif; max-width: 80em; margin: 2em auto } img { width: 100% }</style>
<h1>Rehearsal</h1><p>Grey areas are faults, and crosses are failed writes."""
Points = list[tuple[float, float]]


def draw_maxima(axes: Axes, stage: Entry, title: str, lines: dict[str, Points]) -> None:
    """A line has a gap where it has no point."""
    seconds = stage["at"] - stage["began"]
    width = max(seconds / POINTS, 2 * SAMPLE_SECONDS)
    slots = range(math.ceil(seconds / width))
    for number, (name, points) in enumerate(lines.items()):
        maxima = defaultdict(float)
        for at, value in points:
            slot = int((at - stage["began"]) / width)
            maxima[slot] = max(maxima[slot], value)
        if maxima:
            axes.plot([(slot + 0.5) * width for slot in slots],
                      [maxima.get(slot, math.nan) for slot in slots], f".-C{number}", label=name)
    axes.set(title=title, xlabel="seconds", xlim=(0, len(slots) * width))
    if axes.lines:
        axes.legend(loc="upper center", bbox_to_anchor=(0.5, -0.2), ncols=4, fontsize="small")


def chart(stage: Entry, journals: dict[str, list[Entry]]) -> bytes:
    figure, began, writes = Figure((15, 4), layout="constrained"), stage["began"], journals["writes"]
    latency, memory, disk = figure.subplots(1, 3)

    def milliseconds(write: Entry) -> float:
        return 1000 * (write["at"] - write["began"])

    def usage(of: str) -> dict[str, Points]:
        return {name: [(it["at"], it[of] / 2**20) for it in journals["usage"] if it["node"] == name]
                for name in HOSTS}

    draw_maxima(latency, stage, "slowest write, ms", {
        name: [(it["at"], milliseconds(it)) for it in writes if it["service"] == name]
        for name in SERVICES})
    failed = [it for it in writes if it["error"]]
    latency.plot([it["at"] - began for it in failed], list(map(milliseconds, failed)), "xk")
    latency.set_ylim(0.1, 30_000)
    latency.set_yscale("log")
    draw_maxima(memory, stage, "memory without the page cache, MiB", usage("memory"))
    memory.set_ylim(0, MEMORY_BYTES >> 20)
    draw_maxima(disk, stage, "disk, MiB", usage("disk"))
    disk.set_ylim(0, 1.1 * disk.get_ylim()[1])
    for fault in journals["faults"]:
        for axes in figure.axes:
            axes.axvspan(fault["began"] - began, fault["at"] - began, fc="0.92", ec="0.7", zorder=0)
    image = io.BytesIO()
    figure.savefig(image, format="png")
    return image.getvalue()


def write_report() -> None:
    journals = {name: recorded(name) for name in ("writes", "usage", "faults", "figures")}
    parts = [HEAD, f"Sizes and pauses are {SHARE:.0%} of the full ones."]
    for stage in recorded("stages"):
        own = {name: [it for it in entries if stage["began"] <= it["at"] <= stage["at"]]
               for name, entries in journals.items()}
        lines = [it["text"] for it in own["figures"]]
        if own["faults"]:
            lines.append("faults: " + ", ".join(it["name"] for it in own["faults"]))
        image = base64.b64encode(chart(stage, own)).decode()
        parts += [f"<h2>{stage['name']}: {'passed' if stage['passed'] else 'FAILED'}</h2><ul>",
                  *(f"<li>{html.escape(line)}" for line in lines),
                  f'</ul><img alt="latency, memory and disk" src="data:image/png;base64,{image}">']
    REPORT.write_text("\n".join(parts))
