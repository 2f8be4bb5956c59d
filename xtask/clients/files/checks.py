"""boto3 and raw requests at one node with authentication on. BINARY DIRECTORY FIRST_PORT"""

import base64
import hashlib
import http.client
import socket
import sys
import urllib.request
import zlib
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from xml.etree import ElementTree

import report
import urllib3
from botocore.exceptions import ClientError
from file_cluster import MIB, FileCluster, client, noise, read, refused
from nodes import until
from raw_requests import Answer, RawRequest
from report import equal

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1:]
LAKE = {"Bucket": "lake"}
FIVE_MIB = b"".join(noise(5))

# The right that each call needs on its bucket, with a request that selects it.
READS = ["GET ?uploads", "GET ?versions", "GET ?list-type=2", "GET ", "GET /x?tagging",
         "GET /x?attributes", "GET /x", "HEAD /x", "GET ?acl", "GET ?cors", "GET ?lifecycle",
         "GET ?policy", "GET ?policyStatus", "GET ?tagging", "GET ?publicAccessBlock", "GET /x?acl",
         "GET /x?retention", "GET /x?legal-hold"]
WRITES = ["PUT ", "DELETE ", "POST ?delete", "POST /x?uploads", "PUT /x?partNumber=1&uploadId=0",
          "POST /x?uploadId=0", "DELETE /x?uploadId=0", "PUT /x", "DELETE /x", "PUT ?acl",
          "PUT ?cors", "DELETE ?cors", "PUT ?lifecycle", "DELETE ?lifecycle", "DELETE ?policy",
          "PUT ?tagging", "DELETE ?tagging", "PUT ?website", "DELETE ?website", "PUT /x?acl",
          "PUT /x?tagging", "DELETE /x?tagging"]
BOTH = ["PUT ?policy", "PUT ?publicAccessBlock", "DELETE ?publicAccessBlock"]
EITHER = ["HEAD ", "GET ?location", "GET ?versioning", "GET /x?uploadId=0"]


def raw(method: str, target: str, headers: dict[str, str] | None = None) -> RawRequest:
    return RawRequest(AT, KEY, method, target, headers)


def crc32(data: bytes) -> str:
    return base64.b64encode(zlib.crc32(data).to_bytes(4)).decode()


def is_absent(name: str) -> None:
    refused("NoSuchKey", s3.get_object, **LAKE, Key=name)


def upload(name: str, *bodies: bytes, **options: str) -> tuple[dict[str, str], dict[str, Any]]:
    """An upload with these parts, and their list."""
    at = {**LAKE, "Key": name}
    at["UploadId"] = s3.create_multipart_upload(**at, **options)["UploadId"]
    etags = [s3.upload_part(**at, PartNumber=n, Body=b)["ETag"] for n, b in enumerate(bodies, 1)]
    return at, {"Parts": [{"PartNumber": n, "ETag": etag} for n, etag in enumerate(etags, 1)]}


def a_file_is_written_copied_and_deleted() -> None:
    body = FIVE_MIB[:600_000]
    put = s3.put_object(**LAKE, Key="one", Body=body, Metadata={"a": "b"}, ContentType="x/y")
    equal(put["ETag"], f'"{hashlib.md5(body).hexdigest()}"')
    s3.copy_object(**LAKE, Key="two", CopySource="lake/one", ChecksumAlgorithm="SHA256")
    s3.delete_objects(**LAKE, Delete={"Objects": [{"Key": "one"}, {"Key": "never"}]})
    is_absent("one")
    got = s3.get_object(**LAKE, Key="two", ChecksumMode="ENABLED")
    equal((got["Body"].read() == body, got["Metadata"], got["ContentType"]),
          (True, {"a": "b"}, "x/y"))
    equal(got["ChecksumSHA256"], base64.b64encode(hashlib.sha256(body).digest()).decode())


def one_of_concurrent_creations_wins() -> None:
    def create(number: int) -> str:
        try:
            s3.put_object(**LAKE, Key="lock", Body=str(number), IfNoneMatch="*")
        except ClientError as error:
            return str(error.response["Error"]["Code"])
        return str(number)

    with ThreadPoolExecutor(8) as pool:
        winners = [one for one in pool.map(create, range(8)) if one != "PreconditionFailed"]
    refused("PreconditionFailed", s3.put_object, **LAKE, Key="lock", Body="late", IfNoneMatch='"*"')
    equal(winners, [read(s3, "lake", "lock").decode()])


