"""Kubernetes' API server on the loopback interface, with its state in a cluster of ours."""

import http.client
import json
import ssl
import subprocess
import time

PORT = 6443
TOKEN = "for-checks-on-loopback"


def call(method, path, body=None, timeout=20):
    """One request on a connection of its own; status and decoded answer."""
    context = ssl._create_unverified_context()  # The server made its certificate itself.
    connection = http.client.HTTPSConnection("127.0.0.1", PORT, timeout=timeout, context=context)
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    try:
        connection.request(method, path, json.dumps(body) if body else None, headers)
        response = connection.getresponse()
        text = response.read()
        return response.status, json.loads(text) if text.startswith(b"{") else text
    finally:
        connection.close()


def start(binary, directory, endpoints):
    directory.mkdir(parents=True, exist_ok=True)
    key = directory / "account.key"
    subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
    tokens = directory / "tokens.csv"
    tokens.write_text(f'{TOKEN},admin,1,"system:masters"\n', encoding="ascii")
    arguments = {
        "etcd-servers": ",".join(f"http://{endpoint}" for endpoint in endpoints),
        "bind-address": "127.0.0.1", "advertise-address": "127.0.0.1", "secure-port": PORT,
        "cert-dir": directory, "token-auth-file": tokens, "authorization-mode": "AlwaysAllow",
        "service-cluster-ip-range": "10.0.0.0/24", "endpoint-reconciler-type": "none",
        "service-account-issuer": "https://kubernetes.default.svc",
        "service-account-key-file": key, "service-account-signing-key-file": key,
    }
    with open(directory / "log", "wb") as log:
        process = subprocess.Popen(
            [binary, *(f"--{name}={value}" for name, value in arguments.items())],
            stdout=log, stderr=subprocess.STDOUT)
    give_up = time.monotonic() + 120
    while True:
        assert process.poll() is None, f"it ended; see {directory / 'log'}"
        assert time.monotonic() < give_up, f"it is not ready; see {directory / 'log'}"
        try:
            if call("GET", "/readyz")[0] == 200:
                return process
        except OSError:
            pass
        time.sleep(0.5)
