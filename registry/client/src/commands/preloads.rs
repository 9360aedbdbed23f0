//! `roadstead preloads`: shows whether Kubernetes nodes have an image, and waits for that.

use std::time::Duration;

use anyhow::{bail, ensure};
use clap::Args;
use tokio::time::{Instant, sleep};

use crate::Failure;
use crate::api::{ApiArgs, is_temporary};
use crate::image_argument::ImageArgument;
use crate::names::Hosted;
use crate::table::print_rows;
use crate::terminal::Progress;
use crate::times::parse_duration;
use roadstead_api::preloads::{ImagePreloads, ListPreloads};
use roadstead_protocol::preload::ImagePreload;
use roadstead_types::image_name::ImageName;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct PreloadsArgs {
    /// The image, such as shop/cart:v7.
    image: Hosted<ImageArgument>,
    /// Wait until the nodes have the image.
    #[arg(long)]
    wait: bool,
    /// How long --wait waits.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    api: ApiArgs,
}

pub(crate) fn run(PreloadsArgs { image, wait, timeout, api }: &PreloadsArgs) -> Result<(), Failure> {
    api.run(|client| async move {
        let image = image.complete(&client).await?;
        let end = Instant::now() + if *wait { *timeout } else { Duration::ZERO };
        let mut found = client.call(ListPreloads { image: image.clone() }).await?;
        ensure!(
            !found.preloads.is_empty(),
            "no preload takes {image}; compare it with `repositories` and `tags` of the RegistryPreload"
        );

        // The tag may move meanwhile.
        let request =
            ListPreloads { image: ImageName { tag: None, digest: Some(found.digest.parse()?), ..image.clone() } };
        let progress = Progress::start();
        while !found.are_done() && !found.preloads.is_empty() && Instant::now() < end {
            progress.show("waiting for the nodes");
            sleep(POLL_INTERVAL).await;
            match client.call(request.clone()).await {
                Err(error) if is_temporary(&error) => {}
                result => found = result?,
            }
        }
        drop(progress);

        api.print(&found, print_preloads)?;
        match (found.are_done(), found.preloads.is_empty(), wait) {
            (true, ..) => Ok(()),
            (false, true, _) => {
                bail!("no preload takes {image} any more; a newer push has replaced it, or the preload is gone")
            }
            (false, false, true) => {
                bail!("{image} was not preloaded in time; `kubectl get registrypreloads` names the cause")
            }
            (false, false, false) => bail!("{image} is not preloaded yet; add --wait"),
        }
    })
}

fn print_preloads(found: &ImagePreloads) {
    let row = |ImagePreload { robot, progress }: &ImagePreload| match progress {
        None => [robot.clone(), "Has another image".to_owned(), String::new()],
        Some(progress) => [
            robot.clone(),
            if progress.done { "Preloaded" } else { "Pending" }.to_owned(),
            format!("{} of {}", progress.preloaded_nodes, progress.desired_nodes),
        ],
    };
    print_rows(["PRELOAD", "STATE", "NODES"], found.preloads.iter().map(row));
}
