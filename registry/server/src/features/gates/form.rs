//! The form of a gate in the web UI.

use crate::web::documents::fields::Input::{Flag, Lines, OneOf, Rows, Text, Words};
use crate::web::documents::fields::{Choice, Field, REPOSITORIES, TAGS, by_default, choice, field, rare};
use crate::web::documents::resource_form::{Introduction, Preset};
use roadstead_api::text::translated;

pub const INTRODUCTION: Introduction = Introduction {
    explanation: translated(
        "You have no gates yet. A gate keeps unsigned or vulnerable images out of repositories such as prod/**, whoever pushes them.",
        "您還沒有關卡。無論由誰推送，關卡都能阻止未簽署或有弱點的映像檔進入 prod/** 等儲存庫。",
    ),
    add: translated("Add a gate", "新增關卡"),
    purpose: translated(
        "Choose which checks an image must pass before it gets a tag in these repositories.",
        "選擇映像檔在這些儲存庫取得標籤前，必須通過哪些檢查。",
    ),
};

pub const FORM: &[Field] = &[
    REPOSITORIES,
    field("mode", "Mode", "模式", OneOf(MODES))
        .hint("Only Enforce refuses images. Existing tags stay.", "只有 Enforce 會拒絕映像檔。現有的標籤會保留。"),
    field("signedBy", "Required signature", "必要的簽章", Rows(SIGNER, translated("Add a signer", "新增簽署者")))
        .hint("One of these signers must have signed the image.", "映像檔必須由其中一位簽署者簽署。"),
    field("vulnerabilities.severity", "Findings that fail the check", "不予通過的弱點", OneOf(SEVERITIES))
        .hint("This check needs a scanner.", "這項檢查需要掃描器。"),
    rare("pulls", "Also check each image when it is first pulled", "映像檔首次被拉取時也進行檢查", Flag).hint(
        "A gate on a mirror needs this, since clients push nothing there.",
        "用戶端不會推送至鏡像站，因此鏡像站的關卡需要這項設定。",
    ),
    TAGS,
    rare("vulnerabilities.fixable", "Findings without a fix", "尚無修正的弱點", OneOf(UNFIXED)),
    rare("vulnerabilities.unscanned", "Images that are not scanned", "未掃描的映像檔", OneOf(UNSCANNED)),
    rare(
        "vulnerabilities.noPackages",
        "Images in which no package was found",
        "找不到套件的映像檔",
        OneOf(NO_PACKAGES),
    ),
    rare("vulnerabilities.databaseAge", "Maximum age of the database of advisories", "弱點資料庫最久可用", Text(""))
        .hint("With an older one, no image counts as scanned.", "超過後，所有映像檔都視為未掃描。")
        .default_value("7d"),
    rare("readers", "Accounts whose pulls are not checked", "拉取時不檢查的帳號", Words("robot:second-site")),
    rare("trustedRoot", "Trusted root for keyless signers", "無金鑰簽署者的信任根", Lines)
        .hint("The content of a trusted_root.json.", "即 trusted_root.json 的內容。")
        .default_text("the public Sigstore", "公開的 Sigstore"),
];

const MODES: &[Choice] = &[
    by_default("Choose a mode", "請選擇模式"),
    choice("Report", "Report: only list images that fail", "Report：只列出未通過的映像檔"),
    choice("Warn", "Warn: admit them, with a warning", "Warn：放行並發出警告"),
    choice("Enforce", "Enforce: refuse images that fail", "Enforce：拒絕未通過的映像檔"),
];

const SEVERITIES: &[Choice] = &[
    by_default("None: do not check findings", "無：不檢查弱點"),
    choice("critical", "Critical", "嚴重"),
    choice("high", "High or worse", "高風險以上"),
    choice("medium", "Medium or worse", "中風險以上"),
    choice("low", "Low or worse", "低風險以上"),
    choice("unknown", "All, also of unknown severity", "全部，包含風險不明"),
];

const UNFIXED: &[Choice] = &[
    by_default("As before; a new gate counts them", "維持不變；新關卡會計入"),
    choice("false", "Count them too", "一併計入"),
    choice("true", "Ignore them", "忽略"),
];
const UNSCANNED: &[Choice] = &[by_default("They fail", "不予通過"), choice("Allow", "They pass", "通過")];
const NO_PACKAGES: &[Choice] = &[
    by_default("Like images that are not scanned", "比照未掃描的映像檔"),
    choice("Refuse", "They fail", "不予通過"),
    choice("Allow", "They pass", "通過"),
];

const SIGNER: &[Field] = &[
    field("name", "Name of the signer", "簽署者名稱", Text("release"))
        .hint("Pages show it after “Signed by”.", "頁面會將它顯示為簽署者。"),
    field("key", "Public key", "公開金鑰", Lines).hint(
        "Paste the content of cosign.pub. A keyless signer has none.",
        "請貼上 cosign.pub 的內容。無金鑰簽署者請留空。",
    ),
    rare(
        "issuer",
        "Keyless: URL of the issuer",
        "無金鑰：簽發者網址",
        Text("https://token.actions.githubusercontent.com"),
    ),
    rare("identity", "Keyless: identity in the certificate", "無金鑰：憑證中的身分", Text("release@example.com")),
    rare("sourceRepository", "Keyless: source repository", "無金鑰：原始碼儲存庫", Text("https://github.com/acme/app")),
    rare("sourceOwner", "Keyless: owner of the source", "無金鑰：原始碼的擁有者", Text("https://github.com/acme")),
    rare("predicate", "Type of attestation", "證明的類型", Text("https://slsa.dev/provenance/v1"))
        .default_text("a signature of cosign", "cosign 的簽章"),
];

/// Those about findings only report: without a scanner, they would refuse every image.
pub const PRESETS: &[Preset] = &[
    Preset {
        title: translated("No critical findings", "沒有嚴重弱點"),
        name: "",
        yaml: "{repositories: prod/**, mode: Report, vulnerabilities: {severity: critical}}",
    },
    Preset {
        title: translated("Signed with a key", "以金鑰簽署"),
        name: "",
        yaml: "{repositories: prod/**, mode: Enforce, signedBy: [{name: release}]}",
    },
    Preset {
        title: translated("Signed by GitHub Actions", "由 GitHub Actions 簽署"),
        name: "",
        yaml: "{repositories: prod/**, mode: Enforce, signedBy: [{issuer: 'https://token.actions.githubusercontent.com', \
               identity: 'https://github.com/OWNER/REPOSITORY/.github/workflows/release.yml@refs/tags/*', \
               sourceRepository: 'https://github.com/OWNER/REPOSITORY'}]}",
    },
    Preset {
        title: translated("Pulls from a mirror", "從鏡像站拉取"),
        name: "",
        yaml: "{repositories: docker.io/**, mode: Report, pulls: true, vulnerabilities: {severity: critical}}",
    },
];
