"""Public objects, forms, CORS, tags and lifecycle rules at one node with authentication on.

BINARY DIRECTORY FIRST_PORT
"""

import base64
import datetime
import hashlib
import json
import sys
from typing import Any

import report
import urllib3
from file_cluster import MIB, FileCluster, client, noise, read, refused
from nodes import until
from raw_requests import RawRequest
from report import equal

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1:]
POOL = urllib3.PoolManager(retries=False, timeout=60)
LONG_AGO = datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)
# Every parameter that selects a call.
SELECTORS = ["acl", "attributes", "cors", "delete", "encryption", "legal-hold", "lifecycle",
             "list-type=2", "location", "policy", "policyStatus", "publicAccessBlock", "retention",
             "tagging", "uploadId=0", "uploads", "versioning", "versions", "website"]


def anonymous(method: str, target: str, **options: Any) -> Any:
    return POOL.request(method, f"http://{AT}{target}", **options)


def code(answer: Any) -> str:
    return str(answer.data.partition(b"<Code>")[2].partition(b"<")[0].decode())


def bucket(name: str, *files: str) -> dict[str, str]:
    s3.create_bucket(Bucket=name)
    for file in files:
        s3.put_object(Bucket=name, Key=file, Body=file)
    return {"Bucket": name}


def policy(*statements: dict[str, Any]) -> str:
    allowed = [{"Effect": "Allow", "Principal": "*"} | one for one in statements]
    return json.dumps({"Version": "2012-10-17", "Statement": allowed})


def reading(pattern: str) -> dict[str, Any]:
    return {"Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{pattern}"}


def names(at: dict[str, str]) -> list[str]:
    return [one["Key"] for one in s3.list_objects_v2(**at).get("Contents", [])]