def a_form_obeys_its_condition() -> None:
    condition = {"If-None-Match": "*"}
    form = s3.generate_presigned_post(**LAKE, Key="form", Fields=condition, Conditions=[condition])
    with urllib3.PoolManager() as pool:
        statuses = [pool.request("POST", form["url"], fields={**form["fields"], "file": ("f", body)}).status
                    for body in (b"first", b"second")]
    equal((statuses, read(s3, "lake", "form")), ([204, 412], b"first"))
    s3.delete_object(**LAKE, Key="form")


def a_completed_upload_survives_repetitions_and_late_calls() -> None:
    at, parts = upload("big", FIVE_MIB, b"end", ChecksumAlgorithm="CRC32",
                       ChecksumType="FULL_OBJECT")
    first, again = (s3.complete_multipart_upload(**at, MultipartUpload=parts) for _ in range(2))
    equal((again["ETag"], again["ChecksumCRC32"]), (first["ETag"], crc32(FIVE_MIB + b"end")))
    refused("NoSuchUpload", s3.upload_part, **at, PartNumber=2, Body=b"late")
    refused("NoSuchUpload", s3.abort_multipart_upload, **at)
    assert read(s3, "lake", "big") == FIVE_MIB + b"end"
    equal(read(s3, "lake", "big", Range=f"bytes={5 * MIB - 2}-"), FIVE_MIB[-2:] + b"end")


def a_short_body_is_no_file() -> None:
    request = raw("PUT", "/lake/short")
    with request.begin(10) as connection:
        connection.sendall(b"12345")
        connection.shutdown(socket.SHUT_WR)
        try:
            equal(request.answer(connection).code(), "IncompleteBody")
        except (http.client.RemoteDisconnected, ConnectionError):
            pass
    headers = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
               "x-amz-decoded-content-length": "4"}
    equal(raw("PUT", "/lake/short", headers).send(b"3\r\nabc\r\n0\r\n\r\n").code(),
          "IncompleteBody")
    is_absent("short")


def a_download_that_cannot_go_on_breaks_its_connection() -> None:
    at, _ = upload("long")
    copy = {**at, "CopySource": "lake/big"}
    etags = [s3.upload_part_copy(**copy, PartNumber=n)["CopyPartResult"]["ETag"] for n in (1, 2)]
    parts = [{"PartNumber": n, "ETag": etag} for n, etag in enumerate(etags, 1)]
    s3.complete_multipart_upload(**at, MultipartUpload={"Parts": parts})
    key = cluster.key_of("root")
    request = RawRequest(AT, key, "GET", "/lake/long")
    with request.begin(0) as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        connection.recv(1, socket.MSG_PEEK)
        cluster.admin("access-key", "remove", key[0])
        try:
            request.answer(connection)
        except (http.client.IncompleteRead, ConnectionError):
            return
    raise AssertionError("the download ends as if it were whole")


def framing_never_reaches_a_file() -> None:
    def put(name: str, change: tuple[bytes, bytes] = (b"", b""), sum_of: bytes = b"abcde") -> str:
        request = raw("PUT", f"/lake/{name}", {
            "x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
            "x-amz-decoded-content-length": "5", "x-amz-trailer": "x-amz-checksum-crc32",
            "content-encoding": "aws-chunked"})
        trailer = f"x-amz-checksum-crc32:{crc32(sum_of)}"
        body = b"".join(request.chunk(payload) for payload in (b"abc", b"de", b""))
        signature = request.sign("TRAILER", hashlib.sha256(f"{trailer}\n".encode()).hexdigest())
        body += f"{trailer}\r\nx-amz-trailer-signature:{signature}\r\n\r\n".encode()
        return request.send(body.replace(*change)).code()

    equal(put("framed"), "")
    got = s3.get_object(**LAKE, Key="framed")
    equal((got["Body"].read(), got.get("ContentEncoding")), (b"abcde", None))
    equal(put("wrong", sum_of=b"other"), "BadDigest")
    equal(put("wrong", (b"\r\nde\r\n", b"\r\nxy\r\n"), b"abcxy"), "SignatureDoesNotMatch")
    equal(put("wrong", (b"trailer-signature:", b"trailer-signature:00")), "SignatureDoesNotMatch")
    is_absent("wrong")


