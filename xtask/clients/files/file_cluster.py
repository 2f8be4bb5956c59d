"""A cluster that serves files, and clients that know only its address, a key and a region."""

import hashlib
import os
import pathlib
import random
import tempfile
from collections.abc import Callable, Iterator
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from nodes import FACES, HOST, Cluster, Node, until
from report import equal

MIB = 1 << 20
REGION = "us-east-1"
PASSWORD = "secret"

Key = tuple[str, str]
ANY_KEY: Key = ("any", "any")

# No client reads the settings of the machine's user, or asks another address for a key.
os.environ |= {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
}


class FileCluster(Cluster):
    """Its nodes also serve S3's clients and workflows."""

    def __init__(self, binary: str, directory: str, first_port: int, count: int, *options: str,
                 disk_mib: int | None = None) -> None:
        own = tempfile.mkdtemp(dir=directory)
        super().__init__(binary, own, first_port, count, *options, disk_mib=disk_mib)
        self.faces = (*FACES, "temporal", "s3")  # type: ignore[assignment]
        self.login: list[str] = []
        for number, node in enumerate(self.nodes, 1):
            node.at["s3"] = f"{HOST}:{first_port + 10 * number + 9}"

    def admin(self, *words: str) -> str:
        """What a command says to root."""
        return str(self.run(*words, "--endpoints", self.all("etcd"), *self.login))

    def guard(self) -> Key:
        """Turns authentication on, and returns a key of root."""
        self.admin("user", "add", f"root:{PASSWORD}")
        self.admin("auth", "enable")
        self.login = ["--user", f"root:{PASSWORD}"]
        return self.key_of("root")

    def key_of(self, user: str) -> Key:
        key, secret = (line.split("=")[1] for line in self.admin("access-key", "add", user).split())
        return key, secret

    def user_with(self, user: str, *grants: tuple[str, str]) -> Key:
        self.admin("user", "add", user, "--no-password")
        self.admin("role", "add", user)
        self.admin("user", "grant-role", user, user)
        for resource, right in grants:
            self.admin("role", "grant", user, resource, right)
        return self.key_of(user)

    def start_again(self, node: Node) -> None:
        node.start()
        until(node.is_ready, 120, f"{node.name} is not ready")

    def leader_of_names(self) -> Node:
        leader = next(iter(self.groups(self.nodes[0], "files").values()))[0]
        return next(node for node in self.nodes if node.name == leader)


def client(address: str, key: Key = ANY_KEY, attempts: int = 1, **settings: Any) -> Any:
    config = Config(s3={"addressing_style": "path"}, retries={"total_max_attempts": attempts},
                    **settings)
    return boto3.client("s3", endpoint_url=f"http://{address}", region_name=REGION, config=config,
                        aws_access_key_id=key[0], aws_secret_access_key=key[1])


def refused(code: str, call: Callable[..., object], **arguments: Any) -> None:
    try:
        call(**arguments)
    except ClientError as error:
        equal(error.response["Error"]["Code"], code)
        return
    raise AssertionError(f"{arguments} is not refused with {code}")


def read(s3: Any, bucket: str, name: str, **more: Any) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=name, **more)["Body"].read())


def noise(mib: int, seed: int = 0) -> Iterator[bytes]:
    """So many MiB that no engine can compress."""
    generator = random.Random(seed)
    return (generator.randbytes(MIB) for _ in range(mib))


def write_noise(path: pathlib.Path, mib: int) -> str:
    """Returns the SHA-256 of the new file."""
    digest = hashlib.sha256()
    with path.open("wb") as file:
        for piece in noise(mib):
            digest.update(piece)
            file.write(piece)
    return digest.hexdigest()


def sha256_of(s3: Any, bucket: str, name: str) -> str:
    digest = hashlib.sha256()
    for piece in s3.get_object(Bucket=bucket, Key=name)["Body"].iter_chunks(MIB):
        digest.update(piece)
    return digest.hexdigest()
