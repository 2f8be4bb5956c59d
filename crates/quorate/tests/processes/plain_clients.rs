//! The least of a client for protocols other than etcd's: one question, and its answer as text.

use std::io::{BufRead, BufReader, ErrorKind, Read, Result, Write};
use std::net::TcpStream;

use crate::running::TIMEOUT;

fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the node listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    stream
}

/// Runs a statement of PostgreSQL's simple protocol. Returns the rows as `psql -At` does.
pub(crate) fn ask_postgres(address: &str, statement: &str) -> Vec<String> {
    let mut stream = connect(address);
    let version = 3_u32 << 16;
    let login = [&version.to_be_bytes(), &b"user\0postgres\0\0"[..]].concat();
    send(&mut stream, &[], &login);
    send(&mut stream, b"Q", &[statement.as_bytes(), b"\0"].concat());
    let (mut rows, mut ready) = (Vec::new(), 0);
    // It is ready after the login, and again after the statement.
    while ready < 2 {
        let mut head = [0; 5];
        stream.read_exact(&mut head).expect("a message");
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
        let mut content = vec![0; length as usize - 4];
        stream.read_exact(&mut content).expect("its content");
        match head[0] {
            b'D' => rows.push(row(&content)),
            b'E' => panic!("{statement}: {}", String::from_utf8_lossy(&content)),
            b'Z' => ready += 1,
            _ => {}
        }
    }
    rows
}

fn send(stream: &mut TcpStream, kind: &[u8], content: &[u8]) {
    let length = content.len() as u32 + 4;
    let message = [kind, &length.to_be_bytes(), content].concat();
    stream.write_all(&message).expect("the node reads");
}

/// The columns of a row; null is empty.
fn row(content: &[u8]) -> String {
    let (count, mut rest) = content.split_at(2);
    let mut columns = Vec::new();
    for _ in 0..u16::from_be_bytes([count[0], count[1]]) {
        let (length, after) = rest.split_at(4);
        let length = i32::from_be_bytes(length.try_into().expect("four bytes"));
        let (column, after) = after.split_at(length.max(0) as usize);
        columns.push(String::from_utf8_lossy(column).into_owned());
        rest = after;
    }
    columns.join("|")
}

/// Sends a command of Redis that is answered with one string or number.
pub(crate) fn ask_redis(address: &str, command: &str) -> String {
    ask_redis_in(0, address, command).expect("the node answers")
}

/// The same in another database. Fails if the connection does.
pub(crate) fn ask_redis_in(database: u8, address: &str, command: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("select {database}\r\n{command}\r\n").as_bytes())?;
    let mut lines = BufReader::new(stream).lines();
    let mut next = || lines.next().unwrap_or_else(|| Err(ErrorKind::UnexpectedEof.into()));
    let selected = next()?;
    assert_eq!(selected, "+OK");
    let first = next()?;
    match first.split_at(1) {
        ("$", "-1") => Ok(String::new()),
        ("$", _) => next(),
        (_, rest) => Ok(rest.to_owned()),
    }
}
