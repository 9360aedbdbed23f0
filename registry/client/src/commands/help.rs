//! Arranges `--help`: commands in groups, examples, and the options of the server apart from those of a client. Each `list` is
//! also called `ls`.

use clap::{Args, Command};

use crate::ConfigArgs;

/// The headings of the commands, with their names.
const GROUPS: [(&str, &str); 7] = [
    ("Login commands", "login logout whoami"),
    (
        "Image commands",
        "search repository tag image du pulls uses preloads events note promote release undo export import",
    ),
    ("Security commands", "vulnerabilities affected sbom scan check gate exception"),
    ("Access commands", "team user robot group token session person policy issuer limit audit refusals"),
    ("Automation commands", "retention webhook mirror replication quota"),
    ("Server commands", "serve scanner overview status traffic config backup restore scrub index certificates"),
    ("Other commands", "completions man-pages credential-provider"),
];

/// Each is shown by the commands with which it begins. Arguments have no spaces.
pub const EXAMPLES: &str = "\
login registry.example.com --user alice
login localhost:5000
login registry.example.com --device --docker
search checkout
repository list payments --sort pushed
tag list team/app 'v2.*' --sort version
tag delete 'team/app:pr-*' --older-than 30d --dry-run
tag move team/app:stable team/app:1.4
tag history team/app:stable
image list team/app --sort size
image show team/app:1.4 --platform linux/arm64
image diff team/app:1.3 team/app:1.4
image prune team/app --older-than 7d --dry-run
image delete team/app:1.3
du payments
du --free-space
pulls payments
pulls 'payments/api:*' --days 7
uses team/app:1.4
preloads team/app:1.4 --wait
events --repository 'team/**' --follow
promote build/app:7f3c prod/app:stable
undo 8123
vulnerabilities team/app:1.4 --fixable --severity high
affected CVE-2021-44228 --running
affected --package log4j-core
check build/app:7f3c --for prod/app:stable --wait
gate try gate.yaml
gate apply prod gate.yaml
exception add CVE-2021-44228 --repository 'prod/**' --expires 30d --reason unreachable
exception import app.openvex.json --repository 'prod/**'
scanner --url registry.example.com --database ghcr.io/aquasecurity/trivy-db:2
team apply shop team.yaml
overview --kubernetes images/images
user create alice --administrator
token create --expires 90d
policy apply team policy.yaml
policy explain user:bob push team/app
limit set robot:ci --requests 100 --bandwidth 50Mi
audit --repository team/app --since 2h
refusals team/app:1.4
refusals --account robot:ci --since 10m
traffic
traffic --account robot:ci --since 1m
retention try retention.yaml
retention apply builds retention.yaml
webhook apply chat webhook.yaml
webhook failures chat
webhook test chat webhook.yaml
mirror apply docker.io
mirror check docker.io
replication apply old replication.yaml
replication diff old
replication finish old
replication finish primary --force
export /media/disk --since roadstead-receipt.json --volume-size 25GB
import /media/disk --deletions follow
import /var/lib/registry --url registry.example.com
user import htpasswd
image packages team/app:1.4 openssl
image values charts/app:1.0.0
serve --data /var/lib/roadstead";

pub(super) fn arrange(root: Command) -> Command {
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();

    let mut lines = vec!["{about}\n\n{usage-heading} {usage}".to_owned()];
    for (heading, names) in GROUPS {
        lines.push(format!("\n{header}{heading}:{header:#}"));
        for command in names.split(' ').filter_map(|name| root.find_subcommand(name)) {
            lines.push(format!(
                "  {literal}{:width$}{literal:#}  {}",
                command.get_name(),
                command.get_about().unwrap_or_default()
            ));
        }
    }
    lines.push(format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}"));

    let server = ConfigArgs::augment_args(Command::new(""));
    root.help_template(lines.join("\n")).mut_subcommands(|command| arrange_one(command, "", &server))
}

/// `server` has the options of the configuration.
fn arrange_one(mut command: Command, parent: &str, server: &Command) -> Command {
    let path = format!("{parent}{} ", command.get_name());
    if command.get_name() == "list" {
        command = command.alias("ls");
    }

    let examples: Vec<_> = EXAMPLES.lines().filter(|example| example.starts_with(&path)).collect();
    if !examples.is_empty() {
        let header = *command.get_styles().get_header();
        // Each `apply` ends with its sample file.
        let rest = command.get_after_help().map(|rest| format!("\n\n{}", rest.ansi())).unwrap_or_default();
        let examples = examples.join("\n  roadstead ");
        command = command.after_help(format!("{header}Examples:{header:#}\n  roadstead {examples}{rest}"));
    }

    if command.get_arguments().any(|argument| argument.get_id() == "url") {
        for option in server.get_arguments() {
            command = command.mut_arg(option.get_id(), |option| {
                option.hide_short_help(true).help_heading("On a host of the registry")
            });
        }
    }

    command.mut_subcommands(|command| arrange_one(command, &path, server))
}
