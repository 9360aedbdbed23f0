//! The API operation that compares two images.

use crate::api::{ApiContext, ApiResult, Handler, missing};
use crate::api_error::bad_request;
use roadstead_api::browse::SelectedImage;
use roadstead_api::comparison::{CompareImages, Comparison};
use roadstead_types::image_name::ImageName;

/// The platform chooses among the images of an image index. Another image is compared as it is.
async fn read(context: ApiContext<'_>, text: &str, platform: Option<String>) -> ApiResult<SelectedImage> {
    let name: ImageName =
        context.without_own_host(text).parse().map_err(|error| bad_request(format!("{text:?}: {error}")))?;
    let mut image = context.image(&name, None).await?;
    if !image.images.is_empty()
        && platform.is_some()
        && image.selected.as_ref().is_none_or(|usual| usual.platform != platform)
    {
        image = context.image(&name, platform.clone()).await?;
    }
    image
        .selected
        .ok_or_else(|| missing(format!("{name} has no image for {}", platform.as_deref().unwrap_or("any platform"))))
}

impl Handler for CompareImages {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Comparison> {
        let from = read(context, &self.from, self.platform.clone()).await?;
        let to = read(context, &self.to, self.platform.or_else(|| from.platform.clone())).await?;
        Ok(Comparison::of(&from, &to))
    }
}
