"""The round trip of official_sdks.py with AWS's SDK for Python. BUCKET FOLDER"""

import io
import pathlib
import sys

import boto3
import urllib3

BUCKET, FOLDER = sys.argv[1], pathlib.Path(sys.argv[2])
s3 = boto3.client("s3")

files = sorted(FOLDER.iterdir())
for file in files:
    s3.upload_file(file, BUCKET, f"up/{file.name}")
    s3.copy({"Bucket": BUCKET, "Key": f"up/{file.name}"}, BUCKET, f"copy/{file.name}")
    s3.download_fileobj(BUCKET, f"copy/{file.name}", got := io.BytesIO())
    assert got.getvalue() == file.read_bytes(), file.name
listed = s3.list_objects_v2(Bucket=BUCKET, Prefix="up/")["Contents"]
assert [one["Key"] for one in listed] == [f"up/{file.name}" for file in files]
small = (FOLDER / "small").read_bytes()
assert s3.get_object(Bucket=BUCKET, Key="up/small", Range="bytes=1-3")["Body"].read() == small[1:4]

put, get = (s3.generate_presigned_url(call, {"Bucket": BUCKET, "Key": "presigned"})
            for call in ("put_object", "get_object"))
assert urllib3.request("PUT", put, body=small).status == 200
assert urllib3.request("GET", get).data == small
