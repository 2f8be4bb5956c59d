// What a web application does with AWS's SDK for JavaScript. No option has another than its default.

import * as s3 from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { createPresignedPost } from "@aws-sdk/s3-presigned-post";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const Bucket = "web";
const MIB = 1 << 20;

let client;

export function connect(endpoint, accessKeyId, secretAccessKey) {
  const credentials = { accessKeyId, secretAccessKey };
  client = new s3.S3Client({ endpoint, region: "us-east-1", credentials });
}

function bytes(length) {
  return new Uint8Array(length).map((_, place) => place % 251);
}

async function sent(command, body) {
  const answer = await fetch(await getSignedUrl(client, command), { method: "PUT", body });
  if (!answer.ok) throw new Error(await answer.text());
  return answer.headers.get("etag");
}

export function put(Key, length) {
  const file = new Blob([bytes(length)], { type: "image/png" });
  return sent(new s3.PutObjectCommand({ Bucket, Key }), file);
}

export async function putParts(Key, length) {
  const { UploadId } = await client.send(new s3.CreateMultipartUploadCommand({ Bucket, Key }));
  const [upload, all, Parts] = [{ Bucket, Key, UploadId }, bytes(length), []];
  for (const part of [all.subarray(0, 5 * MIB), all.subarray(5 * MIB)]) {
    const PartNumber = Parts.length + 1;
    const ETag = await sent(new s3.UploadPartCommand({ ...upload, PartNumber }), part);
    Parts.push({ PartNumber, ETag });
  }
  const complete = new s3.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } });
  return (await client.send(complete)).ETag;
}

export async function upload(Key, length) {
  const params = { Bucket, Key, Body: new Blob([bytes(length)]) };
  return (await new Upload({ client, params }).done()).Location;
}

export async function post(folder, length, most) {
  const Conditions = [["content-length-range", 1, most]];
  const signed = { Bucket, Key: folder + "${filename}", Conditions };
  const [{ url, fields }, body] = [await createPresignedPost(client, signed), new FormData()];
  for (const [name, value] of Object.entries(fields)) body.append(name, value);
  body.append("file", new File([bytes(length)], "my é.bin"));
  const answer = await fetch(url, { method: "POST", body });
  return [answer.status, answer.headers.get("etag")];
}

export async function download(Key) {
  const answer = await fetch(await getSignedUrl(client, new s3.GetObjectCommand({ Bucket, Key })));
  return [answer.status, (await answer.arrayBuffer()).byteLength];
}

export async function widthOf(src) {
  const image = document.body.appendChild(Object.assign(new Image(), { src }));
  await image.decode().catch(() => {});
  return image.naturalWidth;
}

export async function play(src) {
  const audio = new Audio(src);
  await audio.play();
  await new Promise((ended) => audio.addEventListener("ended", ended));
  return audio.currentTime;
}

export function follow(href) {
  document.body.appendChild(Object.assign(document.createElement("a"), { href })).click();
}
