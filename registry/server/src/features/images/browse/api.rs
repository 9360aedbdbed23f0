//! API operations for people who look around: repositories and tags with their details, one image, the search, and the caller's
//! permissions. The web UI calls the same functions.

mod image_list;

use crate::api::{ApiContext, ApiResult, Handler, missing};
use crate::features::gates::signers::add_signers;
use roadstead_api::browse::{
    self as api, AttachmentBody, ConfigBody, ImageBody, LayerBody, ListQuery, PlatformBody, RepositoryBody,
    SearchHitBody, SelectedImage, TagBody,
};
use roadstead_api::parameters::Limit;
use roadstead_core::api_error::{ApiError, bad_request};
use roadstead_core::request_context::denied;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::Allowed;
use roadstead_protocol::access::policy::Verbs;
use roadstead_protocol::browse::{
    GetImage, Image, ListRepositoryDetails, ListTagDetails, Part, RepositoryScope, SearchImages, SearchText,
    SelectedManifest, TagDetails,
};
use roadstead_protocol::query::Lookup;
use roadstead_types::image_document::{Descriptor, ImageConfig, ImageDocument};
use roadstead_types::image_name::ImageName;
use roadstead_types::message;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

/// Larger configurations are not read from the store.
const MAX_CONFIG_BYTES: u64 = 1 << 20;

/// The name of a file that is a layer of an artifact (OCI image specification, "Pre-Defined Annotation Keys"), or of a model
/// (modelpack/model-spec, `docs/annotations.md`).
pub fn file_name(layer: &Descriptor) -> Option<&String> {
    ["org.opencontainers.image.title", "org.cncf.model.filepath", "org.cnai.model.filepath"]
        .iter()
        .find_map(|key| layer.annotations.get(*key))
}

pub fn reference_of(image: &ImageName) -> ApiResult<Reference> {
    image.reference().ok_or_else(|| {
        bad_request(message!(
            "{image} names no image; add a tag or a digest, as in {image}:latest",
            "{image} 未指定映像檔；請加上標籤或摘要，例如 {image}:latest"
        ))
    })
}

/// Reads parts of a list until the page is full.
/// `read(last, limit)` returns up to `limit` items that follow the position `last`.
async fn fill_page<T, Body: From<T>, F: Future<Output = ApiResult<Part<T>>>>(
    list: &ListQuery,
    read: impl Fn(Option<String>, usize) -> F,
) -> ApiResult<Part<Body>> {
    let mut items = Vec::new();
    let mut next = list.last.clone();
    let Limit(limit) = list.limit;
    loop {
        let part = read(next, limit - items.len()).await?;
        items.extend(part.items.into_iter().map(Body::from));
        next = part.next;
        if next.is_none() || items.len() == limit {
            return Ok(Part { items, next });
        }
    }
}

