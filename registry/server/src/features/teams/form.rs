//! The form of a team in the web UI.

use crate::features::policies::form::ROLES;
use crate::features::retention::form::{MODES, RULE};
use crate::web::documents::fields::Input::{Flag, OneOf, Pairs, Rows, Text, Words};
use crate::web::documents::fields::{DESCRIPTION, Field, field, rare};
use crate::web::documents::resource_form::{Introduction, Preset, ResourceForm};
use roadstead_api::teams::Teams;
use roadstead_api::text::translated;

impl ResourceForm for Teams {
    const INTRODUCTION: Introduction = Introduction {
        explanation: translated(
            "You have no teams yet. A team has repositories, members, a quota and retention, and its administrators manage its robots and webhooks.",
            "您還沒有團隊。團隊擁有儲存庫、成員、配額和保留規則，其管理者可自行管理機器人帳號與 webhook。",
        ),
        add: translated("Add a team", "新增團隊"),
        purpose: translated(
            "Say which repositories the team has, and who may use them.",
            "指定團隊擁有哪些儲存庫，以及誰可以使用它們。",
        ),
    };
    const PRESETS: &[Preset] = &[
        Preset { title: translated("A team", "團隊"), name: "", yaml: "{description: A team}" },
        Preset {
            title: translated("With a quota and retention", "含配額與保留規則"),
            name: "",
            yaml: "{quota: {bytes: 100Gi}, retention: {keep: [v*, latest], remove: [{tags: pr-*, idleFor: 14d}], untaggedFor: 7d}}",
        },
    ];
    const FORM: &[Field] = &[
        DESCRIPTION,
        field("members", "Members", "成員", Rows(MEMBERS, translated("Add members", "新增成員"))),
        field("repositories", "Repositories", "儲存庫", Words("shop/**"))
            .hint("Only a registry administrator can change them.", "只有 registry 管理員可以變更。")
            .default_text("all below the name of the team", "團隊名稱之下的所有儲存庫"),
        field("quota.bytes", "Quota", "配額", Text("100Gi"))
            .hint("Only a registry administrator can change it.", "只有 registry 管理員可以變更。")
            .default_text("no limit", "沒有上限"),
        field("retention.remove", "Tags to delete", "要刪除的標籤", Rows(RULE, translated("Add a rule", "新增規則"))),
        field("retention.keep", "Always keep these tags", "永遠保留的標籤", Words("v* latest")),
        field(
            "retention.untaggedFor",
            "Delete untagged images that are unused for",
            "無標籤的映像檔閒置多久後刪除",
            Text("7d"),
        )
        .default_text("they stay, so no space is freed", "一律保留，因此不會釋放空間"),
        field("retention.mode", "Mode of retention", "保留規則的模式", OneOf(MODES)),
        rare("quota.tags", "The most tags", "標籤數上限", Text("5000")).default_text("no limit", "沒有上限"),
        rare(
            "retention.ignoreRunning",
            "Delete even if Kubernetes does not report which images run",
            "即使 Kubernetes 未回報執行中的映像檔也刪除",
            Flag,
        ),
        rare("namespaces", "Namespaces in Kubernetes", "Kubernetes 命名空間", Words("shop"))
            .hint("They count only in a RegistryTeam.", "只在 RegistryTeam 中有效。"),
        rare("namespaceSelector", "Labels of further namespaces", "其他命名空間的標籤", Pairs),
    ];
}

const MEMBERS: &[Field] = &[
    field("subjects", "Who", "對象", Words("group:corp:shop"))
        .hint("Such as user:alice or group:ldap:shop.", "例如 user:alice 或 group:ldap:shop。"),
    field("role", "Role", "角色", OneOf(ROLES))
        .hint("Those with full control manage the team.", "擁有完整控制權的成員可管理團隊。"),
];
