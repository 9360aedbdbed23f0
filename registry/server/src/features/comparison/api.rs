//! The API operation that compares two images.

use crate::api::{ApiContext, ApiResult, Handler, missing};
use crate::api_error::bad_request;
use crate::features::artifacts::api::{Attested, Wanted};
use roadstead_api::browse::SelectedImage;
use roadstead_api::comparison::{CompareImages, Comparison};
use roadstead_types::image_name::ImageName;

/// The platform chooses among the images of an image index. Another image is compared as it is.
async fn read(context: ApiContext<'_>, text: &str, platform: Option<String>) -> ApiResult<(SelectedImage, Attested)> {
    let name: ImageName =
        context.without_own_host(text).parse().map_err(|error| bad_request(format!("{text:?}: {error}")))?;
    let mut image = context.image(&name, None).await?;
    if !image.images.is_empty()
        && platform.is_some()
        && image.selected.as_ref().is_none_or(|usual| usual.platform != platform)
    {
        image = context.image(&name, platform.clone()).await?;
    }
    let selected = image
        .selected
        .ok_or_else(|| missing(format!("{name} has no image for {}", platform.as_deref().unwrap_or("any platform"))))?;
    let platform =
        image.images.into_iter().find(|listed| listed.digest == selected.digest).map(|listed| listed.platform);
    let pinned = ImageName { tag: None, digest: image.summary.digest.parse().ok(), ..name };
    Ok((selected, Attested::read(context, &pinned, platform, Wanted::Sboms).await?))
}

impl Handler for CompareImages {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Comparison> {
        let (from, old) = read(context, &self.from, self.platform.clone()).await?;
        let (to, new) = read(context, &self.to, self.platform.or_else(|| from.platform.clone())).await?;
        Ok(Comparison::of(&from, &to, [old.all_packages(), new.all_packages()]))
    }
}
