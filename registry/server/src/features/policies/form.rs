//! The form of a policy in the web UI.

use crate::web::documents::fields::Input::{OneOf, Rows, SomeOf, Text, Words};
use crate::web::documents::fields::{Choice, DESCRIPTION, Field, REPOSITORIES, by_default, choice, field, rare};
use crate::web::documents::resource_form::{Introduction, Preset, ResourceForm};
use roadstead_api::policies::Policies;
use roadstead_api::text::translated;

impl ResourceForm for Policies {
    const INTRODUCTION: Introduction = Introduction {
        explanation: translated(
            "You have no policies yet. A policy lets users, groups and robots pull from or push to repositories, and can keep tags from changing.",
            "您還沒有原則。原則可讓使用者、群組和機器人帳號拉取或推送儲存庫，也能禁止變更標籤。",
        ),
        add: translated("Add a policy", "新增原則"),
        purpose: translated(
            "Say who may do what in which repositories, and which tags must never change.",
            "指定誰可以在哪些儲存庫執行哪些操作，以及哪些標籤不可變更。",
        ),
    };
    const PRESETS: &[Preset] = PRESETS;
    const FORM: &[Field] = &[
        DESCRIPTION,
        field("rules", "Rules", "規則", Rows(RULE, translated("Add a rule", "新增規則")))
            .hint("A rule that denies wins over all that allow.", "拒絕的規則優先於所有允許的規則。"),
        field(
            "writeOnce",
            "Write-once tags",
            "不可變更的標籤",
            Rows(WRITE_ONCE, translated("Add write-once tags", "新增不可變更的標籤")),
        )
        .hint(
            "Only those who manage the repository can move or delete them.",
            "只有儲存庫的管理者可以移動或刪除這些標籤。",
        ),
    ];
}

const RULE: &[Field] = &[
    field("subjects", "Who", "對象", Words("group:developers"))
        .hint("Such as user:alice, robot:ci or everyone.", "例如 user:alice、robot:ci 或 everyone。"),
    REPOSITORIES,
    field("role", "Role", "角色", OneOf(ROLES))
        .hint("Each includes those before it.", "每個角色都包含排在它之前的角色。"),
    rare("allow", "Instead of a role, allow only", "不指定角色，只允許", SomeOf(VERBS)),
    rare("deny", "Instead of a role, deny", "不指定角色，改為拒絕", SomeOf(VERBS)),
    rare("groupsFrom", "{group} stands for the groups of this issuer", "{group} 代表這個簽發者的群組", Text("corp"))
        .default_text("the groups of the registry", "registry 的群組"),
];

pub const ROLES: &[Choice] = &[
    by_default("No role", "不指定角色"),
    choice("pull", "Pull", "拉取"),
    choice("create", "Push new tags", "推送新標籤"),
    choice("push", "Push and move tags", "推送及移動標籤"),
    choice("delete", "Push and delete", "推送和刪除"),
    choice("admin", "Full control", "完整控制"),
];

const VERBS: &[Choice] = &[
    choice("pull", "Pull", "拉取"),
    choice("push", "Push new tags", "推送新標籤"),
    choice("overwrite", "Move existing tags", "移動現有標籤"),
    choice("delete", "Delete", "刪除"),
    choice("admin", "Manage", "管理"),
];

const WRITE_ONCE: &[Field] = &[REPOSITORIES, field("tags", "Tags", "標籤", Words("v*"))];

const PRESETS: &[Preset] = &[
    Preset {
        title: translated("A team pushes", "團隊可推送"),
        name: "",
        yaml: "rules: [{subjects: 'group:developers', repositories: team/**, role: push}]",
    },
    Preset {
        title: translated("Public images", "公開的映像檔"),
        name: "",
        yaml: "rules: [{subjects: everyone, repositories: public/**, role: pull}]",
    },
    Preset {
        title: translated("Protect releases", "保護發行版本"),
        name: "",
        yaml: "writeOnce: [{repositories: team/**, tags: v*}]",
    },
];
