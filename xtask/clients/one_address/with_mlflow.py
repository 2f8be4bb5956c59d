"""MLflow through HAProxy: four clients upload an artifact each, and register it as a version of one model."""

import json
import sys

from report import equal
from scene import Scene, call, outlasts_faults

API = "http://127.0.0.1:5000/api/2.0"


def artifact(mark):
    return f"{API}/mlflow-artifacts/artifacts/{mark}/model"


def register(mark):
    call(artifact(mark), mark.encode(), "PUT")
    version = {"name": "shared", "source": f"s3://models/{mark}", "description": mark}
    answer, _ = call(f"{API}/mlflow/model-versions/create", version)
    return json.loads(answer)["model_version"]["version"]


def audit(acknowledged):
    stored = dict(scene.sql("select version::text, description from model_versions", "mlflow"))
    equal([mark for mark, version in acknowledged.items() if stored.get(version) != mark], [])
    equal([mark for mark in acknowledged if call(artifact(mark))[0] != mark.encode()], [])


with Scene() as scene:
    scene.start()
    scene.sql("create database mlflow")
    call(f"http://{scene.proxy.at['s3']}/models", b"", "PUT")
    store = scene.url("mlflow").replace("postgresql:", "postgresql+psycopg2:")
    command = [sys.executable, "-m", "mlflow", "server", "--workers", "1", "--backend-store-uri", store,
               "--artifacts-destination", "s3://models"]
    variables = {
        "MLFLOW_S3_ENDPOINT_URL": f"http://{scene.proxy.at['s3']}",
        "AWS_ACCESS_KEY_ID": "unchecked",
        "AWS_SECRET_ACCESS_KEY": "unchecked",
        "AWS_EC2_METADATA_DISABLED": "true",
        "MLFLOW_DISABLE_TELEMETRY": "true",
        "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false",
    }
    scene.launch("mlflow", command, variables, "http://127.0.0.1:5000/health")
    call(f"{API}/mlflow/registered-models/create", {"name": "shared"})
    outlasts_faults(scene, [register] * 4, audit)
