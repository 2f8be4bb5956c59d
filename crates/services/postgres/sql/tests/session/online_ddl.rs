//! Schema changes beside writers, and what dumps need.