def a_range_has_no_checksum_of_the_whole_file() -> None:
    whole, part = (s3.get_object(**LAKE, Key="framed", ChecksumMode="ENABLED", **more)
                   for more in ({}, {"Range": "bytes=1-2"}))
    equal((whole["ChecksumCRC32"], part.get("ChecksumCRC32")), (crc32(b"abcde"), None))
    equal((part["Body"].read(), part["ContentRange"]), (b"bc", "bytes 1-2/5"))


def pages_of_one_entry_skip_and_repeat_nothing() -> None:
    for name in ("p", "p/a", "p/b/1", "p/b/2", "p/b0", "p/c/", "q"):
        s3.put_object(**LAKE, Key=name, Body=b"")
    for call, more in (("list_objects", {}), ("list_objects_v2", {"StartAfter": "a"})):
        pages = s3.get_paginator(call).paginate(**LAKE, Prefix="p/", Delimiter="/",
                                                MaxKeys=1, **more)
        found = [[one.get("Key") or one["Prefix"]
                  for one in page.get("Contents", []) + page.get("CommonPrefixes", [])]
                 for page in pages]
        equal(found, [["p/a"], ["p/b/"], ["p/b0"], ["p/c/"]])


def an_answer_in_place_of_100_continue_closes_the_connection() -> None:
    for target, length, status in (("/lake/empty", 0, 200), ("/none/x", 5, 404)):
        request = raw("PUT", target)
        with request.begin(length, "expect: 100-continue\r\n") as connection:
            answer = request.answer(connection)
            equal((answer.status, answer.headers.get("connection")), (status, "close"))


def odd_names_are_signed_and_stored_as_sent() -> None:
    names = sorted(f"odd/{name}"
                   for name in ("a+b", "a b", "a%20b", "a//b", "../a", "a", "a/b", "é&<"))
    for name in names:
        s3.put_object(**LAKE, Key=name, Body=name)
    equal([one["Key"] for one in s3.list_objects_v2(**LAKE, Prefix="odd/")["Contents"]], names)
    equal([read(s3, "lake", name).decode() for name in names], names)


def forged_requests_and_old_keys_are_refused() -> None:
    equal(raw("GET", "/lake/framed").send(more="host: other\r\n").status, 400)
    equal(raw("PUT", "/lake/x").send(more="x-amz-meta-a: b\r\n").code(), "AccessDenied")
    twice = raw("GET", "/lake/framed")
    signature = twice.request.headers["Authorization"].replace("=host;", "=host;Host;")
    twice.request.headers.replace_header("Authorization", signature)
    equal(twice.send().code(), "AuthorizationHeaderMalformed")
    refused("SignatureDoesNotMatch", client(AT, (KEY[0], "wrong")).list_buckets)
    event = f"SignatureDoesNotMatch for access key {KEY[0]}"
    until(lambda: event in cluster.nodes[0].log.read_text(), 30, "the log still lacks the refusal")
    old = client(AT, cluster.user_with("gone"))
    old.list_buckets()
    cluster.admin("user", "delete", "gone")
    cluster.admin("user", "add", "gone", "--no-password")
    refused("InvalidAccessKeyId", old.list_buckets)


def presigned_urls_of_both_versions_work_until_they_expire() -> None:
    at = {**LAKE, "Key": "a b+c"}
    for signer in (s3, client(AT, KEY, signature_version="s3v4")):
        def status(call: str, method: str, seconds: int, signer: Any = signer) -> int:
            target = signer.generate_presigned_url(call, at, seconds).removeprefix(f"http://{AT}")
            connection = http.client.HTTPConnection(AT, timeout=60)
            connection.request(method, target, b"x" if method == "PUT" else None)
            return connection.getresponse().status

        equal([status("put_object", "PUT", 600), status("get_object", "GET", 600)], [200, 200])
        equal([status("get_object", "DELETE", 600), status("get_object", "GET", -1)], [403, 403])
        equal(status("get_object", "GET", 8 * 24 * 3600), 403)
        listing = signer.generate_presigned_url("list_objects_v2", {**LAKE, "Prefix": "a"})
        connection = http.client.HTTPConnection(AT, timeout=60)
        connection.request("GET", listing.removeprefix(f"http://{AT}").replace("x=a", "x=b"))
        equal(connection.getresponse().status, 403)


