//! The texts about traffic and refusals. The reasons have theirs in [`roadstead_api::activity`].

texts! {
    ActivityTexts:
    incomplete: "This is not complete.", "資料不完整。";
    counted_since: "Counted since", "計數起點：";
    processes: "Processes:", "程序：";

    traffic: "Traffic", "流量";
    minutes: "Last minutes", "最近幾分鐘";
    order: "Sort by", "排序依據";
    by_share: "Requests or bytes", "請求數或位元組數";
    requests: "Requests", "請求數";
    bytes: "Bytes", "位元組數";
    received: "Received", "接收";
    sent: "Sent", "傳送";
    clients: "Clients", "用戶端";
    no_traffic: "No such requests were counted.", "沒有計入符合的請求。";
    only_largest: "Only the largest are shown. Filter to see others.", "只顯示用量最大的項目。請篩選以查看其他項目。";

    refusals: "Refusals", "拒絕紀錄";
    see_refusals: "See the refused requests of the last hour", "查看最近一小時遭拒絕的請求";
    request: "Request", "請求";
    times: "{} times", "{} 次";
    with_routine: "Include routine ones", "包含例行的拒絕";
    no_refusals: "No such refusals were recorded.", "沒有符合的拒絕紀錄。";
    only_newest: "Only the newest are shown. Filter to see others.", "只顯示最新的紀錄。請篩選以查看其他紀錄。";
    routine: "Routine refusals that are not shown: {}. Each client is first asked to log in, and checks what it must push.", "未顯示的例行拒絕：{} 次。每個用戶端都會先被要求登入，並在推送前檢查需要上傳的內容。";
    pull: "Pull", "拉取";
    push: "Push", "推送";
    delete: "Deletion", "刪除";
    login: "Login", "登入";
    other: "Other", "其他";
}
