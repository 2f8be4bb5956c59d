"""AWS's SDKs and Iceberg's S3FileIO with their default settings, without and with TLS.

BINARY DIRECTORY FIRST_PORT OFFSET [CLIENT…]

Each program of `sdks` gets only an endpoint, a key, a region and the CA. It uploads the files of a
folder to up/, copies them to copy/, lists and downloads them, and writes and reads the object
`presigned` by URLs. SDK_CLASS_PATH, SDK_GO and SDK_JAVASCRIPT say where the built programs are.
"""

import contextlib
import functools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator

import boto3
from file_cluster import REGION, FileCluster, Key, read, write_noise
from report import equal, holds

BINARY, DIRECTORY, FIRST_PORT, OFFSET, *CHOSEN = sys.argv[1:]
PLACE = pathlib.Path(tempfile.mkdtemp(dir=DIRECTORY))
FILES, TRUST_STORE, TRUST_PASSWORD = PLACE / "files", PLACE / "trusted.p12", "password"
JAVA = ["java", "-cp", os.environ["SDK_CLASS_PATH"], "RoundTrip"]
CLIENTS = {
    "java": [*JAVA, "blocking"],
    "java-asynchronous": [*JAVA, "asynchronous"],
    "java-version-1": [*JAVA, "first"],
    "crt": [*JAVA, "crt"],
    "iceberg": [*JAVA, "iceberg"],
    "go": [os.environ["SDK_GO"]],
    "javascript": ["node", f"{os.environ['SDK_JAVASCRIPT']}/round_trip.mjs"],
    "python": [sys.executable, str(pathlib.Path(__file__).parent / "sdks/round_trip.py")],
}


def run(command: list[str], variables: dict[str, str]) -> str:
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True,
                          timeout=600, check=False)
    assert done.returncode == 0, done.stderr[:3000]
    return done.stdout


def variables_of(url: str, key: Key) -> dict[str, str]:
    return {"AWS_ENDPOINT_URL": url, "AWS_REGION": REGION, "AWS_DEFAULT_REGION": REGION,
            "AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1]}


@contextlib.contextmanager
def without_tls() -> Iterator[dict[str, str]]:
    with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 3, "--bcrypt-cost=4") as cluster:
        yield variables_of(f"http://{cluster.nodes[1].at['s3']}", cluster.guard())


@contextlib.contextmanager
def with_tls() -> Iterator[dict[str, str]]:
    data, authority = PLACE / "secure", str(PLACE / "secure/tls/ca.pem")
    command = [BINARY, "dev", "--secure", "--json", "--nodes=1", f"--offset={OFFSET}",
               f"--data-dir={data}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as dev:
        try:
            assert dev.stdout
            said = (json.loads(line) for line in dev.stdout if line.startswith("{"))
            node = next(one for one in said if "s3" in one)
            next(one for one in said if one.get("ready"))
            root = {"QUORATE_ENDPOINTS": node["etcd"], "QUORATE_CACERT": authority,
                    "QUORATE_USER": f"root:{(data / 'root-password').read_text().strip()}"}
            lines = run([BINARY, "access-key", "add", "root"], root).split()
            key, secret = (line.split("=")[1] for line in lines)
            run(["keytool", "-importcert", "-noprompt", "-file", authority, "-keystore",
                 str(TRUST_STORE), "-storepass", TRUST_PASSWORD], {})
            trust = "-Djavax.net.ssl.trustStore"
            yield variables_of(f"https://{node['s3']}", (key, secret)) | {
                "AWS_CA_BUNDLE": authority, "SSL_CERT_FILE": authority,
                "NODE_EXTRA_CA_CERTS": authority,
                "JDK_JAVA_OPTIONS": f"{trust}={TRUST_STORE} {trust}Password={TRUST_PASSWORD}"}
        finally:
            dev.terminate()


def round_trip(name: str, variables: dict[str, str]) -> None:
    """Another client must find the same bytes, without any framing of a request."""
    s3 = boto3.client("s3", REGION, endpoint_url=variables["AWS_ENDPOINT_URL"],
                      aws_access_key_id=variables["AWS_ACCESS_KEY_ID"],
                      aws_secret_access_key=variables["AWS_SECRET_ACCESS_KEY"],
                      verify=variables.get("AWS_CA_BUNDLE"))
    bucket = f"sdk-{name}"
    s3.create_bucket(Bucket=bucket)
    run([*CLIENTS[name], bucket, str(FILES)], variables)
    expected = {f"{folder}/{file.name}": file for folder in ("up", "copy") for file in FILES.iterdir()}
    expected["presigned"] = FILES / "small"
    equal([one["Key"] for one in s3.list_objects_v2(Bucket=bucket)["Contents"]], sorted(expected))
    for key, file in expected.items():
        assert read(s3, bucket, key) == file.read_bytes(), key


def a_rejected_head_has_no_body(variables: dict[str, str]) -> None:
    """Over TLS, curl speaks HTTP/2, and fails if the response to HEAD has data."""
    url = f"{variables['AWS_ENDPOINT_URL']}/no-bucket/key"
    trust = ["--cacert", variables["AWS_CA_BUNDLE"]] if "AWS_CA_BUNDLE" in variables else []
    command = ["curl", "--silent", "--show-error", "--head", "--noproxy", "*", *trust, url]
    assert run(command, variables).startswith("HTTP/")


def main() -> bool:
    FILES.mkdir()
    # Above the size from which each client that can do so uploads parts.
    write_noise(FILES / "large", 50)
    for name, text in (("empty", ""), ("small", "content"), ("a b+c=&", "odd")):
        (FILES / name).write_text(text)
    results = []
    for title, server in (("without TLS", without_tls), ("with TLS", with_tls)):
        with server() as variables:
            for name in CHOSEN or CLIENTS:
                check = functools.partial(round_trip, name, variables)
                results.append(holds(f"{name} makes its round trip {title}", check))
            head = functools.partial(a_rejected_head_has_no_body, variables)
            results.append(holds(f"curl gets the rejection of a HEAD {title}", head))
    return all(results)


sys.exit(not main())
