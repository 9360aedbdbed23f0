//! The reasons for which the state machine refuses a command. They are a wire format and a disk format, under the rules of
//! [`super::command`].

use serde::{Deserialize, Serialize};

use super::access::messages::AccountKind;
use crate::changes::Skipped;
use crate::gate::{Candidate, GateRefusal};
use crate::mirror::MirrorManagedBy;
use crate::permission::caller::Denial;
use roadstead_types::digest::Digest;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::{PRELOAD_SUFFIX, RepositoryName};

/// Why the state machine refused a command. A refusal is replicated like any other reply, and the command changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{}", self.message())]
pub enum Refusal {
    NotBootstrapped,
    OtherCluster {
        cluster: String,
        epoch: u64,
    },
    RequestTooOld,
    UploadUnknown,
    OffsetMismatch {
        offset: u64,
    },
    DayClosed {
        day: u32,
    },
    BlobUnknown {
        digest: Digest,
    },
    MountSourceUnknown,
    BlobInUse {
        digest: Digest,
    },
    /// Not all of them, if there are many.
    PartsMissing {
        missing: Vec<Digest>,
    },
    SizeMismatch {
        digest: Digest,
        claimed: u64,
        actual: u64,
    },
    MediaTypeMismatch {
        stored: String,
    },
    ManifestUnknown,
    ManifestInUse {
        parent: Digest,
    },
    TooManyTags {
        most: u32,
    },
    TagUnknown,
    ConditionFailed {
        current: Option<Digest>,
    },
    RepositoryUnknown,
    Outdated,
    BackupExists,
    BackupUnknown,
    LevelNotInForce {
        needed: u32,
        in_force: u32,
    },
    LevelUnknown {
        level: u32,
        known: u32,
    },
    Forbidden {
        denial: Denial,
    },
    AccountExists {
        name: String,
        kind: AccountKind,
    },
    AccountUnknown {
        name: String,
    },
    TokenUnknown,
    PolicyUnknown {
        name: String,
    },
    IssuerUnknown {
        name: String,
    },
    QuotaUnknown {
        name: String,
    },
    QuotaExceeded {
        quota: String,
        share: String,
        what: String,
        needed: u64,
        most: u64,
    },
    LastAdministrator,
    AdministratorExists,
    AccessInvalid {
        reason: String,
    },
    /// Nothing was changed, because one of the changes is not possible.
    ChangeFailed {
        skipped: Box<Skipped>,
    },
    NothingToUndo {
        position: u64,
    },
    TooManyChanges {
        what: String,
        most: u64,
    },
    /// The copy of an image into another repository would change more than `most` records.
    ImageTooLarge {
        digest: Digest,
        /// Those of the image and of its platforms.
        referrers: u64,
        most: u64,
    },
    ClusterUnknown {
        name: String,
    },
    MirrorUnknown {
        name: String,
    },
    MirrorManaged {
        name: String,
        #[serde(rename = "keeper")]
        managed_by: MirrorManagedBy,
    },
    MirrorAddressTaken {
        address: String,
        other: String,
    },
    MirrorHasPushed {
        repository: RepositoryName,
    },
    Mirrored {
        mirror: String,
    },
    NotFetched {
        digest: Digest,
    },
    RetentionUnknown {
        name: String,
    },
    RunningUnknown,
    WebhookUnknown {
        name: String,
    },
    ResourceUnknown {
        name: String,
    },
    Replicated {
        replication: String,
    },
    NameReserved,
    /// A promotion would leave behind what the source has under the tag of an attachment.
    AttachmentsDiffer {
        repository: RepositoryName,
        from: RepositoryName,
        tag: Tag,
    },
    /// Not all of them, if there are many. The sender evaluates them, and sends the command again as [`crate::command::Evaluated`].
    NeedsDecisions {
        candidates: Vec<Candidate>,
    },
    /// Only registry processes give this reason and the next.
    Gate(GateRefusal),
    EvidenceUnavailable {
        reason: Message,
    },
}

