"""Word count and a sort beside their peers, and a worker's memory.
BINARY DIRECTORY [--quick | --rounds N]

Each contestant is a process, measured from its start to its end, and writes its result to files.
Spark also reports the time after its start. All counts must equal the shell's."""

import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import time

import texts

BINARY, DIRECTORY = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2]).resolve()
IS_QUICK = "--quick" in sys.argv
BYTES, ROUNDS = (50_000_000, 1) if IS_QUICK else (10**9, 3)
if "--rounds" in sys.argv:
    ROUNDS = int(sys.argv[-1])
OUT = DIRECTORY / "out"
WORD_COUNT = ["--mapper", texts.MAPPER, "--reducer", "uniq -c"]

DUCKDB = r"""
import duckdb
duckdb.sql('''copy (
    select count(*), word
    from (select unnest(regexp_extract_all(line, '[A-Za-z]+')) as word
          from read_csv('words', columns = {'line': 'text'}, delim = '\t', header = false))
    group by word) to 'out/part-0' (delimiter ' ', header false)''')
"""
SPARK = """
import time
from pyspark.sql import SparkSession, functions as f
spark = SparkSession.builder.master("local[*]").config("spark.ui.enabled", "false").getOrCreate()
began = time.monotonic()
words = spark.read.text("words").select(f.explode(f.split("value", "[^A-Za-z]+")).alias("word"))
counts = words.where("word != ''").groupBy("word").count().select("count", "word")
counts.write.mode("overwrite").csv("out", sep=" ")
print(time.monotonic() - began)
"""


def job(*options):
    return [BINARY, "mapreduce", "--output", OUT, *options]


def timed(command):
    """Seconds, and what it prints."""
    shutil.rmtree(OUT, ignore_errors=True)
    if command[0] != BINARY:
        OUT.mkdir()
    variables = os.environ | {"LC_ALL": "C", "SPARK_LOCAL_IP": "127.0.0.1"}
    began = time.monotonic()
    done = subprocess.run(command, cwd=DIRECTORY, env=variables, check=False, capture_output=True,
                          text=True)
    assert done.returncode == 0, done.stderr[-1500:]
    return time.monotonic() - began, done.stdout


def word_count():
    contestants = {
        "shell": ["sh", "-c", f"{texts.MAPPER} < words | sort -T . | uniq -c > out/part-0"],
        "Quorate": job("--input", "words", *WORD_COUNT),
        "DuckDB": [sys.executable, "-c", DUCKDB],
        "Spark": [sys.executable, "-c", SPARK],
    }
    seconds, expected = {}, None
    for _ in range(ROUNDS):
        for name, command in contestants.items():
            took, said = timed(command)
            seconds.setdefault(name, []).append(took)
            if name == "Spark":
                seconds.setdefault("Spark after its start", []).append(float(said.split()[-1]))
            counts = texts.counts("".join(part.read_text() for part in OUT.glob("part-*")))
            expected = expected or counts
            assert counts == expected, f"the counts of {name} differ from the shell's"
    return {name: statistics.median(times) for name, times in seconds.items()}


def sorting():
    contestants = {
        "GNU sort": ["sort", "-T", ".", "-o", "out/part-0", "distinct"],
        "Quorate": job("--input", "distinct", "--reducer", "cat"),
    }
    return {name: statistics.median(timed(command)[0] for _ in range(ROUNDS))
            for name, command in contestants.items()}


def worker_mib(*options):
    """The peak of a single worker's resident memory."""
    shutil.rmtree(OUT, ignore_errors=True)
    with subprocess.Popen(job("--workers", "1", *options), cwd=DIRECTORY, text=True,
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as running:
        pid = re.search(r"workers: pid (\d+)", running.stderr.readline()).group(1)
        status, peak = pathlib.Path(f"/proc/{pid}/status"), 0
        while running.poll() is None:
            try:
                peak = int(re.search(r"VmHWM:\s*(\d+)", status.read_text()).group(1))
            except (OSError, AttributeError):
                break
            time.sleep(0.05)
        assert running.wait() == 0, running.stderr.read()
    return peak / 1024


def memory():
    """A file that is named five times is read five times."""
    loads = {"word count": ("words", WORD_COUNT), "sort": ("distinct", ["--reducer", "wc -l"])}
    return {f"{name} of {copies * BYTES / 1e9:g} GB": worker_mib("--input", *[file] * copies, *rest)
            for name, (file, rest) in loads.items() for copies in (1, 5)}


def one_line():
    (DIRECTORY / "line").write_text("one line\n")
    return {"Quorate": timed(job("--input", "line", *WORD_COUNT))[0]}


texts.write_words(DIRECTORY / "words", BYTES)
texts.write_distinct(DIRECTORY / "distinct", BYTES)
figures = {"bytes": BYTES, "rounds": ROUNDS, "cores": len(os.sched_getaffinity(0))}
for title, measure in [("one_line_seconds", one_line), ("word_count_seconds", word_count),
                       ("sort_seconds", sorting), ("worker_mib", memory)]:
    figures[title] = {name: round(figure, 1) for name, figure in measure().items()}
    for name, figure in figures[title].items():
        print(f"{title.replace('_', ' '):<20} {name:<24} {figure:>8}", flush=True)
(DIRECTORY / "figures.json").write_text(json.dumps(figures))
shutil.rmtree(OUT)
for name in ("words", "distinct"):
    (DIRECTORY / name).unlink()
