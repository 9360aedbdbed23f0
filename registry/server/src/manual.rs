//! The guides of the manual that the web UI shows. This is a module of the binary, so an edit of a guide compiles no library.

use roadstead::Guide;

macro_rules! guide {
    ($path:literal $(, $page:literal)*) => {
        Guide { path: $path, text: include_str!(concat!("../../../docs/", $path, ".md")), pages: &[$($page),*] }
    };
}

/// The first is for all other pages.
pub static GUIDES: &[Guide] = &[
    guide!("how-to/use-the-web-ui"),
    guide!("how-to/use-the-command-line"),
    guide!("how-to/first-administrator", "login"),
    guide!("how-to/see-what-needs-attention", "overview"),
    guide!("how-to/users-and-access", "users", "groups"),
    guide!("how-to/add-a-team", "teams"),
    guide!("how-to/serve-your-team"),
    guide!("how-to/credentials", "robots", "account"),
    guide!("how-to/policies", "policies", "access"),
    guide!("how-to/immutable-tags"),
    guide!("how-to/issuers", "issuers"),
    guide!("how-to/login-with-openid", "people"),
    guide!("how-to/audit", "audit"),
    guide!("how-to/find-a-noisy-client", "traffic", "refusals"),
    guide!("how-to/quotas", "quotas"),
    guide!("how-to/limit-an-account", "limits"),
    guide!("how-to/mirror-docker-hub", "mirrors"),
    guide!("how-to/move-from-distribution", "replications"),
    guide!("how-to/move-from-harbor"),
    guide!("how-to/second-site"),
    guide!("how-to/cross-an-air-gap"),
    guide!("how-to/retention", "retentions", "settings"),
    guide!("how-to/webhooks", "webhooks"),
    guide!("how-to/scan-images", "security"),
    guide!("how-to/guard-production", "gates"),
    guide!("how-to/accept-a-finding", "exceptions"),
    guide!("how-to/images-in-use"),
    guide!("how-to/notes", "notes"),
    guide!("how-to/promote-images", "promote"),
    guide!("how-to/delete-many-images", "selection"),
    guide!("how-to/delete-and-reclaim", "delete"),
    guide!("how-to/free-space", "space"),
    guide!("how-to/undo", "changes", "history", "deleted", "past"),
    guide!("how-to/backups", "registry"),
    guide!("reference/statistics", "usage"),
    guide!("reference/image-lists"),
    guide!("reference/artifacts", "compare"),
    guide!("reference/delegation"),
    guide!("reference/mirrors"),
    guide!("reference/replication"),
    guide!("reference/exports"),
    guide!("reference/retention"),
    guide!("reference/webhooks"),
];

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn each_link_between_guides_leads_to_its_heading_and_nothing_is_loaded() {
        roadstead::install_guides(GUIDES);
        let mut links = 0;
        for guide in GUIDES {
            let html = guide.to_html();
            assert!(html.starts_with("<h1") && !html.contains("<img") && !html.contains("style="), "{}", guide.path);
            for link in html
                .split("href=\"")
                .skip(1)
                .filter_map(|rest| rest.split('"').next())
                .filter(|link| !link.starts_with("https://"))
            {
                let (path, fragment) = link.trim_start_matches("/-/help/").split_once('#').unwrap_or_default();
                let target = if path.is_empty() { guide } else { GUIDES.iter().find(|it| it.path == path).unwrap() };
                assert!(fragment.is_empty() || target.to_html().contains(&format!("id=\"{fragment}\"")), "{link}");
                links += usize::from(!fragment.is_empty());
            }
        }
        assert!(links > 10);
    }
}