impl Refusal {
    pub fn message(&self) -> Message {
        match self {
            Self::NotBootstrapped => message!("the index is not bootstrapped", "索引尚未初始化"),
            Self::OtherCluster { cluster, epoch } => message!(
                "the index belongs to cluster {cluster}, epoch {epoch}",
                "索引屬於叢集 {cluster}，紀元 {epoch}"
            ),
            Self::RequestTooOld => message!(
                "the request is too old to be distinguished from a repeated one; send a new request",
                "請求太舊，無法與重複的請求區分；請送出新的請求"
            ),
            Self::UploadUnknown => message!("the upload is unknown, canceled or expired", "上傳不存在、已取消或已過期"),
            Self::OffsetMismatch { offset } => {
                message!("the upload is at offset {offset}", "上傳目前的位移是 {offset}")
            }
            Self::DayClosed { day } => {
                message!("the day {day} is closed for new objects", "{day} 這一天已不再接受新物件")
            }
            Self::BlobUnknown { digest } => {
                message!("blob {digest} is not in the repository", "blob {digest} 不在儲存庫中")
            }
            Self::MountSourceUnknown => message!("no source repository has the blob", "沒有任何來源儲存庫有這個 blob"),
            Self::BlobInUse { digest } => message!(
                "blob {digest} is needed by a manifest of the repository",
                "儲存庫中有資訊清單需要 blob {digest}"
            ),
            Self::PartsMissing { missing } => message!(
                "parts of the manifest are not in the repository: {missing:?}",
                "資訊清單的部分內容不在儲存庫中：{missing:?}"
            ),
            Self::SizeMismatch { digest, claimed, actual } => message!(
                "the descriptor of {digest} claims {claimed} bytes, but it has {actual}",
                "{digest} 的描述元宣稱有 {claimed} 位元組，實際為 {actual}"
            ),
            Self::MediaTypeMismatch { stored } => message!(
                "the manifest is already stored with the media type {stored}",
                "資訊清單已以媒體類型 {stored} 儲存"
            ),
            Self::ManifestUnknown => message!("the manifest is unknown", "找不到這個資訊清單"),
            Self::ManifestInUse { parent } => {
                message!("the manifest is listed by the image index {parent}", "映像檔索引 {parent} 列出了這個資訊清單")
            }
            Self::TooManyTags { most } => message!(
                "more than {most} tags point at the manifest, too many to delete at once; delete tags by their names \
                 first",
                "超過 {most} 個標籤指向這個資訊清單，無法一次刪除；請先依名稱刪除標籤"
            ),
            Self::TagUnknown => message!("the tag is unknown", "找不到這個標籤"),
            Self::ConditionFailed { current } => message!(
                "the precondition failed: the tag points at {current:?}",
                "不符合前提條件：標籤指向 {current:?}"
            ),
            Self::RepositoryUnknown => message!("the repository is unknown", "找不到這個儲存庫"),
            Self::Outdated => {
                message!("another request has changed this meanwhile; read it again", "另一個請求已變更它；請重新讀取")
            }
            Self::BackupExists => message!("a backup with this name exists already", "已有同名的備份"),
            Self::BackupUnknown => message!("there is no backup with this name", "找不到這個名稱的備份"),
            Self::LevelNotInForce { needed, in_force } => message!(
                "this needs feature level {needed}, but level {in_force} is in force; raise it with `roadstead index \
                 raise`",
                "這需要功能層級 {needed}，但目前是層級 {in_force}；請以 `roadstead index raise` 提升"
            ),
            Self::LevelUnknown { level, known } => message!(
                "not every member supports feature level {level}; the highest level that can be put in force is \
                 {known}",
                "並非所有成員都支援功能層級 {level}；可啟用的最高層級是 {known}"
            ),
            Self::Forbidden { denial } => message!("permission denied: {denial:?}", "權限不足：{denial:?}"),
            Self::AccountExists { name, kind } => message!(
                "the account {name} exists already, as a {kind}",
                "帳號 {name} 已存在，類型為 {kind}",
                kind = kind.into_str()
            ),
            Self::AccountUnknown { name } => message!("there is no account {name}", "找不到帳號 {name}"),
            Self::TokenUnknown => message!("there is no such token", "找不到這個權杖"),
            Self::PolicyUnknown { name } => message!("there is no policy {name}", "找不到原則 {name}"),
            Self::IssuerUnknown { name } => message!("there is no issuer {name}", "找不到簽發者 {name}"),
            Self::QuotaUnknown { name } => message!("there is no quota {name}", "找不到配額 {name}"),
            Self::QuotaExceeded { quota, share, what, needed, most } => message!(
                "quota {quota} allows {most} {what} under {share:?}, but this needs {needed}; delete something or \
                 ask an administrator for more",
                "配額 {quota} 在 {share:?} 之下允許 {most} {what}，但這需要 {needed}；請刪除部分內容，\
                 或請管理員提高配額"
            ),
            Self::LastAdministrator => message!(
                "this is the only administrator; create another one first",
                "這是唯一的管理員；請先建立另一位管理員"
            ),
            Self::AdministratorExists => message!(
                "there is an administrator already; ask an administrator for an account",
                "已經有管理員；請向管理員申請帳號"
            ),
            Self::AccessInvalid { reason } => reason.into(),
            Self::ChangeFailed { skipped } => skipped.reason.message().about(skipped.name()),
            Self::NothingToUndo { position } => message!(
                "there is nothing to undo at position {position}: no tag was moved and no image deleted there, or it \
                 is too long ago",
                "位置 {position} 沒有可復原的變更，或時間已過太久"
            ),
            Self::TooManyChanges { what, most } => message!(
                "more than {most} {what} would change at once; change them in parts",
                "一次會變更超過 {most} 個 {what}；請分批變更"
            ),
            Self::ImageTooLarge { digest, referrers, most } => message!(
                "could not copy {digest} with its {referrers} referrers: more than {most} records would change at once; \
                 delete the referrers that you do not need, or promote its platforms first",
                "無法複製 {digest} 及其 {referrers} 個參照項目：一次會變更超過 {most} 筆記錄；請刪除不需要的參照項目，或先晉升它的各個平台"
            ),
            Self::ClusterUnknown { name } => message!("there is no cluster {name}", "找不到叢集 {name}"),
            Self::MirrorUnknown { name } => message!("there is no mirror {name}", "找不到鏡像站 {name}"),
            Self::MirrorManaged { name, managed_by } => message!(
                "the mirror {name} is managed by {advice}",
                "鏡像站 {name} 的管理者是 {advice}",
                advice = managed_by.advice()
            ),
            Self::MirrorAddressTaken { address, other } => message!(
                "{address} belongs to the mirror {other} already; remove it there first",
                "{address} 已屬於鏡像站 {other}；請先從那裡移除"
            ),
            Self::MirrorHasPushed { repository } => message!(
                "the repository {repository} has pushed content, which the mirror would replace; delete it, or \
                 choose another name for the mirror",
                "儲存庫 {repository} 有推送的內容，會被鏡像站取代；請刪除它，或為鏡像站另取名稱"
            ),
            Self::Mirrored { mirror } => message!(
                "repositories under {mirror}/ belong to a mirror, and only its upstream changes them; push under \
                 another name",
                "{mirror}/ 之下的儲存庫屬於鏡像站，只有上游能變更；請改用其他名稱推送"
            ),
            Self::NotFetched { digest } => message!(
                "the mirror has not fetched {digest}, a part of this image; pull all platforms of the image first, \
                 or copy it with a client",
                "鏡像站尚未取得這個映像檔的一部分 {digest}；請先拉取映像檔的所有平台，或用用戶端複製"
            ),
            Self::RetentionUnknown { name } => message!("there is no retention {name}", "找不到保留規則 {name}"),
            Self::RunningUnknown => message!(
                "mode Remove is refused: {why}",
                "無法使用 Remove 模式：{why}",
                why = crate::retention::PauseReason::NoReport.message()
            ),
            Self::WebhookUnknown { name } => message!("there is no webhook {name}", "找不到 webhook {name}"),
            Self::ResourceUnknown { name } => message!("{name} does not exist", "{name} 不存在"),
            Self::Replicated { replication } => message!(
                "the replication {replication} fills this repository, and refuses pushes; make the change at its \
                 source, or ask a registry administrator",
                "複寫 {replication} 正在寫入這個儲存庫，因此拒絕推送；請在來源進行變更，或洽詢管理員"
            ),
            Self::NameReserved => message!(
                "names that end in {PRELOAD_SUFFIX} are reserved for preloads; use another name",
                "以 {PRELOAD_SUFFIX} 結尾的名稱保留給預先載入使用；請改用其他名稱"
            ),
            Self::AttachmentsDiffer { repository, from, tag } => message!(
                "{repository}:{tag} lacks signatures or attachments of {from}, and cannot simply follow it; to \
                 replace it, also promote {from}:{tag} to {repository}:{tag}",
                "{repository}:{tag} 缺少 {from} 的簽章或附件，無法直接跟隨它；若要取代它，\
                 請一併將 {from}:{tag} 晉升至 {repository}:{tag}"
            ),
            Self::NeedsDecisions { .. } => message!(
                "a gate guards this tag, and has not evaluated the image yet; try again",
                "有關卡保護這個標籤，但尚未評估映像檔；請再試一次"
            ),
            Self::Gate(refusal) => refusal.reason.clone(),
            Self::EvidenceUnavailable { reason } => reason.clone(),
        }
    }
}
