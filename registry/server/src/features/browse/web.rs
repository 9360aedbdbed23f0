//! The pages that show what the registry has: repositories, tags, images and search results.

mod pull_command;
mod repositories;
mod repository;
mod team;

use askama::Template;
use axum::Extension;
use axum::Router;
use axum::extract::{Path, Query};
use axum::response::{IntoResponse, Redirect};
use axum::routing::get;
use serde::Deserialize;

use super::image_kind::{Kind, is_container_image};
use crate::api_error::ApiError;
use crate::display_size::display_size;
use crate::features::notes::web::ShownNotes;
use crate::web::frame::{Frame, Moment, address, query as query_of, repository_address, short};
use crate::web::texts::Texts;
use crate::web::{PAGE_ROWS, PageContext, PageExtension, PageResult, not_found, page};
use pull_command::pull_command;
use roadstead_api::browse::{
    AttachmentBody, ImageBody, LayerBody, ListQuery, PlatformBody, SearchHitBody, SelectedImage, SummaryBody,
};
use roadstead_api::parameters::Limit;
use roadstead_api::uses::{ImageUsage, ImageUseBody};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::browse::ListOrder;
use roadstead_types::image_name::ImageName;

pub fn routes() -> Router {
    Router::new()
        .route("/", get(repositories::start))
        .route("/-/team/{*team}", get(repositories::team))
        .route("/-/search", get(search))
        .route("/-/image/{*image}", get(image))
        .route("/{*image}", get(image))
}

/// The query of a list.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ListParameters {
    q: String,
    /// `name`, or an order of images. By default, the latest push comes first.
    sort: String,
    last: Option<String>,
    platform: Option<String>,
    untagged: bool,
    /// Not empty: the repositories of mirrors.
    mirrors: String,
}

impl ListParameters {
    fn list(&self) -> ListQuery {
        let last = self.last.clone().filter(|last| !last.is_empty());
        ListQuery { contains: self.q.trim().to_owned(), order: self.order(), last, limit: Limit(PAGE_ROWS) }
    }

    fn order(&self) -> ListOrder {
        if self.sort == "name" { ListOrder::Name } else { ListOrder::Pushed }
    }

    fn other_order(&self) -> String {
        let sort = if self.sort == "name" { "" } else { "name" };
        query_of([("q", &self.q), ("mirrors", &self.mirrors), ("sort", sort)])
    }

    /// The query of the next page.
    fn next(&self, next: Option<String>) -> Option<String> {
        next.map(|last| query_of([("q", &self.q), ("mirrors", &self.mirrors), ("sort", &self.sort), ("last", &last)]))
    }
}

/// The platforms of an image, or what else it is.
fn kind(t: &Texts, image: &SummaryBody) -> String {
    match Kind::of(image.artifact_type.as_deref()) {
        _ if is_container_image(image) => platforms_text(t, image),
        Kind::Artifact => artifact_name(image.artifact_type.as_deref().unwrap_or_default()),
        kind => kind_name(t, kind).to_owned(),
    }
}

const fn kind_name(t: &Texts, kind: Kind) -> &'static str {
    match kind {
        Kind::Image => t.image,
        Kind::Chart => t.helm_chart,
        Kind::Model => t.model,
        Kind::Artifact => t.artifact,
    }
}

fn platforms_text(t: &Texts, image: &SummaryBody) -> String {
    if image.platforms.is_empty() { t.unknown_platform.to_owned() } else { image.platforms.join(", ") }
}

/// A media type without the parts that all have.
fn artifact_name(media_type: &str) -> String {
    let name = media_type.strip_prefix("application/").unwrap_or(media_type);
    name.strip_prefix("vnd.").unwrap_or(name).trim_end_matches("+json").to_owned()
}

/// Whether the reader can delete images of a repository.
pub async fn may_delete(context: &PageContext, image: &ImageName) -> Result<bool, ApiError> {
    let is_enabled = context.request.app.config.delete.enabled;
    Ok(is_enabled && context.api().rights(&image.repository).await?.has(Verb::Delete))
}

