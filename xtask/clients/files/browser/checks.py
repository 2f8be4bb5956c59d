"""Pages of other origins in Chromium, with authentication and under `quorate dev`.

BINARY DIRECTORY FIRST_PORT OFFSET PAGE, the last a folder with the bundle of application.mjs
"""

import contextlib
import functools
import hashlib
import http.server
import io
import json
import pathlib
import shutil
import subprocess
import sys
import threading
import wave
from collections.abc import Iterator
from typing import Any

import report
from file_cluster import ANY_KEY, MIB, FileCluster, Key, client, read, refused
from nodes import HOST, until
from playwright.sync_api import Error, Page, sync_playwright
from report import equal

BINARY, DIRECTORY, FIRST_PORT, OFFSET, PAGE = sys.argv[1:]
# The node as on another machine: over plain HTTP, Chromium sends it no Sec-Fetch-Site.
ELSEWHERE = "storage"
HOST_RULES = f"MAP {ELSEWHERE} {HOST}, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE *.localhost"
# Chromium asks no other host by itself, and a page's request to one gets no address.
FLAGS = ["--disable-gpu", "--disable-background-networking", "--disable-component-update",
         f"--host-resolver-rules={HOST_RULES}",
         "--autoplay-policy=no-user-gesture-required"]
LOCAL, FOREIGN = (f"http://{host}:{FIRST_PORT}" for host in ("localhost", "shop.localhost"))
IMAGE = b'<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>'
SCRIPTED = b"<html xmlns='http://www.w3.org/1999/xhtml'><body>still<script>" \
           b"document.body.textContent = 'ran'</script></body></html>"


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_: Any) -> None:
        pass


class Site:
    """A node with the bucket `web`, and the origin of the application's page."""

    def __init__(self, address: str, key: Key, origin: str) -> None:
        self.s3, self.key, self.origin = client(address, key), key, origin
        self.endpoint = f"http://s3.localhost:{address.split(':')[1]}"
        self.files = self.endpoint.replace("//", "//web.")
        self.s3.create_bucket(Bucket="web")
        self.s3.put_bucket_policy(Bucket="web", Policy=json.dumps({"Statement": {
            "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
            "Resource": "arn:aws:s3:::web/public/*"}}))
        for name, kind, body in (("logo.svg", "image/svg+xml", IMAGE), ("tune", "audio/wav", tune())):
            self.s3.put_object(Bucket="web", Key=f"public/{name}", Body=body, ContentType=kind)

    @contextlib.contextmanager
    def page(self, origin: str | None = None) -> Iterator[Page]:
        with browser.new_context() as profile:
            page = profile.new_page()
            page.goto(origin or self.origin)
            call(page, "connect", self.endpoint, *self.key)
            yield page


def call(page: Page, name: str, *arguments: object) -> Any:
    script = "async ([name, all]) => (await import('/bundle.js'))[name](...all)"
    return page.evaluate(script, [name, list(arguments)])


def tune() -> bytes:
    """Half a second."""
    file = io.BytesIO()
    with wave.open(file, "wb") as sound:
        sound.setparams((1, 1, 8000, 0, "NONE", ""))
        sound.writeframes(bytes(range(100, 140)) * 100)
    return file.getvalue()


