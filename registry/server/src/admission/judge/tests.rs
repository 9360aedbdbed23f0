//! The rules of gates.
