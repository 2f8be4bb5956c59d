"""Stock clients with authentication on. BINARY DIRECTORY FIRST_PORT [CHECK…]

Each gets only an endpoint, a key, a region and the style of paths. FILES_PROGRAMS is the folder
with aws and rclone, and HADOOP_JARS that with Spark's connector.
"""

import filecmp
import os
import pathlib
import subprocess
import sys

import deltalake
import duckdb_extension_httpfs
import pyarrow
import pyarrow.dataset
import pyarrow.fs
import report
from file_cluster import PASSWORD, REGION, FileCluster, client, write_noise
from pyiceberg.catalog.sql import SqlCatalog
from report import equal
from slatedb.uniffi import DbBuilder, ObjectStore

BINARY, DIRECTORY, FIRST_PORT, *CHOSEN = sys.argv[1:]
PROGRAMS = pathlib.Path(os.environ["FILES_PROGRAMS"])
RECIPES = pathlib.Path(__file__).resolve().parents[3] / "examples/engines"
ROWS = pyarrow.table({"n": list(range(1000)), "odd": [n % 2 for n in range(1000)]})


def run(*command: object, **variables: str) -> str:
    done = subprocess.run([str(word) for word in command], cwd=cluster.directory, check=False,
                          env=os.environ | variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-1500:]
    return done.stdout


def folder() -> pathlib.Path:
    """Files of which one needs parts."""
    path = cluster.directory / "folder"
    if not path.exists():
        (path / "a b").mkdir(parents=True)
        write_noise(path / "large", 20)
        (path / "a b/c+d").write_text("small")
        (path / "empty").touch()
    return path


def is_copy(name: str) -> None:
    names = ["large", "a b/c+d", "empty"]
    equal(filecmp.cmpfiles(folder(), cluster.directory / name, names, shallow=False)[0], names)


def aws_cli_syncs_a_folder() -> None:
    aws = [PROGRAMS / "aws", "s3"]
    run(*aws, "sync", folder(), "s3://lake/aws")
    equal(run(*aws, "sync", folder(), "s3://lake/aws"), "")
    run(*aws, "mv", "--recursive", "s3://lake/aws", "s3://lake/moved")
    run(*aws, "sync", "s3://lake/moved", "from-aws")
    is_copy("from-aws")


def rclone_syncs_a_folder() -> None:
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": URL, "REGION": REGION,
              "ACCESS_KEY_ID": KEY[0], "SECRET_ACCESS_KEY": KEY[1]}
    settings = {f"RCLONE_CONFIG_Q_{name}": value for name, value in remote.items()}
    for words in (["sync", "--s3-upload-cutoff=8M", folder(), "q:lake/rclone"],
                  ["touch", "q:lake/rclone/empty"], ["check", folder(), "q:lake/rclone"],
                  ["sync", "q:lake/rclone", "from-rclone"]):
        run(PROGRAMS / "rclone", "--config", os.devnull, *words, **settings, AWS_CA_BUNDLE="")
    is_copy("from-rclone")


def pyarrow_writes_a_data_set() -> None:
    files = pyarrow.fs.S3FileSystem(endpoint_override=URL, region=REGION, access_key=KEY[0],
                                    secret_key=KEY[1])
    where = {"filesystem": files, "format": "parquet"}
    pyarrow.dataset.write_dataset(ROWS, "lake/arrow", partitioning=["odd"], **where)
    equal(pyarrow.dataset.dataset("lake/arrow", **where).to_table().sort_by("n")["n"], ROWS["n"])


def iceberg_appends_to_a_table() -> None:
    settings = {"s3.endpoint": URL, "s3.region": REGION, "s3.access-key-id": KEY[0],
                "s3.secret-access-key": KEY[1]}
    catalog = SqlCatalog("lake", uri=f"sqlite:///{cluster.directory}/catalog",
                         warehouse="s3://lake/iceberg", **settings)
    catalog.create_namespace("tests")
    table = catalog.create_table("tests.rows", ROWS.schema)
    table.append(ROWS)
    table.append(ROWS)
    equal(table.scan().to_arrow().num_rows, 2000)


def delta_commits_by_conditions() -> None:
    for _ in range(2):
        deltalake.write_deltalake("s3://lake/delta", ROWS, mode="append")
    table = deltalake.DeltaTable("s3://lake/delta")
    equal((table.version(), table.to_pyarrow_table().num_rows), (1, 2000))


async def slatedb_finds_its_keys_again() -> None:
    for written in (True, False):
        database = await DbBuilder("slate", ObjectStore.resolve("s3://lake")).build()
        if written:
            await database.put(b"key", b"value")
        equal(await database.get(b"key"), b"value")
        await database.shutdown()


def duckdb_writes_and_reads_parquet() -> None:
    package = pathlib.Path(duckdb_extension_httpfs.__file__).parent
    extension = next(package.rglob("*.duckdb_extension"))
    equal(run(sys.executable, RECIPES / "duckdb_parquet.py", AT, extension),
          "[(0, 500), (1, 500)]\n")


def spark_writes_and_reads_parquet() -> None:
    options = f"--driver-class-path {os.environ['HADOOP_JARS']}/* pyspark-shell"
    said = run(sys.executable, RECIPES / "spark_parquet.py", AT, PYSPARK_SUBMIT_ARGS=options,
               SPARK_LOCAL_IP="127.0.0.1", PYSPARK_PYTHON=sys.executable)
    equal(said.splitlines()[-1], "[(0, 500), (1, 500)]")


def wide_rows_keep_versions() -> None:
    database = f"postgres://root:{PASSWORD}@{cluster.nodes[0].at['postgres']}/postgres"
    said = run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", database, "-f", RECIPES / "wide_rows.sql")
    equal(said.split(), ["anchor|cnn.com|CNN", "contents||third", "second", "com.example/a",
                         "com.example/b", "2"])


CHECKS = [
    aws_cli_syncs_a_folder,
    rclone_syncs_a_folder,
    pyarrow_writes_a_data_set,
    iceberg_appends_to_a_table,
    delta_commits_by_conditions,
    slatedb_finds_its_keys_again,
    duckdb_writes_and_reads_parquet,
    spark_writes_and_reads_parquet,
    wide_rows_keep_versions,
]

with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 3, "--bcrypt-cost=4") as cluster:
    cluster.guard()
    AT, KEY = cluster.nodes[1].at["s3"], cluster.user_with("app", ("bucket:lake", "readwrite"))
    URL = f"http://{AT}"
    os.environ |= {"AWS_ENDPOINT_URL": URL, "AWS_REGION": REGION, "AWS_ALLOW_HTTP": "true",
                   "AWS_ACCESS_KEY_ID": KEY[0], "AWS_SECRET_ACCESS_KEY": KEY[1],
                   "AWS_CLI_SESSION_ID_DISABLED": "true"}
    client(AT, KEY, attempts=5).create_bucket(Bucket="lake")
    report.run(one for one in CHECKS if not CHOSEN or any(word in one.__name__ for word in CHOSEN))
