//! The page of a team: its usage, its objects with the ways to add one, and its document.

use askama::Template;

use crate::features::accounts::web::accounts;
use crate::web::documents::{ResourcePages, editor};
use crate::web::forms::fingerprint;
use crate::web::frame::{Frame, query};
use crate::web::questions::Question;
use crate::web::texts::{Language, Texts};
use crate::web::{PageContext, PageError, PageResult, page};
use roadstead_api::policies::Policies;
use roadstead_api::resource::Resource;
use roadstead_api::retention::Retentions;
use roadstead_api::teams::{NamedTeam, TeamBody, TeamUsage, Teams};
use roadstead_api::webhooks::Webhooks;
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::team;
use roadstead_types::display::display_size;

#[derive(Template)]
#[template(path = "teams/team.html")]
struct TeamPage {
    frame: Frame,
    name: String,
    /// Each pattern, and the page of its repositories.
    repositories: Vec<(String, String)>,
    usage: Option<(String, TeamUsage)>,
    managed_by: Option<String>,
    /// About the objects that have stopped.
    warnings: Vec<String>,
    sections: Vec<Section>,
    /// The HTML of the form, or else the document for one who cannot change it here.
    editor: Option<String>,
    document: String,
    shown: String,
}

/// The objects of one kind.
struct Section {
    title: &'static str,
    /// The page that adds one.
    add: String,
    /// The beginning of their addresses, and their names.
    path: &'static str,
    names: Vec<String>,
}

async fn names<R: crate::api::ResourceHandler>(context: &PageContext) -> Result<Vec<String>, PageError> {
    Ok(context.call(R::list()).await?.0.iter().map(|object| R::name(object).to_owned()).collect())
}

async fn sections(context: &PageContext, named: &NamedTeam) -> Result<Vec<Section>, PageError> {
    let t = context.texts();
    let first = named.definition.repositories.first().map_or("", String::as_str);
    let new = query([("repositories", first), ("name", &team::object_name(&named.name, ""))]);
    let robots = accounts(context, AccountKind::Robot).await?.into_iter().map(|robot| robot.name).collect();

    let section = |title, path: &'static str, mut names: Vec<String>| {
        names.retain(|name| team::named_in(name) == Some(&named.name));
        // The document below is the source of the team's own policy.
        names.retain(|name| path != Policies::PLURAL || team::of_subject(name).is_none());
        let add = if path == "robots" { format!("/-/access/{first}") } else { format!("/-/{path}{new}#new") };
        Section { title, add, path, names }
    };
    Ok(vec![
        section(t.robots, "robots", robots),
        section(t.webhooks, Webhooks::PLURAL, names::<Webhooks>(context).await?),
        section(t.retentions, Retentions::PLURAL, names::<Retentions>(context).await?),
        section(t.policies, Policies::PLURAL, names::<Policies>(context).await?),
    ])
}

impl ResourcePages for Teams {
    fn title(language: Language) -> &'static str {
        language.texts().teams
    }

    fn summary(_: &Texts, NamedTeam { definition, usage, .. }: NamedTeam) -> String {
        let parts =
            [definition.repositories.join(" "), definition.description, usage.map(|it| it.text()).unwrap_or_default()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" · ")
    }

    fn delete_hint(t: &Texts) -> &'static str {
        t.delete_team_hint
    }

    fn can_create(context: &PageContext) -> bool {
        context.repository_admin.is_administrator
    }

    async fn object_page(context: &PageContext, named: NamedTeam) -> PageResult {
        let frame = Frame::new(context);
        let sections = sections(context, &named).await?;
        let NamedTeam { name, definition, managed_by, usage, warnings } = named;

        let address = |pattern: &String| match pattern.strip_suffix("/**") {
            Some(prefix) => format!("/-/team/{prefix}"),
            None => format!("/-/usage/{pattern}"),
        };
        let editor = managed_by.is_none().then(|| editor::of_spec::<Self>(&frame, &name, &definition));

        page(&TeamPage {
            repositories: definition.repositories.iter().map(|pattern| (pattern.clone(), address(pattern))).collect(),
            usage: usage.map(|usage| (display_size(usage.bytes), usage)),
            editor: editor.transpose()?,
            document: crate::web::documents::yaml(&definition)?,
            shown: fingerprint(&definition),
            frame,
            name,
            managed_by,
            warnings,
            sections,
        })
    }

    async fn change_question(
        context: &PageContext,
        name: &str,
        before: Option<&TeamBody>,
        after: &TeamBody,
    ) -> Result<Question, PageError> {
        let kept = after.parse(name, false).map(|team| team.repositories).unwrap_or_default();
        let is_lost = |text: &String| text.parse().is_ok_and(|pattern| !kept.iter().any(|own| own.covers(&pattern)));
        let loses = !kept.is_empty() && before.is_some_and(|before| before.repositories.iter().any(is_lost));
        Ok(if loses { Question::of(context.texts().narrow_team_hint) } else { Question::default() })
    }
}