impl ApiContext<'_> {
    /// Asks for all repositories, or for those of a team, with what they are for.
    pub fn described(&self, team: Option<&RepositoryName>) -> RepositoryScope {
        let prefix = team.map(|team| format!("{team}/")).unwrap_or_default();
        let anonymous = Caller::anonymous(self.everyone, None, self.index.time());
        RepositoryScope { prefix, is_mirrored: None, about_for: Some(anonymous) }
    }

    /// The repositories that the caller can pull.
    pub async fn repositories(&self, list: ListQuery, scope: RepositoryScope) -> ApiResult<Part<RepositoryBody>> {
        let list = &list;
        let scope = &scope;
        let read = |last, limit| async move {
            let caller = self.caller();
            let contains = list.contains.clone();
            let order = list.order;
            let query = ListRepositoryDetails { caller, contains, order, last, limit, scope: scope.clone() };
            let mut part = self.index.query(query).await?.map_err(denied)?;
            // An older index node ignores the scope.
            part.items.retain(|details| details.name.as_str().starts_with(&scope.prefix));
            Ok(part)
        };
        fill_page(list, read).await
    }

    /// The tags of a repository, without those that clients made for attachments.
    pub async fn tags(&self, repository: &RepositoryName, list: ListQuery) -> Result<Part<TagBody>, ApiError> {
        let contains = &list.contains;
        let order = list.order;
        let read = |last, limit| async move {
            let query =
                ListTagDetails { repository: repository.clone(), contains: contains.clone(), order, last, limit };
            let Lookup::Here(Part { items, next }) = self.query(query).await? else {
                return Err(missing(message!("there is no repository {repository}", "找不到儲存庫 {repository}")));
            };
            let items = items.into_iter().map(|tag| TagDetails { who: self.shown_name(tag.who), ..tag }).collect();
            Ok(Part { items, next })
        };
        fill_page(&list, read).await
    }

    pub async fn find_image(&self, image: &ImageName, platform: Option<String>) -> ApiResult<Image> {
        match self
            .query(GetImage { repository: image.repository.clone(), reference: reference_of(image)?, platform })
            .await?
        {
            Lookup::Here(found) => Ok(found),
            Lookup::Nothing => Err(missing(message!("there is no image {image}", "找不到映像檔 {image}"))),
            Lookup::NoRepository => Err(missing(message!(
                "there is no repository {repository}",
                "找不到儲存庫 {repository}",
                repository = image.repository.to_string()
            ))),
        }
    }

    /// An image with its parts. Without a platform, the usual one is selected.
    pub async fn image(&self, image: &ImageName, platform: Option<String>) -> Result<ImageBody, ApiError> {
        let found = self.find_image(image, platform).await?;
        let mut sizes = found.attachment_sizes.into_iter();
        let Image { summary, time, who, tags, has_more_tags, platforms, selected, attachments, .. } = found;
        let selected = match selected {
            Some(manifest) => Some(self.selected_image(&image.repository, manifest).await?),
            None => None,
        };

        Ok(ImageBody {
            repository: image.repository.to_string(),
            summary: summary.into(),
            pushed: roadstead_types::time::rfc3339(time),
            who: self.shown_name(who),
            tags: tags.iter().map(ToString::to_string).collect(),
            annotations: found.annotations,
            images: platforms
                .into_iter()
                .map(|image| PlatformBody {
                    platform: image.platform,
                    digest: image.digest.to_string(),
                    size: image.size,
                })
                .collect(),
            selected,
            attachments: attachments.into_iter().map(|attached| AttachmentBody::of(attached, sizes.next())).collect(),
            subject: found.subject.map(|subject| subject.to_string()),
            more: has_more_tags || found.has_more_attachments,
        })
    }

    async fn selected_image(
        &self,
        repository: &RepositoryName,
        manifest: SelectedManifest,
    ) -> Result<SelectedImage, ApiError> {
        let document = ImageDocument::read(&manifest.bytes);
        let config = match (&manifest.config, &document.config) {
            (Some(bytes), _) => Some(ImageConfig::read(bytes)),
            // The rest of the image can be shown without it.
            (None, Some(config)) => self
                .read_blob(repository, config.digest, MAX_CONFIG_BYTES)
                .await?
                .ok()
                .map(|bytes| ImageConfig::read(&bytes)),
            (None, None) => None,
        };
        // Other artifacts use this field for anything.
        let config = config.filter(|config| !config.platform.os.is_empty());

        let commands = config.as_ref().map(|config| config.layer_commands(document.layers.len())).unwrap_or_default();
        let titles = commands.into_iter().chain(std::iter::repeat(String::new()));
        let layers = document.layers.into_iter().zip(titles).map(|(layer, command)| LayerBody {
            title: file_name(&layer).cloned().unwrap_or(command),
            digest: layer.digest.to_string(),
            media_type: layer.media_type,
            size: layer.size,
        });

        Ok(SelectedImage {
            digest: manifest.digest.to_string(),
            platform: config.as_ref().map(|config| config.platform.to_string()),
            layers: layers.collect(),
            annotations: document.annotations,
            config: config.map(config_body),
        })
    }

    /// The repositories, tags and digests that match a text.
    pub async fn search(&self, list: ListQuery) -> Result<Part<SearchHitBody>, ApiError> {
        let wanted = &SearchText::parse(&list.contains);
        let read = |last, limit| async move {
            let query = SearchImages { caller: self.caller(), wanted: wanted.clone(), last, limit };
            Ok(self.index.query(query).await?.map_err(denied)?)
        };
        fill_page(&list, read).await
    }

    /// What the caller may do in a repository.
    pub async fn rights(&self, repository: &RepositoryName) -> Result<Verbs, ApiError> {
        let Some(caller) = self.caller() else { return Ok(Verbs::ALL) };
        let query = Allowed { caller, wanted: vec![(repository.clone(), Verbs::ALL)] };
        let answer = self.index.query(query).await?.map_err(denied)?;
        Ok(answer.into_iter().next().map_or(Verbs::NONE, |(_, verbs)| verbs))
    }
}

fn config_body(config: ImageConfig) -> ConfigBody {
    let ImageConfig { created, config, .. } = config;
    ConfigBody {
        created,
        user: config.user,
        working_directory: config.working_dir,
        entrypoint: config.entrypoint,
        command: config.cmd,
        environment: config.env,
        ports: config.exposed_ports.into_keys().collect(),
        labels: config.labels,
        volumes: config.volumes.into_keys().collect(),
        stop_signal: config.stop_signal,
        healthcheck: config.healthcheck.to_string(),
        shell: config.shell,
        on_build: config.on_build,
    }
}

impl Handler for api::ListRepositories {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::RepositoryPage> {
        let Part { items, next } = context.repositories(self.list, context.described(self.team.as_ref())).await?;
        Ok(api::RepositoryPage { repositories: items, next })
    }
}

impl Handler for api::ListTags {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::TagPage> {
        let Part { mut items, next } = context.tags(&self.repository, self.list).await?;
        add_signers(context, &self.repository, items.iter_mut().map(|tag| &mut tag.image).collect()).await;
        Ok(api::TagPage { repository: self.repository.to_string(), tags: items, next })
    }
}

impl Handler for api::GetImage {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<ImageBody> {
        let mut image = context.image(&self.image, self.platform).await?;
        add_signers(context, &self.image.repository, vec![&mut image.summary]).await;
        Ok(image)
    }
}

impl Handler for api::Search {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::SearchPage> {
        let Part { items, next } = context.search(self.list).await?;
        Ok(api::SearchPage { results: items, next })
    }
}

impl Handler for api::GetPermissions {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::Permissions> {
        let verbs = context.rights(&self.repository).await?.iter().collect();
        Ok(api::Permissions { repository: self.repository.to_string(), verbs })
    }
}
