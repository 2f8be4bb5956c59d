//! Plans: all give the same rows, and the chosen one reads few.

mod comparison;
mod corrections;
mod explain;
mod generator;
mod reports;
mod web;
