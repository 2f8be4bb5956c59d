//! A server on loopback that plays a bucket of each provider, and a proxy.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

const DATE: &str = "Thu, 01 Jan 2026 00:00:00 GMT";

#[derive(Clone)]
pub(crate) struct MockServer {
    pub(crate) url: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(crate) struct State {
    objects: BTreeMap<String, String>,
    /// The head of each request, in lower case.
    pub(crate) heads: Vec<String>,
    /// Sent as they are, in the place of the next answers.
    pub(crate) scripted: VecDeque<String>,
    /// The first byte that came through a tunnel.
    pub(crate) tunneled: Option<u8>,
}

pub(crate) fn answer(status: u16, headers: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status} X\r\nETag: \"1\"\r\nLast-Modified: {DATE}\r\n{headers}\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

pub(crate) fn refusal(status: u16, code: &str) -> String {
    answer(status, "", &format!("<Error><Code>{code}</Code><Message>No.</Message></Error>"))
}

impl MockServer {
    pub(crate) fn start() -> MockServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = MockServer { url, state: Arc::default() };
        let own = server.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let own = own.clone();
                std::thread::spawn(move || own.serve(stream));
            }
        });
        server
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn serve(&self, stream: TcpStream) -> Option<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                stream.read_line(&mut head).ok().filter(|bytes| *bytes > 0)?;
            }
            let head = head.to_ascii_lowercase();
            let length = after(&head, "content-length: ", '\r').map_or(0, |it| it.parse().unwrap());
            let mut body = vec![0; length];
            stream.read_exact(&mut body).ok()?;
            self.state().heads.push(head.clone());
            if head.starts_with("connect ") {
                stream.get_mut().write_all(b"HTTP/1.1 200 OK\r\n\r\n").ok()?;
                self.state().tunneled = stream.fill_buf().ok()?.first().copied();
                return None;
            }
            let answer = self.state().answer(&head, String::from_utf8(body).unwrap());
            stream.get_mut().write_all(answer.as_bytes()).ok()?;
        }
    }
}

fn after<'a>(text: &'a str, start: &str, end: char) -> Option<&'a str> {
    text.split_once(start)?.1.split([end, ' ']).next()
}

impl State {
    fn answer(&mut self, head: &str, body: String) -> String {
        if let Some(answer) = self.scripted.pop_front() {
            return answer;
        }
        let head = head.replace("%2f", "/");
        let (line, is_azure) = (head.lines().next().unwrap(), head.contains("x-ms-version"));
        let name = after(line, "/bucket/", '?').unwrap_or_default().to_owned();
        // Google's own interface ignores `If-None-Match` in an upload.
        let condition = if head.contains("bearer ") {
            "x-goog-if-generation-match: 0"
        } else {
            "if-none-match"
        };
        match (line.split(' ').next().unwrap(), self.objects.get(&name)) {
            ("put", Some(_)) if head.contains(condition) => {
                refusal(if is_azure { 409 } else { 412 }, "Exists")
            }
            ("put", _) => {
                self.objects.insert(name, body);
                answer(200, "", "")
            }
            ("delete", _) => self
                .objects
                .remove(&name)
                .map_or(refusal(404, "NoSuchKey"), |_| answer(204, "", "")),
            ("post", _) => {
                let name = after(&body, "DELETE /bucket/", ' ').unwrap().replace("%2F", "/");
                let status = if self.objects.remove(&name).is_some() { 202 } else { 404 };
                let part = format!(
                    "--b\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\n\
                     HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n\r\n--b--\r\n"
                );
                answer(202, "Content-Type: multipart/mixed; boundary=b\r\n", &part)
            }
            _ if name.is_empty() => {
                answer(200, "", &self.listing(after(line, "prefix=", '&').unwrap(), is_azure))
            }
            (_, None) => refusal(404, "NoSuchKey"),
            (_, Some(content)) => match after(&head, "range: bytes=0-", '\r') {
                Some(last) => {
                    let range = format!("Content-Range: bytes 0-{last}/{}\r\n", content.len());
                    answer(206, &range, &content[..=last.parse().unwrap()])
                }
                None => answer(200, "", content),
            },
        }
    }

    fn listing(&self, prefix: &str, is_azure: bool) -> String {
        let rests = self.objects.keys().filter_map(|name| name.strip_prefix(prefix));
        let entry = |rest: &str| match (rest.split_once('/'), is_azure) {
            (Some((it, _)), true) => format!("<BlobPrefix><Name>{prefix}{it}/</Name></BlobPrefix>"),
            (Some((it, _)), false) => {
                format!("<CommonPrefixes><Prefix>{prefix}{it}/</Prefix></CommonPrefixes>")
            }
            (None, true) => format!(
                "<Blob><Name>{prefix}{rest}</Name><Properties><Last-Modified>{DATE}\
                 </Last-Modified><Content-Length>1</Content-Length><Content-Type>x\
                 </Content-Type></Properties></Blob>"
            ),
            (None, false) => format!(
                "<Contents><Key>{prefix}{rest}</Key><Size>1</Size>\
                 <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            ),
        };
        let entries: String = rests.map(entry).collect::<BTreeSet<_>>().into_iter().collect();
        if is_azure {
            return format!("<EnumerationResults><Blobs>{entries}</Blobs></EnumerationResults>");
        }
        format!("<ListBucketResult>{entries}</ListBucketResult>")
    }
}
