//! Tests of the face from outside: a node that serves it, and a client that speaks its protocol.

mod client;
mod connections;
mod information;
mod logins;
mod management;
mod maxmemory;
mod notices;
mod pipelines;
mod reads;
mod sharing;
mod slots;
mod structures;
mod transactions;
mod waiting;
