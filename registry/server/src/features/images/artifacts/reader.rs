//! Reads the files of a repository for one request, with the caller's permission and within limits. Nothing counts as a pull, and a
//! mirror fetches nothing.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use http::StatusCode;
use tokio::time::timeout;

use crate::api::{ApiContext, ApiResult, compute};
use roadstead_core::api_error::{ApiError, Code};
use roadstead_fair::{FairPermit, FairSemaphore, QueueLimits, Share};
use roadstead_protocol::query::{GetBlob, GetManifest};
use roadstead_store::blob_reader;
use roadstead_types::digest::Digest;
use roadstead_types::display::short;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

/// For all files and manifests of an image together.
const MAX_READ_BYTES: u64 = 32 << 20;
const MAX_READS: usize = 200;
/// How long a request waits for its turn, and for a file.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// One request at a time, so that pulls keep their memory and the other cores.
static READERS: LazyLock<FairSemaphore> = LazyLock::new(|| FairSemaphore::new(1));
const QUEUED_READERS: QueueLimits = QueueLimits { per_share: 32, total: 256 };

fn not_stored() -> Message {
    message!(
        "it is not in the repository; a mirror has only what was pulled",
        "它不在儲存庫中；鏡像站只有曾被拉取的內容"
    )
}

/// Why a blob was not read.
#[derive(Debug)]
pub enum UnreadBlob {
    StoreFailed,
    /// Something is wrong with this blob only.
    Unusable(Message),
}

impl UnreadBlob {
    fn into_message(self) -> Message {
        match self {
            Self::StoreFailed => message!("the store has failed; try again", "儲存空間發生錯誤；請再試一次"),
            Self::Unusable(why) => why,
        }
    }
}

impl ApiContext<'_> {
    /// A blob of at most `limit` bytes, or why it was not read.
    pub async fn read_blob(
        &self,
        repository: &RepositoryName,
        digest: Digest,
        limit: u64,
    ) -> ApiResult<Result<Vec<u8>, UnreadBlob>> {
        let query = GetBlob { repository: repository.clone(), digest, linearizable: false, for_push: false };
        let Some(blob) = self.query(query).await?.into_option() else {
            return Ok(Err(UnreadBlob::Unusable(not_stored())));
        };
        if blob.size > limit {
            let [size, limit] = [blob.size, limit].map(|bytes| bytes as f64 / f64::from(1 << 20));
            let why = message!(
                "it has {size:.1} MiB, and the limit is {limit:.1} MiB; download it instead",
                "大小為 {size:.1} MiB，上限為 {limit:.1} MiB；請改為下載"
            );
            return Ok(Err(UnreadBlob::Unusable(why)));
        }

        let pieces = blob_reader::read(Arc::clone(self.store), blob.segments, 0..blob.size);
        let bytes = pieces.try_fold(Vec::with_capacity(blob.size as usize), |mut bytes, piece| {
            bytes.extend_from_slice(&piece);
            std::future::ready(Ok(bytes))
        });
        let Ok(bytes) = timeout(MAX_WAIT, bytes).await else { return Ok(Err(UnreadBlob::StoreFailed)) };

        Ok(bytes.map_err(|error| {
            tracing::warn!(%error, %digest, "could not read a file of an artifact");
            match error.damaged() {
                Some(_) => UnreadBlob::Unusable(message!("it is damaged; push it again", "它已損毀；請重新推送")),
                None => UnreadBlob::StoreFailed,
            }
        }))
    }

    pub async fn read_manifest(
        &self,
        repository: &RepositoryName,
        reference: Reference,
    ) -> ApiResult<Option<(Digest, Bytes)>> {
        let query = GetManifest {
            repository: repository.clone(),
            reference,
            bytes: true,
            cached_digest: None,
            allow_stale: false,
        };
        Ok(self.query(query).await?.into_option().and_then(|manifest| Some((manifest.digest, manifest.bytes?))))
    }
}

pub(super) struct Reader<'r> {
    context: ApiContext<'r>,
    repository: &'r RepositoryName,
    permit: Arc<FairPermit>,
    bytes_left: u64,
    reads: usize,
    /// Nothing more is read then, since each read would wait again.
    has_store_failed: bool,
    pub problems: Vec<Message>,
}

impl<'r> Reader<'r> {
    pub async fn new(context: ApiContext<'r>, repository: &'r RepositoryName) -> ApiResult<Self> {
        let Ok(Ok(permit)) = timeout(MAX_WAIT, READERS.acquire_within(QUEUED_READERS, Share::current())).await else {
            let text = message!("too many artifacts are being read; try again later", "同時讀取的項目太多；請稍後再試");
            return Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, Code::TooManyRequests, text));
        };

        Ok(Self {
            context,
            repository,
            permit: Arc::new(permit),
            bytes_left: MAX_READ_BYTES,
            reads: 0,
            has_store_failed: false,
            problems: Vec::new(),
        })
    }

    /// Records a failure as a problem.
    pub fn checked<T>(&mut self, what: &str, result: Result<T, Message>) -> Option<T> {
        result
            .map_err(|why| self.problems.push(message!("could not read {what}: {why}", "無法讀取 {what}：{why}", why)))
            .ok()
    }

    pub fn leave_out_the_rest(&mut self) {
        let text =
            message!("could not read all attachments: they are too many or too large", "附件太多或太大，無法全部讀取");
        if !self.problems.contains(&text) {
            self.problems.push(text);
        }
    }

    fn may_read(&mut self) -> bool {
        if self.has_store_failed {
            return false;
        }
        self.reads += 1;
        let is_within_limits = self.reads <= MAX_READS && self.bytes_left > 0;
        if !is_within_limits {
            self.leave_out_the_rest();
        }
        is_within_limits
    }

    pub async fn manifest<T: Send + 'static>(
        &mut self,
        digest: Digest,
        parse: fn(Vec<u8>) -> Result<T, Message>,
    ) -> ApiResult<Option<T>> {
        if !self.may_read() {
            return Ok(None);
        }
        let found = self.context.read_manifest(self.repository, Reference::Digest(digest)).await?;
        self.parse(digest, found.map(|(_, bytes)| bytes.into()).ok_or_else(not_stored), parse).await
    }

    pub async fn file<T: Send + 'static>(
        &mut self,
        digest: Digest,
        parse: fn(Vec<u8>) -> Result<T, Message>,
    ) -> ApiResult<Option<T>> {
        if !self.may_read() {
            return Ok(None);
        }
        let found = self.context.read_blob(self.repository, digest, self.bytes_left).await?;
        self.has_store_failed |= matches!(found, Err(UnreadBlob::StoreFailed));
        self.parse(digest, found.map_err(UnreadBlob::into_message), parse).await
    }

    async fn parse<T: Send + 'static>(
        &mut self,
        digest: Digest,
        bytes: Result<Vec<u8>, Message>,
        parse: fn(Vec<u8>) -> Result<T, Message>,
    ) -> ApiResult<Option<T>> {
        self.bytes_left = self.bytes_left.saturating_sub(bytes.as_ref().map_or(0, Vec::len) as u64);
        let parsed = self.compute(move || bytes.and_then(parse)).await?;
        Ok(self.checked(&short(&digest.to_string()), parsed))
    }

    /// Works on another thread. That goes on when the client leaves, so it holds the permit too.
    pub async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> ApiResult<T> {
        let permit = Arc::clone(&self.permit);
        compute(move || (work(), permit).0).await
    }
}
