"""Draws the figures of bench_scale.py as bars, relative to the smallest cluster."""

from xml.sax.saxutils import escape

WIDTH, LEFT, TOP, BAR, GAP = 720, 210, 58, 13, 12
COLOURS = ("#9aa5b1", "#4a90c2", "#17497a")


def text(x: float, y: float, words: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{escape(words)}</text>'


def bar(x: float, y: float, width: float, colour: str) -> str:
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{max(width, 0):.0f}" height="{BAR - 2}" fill="{colour}"/>'


def chart(figures: dict[str, dict[int, float]]) -> str:
    """`figures` has the microseconds of each load, by the number of nodes."""
    sizes = sorted(next(iter(figures.values())))
    ratios = {name: [own[size] / max(own[sizes[0]], 0.1) for size in sizes] for name, own in figures.items()}
    unit = (WIDTH - LEFT - 110) / max(1, *(max(own) for own in ratios.values()))
    row = BAR * len(sizes) + GAP
    height = TOP + row * len(figures)
    title = "CPU time of the busiest node for each request (shorter is better)"
    parts = [f"<title>{title}</title>", '<rect width="100%" height="100%" fill="#fff"/>']
    parts.append(text(12, 20, title, 'font-size="14" font-weight="bold"'))
    for rank, size in enumerate(sizes):
        parts += [bar(LEFT + 90 * rank, 33, BAR, COLOURS[rank]), text(LEFT + 90 * rank + 18, 43, f"{size} nodes")]
    for number, (name, own) in enumerate(ratios.items()):
        top = TOP + row * number
        parts.append(text(LEFT - 10, top + (row - GAP) / 2 + 3, name, 'text-anchor="end"'))
        for rank, (size, ratio) in enumerate(zip(sizes, own, strict=True)):
            label = f"{figures[name][size]:,.0f} µs" + (f" (×{ratio:.2f})" if rank else "")
            parts.append(bar(LEFT, top + BAR * rank, unit * ratio, COLOURS[rank]))
            parts.append(text(LEFT + unit * ratio + 5, top + BAR * rank + 10, label, 'font-size="11"'))
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="12">'
    return "\n".join([head, *parts, "</svg>", ""])
