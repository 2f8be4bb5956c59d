//! Plans: all give the same rows, and the chosen one reads few.

mod comparison;
mod conditions;
mod corrections;
mod explain;
mod generator;
mod late_bounds;
mod late_values;
mod reports;
mod web;
