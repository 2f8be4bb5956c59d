//! The web port, which serves the console.
