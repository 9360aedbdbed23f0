//! Limits in the web UI: their form, and the warnings on their page.

use crate::features::stored::web::{StoredPages, render_warnings};
use crate::web::documents::fields::Input::{Text, Words};
use crate::web::documents::fields::{Field, field};
use crate::web::documents::resource_form::{Introduction, Preset};
use crate::web::texts::{Texts, fill};
use crate::web::{PageContext, PageError};
use roadstead_api::accounts::GetAccount;
use roadstead_api::limits::{Limit, missing_account};
use roadstead_api::stored::Named;
use roadstead_api::text::{Translated, translated};
use roadstead_config::input::quantities::format_bytes;

impl StoredPages for Limit {
    const TITLE: Translated = translated("Limits", "限速");
    const INTRODUCTION: Introduction = Introduction {
        explanation: translated(
            "You have no limits yet. Accounts share the registry fairly without them. A limit slows an account down also while the registry has room.",
            "您還沒有限速。即使沒有限速，各帳號也會公平分用 registry。限速會在 registry 仍有餘裕時也放慢帳號。",
        ),
        add: translated("Add a limit", "新增限速"),
        purpose: translated(
            "Limit the requests and bytes that an account may have each second.",
            "限制帳號每秒的請求數與位元組數。",
        ),
    };
    const PRESETS: &[Preset] = &[
        Preset {
            title: translated("Each robot", "每個機器人"),
            name: "robots",
            yaml: "{subjects: 'robot:*', requestsPerSecond: 200, bandwidth: 100Mi}",
        },
        Preset {
            title: translated("Each anonymous address", "每個匿名位址"),
            name: "each-anonymous",
            yaml: "{subjects: anonymous, requestsPerSecond: 20, bandwidth: 20Mi}",
        },
    ];
    const FORM: &[Field] = &[
        field("subjects", "Accounts", "帳號", Words("robot:ci"))
            .hint("Each account that matches has the whole limit.", "每個符合的帳號各自擁有完整的額度。"),
        field("requestsPerSecond", "Requests per second", "每秒請求數", Text("100"))
            .default_text("no limit", "沒有上限"),
        field("bandwidth", "Bytes per second", "每秒位元組數", Text("50Mi")).default_text("no limit", "沒有上限"),
    ];

    fn delete_hint(t: &Texts) -> &'static str {
        t.delete_limit_hint
    }

    fn description(&self, t: &Texts) -> String {
        let requests = self.requests_per_second.map(|requests| fill(t.requests_per_second, &requests.to_string()));
        let bytes = self.bytes_per_second().ok().flatten().map(|bytes| format!("{}/s", format_bytes(bytes)));
        let rates: Vec<_> = requests.into_iter().chain(bytes).collect();
        format!("{}: {}", self.subjects.join(", "), rates.join(", "))
    }

    async fn details(context: &PageContext, named: &Named<Self>) -> Result<String, PageError> {
        let mut warnings = Vec::new();
        for (kind, name) in named.spec.named_accounts() {
            let found = context.call(GetAccount { kind, name: name.clone() }).await;
            if found.is_err_and(|error| error.status == http::StatusCode::NOT_FOUND) {
                warnings.push(missing_account(kind, &name));
            }
        }
        render_warnings(context, warnings)
    }
}
