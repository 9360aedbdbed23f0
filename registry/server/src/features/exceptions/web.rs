//! The form of an exception in the web UI.

use crate::features::stored::web::StoredPages;
use crate::web::documents::fields::Input::{Text, Words};
use crate::web::documents::fields::{Field, Preset, field, rare, title};
use crate::web::texts::Texts;
use roadstead_api::exceptions::Exception;

impl StoredPages for Exception {
    const FORM: &[Field] = &[
        field("advisory", "Advisory", "弱點公告", Text("CVE-2021-44228")),
        field("repositories", "Repositories", "儲存庫", Words("prod/**")),
        field("reason", "Why the risk is accepted", "接受風險的原因", Text("")),
        field("expires", "Expires, in UTC", "到期時間（UTC）", Text("2027-03-31")),
        field("package", "Only in this package", "僅限這個套件", Text("")),
        field("digest", "Only in this image", "僅限這個映像檔", Text("sha256:…")),
        rare("version", "Only in this version of the package", "僅限套件的這個版本", Text("")),
        rare("aliases", "Other names of the advisory", "弱點公告的其他名稱", Words("GHSA-jfh8-c2jp-5v3q")),
        rare("gate", "Instead of an advisory: a whole gate", "不指定弱點公告，改為略過整個關卡", Text("")),
    ];
    const PRESETS: &[Preset] = &[
        Preset {
            title: title("An advisory, for 30 days", "一項弱點公告，30 天"),
            name: "",
            yaml: "{repositories: prod/**, reason: '', expires: '$NEXT_MONTH'}",
        },
        Preset {
            title: title("In an emergency: one image passes a gate", "緊急狀況：讓一個映像檔通過關卡"),
            name: "",
            yaml: "{gate: prod, repositories: prod/**, reason: '', expires: '$TOMORROW'}",
        },
    ];

    fn delete_hint(t: &Texts) -> &'static str {
        t.security.delete_exception_hint
    }
}
