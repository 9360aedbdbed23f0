//! Turns the statements of an OpenVEX document into exceptions. None is wider than its statement. Pure.

use roadstead_api::exceptions::Exception;
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_signatures::vex::{self, Product};

/// Also returns the number of statements with another status. `repositories` are those of the command line.
pub fn exceptions(text: &str, repositories: &[String], expires: &str) -> Result<(Vec<Exception>, u32), String> {
    let parse = |text: &String| text.parse::<Pattern>().map_err(|why| format!("{text:?}: {why}"));
    let patterns = repositories.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let (document, mut all) = (vex::parse(text).map_err(|error| error.to_string())?, Vec::new());
    for statement in &document.statements {
        for Product { repository, digest, packages } in &statement.products {
            let advisory = &statement.advisory;
            let repositories = match repository {
                // A digest means the same image wherever it is promoted.
                _ if digest.is_some() && !patterns.is_empty() => repositories.to_vec(),
                Some(name) if patterns.is_empty() || matches_any(&patterns, name) => vec![name.clone()],
                Some(name) => {
                    return Err(format!(
                        "the statement on {advisory} is about {name}, which --repository does not match"
                    ));
                }
                None if patterns.is_empty() => {
                    return Err(format!(
                        "the statement on {advisory} names no repository; say where it applies with --repository"
                    ));
                }
                None => repositories.to_vec(),
            };
            let whole = Exception {
                advisory: Some(advisory.clone()),
                aliases: statement.aliases.clone(),
                repositories,
                digest: digest.map(|digest| digest.to_string()),
                reason: format!("{:.1000}", statement.reason),
                expires: expires.to_owned(),
                ..Exception::default()
            };
            all.extend(packages.iter().map(|it| Exception {
                package: Some(it.name.clone()),
                version: it.version.clone(),
                ..whole.clone()
            }));
            all.extend(packages.is_empty().then_some(whole));
        }
    }
    Ok((all, document.ignored))
}
