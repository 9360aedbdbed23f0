//! Errors of the configuration file name the line, the key and what to write, but never the value.

#![allow(clippy::unwrap_used)]

use super::*;
use crate::keys::all_keys;

fn message(text: &str) -> String {
    entries("roadstead.toml", text, &all_keys()).unwrap_err().to_string()
}

#[test]
fn a_syntax_error_names_line_and_key_and_not_the_value() {
    let secret = "geheim1234";
    for (text, expected) in [
        (
            "[access.ldap]\nbind_password = geheim1234",
            "line 2: could not read access.ldap.bind_password: put the value in quotes",
        ),
        (
            "[access.ldap]\nbind_password = “geheim1234”",
            "line 2: could not read access.ldap.bind_password: its quotes are typographic",
        ),
        (
            "[access.ldap]\nbind_password = \"geheim1234",
            "line 2: could not read access.ldap.bind_password: a string must end on its line",
        ),
        (
            "[access.ldap]\nbind_password = 'geheim1234",
            "line 2: could not read access.ldap.bind_password: a string must end on its line",
        ),
        (
            "[access.ldap]\nbind_password = \"geheim1234\\d\"",
            "line 2: could not read access.ldap.bind_password: a string must end on its line",
        ),
        (
            "[access.ldap]\nbind_password: geheim1234",
            "line 2: could not read access.ldap.bind_password: write it as key = value",
        ),
        ("[access.ldap]\nbind_password geheim1234", "line 2: could not read this line: write it as key = value"),
        (
            "[access.ldap]\nbind_password = 'a'\nbind_password = 'geheim1234'",
            "line 3: could not read access.ldap.bind_password: the key or section is in the file twice",
        ),
        (
            "[access.ldap]\n\u{a0}bind_password = 'geheim1234'",
            "line 2: could not read access.ldap.bind_password: it has a no-break space",
        ),
        ("[access.ldap]\nbind_password = geheim 1234 geheim1234", "put the value in quotes"),
        (
            "[access.ldap]\nbind_password = ",
            "line 2: could not read access.ldap.bind_password: put the value in quotes",
        ),
        ("[access.ldap\nbind_password = 'geheim1234'", "line 1: could not read this line: write a section as [name]"),
        ("[cluster]\nindex = ['a:1' 'b:1']", "line 2: could not read cluster.index: write a list as"),
        ("[cluster]\nindex = ['a:1', 'b:1'", "write a list as"),
        ("[sevrer]", "line 1: there is no key `sevrer`"),
        ("server = 3", "line 1: server is a section; write [server], and its keys below"),
        ("[[server]]\nlisten = 'a'", "line 1: server is a section; write [server]"),
        (
            "\n[server]\nlissten = 'geheim1234'",
            "line 3: there is no key `server.lissten`; did you mean `server.listen`?",
        ),
    ] {
        let message = message(text);
        assert!(message.starts_with("roadstead.toml, line ") && message.contains(expected), "{text}\n{message}");
        assert!(!message.contains(secret), "{message}");
    }
}

#[test]
fn keys_have_their_lines() {
    let text = "log.format = 'json'\n\n[server]\ndata = 'x'\n[cluster]\naddresses = { 'a:1' = '10.0.0.1:1' }\n[storage.s3]\n[tls]";
    let entries = entries("", text, &all_keys()).unwrap();
    let found: Vec<_> = entries.iter().map(|entry| (entry.line, entry.key.as_str())).collect();
    assert_eq!(found, [(1, "log.format"), (4, "server.data"), (6, "cluster.addresses")]);
}
