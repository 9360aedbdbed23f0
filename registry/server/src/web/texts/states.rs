//! The texts about what is failing, and about the settings of a repository.

use super::Texts;
use roadstead_api::health::{Health, State};

texts! {
    StateTexts:
    not_checked: "Not checked", "未檢查";
    read_only_hint: "It refuses pushes, deletions and other changes. Retention, replications and reclaiming are paused.", "推送、刪除和其他變更都會被拒絕。保留規則、複寫和空間回收均已暫停。";
    reachable_hint: "The upstreams were checked just now, without credentials.", "剛才已檢查上游，但未使用認證資訊。";

    copies_from: "from {}", "來源：{}";
    copies_to: "to {}", "目的地：{}";
    finish_this: "Finish this replication", "結束這項複寫";
    may_be_more: "At the last comparison; there may be more now", "上次比對的結果，現在可能更多";
    complete: "Complete: the last comparison found nothing missing.", "完整：上次比對未發現任何缺少的項目。";
    copied_tags: "Tags in the copy", "副本中的標籤";
    missing_tags: "Missing tags", "缺少的標籤";
    conflicts: "Conflicts", "衝突";
    conflicts_hint: "Tags that were changed in the copy, and are left alone", "已在副本中變更的標籤，不會被覆寫";
    last_compared: "Last compared", "上次比對";
    last_complete: "Last complete", "上次完整的時間";
    never_complete: "not yet", "尚無";
    deltas: "Deltas", "差異傳輸";
    queued_tags: "Tags waiting to be copied", "等待複製的標籤";

    pending_hint: "Events that wait for their first or next attempt", "等待首次傳送或重試的事件";
    failed_attempts: "Failed attempts", "失敗的嘗試";
    of_last_attempts: "Of the last {}", "最近 {} 次之中";
    given_up: "Given up", "已放棄";
    given_up_hint: "Events that are no longer retried", "不再重試的事件";

    only_reports: "This policy only reports. It deletes nothing.", "這項規則僅產生報告，不會刪除任何內容。";
    only_reports_hint: "Check its report first. It would delete in:", "請先查看它的報告。它將刪除這些儲存庫的內容：";
    start_deleting: "Start deleting", "開始刪除";

    settings: "Settings", "設定";
    retention_purpose: "A retention policy deletes old tags and untagged images by rules.", "保留規則會依條件刪除舊標籤和無標籤的映像檔。";
    webhook_purpose: "A webhook tells another program about pushes and deletions.", "Webhook 會將推送和刪除通知其他程式。";
    none_applies: "None applies to this repository.", "目前沒有適用於這個儲存庫的項目。";
    none_managed: "None of those that you manage applies to this repository.", "您管理的項目都不適用於這個儲存庫。";
    others_hidden: "Retention policies and webhooks that also cover repositories which you do not manage are not shown, but they apply too.", "同時涵蓋非您管理之儲存庫的保留規則和 Webhook 不會顯示，但它們同樣適用。";
    evicted_by_mirror: "This repository belongs to the mirror {}, which decides when its images are evicted.", "這個儲存庫屬於鏡像站 {}，由鏡像站決定何時清除其映像檔。";
    see_report: "See what it deletes and keeps", "查看它刪除和保留的內容";
    rule_keep: "Always keep {}", "永遠保留 {}";
    rule_delete: "Delete the tags {}", "刪除標籤 {}";
    rule_delete_untagged: "Delete untagged images", "刪除無標籤的映像檔";
    rule_idle: "if unused for {}", "閒置 {} 之後";
    rule_newest: "except the newest {}", "最新的 {} 個除外";
}

/// A state as a badge. Its text says all that its color does.
#[derive(Debug)]
pub struct StateBadge {
    pub text: &'static str,
    pub class: &'static str,
}

impl Texts {
    /// For `state.html`.
    pub const fn state_badge(&self, state: &State) -> StateBadge {
        let class = match state.health {
            Health::Good => "good",
            Health::Neutral => "medium",
            Health::Unchecked => "unscanned",
            Health::Warning => "high",
            Health::Failing => "critical",
        };
        StateBadge { text: self.language.choose(state.title), class }
    }
}