def an_anonymous_client_reads_only_what_is_public() -> None:
    at = bucket("site", "public/a", "public", "public2/a", "private/a")
    s3.put_bucket_policy(**at, Policy=policy(reading("site/public/*")))
    s3.put_object_tagging(**at, Key="public/a", Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
    got = anonymous("GET", "/site/public/a?v=3", headers={"x-quorate-copies": "1"})
    equal((got.status, got.data), (200, b"public/a"))
    equal([name for name in got.headers if "tagging" in name or "quorate" in name], [])
    equal([anonymous("HEAD", f"/site/public/{name}").status for name in "ab"], [200, 404])
    hidden = ["/", "/site", "/site?prefix=public/", "/site/public", "/site/public2/a", "/none/a",
              "/site/private/a", "/site/private/none", "/site//public/a", "/site/Public/a"]
    equal({target: anonymous("GET", target).status for target in hidden}, dict.fromkeys(hidden, 403))
    equal(anonymous("GET", "/site/public/%2E%2E%2Fprivate/a").status, 404)
    equal(code(anonymous("GET", "/site/public/a?response-content-type=text/html")), "InvalidRequest")
    for method in ("GET", "PUT", "POST", "DELETE"):
        for target in (f"/site{name}?{one}" for name in ("", "/public/a") for one in SELECTORS):
            answer = anonymous(method, target)
            is_download = (method, answer.data) == ("GET", b"public/a")
            # A call that may be public checks its parameters before the bucket's policy.
            is_refused = answer.status in (400, 403, 405, 501)
            assert is_download or is_refused, (method, target, answer.status)
    for source in ("site/private/a", "site/public/a"):
        copy = anonymous("PUT", "/site/public/b", headers={"x-amz-copy-source": source})
        equal(copy.status, 403)
    writes = [anonymous("PUT", "/site/public/a", body=b"x"), anonymous("DELETE", "/site/public/a"),
              anonymous("POST", "/site", fields={"key": "public/a", "file": ("a", b"x")})]
    equal([answer.status for answer in writes], [403] * 3)
    equal((names(at), read(s3, "site", "public/a")),
          (["private/a", "public", "public/a", "public2/a"], b"public/a"))
    stranger = client(AT, cluster.user_with("stranger"))
    equal(read(stranger, "site", "public/a"), b"public/a")
    refused("AccessDenied", stranger.get_object, **at, Key="private/a")
    s3.delete_bucket_policy(**at)
    equal(anonymous("GET", "/site/public/a").status, 403)


def a_public_listing_covers_only_its_prefix() -> None:
    at = bucket("index", "docs/a", "other")
    s3.put_object(**at, Key="docs/a", Metadata={"owner": "ann"})
    s3.put_bucket_policy(**at, Policy=policy({
        "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::index",
        "Condition": {"StringLike": {"s3:prefix": "docs/*"}}}))
    listed = anonymous("GET", "/index?list-type=2&prefix=docs/&metadata=true").data
    equal([text in listed for text in (b"docs/a", b"other", b"ann")], [True, False, False])
    for target in ("", "?prefix=docs", "?versions&prefix=docs/", "?uploads&prefix=docs/", "/docs/a"):
        equal((target, anonymous("GET", f"/index{target}").status), (target, 403))
    whole = RawRequest(AT, KEY, "GET", "/index?list-type=2&metadata=true").send().body
    assert b"<X-Amz-Meta-Owner>ann</X-Amz-Meta-Owner>" in whole


def an_unsupported_policy_changes_nothing() -> None:
    at, first = bucket("strict", "a", "b"), policy(reading("strict/a"))
    s3.put_bucket_policy(**at, Policy=first)
    mixed = policy(reading("strict/*"), reading("strict/b") | {"Sid": "NotB", "Effect": "Deny"})
    answer = RawRequest(AT, KEY, "PUT", "/strict?policy").send(mixed.encode())
    equal((answer.code(), b"NotB" in answer.body), ("NotImplemented", True))
    equal((s3.get_bucket_policy(**at)["Policy"], anonymous("GET", "/strict/b").status), (first, 403))


def public_read_belongs_to_one_version_of_an_object() -> None:
    at = bucket("acls", "later")
    s3.put_object(**at, Key="put", ACL="public-read")
    upload = {**at, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ACL="public-read")["UploadId"]
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"a")["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    s3.copy_object(**at, Key="copy", CopySource="acls/put")
    acl = s3.get_object_acl(**at, Key="put")
    s3.put_object_acl(**at, Key="later", AccessControlPolicy={k: acl[k] for k in ("Owner", "Grants")})

    def statuses() -> list[int]:
        return [anonymous("GET", f"/acls/{name}").status for name in ("put", "parts", "later", "copy")]

    equal(statuses(), [200, 200, 200, 403])
    s3.put_object(**at, Key="put")
    s3.put_object_acl(**at, Key="parts", ACL="private")
    equal(statuses(), [403, 403, 200, 403])
    block = {"BlockPublicAcls": True, "IgnorePublicAcls": True}
    s3.put_public_access_block(**at, PublicAccessBlockConfiguration=block)
    refused("AccessDenied", s3.put_object, **at, Key="put", ACL="public-read")
    equal(statuses(), [403] * 4)


def a_writer_cannot_publish_what_it_may_not_read() -> None:
    at = bucket("drop", "secret")
    writer = client(AT, cluster.user_with("writer", ("bucket:drop", "write")))
    part = client(AT, cluster.user_with("part", ("bucket:drop/up/*", "readwrite")))
    rules = {"Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}]}
    for user in (writer, part):
        refused("AccessDenied", user.put_object_acl, **at, Key="secret", ACL="public-read")
        refused("AccessDenied", user.put_bucket_policy, **at, Policy=policy(reading("drop/*")))
        refused("AccessDenied", user.put_bucket_acl, **at, ACL="public-read")
        refused("AccessDenied", user.create_bucket, **at, ACL="public-read")
        refused("AccessDenied", user.delete_public_access_block, **at)
    refused("AccessDenied", part.put_bucket_lifecycle_configuration, **at,
            LifecycleConfiguration=rules)
    for version in ("s3", "s3v4"):
        signer = client(AT, KEY, signature_version=version)
        url = signer.generate_presigned_url("put_object", {**at, "Key": "secret"})
        acl = RawRequest(AT, KEY, "GET", "/acls/later?acl").send().body
        equal(POOL.request("PUT", f"{url}&acl", body=acl).status, 403)
    equal([anonymous("GET", target).status for target in ("/drop", "/drop/secret")], [403, 403])


def a_form_stores_exactly_its_file() -> None:
    at, film = bucket("forms"), b"".join(noise(3))
    for version in ("s3", "s3v4"):
        fields = {"Content-Type": "video/mp4", "x-amz-meta-by": "ann", "acl": "public-read",
                  "success_action_status": "201"}
        form = client(AT, KEY, signature_version=version).generate_presigned_post(
            "forms", "up/${filename}", fields, [{name: value} for name, value in fields.items()])
        for length in (0, 1, MIB // 4 - 1, MIB // 4, 3 * MIB - 5):
            sent = form["fields"] | {"file": ("a b", film[:length]), "submit": "Send"}
            answer = POOL.request("POST", form["url"], fields=sent, headers={"expires": "0"})
            assert f"<Location>http://{AT}/forms/up/a%20b<".encode() in answer.data, answer.data
            got = anonymous("GET", "/forms/up/a%20b")
            kept = [got.headers.get(name) for name in ("content-type", "x-amz-meta-by", "expires")]
            equal((got.data == film[:length], kept), (True, ["video/mp4", "ann", None]))
    equal(names(at), ["up/a b"])
    assert "0 damaged" in cluster.admin("buckets", "check", "forms")


def a_form_beyond_its_policy_stores_nothing() -> None:
    at, other = bucket("limits"), bucket("other")
    part = client(AT, cluster.user_with("former", ("bucket:limits/up/*", "write")))

    def post(change: dict[str, Any], key: str = "up/${filename}", to: str = "limits") -> str:
        form = part.generate_presigned_post("limits", key, None, [["content-length-range", 2, MIB]])
        fields = {name: value for name, value in (form["fields"] | change).items() if value}
        fields["file"] = fields.pop("file", ("a", b"ab"))
        return code(anonymous("POST", f"/{to}", fields=fields))

    open_policy = {"expiration": "2100-01-01T00:00:00Z", "conditions": [{"bucket": "limits"}]}
    forged = base64.b64encode(json.dumps(open_policy).encode()).decode()
    equal([post({"file": ("a", b"x" * length)}) for length in (1, MIB + 1, 2 * MIB)],
          ["EntityTooSmall", "EntityTooLarge", "EntityTooLarge"])
    equal([post({"acl": "public-read"}), post({"key": "up/b"}, "up/a"), post({}, "down/a"),
           post({}, to="other")], ["AccessDenied"] * 4)
    equal([post({"policy": forged}), post({"policy": None})],
          ["SignatureDoesNotMatch", "InvalidArgument"])
    form = part.generate_presigned_post("limits", "up/cut")
    body, kind = urllib3.encode_multipart_formdata(form["fields"] | {"file": ("a", b"x" * 999)})
    cut = anonymous("POST", "/limits", body=body[:-60], headers={"content-type": kind})
    equal((code(cut), names(at), names(other), post({})), ("MalformedPOSTRequest", [], [], ""))


def cors_rules_replace_the_open_default() -> None:
    at, page = bucket("pages", "a"), "https://app.example"

    def asked(origin: str, method: str) -> tuple[int, str | None]:
        headers = {"origin": origin, "access-control-request-method": method}
        answer = anonymous("OPTIONS", "/pages/a", headers=headers)
        return answer.status, answer.headers.get("access-control-allow-origin")

    equal(asked(page, "DELETE"), (200, "*"))
    rules = [{"AllowedOrigins": [page], "AllowedMethods": ["GET"], "MaxAgeSeconds": 5}]
    s3.put_bucket_cors(**at, CORSConfiguration={"CORSRules": rules})
    equal(s3.get_bucket_cors(**at)["CORSRules"], rules)
    equal([asked(page, "GET"), asked(page, "DELETE"), asked("https://b.example", "GET")],
          [(200, page), (403, None), (403, None)])
    denied = anonymous("GET", "/pages/a", headers={"origin": page})
    equal((denied.status, denied.headers["access-control-allow-origin"]), (403, page))
    s3.delete_bucket_cors(**at)
    refused("NoSuchCORSConfiguration", s3.get_bucket_cors, **at)


def tags_follow_their_object() -> None:
    at = bucket("tags")
    s3.put_object(**at, Key="a", Tagging="b=1&a=x%20y")
    s3.copy_object(**at, Key="kept", CopySource="tags/a")
    s3.copy_object(**at, Key="new", CopySource="tags/a", TaggingDirective="REPLACE", Tagging="c=")
    s3.delete_object_tagging(**at, Key="a")
    found = [{tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(**at, Key=name)["TagSet"]}
             for name in ("a", "kept", "new")]
    equal(found, [{}, {"a": "x y", "b": "1"}, {"c": ""}])
    equal(s3.get_object(**at, Key="kept")["TagCount"], 2)
    refused("InvalidTag", s3.put_object, **at, Key="a", Tagging="a=1&a=2")
    s3.put_bucket_tagging(**at, Tagging={"TagSet": [{"Key": "team", "Value": "web"}]})
    equal(s3.get_bucket_tagging(**at)["TagSet"], [{"Key": "team", "Value": "web"}])


def rules_expire_only_what_they_cover() -> None:
    at = bucket("rules", "old/a", "older", "off/a", "day/a", "tag/kept")
    s3.put_object(**at, Key="tag/a", Tagging="over=1")
    tagged = {"And": {"Prefix": "tag/", "Tags": [{"Key": "over", "Value": "1"}]}}
    past, abort = {"Date": LONG_AGO}, {"DaysAfterInitiation": 1}
    rules = [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "old/"}, "Expiration": past},
             {"ID": "off", "Status": "Disabled", "Filter": {"Prefix": "off/"}, "Expiration": past},
             {"ID": "tag", "Status": "Enabled", "Filter": tagged, "Expiration": past},
             {"ID": "day", "Status": "Enabled", "Filter": {"Prefix": "day/"},
              "Expiration": {"Days": 1}, "AbortIncompleteMultipartUpload": abort}]
    s3.put_bucket_lifecycle_configuration(**at, LifecycleConfiguration={"Rules": rules})
    equal(s3.get_bucket_lifecycle_configuration(**at)["Rules"], rules)
    head = s3.head_object(**at, Key="day/a")
    midnight = (head["LastModified"] + datetime.timedelta(2)).strftime("%a, %d %b %Y 00:00:00 GMT")
    equal(head["Expiration"], f'expiry-date="{midnight}", rule-id="day"')
    equal(s3.create_multipart_upload(**at, Key="day/b")["AbortRuleId"], "day")
    until(lambda: len(names(at)) < 5, 60, "nothing has expired")
    equal(names(at), ["day/a", "off/a", "older", "tag/kept"])
    equal(len(s3.list_multipart_uploads(**at)["Uploads"]), 1)


def harmless_requests_get_the_answers_of_s3() -> None:
    at = bucket("plain")
    s3.put_object(**at, Key="a", Body=b"abc", CacheControl="max-age=9", Tagging="",
                  ChecksumAlgorithm="SHA512")
    sha512 = s3.head_object(**at, Key="a", ChecksumMode="ENABLED")["ChecksumSHA512"]
    equal(base64.b64decode(sha512), hashlib.sha512(b"abc").digest())
    for call, error in (("get_bucket_policy", "NoSuchBucketPolicy"),
                        ("get_bucket_tagging", "NoSuchTagSet"),
                        ("get_bucket_website", "NoSuchWebsiteConfiguration"),
                        ("get_bucket_lifecycle_configuration", "NoSuchLifecycleConfiguration"),
                        ("get_bucket_replication", "ReplicationConfigurationNotFoundError"),
                        ("get_object_lock_configuration", "ObjectLockConfigurationNotFoundError")):
        refused(error, getattr(s3, call), **at)
    equal(s3.get_bucket_request_payment(**at)["Payer"], "BucketOwner")
    equal(s3.list_bucket_metrics_configurations(**at)["IsTruncated"], False)
    s3.delete_bucket_encryption(**at)
    s3.put_bucket_versioning(**at, VersioningConfiguration={"Status": "Suspended"})
    equal(read(s3, "plain", "a", Range="bytes=0-0,2-2"), b"abc")
    etag = s3.head_object(**at, Key="a")["ETag"]
    same = RawRequest(AT, KEY, "GET", "/plain/a", {"if-none-match": f"W/{etag}"}).send()
    equal((same.status, same.headers["cache-control"]), (304, "max-age=9"))
    equal([anonymous("GET", f"/minio/health/{one}").status for one in ("live", "cluster")], [200] * 2)


def settings_survive_a_kill() -> None:
    cluster.nodes[0].kill()
    cluster.start()
    equal([anonymous("GET", f"/strict/{name}").status for name in "ab"], [200, 403])
    s3.put_object(Bucket="rules", Key="old/b")
    until(lambda: "old/b" not in names({"Bucket": "rules"}), 60, "the rule is forgotten")


with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 1, "--bcrypt-cost=4") as cluster:
    AT, KEY = cluster.nodes[0].at["s3"], cluster.guard()
    s3 = client(AT, KEY)
    report.run([
        an_anonymous_client_reads_only_what_is_public,
        a_public_listing_covers_only_its_prefix,
        an_unsupported_policy_changes_nothing,
        public_read_belongs_to_one_version_of_an_object,
        a_writer_cannot_publish_what_it_may_not_read,
        a_form_stores_exactly_its_file,
        a_form_beyond_its_policy_stores_nothing,
        cors_rules_replace_the_open_default,
        tags_follow_their_object,
        rules_expire_only_what_they_cover,
        harmless_requests_get_the_answers_of_s3,
        settings_survive_a_kill,
    ])
