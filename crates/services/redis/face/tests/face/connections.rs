//! Clients that type by hand, and those that send what is no request.

use crate::client::{Client, Server, typed};

#[test]
fn bad_bytes_end_only_their_own_connection() {
    let server = Server::start();
    let mut neighbour = server.connect();
    neighbour.say("set a 1");
    let long_line = vec![b'a'; 100 << 10];
    let cases: [(&[u8], &str); 7] = [
        (b"*1\r\n:4\r\nping\r\n", "-ERR Protocol error: expected '$', got ':'"),
        (b"*x\r\n", "-ERR Protocol error: invalid multibulk length"),
        (b"*99999999\r\n", "-ERR Protocol error: invalid multibulk length"),
        (b"*1\r\n$-5\r\n", "-ERR Protocol error: invalid bulk length"),
        (b"*1\r\n$99999999999999999999\r\n", "-ERR Protocol error: invalid bulk length"),
        (b"set a \"open\r\n", "-ERR Protocol error: unbalanced quotes in request"),
        (&long_line, "-ERR Protocol error: too big inline request"),
    ];
    for (bytes, expected) in cases {
        let mut client = server.connect();
        client.write(&[&typed("incr a")[..], bytes].concat());
        assert!(client.answer().starts_with(':'), "what came before counts");
        let said = client.last_words();
        assert!(said.starts_with(expected), "{said}");
    }
    for method in ["GET / HTTP/1.1", "POST / HTTP/1.1"] {
        let mut browser = server.connect();
        browser.write(format!("{method}\r\nHost: localhost\r\n\r\nset a 0\r\n").as_bytes());
        assert!(browser.last_words().contains("-ERR"), "{method}");
    }
    assert_eq!(neighbour.say("get a"), "8");
}

#[test]
fn a_request_counts_only_when_it_is_whole() {
    let server = Server::start();
    let mut neighbour = server.connect();
    let whole = typed("set a 1");
    for length in [1, 4, 9, whole.len() - 1] {
        let mut client = server.connect();
        client.write(&whole[..length]);
        client.finish();
        assert_eq!(client.last_words(), "");
    }
    assert_eq!(neighbour.say("exists a"), ":0");
    // Byte by byte, with the beginning of the next one.
    let mut client = server.connect();
    for byte in &whole {
        client.write(std::slice::from_ref(byte));
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    client.write(b"*1\r\n$4\r\npi");
    assert_eq!(client.answer(), "+OK");
    client.write(b"ng\r\n");
    assert_eq!(client.answer(), "+PONG");
    // A client that has said everything still gets its answers.
    client.write(&["incr a", "get a"].map(typed).concat());
    client.finish();
    assert_eq!(client.last_words(), ":2\r\n$1\r\n2\r\n");
}

#[test]
fn requests_can_be_typed_by_hand() {
    let server = Server::start();
    let mut client: Client = server.connect();
    client
        .write(b"\r\nset a \"two words\"\r\n  get   a\nget 'a'\r\nPING\r\n*0\r\nquit\r\nping\r\n");
    let answers: Vec<String> = (0..5).map(|_| client.answer()).collect();
    assert_eq!(answers, ["+OK", "two words", "two words", "+PONG", "+OK"]);
    assert_eq!(client.last_words(), "", "the client has said goodbye");
}
