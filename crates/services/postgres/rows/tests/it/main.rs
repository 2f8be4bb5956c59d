//! Tests of the state machine for rows, without a log.

mod against_a_model;
mod collection;
mod commit_feed;
mod deleted_runs;
mod holds;
mod lock_marks;
mod metered_engine;
mod moves;
mod participants;
mod pieces;
mod pledges;
mod refounding;
mod reservations;
mod scripts;
mod stages;
mod support;
mod time_marks;
mod transactions;
