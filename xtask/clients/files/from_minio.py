"""A MinIO moves in by the commands of docs/migrate/s3.md, and its clients keep their keys.

BINARY DIRECTORY FIRST_PORT. FILES_PROGRAMS is a folder with minio, mc and rclone.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.request
from typing import Any

import report
import urllib3
from file_cluster import PASSWORD, FileCluster, Key, client, noise, read, refused
from nodes import HOST, until
from report import equal

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1:]
MANUAL = pathlib.Path(__file__).parents[3] / "docs/migrate/s3.md"
OLD, PLACE = f"{HOST}:{FIRST_PORT}", tempfile.mkdtemp(dir=DIRECTORY)
ROOT, USER, SERVICE = ("minio-root", "root-secret"), ("app", "p@ss/word+1 é"), ("SVC1", "eight8ch")
PHOTOS = {"Bucket": "photos"}
OBJECTS = {"public/logo.png": b"png", "a b+c/é&.txt": b"odd", "empty": b"",
           "film": b"".join(noise(20))}
SETTINGS = {
    "PATH": os.pathsep.join([os.path.dirname(os.path.abspath(BINARY)),
                             os.environ["FILES_PROGRAMS"], os.environ["PATH"]]),
    "HOME": PLACE, "AWS_EC2_METADATA_DISABLED": "true",
    "MINIO_ROOT_USER": ROOT[0], "MINIO_ROOT_PASSWORD": ROOT[1], "MINIO_UPDATE": "off",
    "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off", "MC_UPDATE": "off",
}


def shell(script: str) -> None:
    done = subprocess.run(["bash", "-euo", "pipefail", "-c", script], env=SETTINGS, cwd=PLACE,
                          capture_output=True, text=True, check=False)
    said = done.stdout + done.stderr
    # mc can print an error and exit with 0.
    assert done.returncode == 0 and "<ERROR>" not in said, f"{script}: {said}"


def follow(section: str) -> None:
    text = MANUAL.read_text().partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    samples = re.findall(r"```sh fragment\n(.*?)```", text, re.DOTALL)
    assert samples, f"{section} has no commands"
    for sample in samples:
        shell(sample)


def name_remote(name: str, address: str, key: Key) -> None:
    SETTINGS[f"MC_HOST_{name}"] = f"http://{key[0]}:{key[1]}@{address}"
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": f"http://{address}",
              "ACCESS_KEY_ID": key[0], "SECRET_ACCESS_KEY": key[1]}
    SETTINGS.update({f"RCLONE_CONFIG_{name.upper()}_{one}": text for one, text in remote.items()})


def described(s3: Any, name: str) -> list[object]:
    head = s3.head_object(**PHOTOS, Key=name)
    return [head["ContentType"], head["CacheControl"], head["Metadata"]["owner"],
            s3.get_object_tagging(**PHOTOS, Key=name)["TagSet"]]


def minio_is_in_use() -> None:
    until(lambda: urllib.request.urlopen(f"http://{OLD}/minio/health/cluster", timeout=5), 60,
          "MinIO does not serve")
    shell(f"""mc mb old/photos
              mc admin user add old {USER[0]} '{USER[1]}'
              mc admin policy attach old readwrite --user {USER[0]}
              mc admin user svcacct add old {USER[0]} --access-key {SERVICE[0]} --secret-key {SERVICE[1]}
              mc anonymous set download old/photos/public/
              mc ilm rule add --prefix tmp/ --expire-days 3 old/photos""")
    for name, body in OBJECTS.items():
        client(OLD, SERVICE).put_object(**PHOTOS, Key=name, Body=body, ContentType="image/png",
                                        CacheControl="max-age=9", Metadata={"owner": "ann"},
                                        Tagging="state=new")


def the_manual_moves_objects_settings_and_keys() -> None:
    shell("mc ready new")
    follow("Copy")
    client(OLD, USER).put_object(**PHOTOS, Key="late", Body=b"late")
    client(OLD, USER).delete_object(**PHOTOS, Key="empty")
    follow("Verify")


def clients_continue_with_their_keys() -> None:
    for key in (USER, SERVICE):
        new = client(NEW, key)
        for name in OBJECTS.keys() - {"empty"}:
            assert read(new, "photos", name) == OBJECTS[name], name
            equal(described(new, name), described(client(OLD, key), name))
        refused("NoSuchKey", new.get_object, **PHOTOS, Key="empty")
        assert "Expiration" in new.put_object(**PHOTOS, Key="tmp/new", Body=b"new")
        refused("AccessDenied", new.create_bucket, Bucket="other")
    refused("SignatureDoesNotMatch", client(NEW, (USER[0], SERVICE[1])).list_buckets)
    statuses = [urllib3.request("GET", f"http://{NEW}/photos/{name}").status
                for name in ("public/logo.png", "film")]
    equal(statuses, [200, 403])


def imported_keys_survive_a_kill_and_are_not_replaced() -> None:
    shell(f"echo {SERVICE[1]} | quorate access-key import app {SERVICE[0]}")
    for secret, words in (("another secret", f"app {SERVICE[0]}"), ("short", "app NEW1"),
                          (SERVICE[1], "app a/b"), (SERVICE[1], "nobody NEW1")):
        shell(f"! echo '{secret}' | quorate access-key import {words}")
    cluster.nodes[0].kill()
    cluster.start()
    equal(read(client(NEW, SERVICE, attempts=5), "photos", "late"), b"late")


def the_manual_rolls_back() -> None:
    follow("Roll back")
    equal(read(client(OLD, USER), "photos", "tmp/new"), b"new")
    equal(described(client(OLD, USER), "film"), described(client(NEW, USER), "film"))


command = [f"{os.environ['FILES_PROGRAMS']}/minio", "server", "--quiet", "--address", OLD, "data"]
with (FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 1, "--bcrypt-cost=4") as cluster,
      subprocess.Popen(command, env=SETTINGS, cwd=PLACE, stdout=subprocess.DEVNULL) as minio):
    try:
        NEW = cluster.nodes[0].at["s3"]
        name_remote("old", OLD, ROOT)
        name_remote("new", NEW, cluster.guard())
        SETTINGS |= {"QUORATE_ENDPOINTS": cluster.all("etcd"), "QUORATE_USER": f"root:{PASSWORD}"}
        report.run([minio_is_in_use, the_manual_moves_objects_settings_and_keys,
                    clients_continue_with_their_keys,
                    imported_keys_survive_a_kill_and_are_not_replaced, the_manual_rolls_back])
    finally:
        minio.kill()
