"""The usual setup script of MinIO, with its client mc. BINARY DIRECTORY FIRST_PORT

FILES_PROGRAMS is a folder with mc.
"""

import os
import re
import subprocess
import sys
import tempfile

import report
import urllib3
from file_cluster import FileCluster, client, read, refused
from report import equal

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1:]
SETTINGS = {"HOME": tempfile.mkdtemp(dir=DIRECTORY), "MC_UPDATE": "off", "PATH": os.environ["PATH"]}
OBJECTS = ["site/docs/a", "site/docs2/a", "site/img/a", "site/secret", "site2/docs/a"]


def mc(line: str) -> str:
    """It can print an error and exit with 0."""
    done = subprocess.run([f"{os.environ['FILES_PROGRAMS']}/mc", *line.split()], env=SETTINGS,
                          capture_output=True, text=True, timeout=120, check=False)
    return done.stdout + done.stderr


def anonymous(words: str) -> None:
    said = mc(f"anonymous set {words}")
    assert "is set to" in said, said


def statuses(method: str, target: str) -> set[int]:
    """Of a request without a key, at each node."""
    urls = (f"http://{node.at['s3']}/{target}" for node in cluster.nodes)
    return {urllib3.request(method, url, retries=False, timeout=60).status for url in urls}


def only_these_are_public(*public: str) -> None:
    equal({name: statuses("GET", name) for name in OBJECTS},
          {name: {200 if name in public else 403} for name in OBJECTS})


def download_grants_only_reading_of_its_bucket() -> None:
    only_these_are_public()
    anonymous("download q/site")
    assert "`download`" in mc("anonymous get q/site")
    only_these_are_public(*OBJECTS[:4])
    equal([statuses("GET", target) for target in ("site", "site2", "")], [{200}, {403}, {403}])
    for call in ("PUT site/secret", "PUT site/new", "DELETE site/secret", "POST site/new?uploads",
                 "POST site?delete", "PUT site/secret?acl", "PUT site/secret?tagging", "DELETE site",
                 "GET site?policy", "PUT site?policy", "DELETE site?policy", "GET site?uploads"):
        equal((call, statuses(*call.split())), (call, {403}))
    equal(read(s3, "site", "secret"), b"site/secret")


def none_revokes_it_at_every_node() -> None:
    anonymous("none q/site")
    only_these_are_public()
    equal(statuses("GET", "site"), {403})


def prefixes_are_published_and_revoked_one_by_one() -> None:
    anonymous("download q/site/docs/")
    anonymous("download q/site/img/")
    only_these_are_public("site/docs/a", "site/img/a")
    equal([statuses("GET", f"site?prefix={prefix}") for prefix in ("docs/", "")], [{200}, {403}])
    anonymous("none q/site/docs/")
    only_these_are_public("site/img/a")
    anonymous("private q/site/img/")
    only_these_are_public()


def public_writes_and_a_user_who_cannot_read_publish_nothing() -> None:
    for kind in ("public", "upload"):
        assert "mc anonymous set download" in mc(f"anonymous set {kind} q/site")
    key = cluster.user_with("writer", ("bucket:site", "write"))
    SETTINGS["MC_HOST_writer"] = f"http://{key[0]}:{key[1]}@{AT}"
    assert "<ERROR>" in mc("anonymous set download writer/site")
    only_these_are_public()
    equal(statuses("PUT", "site/new"), {403})


def admin_names_a_command_that_exists() -> None:
    for line, command in (("admin user add q ann eight8ch", "user add"),
                          ("admin user ls q", "user list"),
                          ("admin user svcacct add q ann", "access-key add"),
                          ("admin accesskey ls q", "access-key list"),
                          ("admin policy attach q readwrite --user ann", "user grant-role"),
                          ("admin policy ls q", "role list"),
                          ("admin group add q team ann", "user grant-role"),
                          ("admin info q", "status"),
                          ("admin heal q/site", "buckets check"),
                          ("quota set q/site --size 1GiB", "buckets quota")):
        said = mc(line)
        assert re.search(f"<ERROR>.* use quorate {command}", said), said
        cluster.run(*command.split(), "--help")


def a_bucket_named_minio_keeps_its_objects_apart() -> None:
    at = {"Bucket": "minio", "Key": "admin/v3/add-user"}
    refused("NotImplemented", s3.put_object, **at, Body=b"mine")
    s3.create_bucket(Bucket="minio")
    s3.put_object(**at, Body=b"mine")
    assert "quorate user add" in mc("admin user add q ann eight8ch")
    equal(read(s3, *at.values()), b"mine")


with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 3, "--bcrypt-cost=4") as cluster:
    AT, KEY = cluster.nodes[1].at["s3"], cluster.guard()
    SETTINGS["MC_HOST_q"] = f"http://{KEY[0]}:{KEY[1]}@{AT}"
    s3 = client(AT, KEY, attempts=5)
    for path in OBJECTS:
        bucket, name = path.split("/", 1)
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key=name, Body=path)
    report.run([download_grants_only_reading_of_its_bucket, none_revokes_it_at_every_node,
                prefixes_are_published_and_revoked_one_by_one,
                public_writes_and_a_user_who_cannot_read_publish_nothing,
                admin_names_a_command_that_exists, a_bucket_named_minio_keeps_its_objects_apart])
