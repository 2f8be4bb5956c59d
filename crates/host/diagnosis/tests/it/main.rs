//! Diagnoses of made-up clusters.

mod cluster;
mod lags;
mod tolerance;
mod verdicts;
