//! What needs the attention of an administrator.

use crate::text::{Translated, translated};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use roadstead_types::message::Message;

endpoints! {
    /// Lists what needs attention, the most urgent kind first. It connects to the upstreams of all mirrors.
    GetOverview {} = GET "overview" () -> Overview,
        name "api_overview", needs Administrator;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    pub findings: Vec<Finding>,
    /// An index node has answered, which can check neither anonymous access nor upstreams.
    pub partial: bool,
    /// The process that has answered has `storage.read_only`.
    #[serde(default)]
    pub read_only: bool,
    /// What could not be checked, and why.
    #[serde(default)]
    pub unchecked: Vec<Message>,
}

/// The name of the finding about the directory or bucket. Its kind is [`FindingKind::IndexNode`].
pub const STORAGE: &str = "storage";

/// The heading and the detail for [`Overview::read_only`].
pub const READ_ONLY: (Translated, &str) =
    (translated("The registry is read-only", "Registry 處於唯讀狀態"), "storage.read_only");

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    pub kind: FindingKind,
    /// That of the object, for `openAccess` that of a policy, for `scanning` that of a gate or an advisory. For `indexNode`, `storage` stands for
    /// the directory or bucket. Empty for the registry as a whole.
    pub name: String,
    /// An error, a time, or the command that helps.
    pub detail: Message,
    /// For `scanning`: running images have a critical finding. Without a name, it stands for further advisories.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub critical: bool,
}

// The commands of the previous release cannot read an answer with a further kind. So one needs a feature that they lack, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum FindingKind {
    IndexNode,
    NoAdministrator,
    OpenAccess,
    FailingWebhook,
    FailingMirror,
    IncompleteReplication,
    Scanning,
    FullQuota,
    WaitingRetention,
    ExpiringRobot,
    StoppedInTeam,
    WithoutTeam,
    NoImage,
    NoBackup,
    LowFeatureLevel,
}

/// The heading of a finding, and the page of the web UI that deals with it.
pub fn describe(Finding { kind, name, critical, .. }: &Finding) -> (Translated, String) {
    let (english, chinese, address) = match kind {
        FindingKind::IndexNode if name.is_empty() => {
            ("Images have lost or damaged layers", "映像檔的映像層遺失或損毀", "/-/registry")
        }
        FindingKind::IndexNode if name == STORAGE => ("The storage fails", "儲存空間發生問題", "/-/registry"),
        FindingKind::IndexNode => ("An index node has a problem", "索引節點發生問題", "/-/registry"),
        FindingKind::NoAdministrator => ("There is no administrator", "尚無管理員", "/-/users"),
        FindingKind::OpenAccess if !name.is_empty() => {
            ("A policy does not do what it says", "原則的作用與其定義不符", "/-/policies/{}")
        }
        FindingKind::OpenAccess => ("Anyone can push without a login", "任何人不需登入即可推送", "/-/access"),
        FindingKind::Scanning if *critical => {
            ("Running images have a critical finding", "執行中的映像檔有嚴重弱點", "/-/security?running=true&q={}")
        }
        FindingKind::Scanning if !name.is_empty() => {
            ("A gate does not do what it says", "關卡的作用與其定義不符", "/-/gates/{}")
        }
        FindingKind::FailingWebhook => ("A webhook fails", "Webhook 傳送失敗", "/-/webhooks/{}"),
        FindingKind::FailingMirror => ("The upstream of a mirror fails", "鏡像站的上游無法使用", "/-/mirrors/{}"),
        FindingKind::IncompleteReplication => {
            ("A replication lacks something or lags", "複寫有所缺漏或落後", "/-/replications/{}")
        }
        FindingKind::Scanning => ("Scans need attention", "掃描需要處理", "/-/security#coverage"),
        FindingKind::FullQuota => ("A quota is nearly or fully used", "配額即將或已經用完", "/-/quotas"),
        FindingKind::WaitingRetention => {
            ("A retention policy is stopped or paused", "保留規則已停止或暫停", "/-/retentions/{}")
        }
        FindingKind::ExpiringRobot => {
            ("A robot or its last token expires", "機器人帳號或其最後的權杖到期", "/-/robots/{}")
        }
        FindingKind::StoppedInTeam => {
            ("An object of a team has stopped with its author", "團隊的物件已隨其作者停止", "/-/teams/{}")
        }
        FindingKind::WithoutTeam => ("Images were left without a team", "有映像檔已不屬於任何團隊", "/-/teams"),
        FindingKind::NoImage => ("There is no image", "尚無映像檔", "/"),
        FindingKind::NoBackup => ("There is no recent backup", "沒有近期的備份", "/-/registry"),
        FindingKind::LowFeatureLevel => {
            ("The upgrade is not finished: raise the feature level", "升級尚未完成：請提升功能層級", "/-/registry")
        }
    };

    let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
    (translated(english, chinese), address.replace("{}", &name))
}
