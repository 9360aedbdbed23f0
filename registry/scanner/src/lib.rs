//! Runs Trivy, and keeps the inventory of packages and their findings.
