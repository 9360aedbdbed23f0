//! Queries about replications and imports.

mod attachments;
mod followed;
mod imports;
mod inventory;
mod served;
mod status;
mod uncopied;
