//! Plans: all give the same rows, and the chosen one reads few.

mod batches;
mod cells;
mod comparison;
mod conditions;
mod corrections;
mod explain;
mod feeds;
mod generator;
mod late_bounds;
mod late_values;
mod partitions;
mod reports;
mod web;