def pattern(length: int) -> bytes:
    return (bytes(range(251)) * (length // 251 + 1))[:length]


def etag(length: int) -> str:
    return f'"{hashlib.md5(pattern(length)).hexdigest()}"'


def is_blocked(page: Page, name: str, *arguments: object) -> None:
    try:
        call(page, name, *arguments)
    except Error as error:
        assert "Failed to fetch" in error.message, error.message
        return
    raise AssertionError(f"{name} succeeds")


def a_presigned_put_shows_its_etag(site: Site) -> None:
    with site.page() as page:
        equal(call(page, "put", "photo.png", 300_000), etag(300_000))
        equal([call(page, "download", name)[0] for name in ("photo.png", "none")], [200, 404])
    assert read(site.s3, "web", "photo.png") == pattern(300_000)


def parts_are_uploaded_by_url_and_by_the_sdk(site: Site) -> None:
    with site.page() as page:
        assert call(page, "putParts", "parts", 6 * MIB).endswith('-2"')
        equal(call(page, "upload", "my film", 6 * MIB), f"{site.files}/my%20film")
    assert read(site.s3, "web", "parts") == read(site.s3, "web", "my film") == pattern(6 * MIB)


def a_form_uploads_within_its_policy(site: Site) -> None:
    with site.page() as page:
        equal(call(page, "post", "up/", 600_000, 600_000), [204, etag(600_000)])
        equal(call(page, "post", "large/", 600_001, 600_000), [400, None])
    assert read(site.s3, "web", "up/my é.bin") == pattern(600_000)
    refused("NoSuchKey", site.s3.get_object, Bucket="web", Key="large/my é.bin")


def an_image_shows_and_audio_plays(site: Site) -> None:
    with site.page() as page:
        equal(call(page, "widthOf", f"{site.files}/public/logo.svg"), 7)
        equal(call(page, "play", f"{site.files}/public/tune"), 0.5)
        call(page, "follow", f"{site.files}/public/tune")
        page.wait_for_url("**/tune")
        # Playwright's own wait uses eval, which the player's page forbids.
        until(lambda: page.evaluate("document.querySelector('video')?.ended"), 30, "it is silent")


def uploaded_pages_run_no_script(site: Site) -> None:
    kinds = ("text/html", "application/xhtml+xml", "video/a+xml", "audio/wav, text/html")
    for number, kind in enumerate(kinds):
        site.s3.put_object(Bucket="web", Key=f"public/{number}", Body=SCRIPTED, ContentType=kind)
        with site.page() as page:
            if kind.startswith("video/"):
                with page.expect_download():
                    call(page, "follow", f"{site.files}/public/{number}")
                continue
            call(page, "follow", f"{site.files}/public/{number}")
            page.wait_for_url(f"**/{number}")
            equal((kind, page.text_content("body")[:5]), (kind, "still"))


def rules_keep_other_origins_and_private_images_stay_hidden(site: Site) -> None:
    rule = {"AllowedOrigins": [site.origin], "AllowedMethods": ["PUT"], "AllowedHeaders": ["*"],
            "ExposeHeaders": ["ETag"]}
    site.s3.put_bucket_cors(Bucket="web", CORSConfiguration={"CORSRules": [rule]})
    site.s3.put_object(Bucket="web", Key="private.svg", Body=IMAGE, ContentType="image/svg+xml")
    with site.page() as page:
        equal(call(page, "put", "allowed", 1), etag(1))
        equal(call(page, "widthOf", f"{site.files}/private.svg"), 0)
    with site.page(LOCAL) as page:
        is_blocked(page, "put", "forbidden", 1)
    refused("NoSuchKey", site.s3.get_object, Bucket="web", Key="forbidden")


def a_foreign_page_reaches_nothing(site: Site) -> None:
    rule = {"AllowedOrigins": ["*"], "AllowedMethods": ["GET", "PUT", "POST"],
            "AllowedHeaders": ["*"]}
    site.s3.put_bucket_cors(Bucket="web", CORSConfiguration={"CORSRules": [rule]})
    with site.page(FOREIGN) as page:
        is_blocked(page, "put", "foreign/put", 1)
        is_blocked(page, "post", "foreign/", 1, 1)
        is_blocked(page, "download", "public/tune")
        equal(call(page, "widthOf", f"{site.files}/public/logo.svg"), 0)
    equal(site.s3.list_objects_v2(Bucket="web", Prefix="foreign/")["KeyCount"], 0)
    logo = site.endpoint.replace("s3.localhost", ELSEWHERE) + "/web/public/logo.svg"
    for origin, width in ((LOCAL, 7), (FOREIGN, 0)):
        with site.page(origin) as page:
            equal((origin, call(page, "widthOf", logo)), (origin, width))


@contextlib.contextmanager
def dev() -> Iterator[str]:
    """Yields the address for S3."""
    command = [BINARY, "dev", "--json", "--nodes=1", "--offset", OFFSET, "--data-dir",
               f"{DIRECTORY}/dev"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            lines = (json.loads(line) for line in process.stdout or ())
            address = next(line["s3"] for line in lines if "s3" in line)
            assert any(line.get("ready") for line in lines), "quorate dev has ended"
            yield address
        finally:
            process.terminate()


def all_hold(where: str, site: Site, last: Any) -> bool:
    checks = (a_presigned_put_shows_its_etag, parts_are_uploaded_by_url_and_by_the_sdk,
              a_form_uploads_within_its_policy, an_image_shows_and_audio_plays,
              uploaded_pages_run_no_script, last)
    results = [report.holds(f"{where}, {report.title(check)}", functools.partial(check, site))
               for check in checks]
    return all(results)


pathlib.Path(PAGE, "index.html").write_text("<!doctype html><title>Shop</title><body></body>")
pages = http.server.ThreadingHTTPServer((HOST, int(FIRST_PORT)),
                                        functools.partial(Quiet, directory=PAGE))
threading.Thread(target=pages.serve_forever, daemon=True).start()
with sync_playwright() as playwright:
    browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
    with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 1, "--bcrypt-cost=4") as cluster:
        cluster.guard()
        app = cluster.user_with("app", ("bucket:web", "readwrite"))
        guarded = all_hold("with authentication", Site(cluster.nodes[0].at["s3"], app, FOREIGN),
                           rules_keep_other_origins_and_private_images_stay_hidden)
    with dev() as at:
        unguarded = all_hold("under dev", Site(at, ANY_KEY, LOCAL), a_foreign_page_reaches_nothing)
sys.exit(not (guarded and unguarded))
