//! Tests of the codec through its public interface.

#![allow(clippy::unwrap_used)]

mod content;
mod damage;
mod encoders;
mod lies;
mod odd_encoder;
mod outlines;
mod round_trip;
mod samples;
mod savings;
mod transfer;
