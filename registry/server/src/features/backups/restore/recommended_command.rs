//! The command that restores a lost index, ready to be run: it contains the program and the options of this process.
//! Secrets in the options are hidden.

use roadstead_config::secrets::HIDDEN_SECRET;

/// The command as text. `force` also replaces an index in the data directory.
pub fn restore_command(force: bool) -> String {
    let arguments: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    build_command(&arguments, force)
}

fn build_command(arguments: &[String], force: bool) -> String {
    let program = arguments.first().map_or("roadstead", String::as_str);
    let mut words = vec![quoted(program), "restore".into(), "--take-over".into()];
    if force {
        words.push("--force".into());
    }
    // The second word is the command of this process. `restore` accepts all its options.
    words.extend(arguments.iter().skip(2).map(|word| quoted(&without_secret(word))));
    words.join(" ")
}

/// Hides the value of `storage.s3.secret_access_key=VALUE` and the like.
fn without_secret(word: &str) -> String {
    match word.rsplit_once("--set=").map_or(word, |(_, assignment)| assignment).split_once('=') {
        Some((key, value)) if key.contains("secret") || key.contains("password") => {
            format!("{}{HIDDEN_SECRET}", &word[..word.len() - value.len()])
        }
        _ => word.to_owned(),
    }
}

/// Quotes a word for the shell if needed.
fn quoted(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./:=,@%+".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_has_the_options_of_this_process_and_no_secret() {
        let typed = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(build_command(&typed("roadstead serve"), false), "roadstead restore --take-over");
        assert_eq!(
            build_command(&typed("./roadstead serve --config r.toml --data /srv/it's"), true),
            r"./roadstead restore --take-over --force --config r.toml --data '/srv/it'\''s'"
        );
        for secret in ["--set storage.s3.secret_access_key=a=b", "--set=access.ldap.bind_password=a=b"] {
            let text = build_command(&typed(&format!("roadstead serve {secret}")), false);
            assert!(text.ends_with("=***'") && !text.contains("a=b"), "{text}");
        }
    }
}
