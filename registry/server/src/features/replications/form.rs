//! The form of a replication in the web UI.

use crate::web::documents::fields::Input::{OneOf, Text};
use crate::web::documents::fields::{
    CA, Choice, DELTAS, Field, REALMS, REPOSITORIES, TAGS, by_default, choice, field, rare,
};
use crate::web::documents::resource_form::{Introduction, Preset, ResourceForm};
use roadstead_api::replications::{DEFAULT_INTERVAL, ReplicationBody, Replications};
use roadstead_api::text::translated;

impl ResourceForm for Replications {
    const INTRODUCTION: Introduction = Introduction {
        explanation: translated(
            "You have no replications yet. A replication copies repositories from or to another registry: to migrate, to run a second site, or to keep a copy.",
            "您還沒有複寫。複寫會從另一個 registry 複製儲存庫，或複製到該處，可用於遷移、建立第二站點或保存副本。",
        ),
        add: translated("Add a replication", "新增複寫"),
        purpose: translated(
            "Copy repositories from or to another registry, and keep the copies up to date.",
            "從另一個 registry 複製儲存庫，或複製到該處，並讓副本保持最新。",
        ),
    };
    const HAS_REMOTE: bool = true;
    const PRESETS: &[Preset] = PRESETS;
    const FORM: &[Field] = &[
        // A replication has exactly one of these two, and the other one is folded away.
        rare("from.url", "URL of the registry to copy from", "來源 registry 的網址", Text("https://old.example.com")),
        rare("to.url", "URL of the registry to push to", "推送目標 registry 的網址", Text("https://other.example.com")),
        REPOSITORIES.default_text("all repositories", "所有儲存庫"),
        field("deletions", "If the source deletes a tag", "來源刪除標籤時", OneOf(DELETIONS)),
        field(
            "definitions",
            "Accounts, policies and other definitions of the source",
            "來源的帳號、原則和其他定義",
            OneOf(DEFINITIONS),
        ),
        rare("pushes", "If a client pushes to a copied repository", "用戶端推送至複製的儲存庫時", OneOf(PUSHES)),
        rare(
            "onMiss",
            "If a client pulls an image that is not copied yet",
            "用戶端拉取尚未複製的映像檔時",
            OneOf(MISSES),
        ),
        TAGS,
        rare("into", "Put this before the names of the copies", "在副本的名稱前加上", Text("vendor"))
            .default_text("no prefix", "不加前綴"),
        rare("interval", "Compare with the source again after", "多久後再與來源比對", Text(""))
            .default_value(DEFAULT_INTERVAL),
        rare("bandwidth", "Bandwidth limit, in bytes per second", "頻寬上限（每秒位元組數）", Text("20Mi"))
            .default_text("no limit", "沒有上限"),
        DELTAS,
        Field {
            key: "from.realms",
            label: translated("Copying: other hosts that may get the account", "複製時：可取得帳號的其他主機"),
            ..REALMS
        },
        Field {
            key: "to.realms",
            label: translated("Pushing: other hosts that may get the account", "推送時：可取得帳號的其他主機"),
            ..REALMS
        },
        Field {
            key: "from.ca",
            label: translated("Copying: CA certificates to trust, in PEM", "複製時：信任的 CA 憑證（PEM）"),
            ..CA
        },
        Field {
            key: "to.ca",
            label: translated("Pushing: CA certificates to trust, in PEM", "推送時：信任的 CA 憑證（PEM）"),
            ..CA
        },
    ];

    fn remote_url(spec: ReplicationBody) -> Option<String> {
        Some(spec.from.or(spec.to)?.url)
    }
}

const DELETIONS: &[Choice] =
    &[by_default("Keep the copy", "保留副本"), choice("follow", "Delete the copy too", "一併刪除副本")];
const DEFINITIONS: &[Choice] =
    &[by_default("Do not copy them", "不複製"), choice("follow", "Follow them, for a failover", "跟隨，以備容錯移轉")];
const PUSHES: &[Choice] = &[by_default("Refuse the push", "拒絕推送"), choice("allow", "Accept the push", "接受推送")];
const MISSES: &[Choice] = &[
    by_default("Answer that it is not found", "回應找不到"),
    choice("fetch", "Fetch it from the source", "從來源擷取"),
];

const PRESETS: &[Preset] = &[
    Preset {
        title: translated("Migrate from another registry", "從其他 registry 遷移"),
        name: "old",
        yaml: "{from: {url: 'https://'}, pushes: allow, onMiss: fetch}",
    },
    Preset {
        title: translated("Second site", "第二站點"),
        name: "primary",
        yaml: "{from: {url: 'https://'}, deletions: follow, definitions: follow}",
    },
    Preset {
        title: translated("Push to another registry", "推送至其他 registry"),
        name: "",
        yaml: "{to: {url: 'https://'}}",
    },
    Preset {
        title: translated("Keep a copy", "保存副本"),
        name: "",
        yaml: "{from: {url: 'https://'}, into: vendor, interval: 1h}",
    },
];
