"""n8n in queue mode, with SQL and Redis through HAProxy: four clients call a webhook, and a worker answers.

The third argument is the program `n8n`.
"""

import json
import re
import sys

from nodes import until
from report import equal
from scene import Scene, call, outlasts_faults

SERVER, WORKER = "http://127.0.0.1:5678", "http://127.0.0.1:5680"
WEBHOOK = {"httpMethod": "POST", "path": "echo", "responseMode": "lastNode"}
WORKFLOW = {
    "name": "echo",
    "nodes": [
        {"id": "1", "name": "Hook", "type": "n8n-nodes-base.webhook", "typeVersion": 2, "position": [0, 0],
         "webhookId": "echo", "parameters": WEBHOOK},
        {"id": "2", "name": "Pass", "type": "n8n-nodes-base.noOp", "typeVersion": 1, "position": [200, 0],
         "parameters": {}},
    ],
    "connections": {"Hook": {"main": [[{"node": "Pass", "type": "main", "index": 0}]]}},
    "settings": {},
}


def publish():
    owner = {"email": "owner@example.org", "firstName": "A", "lastName": "B", "password": "Unguarded-1"}
    # The server is healthy before it has all its routes.
    cookie = until(lambda: call(f"{SERVER}/rest/owner/setup", owner)[1]["Set-Cookie"], 120, "there is no owner")
    login = {"Cookie": cookie.split(";")[0]}
    made = json.loads(call(f"{SERVER}/rest/workflows", WORKFLOW, headers=login)[0])["data"]
    call(f"{SERVER}/rest/workflows/{made['id']}/activate", {"versionId": made["versionId"]}, headers=login)
    until(lambda: echo("first") is None, 120, "the webhook does not answer")


def echo(mark):
    answer, _ = call(f"{SERVER}/webhook/echo", {"mark": mark})
    equal(json.loads(answer)["body"], {"mark": mark})


def audit(acknowledged):
    query = """select data from execution_data join execution_entity on id = "executionId" where status = 'success'"""
    stored = {mark for (data,) in scene.sql(query, "n8n") for mark in re.findall(r"mark-\d+-\d+-end", data)}
    equal(acknowledged.keys() - stored, set())


with Scene() as scene:
    scene.start()
    scene.sql("create database n8n")
    variables = {
        "DB_TYPE": "postgresdb",
        "DB_POSTGRESDB_HOST": scene.proxy.address,
        "DB_POSTGRESDB_DATABASE": "n8n",
        "EXECUTIONS_MODE": "queue",
        "QUEUE_BULL_REDIS_HOST": scene.proxy.address,
        "N8N_ENCRYPTION_KEY": "unguarded",
        "N8N_DIAGNOSTICS_ENABLED": "false",
        "N8N_VERSION_NOTIFICATIONS_ENABLED": "false",
        "N8N_TEMPLATES_ENABLED": "false",
        "N8N_COMMUNITY_PACKAGES_ENABLED": "false",
        "N8N_LICENSE_AUTO_RENEW_ENABLED": "false",
    }
    scene.launch("n8n", [sys.argv[3], "start"], variables, f"{SERVER}/healthz/readiness")
    of_worker = {"QUEUE_HEALTH_CHECK_ACTIVE": "true", "QUEUE_HEALTH_CHECK_PORT": "5680", "N8N_RUNNERS_BROKER_PORT": "5681"}
    scene.launch("worker", [sys.argv[3], "worker"], {**variables, **of_worker}, f"{WORKER}/healthz/readiness")
    publish()
    outlasts_faults(scene, [echo] * 4, audit)