def a_bucket_in_the_host_is_the_only_one_that_a_request_reaches() -> None:
    def at(host: str, method: str, target: str, body: bytes = b"") -> Answer:
        return raw(method, target, {"host": f"{host}:9000"}).send(body)

    equal(at("web.s3.localhost", "PUT", "/").status, 200)
    equal(at("web.s3.localhost", "PUT", "/lake/framed", b"new").status, 200)
    equal(read(s3, "web", "lake/framed"), b"new")
    assert b"<Key>lake/framed</Key>" in at("web.declared.example", "GET", "/").body
    older = s3.generate_presigned_url("get_object", {"Bucket": "web", "Key": "lake/framed"})
    for host, status in (("web.s3.localhost", 200), (AT, 403)):
        connection = http.client.HTTPConnection(AT, timeout=60)
        connection.request("GET", older.removeprefix(f"http://{AT}/web"), headers={"host": host})
        equal(connection.getresponse().status, status)
    for host, code in (("web.s3.localhost", ""), ("none.s3.localhost", "NoSuchBucket"),
                       ("web.localhost", "InvalidRequest"), ("web.s3.example", "InvalidRequest"),
                       ("web.example", "InvalidRequest")):
        equal(at(host, "DELETE", "/lake/framed").code(), code)
    # An empty file of the bucket in the host, or a new bucket.
    assert b"s3-domains" in at("web.example", "PUT", "/marker").body
    refused("NoSuchKey", s3.get_object, Bucket="web", Key="lake/framed")
    for host in ("s3.localhost", "proxy.localhost", "eu1.s3.example", "lake.example",
                 "web.default.svc", "web.path.example"):
        equal(at(host, "GET", "/lake/framed").body, b"abcde")
    equal(at("web.s3.localhost", "DELETE", "/").status, 204)


def every_call_needs_its_right() -> None:
    for right, allowed in (("read", READS + EITHER), ("write", WRITES + EITHER)):
        key = cluster.user_with(right, ("bucket:rights", right))
        for call in READS + WRITES + EITHER + BOTH:
            method, target = call.split(" ")
            statuses = [RawRequest(AT, key, method, f"/{bucket}{target}").send().status
                        for bucket in ("rights", "lake")]
            equal((call, [status == 403 for status in statuses]),
                  (call, [call not in allowed, True]))
    writer = client(AT, key)
    writer.create_bucket(Bucket="rights")
    equal([one["Name"] for one in writer.list_buckets()["Buckets"]], ["rights"])
    copy = {"Bucket": "rights", "Key": "x", "CopySource": "lake/framed"}
    refused("AccessDenied", writer.copy_object, **copy)
    refused("AccessDenied", writer.upload_part_copy, **copy, UploadId="0", PartNumber=1)
    try:
        urllib.request.urlopen(f"http://{AT}/lake/framed", timeout=60)
    except OSError as error:
        equal(getattr(error, "code", error), 403)
        return
    raise AssertionError("a request without a key is served")


def a_grant_on_a_prefix_covers_only_its_files() -> None:
    user = client(AT, cluster.user_with("part", ("bucket:lake/up/*", "readwrite"),
                                        ("bucket:lake/p", "read")))
    user.put_object(**LAKE, Key="up/a", Body=b"a")
    user.copy_object(**LAKE, Key="up/b", CopySource="lake/up/a")
    equal([read(user, "lake", name) for name in ("up/b", "p")], [b"a", b""])
    equal([one["Name"] for one in user.list_buckets()["Buckets"]], ["lake"])
    for call, more in ((user.get_object, {"Key": "framed"}), (user.put_object, {"Key": "upper"}),
                       (user.copy_object, {"Key": "up/c", "CopySource": "lake/framed"}),
                       (user.delete_objects, {"Delete": {"Objects": [{"Key": "up/a"}, {"Key": "p"}]}}),
                       (user.list_objects_v2, {}), (user.list_objects_v2, {"Prefix": "up"}),
                       (user.list_objects_v2, {"Prefix": "p"}), (user.delete_bucket, {})):
        refused("AccessDenied", call, **LAKE, **more)
    user.delete_objects(**LAKE, Delete={"Objects": [{"Key": "up/b"}]})
    equal([one["Key"] for one in user.list_objects_v2(**LAKE, Prefix="up/")["Contents"]], ["up/a"])


def what_is_not_built_is_refused() -> None:
    at = {**LAKE, "Key": "framed"}
    refused("NotImplemented", s3.put_object_acl, **at, ACL="authenticated-read")
    for more in ({"ServerSideEncryption": "AES256"}, {"ACL": "public-read-write"},
                 {"Metadata": {"Snowball-Auto-Extract": "true"}}):
        refused("NotImplemented", s3.put_object, **at, Body=b"other", **more)
    equal(raw("PUT", "/lake/framed", {"content-range": "bytes 1-1/5"}).send(b"x").status, 501)
    for method, header in (("GET", "x-minio-extract"), ("DELETE", "x-minio-force-delete")):
        equal(raw(method, "/lake/framed", {header: "true"}).send().status, 501)
    refused("NotImplemented", s3.put_bucket_versioning, **LAKE,
            VersioningConfiguration={"Status": "Enabled"})
    equal(read(s3, "lake", "framed"), b"abcde")


