//! Tests of the snippets, which read them as their systems do.
#![allow(clippy::unwrap_used, reason = "a test")]

use serde_json::{Value, json};

use super::{Snippet, SnippetArgs, System, snippet};

const HOST: &str = "registry.example.com:8443";
const CA: &str = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n";
const MIRRORS: &[&str] = &["docker.io", "old.example.com:5000=corp"];
const HUB_URL: &str = "https://registry.example.com:8443/docker.io/v2";
const CORP_URL: &str = "https://registry.example.com:8443/corp/v2";

fn generate(system: System, host: &str, ca: Option<&str>, mirrors: &[&str]) -> anyhow::Result<Snippet> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), ca.unwrap_or_default()).unwrap();
    let mirrors = mirrors.iter().map(|text| text.parse().unwrap()).collect();
    snippet(&SnippetArgs { system, host: host.into(), ca: ca.map(|_| file.path().to_owned()), mirrors })
}

/// The documents of a snippet, as an array.
fn documents(system: System, host: &str, ca: Option<&str>, mirrors: &[&str]) -> Value {
    let text = generate(system, host, ca, mirrors).unwrap().text;
    if system == System::Bottlerocket {
        json!([text.parse::<toml::Table>().unwrap()])
    } else {
        Value::Array(serde_saphyr::from_multiple(&text).unwrap())
    }
}

fn refusal(system: System, host: &str, ca: Option<&str>, mirrors: &[&str]) -> String {
    generate(system, host, ca, mirrors).err().map(|error| format!("{error:#}")).unwrap()
}

#[test]
fn k3s_trusts_the_ca_for_the_registry_and_gets_the_whole_path_of_each_mirror() {
    let expected = json!([{
        "configs": { HOST: { "tls": { "ca_file": "/etc/rancher/k3s/registry.example.com:8443.crt" } } },
        "mirrors": { "docker.io": { "endpoint": [HUB_URL] }, "old.example.com:5000": { "endpoint": [CORP_URL] } },
    }]);
    assert_eq!(documents(System::K3s, HOST, Some(CA), MIRRORS), expected);
}

#[test]
fn talos_gets_a_document_for_the_ca_of_the_registry_and_one_for_each_mirror() {
    let mirror = |name: &str, url: &str| json!({ "apiVersion": "v1alpha1", "kind": "RegistryMirrorConfig", "name": name, "endpoints": [{ "url": url }] });
    let expected = json!([
        { "apiVersion": "v1alpha1", "kind": "RegistryTLSConfig", "name": HOST, "ca": CA },
        mirror("docker.io", HUB_URL),
        mirror("old.example.com:5000", CORP_URL),
    ]);
    assert_eq!(documents(System::Talos, HOST, Some(CA), MIRRORS), expected);
}

#[test]
fn gke_gets_the_ca_with_each_url_of_the_registry() {
    let ca = json!([{ "gcpSecretManagerSecretUri": "projects/PROJECT/secrets/roadstead-ca/versions/1" }]);
    let pull = json!(["HOST_CAPABILITY_PULL", "HOST_CAPABILITY_RESOLVE"]);
    let expected = json!([{ "registryHosts": [
        { "server": HOST, "hosts": [{ "host": "https://registry.example.com:8443", "capabilities": pull, "ca": ca }] },
        { "server": "docker.io", "hosts": [{ "host": HUB_URL, "capabilities": pull, "dialTimeout": "3s", "ca": ca }] },
    ] }]);
    assert_eq!(documents(System::Gke, HOST, Some(CA), &["docker.io"]), expected);
}

#[test]
fn bottlerocket_gets_the_ca_in_base64_and_the_whole_path_of_each_mirror() {
    let data = "LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUIKLS0tLS1FTkQgQ0VSVElGSUNBVEUtLS0tLQo=";
    let expected = json!([{ "settings": {
        "pki": { "roadstead": { "trusted": true, "data": data } },
        "container-registry": { "mirrors": [
            { "registry": "docker.io", "endpoint": [HUB_URL] },
            { "registry": "old.example.com:5000", "endpoint": [CORP_URL] },
        ] },
    } }]);
    assert_eq!(documents(System::Bottlerocket, HOST, Some(CA), MIRRORS), expected);
}

#[test]
fn openshift_mirrors_pulls_by_digest_and_by_tag() {
    let entries = json!([
        { "source": "docker.io", "mirrors": ["registry.example.com:8443/docker.io"] },
        { "source": "old.example.com:5000", "mirrors": ["registry.example.com:8443/corp"] },
    ]);
    let set = |kind: &str, spec: Value| json!({ "apiVersion": "config.openshift.io/v1", "kind": kind, "metadata": { "name": "roadstead" }, "spec": spec });
    let expected = json!([
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": "roadstead-ca", "namespace": "openshift-config" },
            "data": { "registry.example.com..8443": CA },
        },
        set("ImageDigestMirrorSet", json!({ "imageDigestMirrors": entries })),
        set("ImageTagMirrorSet", json!({ "imageTagMirrors": entries })),
    ]);
    assert_eq!(documents(System::Openshift, HOST, Some(CA), MIRRORS), expected);
}

