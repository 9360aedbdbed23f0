//! The form of a retention policy in the web UI.

use crate::web::documents::fields::Input::{Flag, OneOf, Rows, Text, Words};
use crate::web::documents::fields::{Choice, Field, REPOSITORIES, by_default, choice, field, rare};
use crate::web::documents::resource_form::{Introduction, Preset, ResourceForm};
use roadstead_api::retention::Retentions;
use roadstead_api::text::translated;

impl ResourceForm for Retentions {
    const INTRODUCTION: Introduction = Introduction {
        explanation: translated(
            "You have no retention policies yet. A retention policy frees space by deleting old tags and untagged images, and can first report what it would delete.",
            "您還沒有保留規則。保留規則會刪除舊標籤和無標籤的映像檔以釋放空間，也可以先報告將刪除哪些內容。",
        ),
        add: translated("Add a retention policy", "新增保留規則"),
        purpose: translated(
            "Choose which old tags and untagged images are deleted automatically.",
            "選擇要自動刪除哪些舊標籤和無標籤的映像檔。",
        ),
    };
    const PRESETS: &[Preset] = PRESETS;
    const FORM: &[Field] = &[
        REPOSITORIES,
        field("mode", "Mode", "模式", OneOf(MODES))
            .hint("Nothing is deleted until you choose Remove.", "選擇 Remove 之前不會刪除任何內容。"),
        field("remove", "Tags to delete", "要刪除的標籤", Rows(RULE, translated("Add a rule", "新增規則")))
            .hint("A tag that no rule names stays.", "沒有規則涵蓋的標籤會保留。"),
        field("keep", "Always keep these tags", "永遠保留的標籤", Words("v* latest")),
        field("untaggedFor", "Delete untagged images that are unused for", "無標籤的映像檔閒置多久後刪除", Text("7d"))
            .default_text("they stay, so no space is freed", "一律保留，因此不會釋放空間"),
        rare("warnFor", "Before a tag is deleted, warn clients for", "刪除標籤前警告用戶端多久", Text(""))
            .default_value("1d"),
        rare("readers", "Robots whose pulls do not count as use", "拉取不算使用的機器人帳號", Words("robot:scanner")),
        rare("brake", "If many tags would go in one day", "一天內將刪除大量標籤時", OneOf(BRAKE)),
        rare(
            "ignoreRunning",
            "Delete even if Kubernetes does not report which images run",
            "即使 Kubernetes 未回報執行中的映像檔也刪除",
            Flag,
        ),
    ];
    const TRIAL_FORM: &[Field] =
        &[field("days", "Days of history to replay (optional)", "要重播的歷史天數（選填）", Text("60")).hint(
            "A trial then shows which tags were still used after these rules would have deleted them.",
            "模擬執行會列出依這些規則應已刪除、之後卻仍被使用的標籤。",
        )];
}

pub const MODES: &[Choice] = &[
    by_default("Report: only list what would be deleted", "Report：只列出將刪除的內容"),
    choice("Remove", "Remove: really delete it", "Remove：實際刪除"),
];

const BRAKE: &[Choice] = &[
    by_default("Wait for a confirmation", "等待確認"),
    choice("false", "Delete them without asking", "不經確認直接刪除"),
];

pub const RULE: &[Field] = &[
    field("tags", "Tags that match", "符合的標籤", Words("pr-*")),
    field("idleFor", "Only if unused for", "閒置多久才刪除", Text("14d")),
    field("beyondNewest", "But keep the newest", "但保留最新的幾個", Text("20")),
    rare("count", "The number to keep counts", "保留數量的單位", OneOf(COUNTS)),
    rare("orderBy", "The newest are those with", "最新的判斷依據", OneOf(ORDERS)),
    rare("writeOnce", "Also delete write-once tags", "一併刪除不可變更的標籤", Flag),
];

const COUNTS: &[Choice] =
    &[by_default("Tags", "標籤"), choice("Images", "Images, with all their tags", "映像檔（含其所有標籤）")];
const ORDERS: &[Choice] =
    &[by_default("The latest push", "最近推送"), choice("Version", "The highest version", "最高版本")];

const PRESETS: &[Preset] = &[
    Preset {
        title: translated("Clean up pull requests", "清理 pull request"),
        name: "",
        yaml: "{repositories: team/**, keep: [v*, latest], remove: [{tags: pr-*, idleFor: 14d}], untaggedFor: 7d}",
    },
    Preset {
        title: translated("Keep the newest 20", "保留最新的 20 個"),
        name: "",
        yaml: "{repositories: team/**, keep: latest, remove: [{tags: '*', beyondNewest: 20}], untaggedFor: 7d}",
    },
    Preset {
        title: translated("Only untagged images", "僅無標籤的映像檔"),
        name: "",
        yaml: "{repositories: team/**, untaggedFor: 7d}",
    },
];
