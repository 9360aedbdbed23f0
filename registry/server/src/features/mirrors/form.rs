//! The form of a mirror in the web UI.

use crate::web::documents::fields::Input::{Flag, OneOf, Rows, Text, Words};
use crate::web::documents::fields::{CA, Choice, DELTAS, Field, REALMS, by_default, choice, field, rare};
use crate::web::documents::resource_form::{Introduction, Preset, ResourceForm};
use roadstead_api::mirrors::{DEFAULT_FRESH, DEFAULT_UNUSED, FOREVER, MirrorBody, Mirrors};
use roadstead_api::text::{Translated, translated};

impl ResourceForm for Mirrors {
    const INTRODUCTION: Introduction = Introduction {
        explanation: translated(
            "You have no mirrors yet. A mirror caches the images of another registry, such as Docker Hub, and still serves them when that registry is down.",
            "您還沒有鏡像站。鏡像站會快取其他 registry（例如 Docker Hub）的映像檔，即使對方故障也能繼續提供。",
        ),
        add: translated("Add a mirror", "新增鏡像站"),
        purpose: translated(
            "Cache the images of another registry, the upstream, as clients pull them.",
            "在用戶端拉取時，快取另一個 registry（上游）的映像檔。",
        ),
    };
    const NAME_HINT: Option<Translated> =
        Some(translated("The names of its images begin with it.", "其映像檔的名稱會以此開頭。"));
    const HAS_REMOTE: bool = true;
    const PRESETS: &[Preset] = PRESETS;
    const FORM: &[Field] = &[
        field("from", "Upstream", "上游", Rows(UPSTREAM, translated("Add an address", "新增位址")))
            .hint("Several addresses are tried in order.", "有多個位址時會依序嘗試。"),
        field("unused", "Evict images that are not pulled for", "多久未被拉取即清除映像檔", Text(""))
            .default_value(DEFAULT_UNUSED),
        field("bytes", "Size limit", "大小上限", Text("500Gi")).default_text("no limit", "沒有上限"),
        ONLY,
        rare("fresh", "Ask the upstream about a tag again after", "多久後再向上游確認標籤", Text(""))
            .default_value(DEFAULT_FRESH),
        rare("stale", "If the upstream fails, keep serving tags for", "上游故障時繼續提供標籤多久", Text("7d"))
            .default_value(FOREVER),
        rare("vanished", "If the upstream deletes a tag", "上游刪除標籤時", OneOf(VANISHED)),
        DELTAS,
        rare("aliases", "Other host names of the upstream", "上游的其他主機名稱", Words("registry.example.com:5000")),
        rare(
            "hosts",
            "Hosts of this registry that serve only this mirror",
            "本站專供此鏡像站使用的主機名稱",
            Words("hub.example.com"),
        ),
        rare(
            "tags",
            "Tags with an interval of their own",
            "另訂確認間隔的標籤",
            Rows(EXCEPTION, translated("Add tags", "新增標籤")),
        ),
        rare(
            "routes",
            "Routes, for a group of mirrors",
            "鏡像站群組的路由",
            Rows(ROUTE, translated("Add a route", "新增路由")),
        )
        .hint(
            "The first route that matches a name decides which repository answers.",
            "第一個符合名稱的路由決定由哪個儲存庫回應。",
        ),
    ];

    fn remote_url(spec: MirrorBody) -> Option<String> {
        Some(spec.from?.into_iter().next()?.url)
    }
}

const ONLY: Field = rare("repositories", "Only these repositories", "僅限這些儲存庫", Words("library/*"))
    .default_text("all repositories", "所有儲存庫");

const VANISHED: &[Choice] = &[
    by_default("The default; an existing mirror keeps its choice", "預設值；既有的鏡像站維持原本的選擇"),
    choice(
        "recent",
        "Delete it here if it was withdrawn within two weeks after the first fetch (default)",
        "若在首次取得後兩週內遭撤下，一併在此刪除（預設）",
    ),
    choice("keep", "Keep serving it, with a warning", "繼續提供並發出警告"),
    choice("follow", "Delete it here too", "一併在此刪除"),
];

const UPSTREAM: &[Field] = &[
    field("url", "URL", "網址", Text("https://registry.example.com")),
    REALMS,
    rare(
        "public",
        "Let anonymous clients pull what only the account sees",
        "允許匿名用戶端拉取只有該帳號可見的內容",
        Flag,
    ),
    CA,
];

const EXCEPTION: &[Field] = &[
    field("pattern", "Tags", "標籤", Text("v*")),
    field("fresh", "Ask the upstream again after", "多久後再向上游確認", Text(FOREVER)),
    ONLY,
];

const ROUTE: &[Field] = &[
    field("repositories", "Requested repositories", "用戶端要求的儲存庫", Words("library/*")),
    field("into", "Put this before their names", "在名稱前加上", Text("docker.io"))
        .default_text("no prefix", "不加前綴"),
];

const PRESETS: &[Preset] = &[
    Preset {
        title: translated("Docker Hub", "Docker Hub"),
        name: "docker.io",
        yaml: "{from: 'https://registry-1.docker.io'}",
    },
    Preset { title: translated("GitHub", "GitHub"), name: "ghcr.io", yaml: "{from: 'https://ghcr.io'}" },
    Preset { title: translated("Quay", "Quay"), name: "quay.io", yaml: "{from: 'https://quay.io'}" },
    Preset {
        title: translated("Kubernetes", "Kubernetes"),
        name: "registry.k8s.io",
        yaml: "{from: 'https://registry.k8s.io'}",
    },
    Preset { title: translated("Another registry", "其他 registry"), name: "", yaml: "{from: 'https://'}" },
    Preset {
        title: translated("Group", "群組"),
        name: "all",
        yaml: "{hosts: [docker.example.com], routes: [{repositories: ['team/**']}, {repositories: ['library/*'], into: docker.io}]}",
    },
];
