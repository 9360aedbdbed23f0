//! The texts about scans, signatures, gates and exceptions.

use roadstead_protocol::scan::ScanState;
use roadstead_types::finding::Severity;

texts! {
    SecurityTexts:
    title: "Security", "安全性";
    vulnerabilities: "Vulnerabilities", "弱點";
    findings_of_latest: "Findings of the latest push", "最近推送的弱點";
    advisory: "Advisory", "弱點公告";
    severity: "Severity", "嚴重性";
    package: "Package", "套件";
    fixed_in: "Fixed in", "修正版本";
    no_fix: "no fix", "尚無修正";
    critical: "critical", "嚴重";
    high: "high", "高風險";
    medium: "medium", "中風險";
    low: "low", "低風險";
    unknown: "unknown", "風險不明";
    count: "{} {}", "{} 個{}";

    scanned: "scanned", "已掃描";
    scanning: "being scanned", "掃描中";
    queued: "waits for its scan", "等待掃描";
    unscanned: "not scanned", "未掃描";
    unsupported: "cannot be scanned", "無法掃描";
    failed: "scan failed", "掃描失敗";
    partly: "a platform: {}", "部分平台：{}";
    no_findings: "no findings", "未發現弱點";
    end_of_life: "end of life", "已終止支援";
    outdated: "outdated result", "結果已過時";
    no_packages: "no packages found by the scan", "掃描未找到套件";
    partial: "scanned only in part", "僅部分掃描";
    packages_of_scan: "These packages were found by its scan.", "這些套件由掃描取得。";
    unknown_findings: "This image has no complete scan result, so its vulnerabilities are not known.", "這個映像檔沒有完整的掃描結果，因此無法得知其弱點。";
    nothing_to_scan: "This artifact has no file system to scan.", "這個成品沒有可掃描的檔案系統。";
    none_known: "The database has no advisory for the packages that Trivy has found.", "資料庫中沒有適用於 Trivy 所找到套件的弱點公告。";
    none_fixable: "None of the findings has a fix.", "這些弱點都還沒有修正版本。";
    all: "All", "全部";
    fixable: "With a fix", "可修正";
    read: "Image scanned", "映像檔掃描時間";
    database: "Advisories updated", "弱點公告更新時間";
    download_sbom: "Download the SBOM", "下載 SBOM";
    scan_again: "Scan again", "重新掃描";
    done_queued: "{} is queued. Its results stay until the scan ends.", "{} 已排入佇列，掃描結束前會保留目前的結果。";

    signed_by: "Signed by {}", "簽署者：{}";
    signature_verified: "signature verified", "簽章已驗證";
    not_verified: "Attached, but not verified. The registry verifies only the signers that gates name.", "已附加，但未經驗證。登錄伺服器只驗證關卡指定的簽署者。";
    gates: "Gates", "關卡";
    gate: "Gate {}", "關卡 {}";
    gates_unknown: "The gates could not be checked:", "無法檢查關卡：";
    passes: "passes", "通過";
    waits: "waits for the scan", "等待掃描";
    refuses: "refuses this image", "拒絕這個映像檔";
    would_refuse: "would refuse this image, but its mode is {}", "原會拒絕這個映像檔，但其模式為 {}";
    needs_signature: "needs a signature", "需要簽章";
    checks_findings: "findings must be less severe than {}", "弱點的嚴重性必須低於「{}」";
    checks_pulls: "also checks pulls", "也檢查拉取";
    refused: "A gate has refused this image", "關卡拒絕了這個映像檔";
    refused_hint: "No tag was changed. If a finding is the reason, push an image without it. An administrator can also add an exception beside the finding.", "標籤沒有任何變更。若原因是弱點，請推送已修正的映像檔。管理員也可以在該弱點旁新增例外。";
    see_findings: "See the findings of this image", "查看這個映像檔的弱點";
    admission_stays: "A gate evaluates an image when it gets a guarded tag or, if it guards pulls, at the first pull. What it has admitted stays admitted.", "關卡會在映像檔取得受保護的標籤時判定；若也保護拉取，則在首次拉取時判定。已放行的映像檔不會再被撤回。";
    exception: "exception {}", "例外 {}";
    exceptions: "Exceptions", "例外";
    excepted: "has exceptions", "已設例外";
    add_exception: "Add an exception", "新增例外";
    would_pass: "Tags that pass", "通過的標籤";
    would_be_refused: "Tags that would be refused", "會被拒絕的標籤";
    report_hint: "These tags stay. Images that were admitted can still be pulled.", "這些標籤會保留。已放行的映像檔仍可拉取。";
    delete_gate_hint: "The gate stops at once, so images that it refuses can be tagged and pulled. This cannot be undone.", "關卡會立即失效，原本被拒絕的映像檔將可加上標籤和拉取。這項操作無法復原。";
    delete_exception_hint: "Gates count the finding again. Images that were admitted stay admitted.", "關卡會再次計入這項弱點。已放行的映像檔不受影響。";

    new_findings: "New in the newer image", "較新的映像檔新增的弱點";
    fixed_findings: "Fixed in the newer image", "較新的映像檔已修正的弱點";
    same_findings: "Both images have the same findings.", "兩個映像檔的弱點相同。";
    not_compared: "The findings were not compared: an image has no scan result.", "未比較弱點：有映像檔沒有掃描結果。";

    running_findings: "Fixable findings in running images", "執行中映像檔的可修正弱點";
    no_running_findings: "No scanned running image has a finding with a fix.", "已掃描的執行中映像檔都沒有可修正的弱點。";
    nothing_runs: "No cluster reports that it runs an image that you can see.", "沒有叢集回報正在執行您可以檢視的映像檔。";
    find: "Find images", "尋找映像檔";
    advisory_or_package: "Advisory or package", "弱點公告或套件";
    package_version: "Version of the package (optional)", "套件版本（選填）";
    only_running: "Only running", "僅限執行中";
    images_with: "Images with {}", "含有 {} 的映像檔";
    none_affected: "No scanned image has it.", "已掃描的映像檔都沒有這個項目。";
    none_running_affected: "No scanned running image has it.", "已掃描的執行中映像檔都沒有這個項目。";
    similar_packages: "No package is called exactly that. Images have these:", "沒有完全相符的套件。映像檔中有以下相近的套件：";
    more_uses: "The list is incomplete.", "清單不完整。";
    no_more: "There are no further images.", "沒有其他映像檔了。";
    incomplete: "Some images have no complete scan result, and may be affected too.", "部分映像檔沒有完整的掃描結果，也可能受到影響。";
    coverage: "Coverage", "掃描範圍";
    coverage_hint: "Each platform counts as an image.", "每個平台各計為一個映像檔。";
    scanned_images: "Scanned", "已掃描";
    outdated_images: "Outdated results", "過時的結果";
    unscanned_images: "Not scanned", "未掃描";
    running_unscanned: "Running, not scanned", "執行中但未掃描";
    running_elsewhere: "Running, but not in this registry", "執行中但不在此登錄伺服器的映像檔";
    no_database: "No scanner has loaded a database yet.", "尚無掃描器載入資料庫。";
    confirm_database: "Accept the new database", "接受新的資料庫";
    problems: "Failed and unsupported scans", "失敗及不支援的掃描";
    no_scanner: "No scanner has run, so no vulnerabilities are known. Install Trivy, and start the registry with this command. In Kubernetes, set spec.scanning.", "尚未執行過掃描器，因此無法得知任何弱點。請安裝 Trivy，並以這個命令啟動登錄伺服器。在 Kubernetes 中，請設定 spec.scanning。";

    scanner: "Scanner", "掃描器";
    scanner_hint: "A scanner can run roadstead scanner, and so read all images and report their findings.", "掃描器可以執行 roadstead scanner，因此能讀取所有映像檔並回報其弱點。";
    second_site: "Second site", "第二站點";
    second_site_hint: "A second site can read all images and definitions, with the hashes of passwords and tokens.", "第二站點可以讀取所有映像檔和定義，包含密碼和權杖的雜湊值。";
    lacking: "Definitions of the source that this registry lacks", "此 registry 缺少的來源定義";
    only_tags: "Tags and images", "標籤和映像檔";
    with_events: "With scans and gates", "包含掃描和關卡";
}

impl SecurityTexts {
    pub const fn of_severity(&self, severity: Severity) -> &'static str {
        match severity {
            Severity::Critical => self.critical,
            Severity::High => self.high,
            Severity::Medium => self.medium,
            Severity::Low => self.low,
            Severity::Unknown => self.unknown,
        }
    }

    pub const fn of_state(&self, state: ScanState) -> &'static str {
        match state {
            ScanState::Scanned => self.scanned,
            ScanState::Scanning => self.scanning,
            ScanState::Queued => self.queued,
            ScanState::Unscanned => self.unscanned,
            ScanState::Unsupported => self.unsupported,
            ScanState::Failed => self.failed,
        }
    }
}