#[derive(Template)]
#[template(path = "browse/image.html")]
struct ImagePage {
    frame: Frame,
    t: &'static Texts,
    /// The image without its host.
    title: String,
    tag: Option<String>,
    /// `:tag` or `@digest`.
    reference: String,
    repository_address: String,
    commands: Vec<String>,
    size: String,
    /// The platform of a single-platform image.
    platform: Option<String>,
    pulled: Option<Moment>,
    uses: Vec<String>,
    notes: ShownNotes,
    platforms: Vec<PlatformChoice>,
    layers: Vec<LayerRow>,
    labels: Vec<Label>,
    annotations: Vec<Label>,
    attachments: Vec<AttachmentRow>,
    may_delete: bool,
    may_push: bool,
    pushed: Moment,
    built: Option<Moment>,
    image: ImageBody,
}

struct PlatformChoice {
    name: String,
    size: String,
    is_selected: bool,
}

struct LayerRow {
    size: String,
    title: String,
}

struct Label {
    name: String,
    value: String,
    /// Only for web addresses: a label can contain anything.
    link: Option<String>,
}

struct AttachmentRow {
    kind: String,
    size: String,
    digest: String,
    short: String,
}

/// What uses an image, one line for each cluster.
pub fn use_lines(t: &Texts, uses: &ImageUsage) -> Vec<String> {
    let line = |used: &ImageUseBody| {
        let more = if used.more > 0 { format!(" +{}", used.more) } else { String::new() };
        format!("{}: {}{more}", used.cluster, used.workloads.join(", "))
    };
    let mut lines: Vec<_> = uses.uses.iter().map(line).collect();
    lines.dedup();
    lines.extend(uses.more.then(|| t.uses_incomplete.to_owned()));
    lines
}

/// The page of a repository or of an image, as its name says.
pub async fn image(
    Extension(context): PageExtension,
    Path(text): Path<String>,
    Query(query): Query<ListParameters>,
) -> PageResult {
    let name: ImageName = text.trim_end_matches('/').parse().map_err(|_| not_found())?;
    if name.reference().is_none() {
        return repository::show(&context, &name, &query).await;
    }
    let api = context.api();
    let asks_platform = query.platform.is_some();
    let mut image = api.image(&name, query.platform).await?;
    // Below their feature level there are none.
    let found = api.uses(&name).await.unwrap_or_default();
    let rights = api.rights(&name.repository).await?;
    let frame = Frame::new(&context);
    let t = frame.language.texts();
    let is_single = image.images.is_empty() && is_container_image(&image.summary);
    let host = &frame.host;
    let by_digest = format!("{}@{}", name.repository, image.summary.digest);
    let by_tag = name.tag.as_ref().map(|tag| format!("{}:{tag}", name.repository));
    let selected = image.selected.as_mut();
    let (layers, labels) = selected.map_or_else(Default::default, |selected| {
        let layers = std::mem::take(&mut selected.layers);
        let labels = selected.config.as_mut().map(|config| std::mem::take(&mut config.labels)).unwrap_or_default();
        selected.layers.extend(layers.first().cloned()); // the template asks only whether there is one
        (layers, labels)
    });
    let chosen = image.selected.as_ref().map(|selected| selected.digest.clone());
    let is_chosen = |platform: &&PlatformBody| asks_platform && chosen.as_ref() == Some(&platform.digest);
    let platform = image.images.iter().find(is_chosen).map(|platform| platform.platform.as_str());
    let command = |text: &String| pull_command(host, text, &image.summary, platform);
    let commands = by_tag.iter().chain([&by_digest]).map(command).collect();
    page(&ImagePage {
        t,
        size: display_size(image.summary.size),
        platform: is_single.then(|| platforms_text(t, &image.summary)),
        pulled: found.pulled.clone().map(Moment::from),
        uses: use_lines(t, &found),
        notes: ShownNotes::of(&context, &name).await,
        may_push: rights.has(Verb::Push),
        title: name.to_string(),
        tag: name.tag.as_ref().map(ToString::to_string),
        reference: name.to_string()[name.repository.as_str().len()..].to_owned(),
        repository_address: repository_address(&name.repository),
        commands,
        platforms: image
            .images
            .iter()
            .map(|platform| PlatformChoice {
                name: platform.platform.clone(),
                size: platform.size.map(display_size).unwrap_or_default(),
                is_selected: chosen.as_ref() == Some(&platform.digest),
            })
            .collect(),
        layers: layers.into_iter().map(layer_row).collect(),
        labels: labels.into_iter().map(label).collect(),
        annotations: std::mem::take(&mut image.annotations).into_iter().map(label).collect(),
        attachments: image.attachments.iter().map(attachment_row).collect(),
        may_delete: may_delete(&context, &name).await?,
        pushed: image.pushed.clone().into(),
        built: image.selected.as_ref().and_then(build_time).map(Moment::from),
        image,
        frame,
    })
}

