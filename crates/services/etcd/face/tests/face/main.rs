//! Tests of the face from outside: its messages, and whole nodes that serve it.

mod keyspace;
mod quota;
mod running;
mod traces;