#[test]
fn containerd_and_cri_o_get_the_ca_in_the_directory_of_the_registry_and_a_file_for_the_mirrors() {
    for (system, directory, mirror) in [
        (System::Containerd, "/etc/containerd/certs.d", "[host.\"https://registry.example.com:8443/corp\"]"),
        (System::Crio, "/etc/containers/certs.d", "location = \"registry.example.com:8443/corp\""),
    ] {
        let text = generate(system, HOST, Some(CA), MIRRORS).unwrap().text;
        assert!(text.contains(&format!("# {directory}/{HOST}/ca.crt")), "{text}");
        assert!(text.contains(CA) && text.contains(mirror), "{text}");
    }
}

#[test]
fn cri_o_finds_the_ca_under_the_address_of_the_mirror_if_the_host_has_no_dot() {
    let objects = documents(System::Openshift, "registry", Some(CA), &["docker.io"]);
    assert_eq!(objects[0]["data"], json!({ "registry..443": CA }));
    assert_eq!(objects[2]["spec"]["imageTagMirrors"][0]["mirrors"], json!(["registry:443/docker.io"]));
    let text = generate(System::Crio, "registry", Some(CA), &["docker.io"]).unwrap().text;
    assert!(text.contains("/etc/containers/certs.d/registry:443/ca.crt"), "{text}");
}

#[test]
fn a_system_that_trusts_the_ca_for_other_hosts_gets_a_warning() {
    for system in <System as clap::ValueEnum>::value_variants() {
        let Snippet { text, warning } = generate(*system, HOST, Some(CA), &[]).unwrap();
        assert_eq!(warning.is_some(), matches!(system, System::Bottlerocket | System::Openshift), "{system:?}");
        assert!(warning.is_none_or(|warning| text.contains(&format!("\n# Warning: {warning}.\n"))), "{text}");
        assert_eq!(generate(*system, HOST, None, MIRRORS).unwrap().warning, None, "{system:?}");
    }
}

#[test]
fn a_snippet_has_only_what_was_asked_for() {
    for system in [System::K3s, System::Talos, System::Gke, System::Bottlerocket, System::Openshift] {
        let mirrors = documents(system, HOST, None, MIRRORS).to_string();
        assert!(mirrors.contains("/corp"), "{mirrors}");
        for word in ["\"ca\"", "ca_file", "pki", "ConfigMap", "null"] {
            assert!(!mirrors.contains(word), "{mirrors}");
        }
        let trust = documents(system, HOST, Some(CA), &[]).to_string();
        assert!(!trust.to_lowercase().contains("mirror") && !trust.contains("null"), "{trust}");
        let nothing = generate(system, HOST, None, &[]).unwrap().text;
        assert!(nothing.lines().all(|line| line.starts_with('#')), "{nothing}");
    }
}

#[test]
fn hosts_that_look_like_other_values_of_yaml_stay_text() {
    for host in ["[2001:db8::7]:5000", "1.5", "null", "10:20"] {
        assert_eq!(documents(System::Talos, host, Some(CA), &[])[0]["name"], host);
        assert_eq!(documents(System::Gke, host, Some(CA), &[])[0]["registryHosts"][0]["server"], host);
        assert!(documents(System::K3s, host, Some(CA), &[])[0]["configs"][host].is_object(), "{host}");
    }
    assert_eq!(documents(System::Talos, HOST, None, &["true"])[0]["name"], "true");
    assert_eq!(documents(System::Openshift, HOST, None, &["1.5"])[0]["spec"]["imageDigestMirrors"][0]["source"], "1.5");
}

#[test]
fn only_the_certificates_of_the_file_reach_the_snippet() {
    let key = CA.replace("CERTIFICATE", "PRIVATE KEY");
    let file = format!("  subject: a\n---\n{CA}{key}{}", CA.replace('\n', "\r\n"));
    assert_eq!(documents(System::Talos, HOST, Some(&file), &[])[0]["ca"], CA.repeat(2));
    assert!(refusal(System::Talos, HOST, Some(&key), &[]).contains("it has no certificate"));
    assert!(refusal(System::Talos, HOST, Some(""), &[]).starts_with("could not read the CA certificates in"));
}

#[test]
fn certificates_have_lines_of_64_characters() {
    let line = "MIIB".repeat(16);
    let wrapped = CA.replace("MIIB", &format!("{line}\nMIIB"));
    let joined = CA.replace("MIIB", &format!("{line}MIIB"));
    assert_eq!(documents(System::Talos, HOST, Some(&joined), &[])[0]["ca"], wrapped);
}

#[test]
fn a_host_that_the_system_cannot_use_is_refused() {
    for host in ["", "https://registry.example.com", "registry.example.com/team", "a\"b", "a\nb: c", "2001:db8::7"] {
        assert!(refusal(System::K3s, host, Some(CA), &[]).starts_with("could not use --host"), "{host}");
    }
    for system in [System::Crio, System::Openshift] {
        assert!(refusal(system, "[2001:db8::7]", None, MIRRORS).contains("IPv6"), "{system:?}");
    }
}

#[test]
fn an_upstream_has_one_mirror_and_is_not_the_registry() {
    let once = documents(System::Talos, HOST, None, &["docker.io"]);
    assert_eq!(documents(System::Talos, HOST, None, &["docker.io", "docker.io"]), once);
    assert!(refusal(System::K3s, HOST, None, &["docker.io", "docker.io=hub"]).contains("the same upstream"));
    assert!(refusal(System::Gke, "a.example.com", None, &["a.example.com"]).contains("the registry itself"));
}
