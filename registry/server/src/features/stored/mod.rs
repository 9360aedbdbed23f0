//! The API, the commands, the editor and the background work of each kind in [`roadstead_api::StoredKinds`]. The folder of such a kind only
//! implements [`EventHandler`]: see `../example/`.

mod api;
mod cli;
#[cfg(test)]
mod tests;
mod web;
mod worker;

use axum::Router;
use clap::ArgMatches;
use futures::future::BoxFuture;

use crate::cli::Failure;
use crate::web::documents;
use crate::workers::WorkerContext;
use crate::workers::follower::follow;
use roadstead_api::StoredKinds;
use roadstead_api::stored::Stored;
pub(crate) use worker::EventHandler;

/// The parts of one kind.
pub(crate) struct Parts {
    pub command: clap::Command,
    pub run: fn(&ArgMatches) -> Result<(), Failure>,
    pub routes: fn() -> Router,
    pub work: fn(WorkerContext) -> BoxFuture<'static, ()>,
}

pub(crate) fn all() -> Vec<Parts> {
    StoredKinds::parts()
}

/// A list of kinds that all have a handler.
trait Handled {
    fn parts() -> Vec<Parts>;
}

impl Handled for () {
    fn parts() -> Vec<Parts> {
        Vec::new()
    }
}

impl<K: EventHandler, Rest: Handled> Handled for (K, Rest) {
    fn parts() -> Vec<Parts> {
        let own = Parts {
            command: cli::command::<K>(),
            run: cli::run::<K>,
            routes: documents::routes::<Stored<K>>,
            work: |context| Box::pin(async move { follow::<worker::Worker<K>>(&context.index.clone(), context).await }),
        };
        std::iter::once(own).chain(Rest::parts()).collect()
    }
}
