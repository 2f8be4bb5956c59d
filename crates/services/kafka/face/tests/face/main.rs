//! Tests of the face from outside: a node that serves it, and a client that speaks Kafka's protocol
//! through a library that is not ours.

mod client;
mod connections;
mod groups;
mod logins;
mod quotas;
mod records;
mod restores;
mod rights;
mod transactions;
mod versions;