/// When an image was built. Reproducible builds use a zero timestamp.
fn build_time(image: &SelectedImage) -> Option<String> {
    let created = image.config.as_ref()?.created.clone()?;
    (!["0001-", "1970-01-01"].iter().any(|unknown| created.starts_with(unknown))).then_some(created)
}

/// A label or an annotation. Its name loses the part that all predefined ones have (OCI image specification, "Pre-Defined Annotation
/// Keys").
fn label((name, value): (String, String)) -> Label {
    Label {
        name: name.strip_prefix("org.opencontainers.image.").unwrap_or(&name).to_owned(),
        link: link(&value),
        value,
    }
}

fn layer_row(layer: LayerBody) -> LayerRow {
    let LayerBody { digest, size, title, .. } = layer;
    LayerRow { size: display_size(size), title: if title.is_empty() { short(&digest) } else { title } }
}

fn attachment_row(attachment: &AttachmentBody) -> AttachmentRow {
    let AttachmentBody { digest, artifact_type, size, .. } = attachment;
    AttachmentRow {
        kind: artifact_type.as_deref().map(artifact_name).unwrap_or_default(),
        size: display_size(*size),
        digest: digest.clone(),
        short: short(digest),
    }
}

/// A text as a link, if it is the address of a web page.
fn link(text: &str) -> Option<String> {
    let is_address = ["https://", "http://"].into_iter().any(|scheme| text.starts_with(scheme));
    (is_address && !text.contains(char::is_whitespace)).then(|| text.to_owned())
}

#[derive(Template)]
#[template(path = "browse/search.html")]
struct SearchPage {
    frame: Frame,
    t: &'static Texts,
    rows: Vec<SearchRow>,
    next: Option<String>,
}

struct SearchRow {
    address: String,
    image: String,
}

/// The images of a search result. Without tags and digests, the repository itself was found.
fn images_of(hit: &SearchHitBody) -> Vec<String> {
    let SearchHitBody { repository, tags, digests } = hit;
    if tags.is_empty() && digests.is_empty() {
        return vec![repository.clone()];
    }
    let tagged = tags.iter().map(|tag| format!("{repository}:{tag}"));
    tagged.chain(digests.iter().map(|digest| format!("{repository}@{digest}"))).collect()
}

pub async fn search(Extension(context): PageExtension, Query(query): Query<ListParameters>) -> PageResult {
    let found = context.api().search(query.list()).await?;
    let images = found.items.iter().flat_map(images_of).filter_map(|text| text.parse::<ImageName>().ok());
    let rows: Vec<_> = images.map(|image| SearchRow { address: address(&image), image: image.to_string() }).collect();
    // A pasted image leads to its page.
    if let [only] = rows.as_slice()
        && query.last.is_none()
        && found.next.is_none()
    {
        return Ok(Redirect::to(&only.address).into_response());
    }
    let mut frame = Frame::new(&context);
    frame.search.clone_from(&query.q);
    page(&SearchPage { t: frame.language.texts(), next: query.next(found.next), rows, frame })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_web_addresses_become_links() {
        for (text, is_link) in [
            ("https://github.com/acme/app", true),
            ("http://a", true),
            ("javascript:alert(1)", false),
            ("https://a b", false),
            ("data:text/html,x", false),
            ("//a", false),
        ] {
            assert_eq!(link(text).is_some(), is_link, "{text}");
        }
    }
}