def fields_without_a_promise_are_ignored_and_counted() -> None:
    at = {**LAKE, "Key": "plain", "ExpectedBucketOwner": "123456789012"}
    s3.put_object(**at, Body=b"abc", StorageClass="REDUCED_REDUNDANCY", BucketKeyEnabled=False)
    as_java = {"x-amz-checksum-crc32": crc32(b""), "x-amz-te": "append-md5"}
    equal(raw("GET", "/lake/plain?x-amz-own=1", as_java).send().body, b"abc")
    anonymous = http.client.HTTPConnection(AT, timeout=60)
    anonymous.request("GET", "/lake/plain?denied=1")
    equal(anonymous.getresponse().status, 403)
    counts = cluster.nodes[0].metrics("quorate_file_ignored_fields_total")
    names = ["x-amz-storage-class", "x-amz-te", "x-amz-own", "denied"]
    equal([sum(count for labels, count in counts.items() if f'"{name}"' in labels) for name in names],
          [1, 1, 1, 0])
    s3.delete_objects(**LAKE, Delete={"Objects": [{"Key": "plain", "VersionId": ""}]})
    is_absent("plain")
    tags = [{"Key": "team", "Value": "web"}]
    s3.create_bucket(Bucket="tagged", CreateBucketConfiguration={"Tags": tags})
    equal(s3.get_bucket_tagging(Bucket="tagged")["TagSet"], tags)


def a_proxy_may_add_only_headers_without_an_effect() -> None:
    equal(raw("GET", "/lake/framed").send(more="x-amz-cf-id: 1\r\n" * 2).body, b"abcde")
    for signer in (s3, client(AT, KEY, signature_version="s3v4")):
        def status(call: str, method: str, header: str, signer: Any = signer) -> int:
            url = signer.generate_presigned_url(call, {**LAKE, "Key": "proxied"})
            name, value = header.split(": ")
            connection = http.client.HTTPConnection(AT, timeout=60)
            connection.request(method, url.removeprefix(f"http://{AT}"), headers={name: value})
            return connection.getresponse().status

        equal([status("put_object", "PUT", header) for header in (
            "x-amz-cf-id: 1", "x-amz-acl: public-read", "x-amz-copy-source: lake/framed",
            "x-amz-tagging: a=b", "x-amz-grant-read: id=ann")], [200, 403, 403, 403, 403])
        equal([status("get_object", "GET", header) for header in (
            "x-amz-cf-id: 1", "x-amz-checksum-mode: ENABLED", "x-amz-tagging-directive: ACCESS")],
            [200, 200, 403])


def errors_have_the_fields_of_s3() -> None:
    s3.put_object(**LAKE, Key="nothing", Body=b"")
    for request, expected in (
        (raw("GET", "/lake/nothing", {"range": "bytes=0-9"}),
         {"Code": "InvalidRange", "RangeRequested": "bytes=0-9", "ActualObjectSize": "0"}),
        (raw("GET", "/lake/a/b"), {"Code": "NoSuchKey", "Key": "a/b", "Resource": "/lake/a/b"}),
        (raw("GET", "/none/a"), {"Code": "NoSuchBucket", "BucketName": "none"}),
        (raw("PUT", "/lake/a", {"x-amz-copy-source": "lake/b"}), {"Code": "NoSuchKey", "Key": "b"}),
        (raw("PUT", "/lake/a", {"x-amz-copy-source": "none/b"}), {"BucketName": "none"}),
        (raw("DELETE", "/lake/a?uploadId=7"), {"Code": "NoSuchUpload", "UploadId": "7"}),
        (raw("PUT", "/lake/nothing", {"if-none-match": "*"}), {"Condition": "If-None-Match"}),
        (raw("GET", "/lake?max-keys=x"), {"ArgumentName": "max-keys", "ArgumentValue": "x"}),
        (raw("PUT", "/lake/a", {"x-amz-checksum-crc32": crc32(b"a")}),
         {"ExpectedDigest": crc32(b"a"), "CalculatedDigest": crc32(b"")}),
        (RawRequest(AT, ("unknown", "key"), "GET", "/"), {"AWSAccessKeyId": "unknown"}),
    ):
        error = ElementTree.fromstring(request.send().body)
        equal({name: error.findtext(name) for name in expected}, expected)
    with (request := raw("PUT", "/lake/huge")).begin(6 << 30, "expect: 100-continue\r\n") as connection:
        error = ElementTree.fromstring(request.answer(connection).body)
    equal([error.findtext("ProposedSize"), error.findtext("MaxSizeAllowed")],
          [str(6 << 30), str(5 << 30)])


