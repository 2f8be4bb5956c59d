// The round trip of official_sdks.py with AWS's SDK for JavaScript. BUCKET FOLDER
import assert from "node:assert/strict";
import fs from "node:fs";
import { GetObjectCommand, PutObjectCommand, S3 } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const [Bucket, folder] = process.argv.slice(2);
const client = new S3();

async function download(Key, Range) {
  const { Body } = await client.getObject({ Bucket, Key, Range });
  return Buffer.from(await Body.transformToByteArray());
}

const names = fs.readdirSync(folder).sort();
for (const name of names) {
  const [file, Key] = [`${folder}/${name}`, `up/${name}`];
  const params = { Bucket, Key, Body: fs.createReadStream(file) };
  // A stream in one request has its checksum in a trailer.
  await (name === "large" ? new Upload({ client, params }).done() : client.putObject(params));
  const CopySource = encodeURIComponent(`${Bucket}/${Key}`);
  await client.copyObject({ Bucket, Key: `copy/${name}`, CopySource });
  assert.ok((await download(`copy/${name}`)).equals(fs.readFileSync(file)), name);
}
const { Contents } = await client.listObjectsV2({ Bucket, Prefix: "up/" });
assert.deepEqual(Contents.map((object) => object.Key), names.map((name) => `up/${name}`));
const small = fs.readFileSync(`${folder}/small`);
assert.deepEqual(await download("up/small", "bytes=1-3"), small.subarray(1, 4));

const presign = (Command) => getSignedUrl(client, new Command({ Bucket, Key: "presigned" }));
const put = await fetch(await presign(PutObjectCommand), { method: "PUT", body: small });
assert.equal(put.status, 200);
const got = await fetch(await presign(GetObjectCommand));
assert.deepEqual(Buffer.from(await got.arrayBuffer()), small);