def a_plain_object_is_its_only_part_and_headers_have_the_case_of_s3() -> None:
    s3.put_object(**LAKE, Key="spelled", Body=b"abc", Metadata={"Owner": "ann"}, CacheControl="a")
    request = raw("GET", "/lake/spelled?partNumber=1")
    with request.begin(0) as connection:
        response = http.client.HTTPResponse(connection)
        response.begin()
    headers = dict(response.getheaders())
    equal((response.status, headers["Content-Range"], headers["x-amz-meta-owner"]),
          (206, "bytes 0-2/3", "ann"))
    equal([name for name in headers if name.islower() != name.startswith("x-amz-")], [])
    assert {"ETag", "Content-Length", "Last-Modified"} <= headers.keys(), headers


def a_quota_refuses_what_does_not_fit() -> None:
    s3.create_bucket(Bucket="small")
    cluster.admin("buckets", "quota", "small", "10")
    s3.put_object(Bucket="small", Key="a", Body=b"12345678")
    refused("QuotaExceeded", s3.put_object, Bucket="small", Key="b", Body=b"123")
    refused("QuotaExceeded", s3.copy_object, Bucket="small", Key="b", CopySource="small/a")
    s3.put_object(Bucket="small", Key="a", Body=b"1234567890")
    assert "small 1 10 B 10 B 0" in " ".join(cluster.admin("buckets").split())
    s3.delete_object(Bucket="small", Key="a")
    refused("InvalidRequest", s3.delete_bucket, Bucket="small")


def files_and_keys_survive_a_kill() -> None:
    cluster.nodes[0].kill()
    cluster.start()
    assert read(client(AT, KEY, attempts=5), "lake", "big") == FIVE_MIB + b"end"
    assert "0 damaged" in cluster.admin("buckets", "check", "lake")


def foreign_pages_stay_out_without_authentication() -> None:
    cluster.admin("auth", "disable")
    for headers in ({"sec-fetch-site": "cross-site"}, {"origin": "http://other.example"}):
        equal(raw("GET", "/lake/framed", headers).send().code(), "AccessDenied")
    own = raw("GET", "/lake/framed", {"sec-fetch-site": "none"}).send()
    equal((own.body, own.headers["content-security-policy"]), (b"abcde", "sandbox"))


DOMAINS = "--s3-domains=declared.example,web.path.example"
with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 1, "--bcrypt-cost=4", DOMAINS) as cluster:
    AT, KEY = cluster.nodes[0].at["s3"], cluster.guard()
    s3 = client(AT, KEY)
    s3.create_bucket(**LAKE)
    report.run([
        a_file_is_written_copied_and_deleted,
        one_of_concurrent_creations_wins,
        a_form_obeys_its_condition,
        a_completed_upload_survives_repetitions_and_late_calls,
        a_short_body_is_no_file,
        a_download_that_cannot_go_on_breaks_its_connection,
        framing_never_reaches_a_file,
        a_range_has_no_checksum_of_the_whole_file,
        pages_of_one_entry_skip_and_repeat_nothing,
        an_answer_in_place_of_100_continue_closes_the_connection,
        odd_names_are_signed_and_stored_as_sent,
        forged_requests_and_old_keys_are_refused,
        presigned_urls_of_both_versions_work_until_they_expire,
        a_bucket_in_the_host_is_the_only_one_that_a_request_reaches,
        every_call_needs_its_right,
        a_grant_on_a_prefix_covers_only_its_files,
        what_is_not_built_is_refused,
        fields_without_a_promise_are_ignored_and_counted,
        a_proxy_may_add_only_headers_without_an_effect,
        errors_have_the_fields_of_s3,
        a_plain_object_is_its_only_part_and_headers_have_the_case_of_s3,
        a_quota_refuses_what_does_not_fit,
        files_and_keys_survive_a_kill,
        foreign_pages_stay_out_without_authentication,
    ])
