//! Samples of the entries and records that came with [`SESSIONS_LEVEL`].

use bytes::Bytes;

use super::changes::change_entries;
use super::{TIME, followed, header, snapshots};
use crate::raft::types::StoredEntry;
use crate::state::query::Query;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind, IssuerVersion};
use roadstead_protocol::access::issuer::{Issuer, IssuerRule};
use roadstead_protocol::access::messages::{
    AccessChange, GetSession, GetToken, ListSessions, PutSession, PutToken, SessionIdentity,
};
use roadstead_protocol::access::policy::{Policy, PolicyEdit};
use roadstead_protocol::access::secret::SessionSecret;
use roadstead_protocol::browse::{ListOrder, ListTagDetails};
use roadstead_protocol::command::{Command, CommitBlob, ManifestPart, OnBehalf, PutManifest, RaiseLevel};
use roadstead_protocol::feature_level::SESSIONS_LEVEL;
use roadstead_protocol::query::Lookup;
use roadstead_types::checksum::Checksums;
use roadstead_types::digest::Digest;
use roadstead_types::segment::{Segment, SegmentLocation};

/// The entries of all levels up to this one.
pub fn session_entries() -> Vec<(String, StoredEntry)> {
    let before = change_entries();
    let next = before.last().map_or(0, |(_, entry)| entry.position.index + 1);
    followed(before, session_commands(next))
}

pub const BOB: &str = "google:bob@example.com";

fn session_id(subject: &str) -> String {
    SessionSecret::group(subject) + "0011223344556677"
}

/// One command of each kind, from the log position `first` on.
pub fn session_commands(first: u64) -> Vec<Command> {
    let access = |change| Command::Access(Box::new(change));
    let session = |identity: SessionIdentity| PutSession {
        id: session_id(&identity.subject),
        hash: Bytes::from_static(&[4; 32]),
        is_new: true,
        identity,
        ends: Some(TIME.after(3_600_000)),
        refresh: Some(Bytes::from_static(b"encrypted")),
        from: Some([192, 0, 2, 1].into()),
        sealed: None,
        is_for_token: false,
    };
    let alice = SessionIdentity {
        subject: "user:alice".into(),
        name: Some("alice".into()),
        groups: [].into(),
        proof: Some(AccountCredentials { account: "alice".into(), by: CredentialKind::Word }),
        issuer_version: None,
    };
    let bob = SessionIdentity {
        subject: BOB.into(),
        name: None,
        groups: ["google:dev".to_owned()].into(),
        proof: None,
        issuer_version: Some(IssuerVersion { issuer: "google".into(), version: first + 1 }),
    };
    let issuer = Issuer {
        issuer: "https://accounts.google.com".into(),
        audiences: vec!["pages".into()],
        rules: vec![IssuerRule::default()],
        ..Issuer::default()
    };
    let caller = Caller {
        subject: Some(BOB.into()),
        session: Some(session_id(BOB)),
        ..Caller::anonymous(AnonymousAccess::Nothing, None, TIME)
    };
    let token = PutToken {
        id: "00aa00aa00aa00aa".into(),
        account: BOB.into(),
        hash: Bytes::from_static(&[5; 32]),
        description: "laptop".into(),
        expires: None,
        limits: None,
        keep: None,
    };
    let (repository, manifest) = ("latest/app".parse().unwrap(), Bytes::from_static(b"{\"schemaVersion\":2,\"a\":1}"));
    let blob = b"a layer of the latest image";
    let segment = Segment {
        length: blob.len() as u64,
        sums: Checksums::of(blob),
        place: SegmentLocation::Inline(Bytes::from_static(blob)),
    };
    let put = PutManifest {
        repository: "latest/app".parse().unwrap(),
        digest: Digest::of(&manifest),
        media_type: "application/vnd.oci.image.manifest.v1+json".into(),
        bytes: manifest,
        artifact_type: None,
        subject: None,
        annotations: [].into(),
        blobs: vec![ManifestPart { digest: Digest::of(blob), size: blob.len() as u64 }],
        foreign: Vec::new(),
        children: Vec::new(),
        tags: vec!["v1".parse().unwrap()],
        condition: None,
        sparse: false,
    };
    let edit = PolicyEdit { name: "edited".into(), before: None, after: Some(Policy::default()) };
    vec![
        Command::RaiseLevel(RaiseLevel { level: SESSIONS_LEVEL }),
        access(AccessChange::PutIssuer { name: "google".into(), issuer }),
        access(AccessChange::PutSession(Box::new(session(alice)))),
        access(AccessChange::PutSession(Box::new(session(bob)))),
        Command::OnBehalf(Box::new(OnBehalf { caller, command: access(AccessChange::PutToken(token)) })),
        access(AccessChange::DeleteSession { id: session_id("user:alice") }),
        Command::CommitBlob(CommitBlob {
            repository,
            digest: Digest::of(blob),
            size: blob.len() as u64,
            upload: None,
            segment: Some(segment),
        }),
        Command::PutManifest(Box::new(put)),
        access(AccessChange::EditPolicy(Box::new(edit))),
    ]
}

#[test]
fn snapshots_with_sessions_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-sessions", &header(140, 7), session_entries()) {
        let at = TIME.after(1000);
        let session = GetSession { id: session_id(BOB), at }.answer(&records).unwrap().unwrap();
        assert_eq!((session.identity.subject.as_str(), session.refresh.is_some()), (BOB, true), "{name}");
        let ended = ListSessions { subject: "user:alice".into(), at }.answer(&records).unwrap();
        assert!(ended.is_empty(), "{name}");
        let token = GetToken { id: "00aa00aa00aa00aa".into() }.answer(&records).unwrap().unwrap();
        assert_eq!(token.subject(), BOB, "{name}");
        let tags = ListTagDetails {
            repository: "latest/app".parse().unwrap(),
            contains: String::new(),
            order: ListOrder::Pushed,
            last: None,
            limit: 9,
        };
        let Lookup::Here(tags) = tags.answer(&records).unwrap() else { panic!("{name}: no tags") };
        assert_eq!(tags.items.len(), 1, "{name}");
    }
}

#[test]
fn the_steps_of_a_renewal_have_samples() {
    use roadstead_protocol::access::messages::{Renewal, RenewalStep};
    for (kind, step) in [("claim", RenewalStep::Claim { confirmed: TIME }), ("postpone", RenewalStep::Postpone)] {
        let change = AccessChange::RenewSession { id: session_id(BOB), step };
        super::check(&format!("command-{kind}-renewal"), &Command::Access(Box::new(change)));
    }
    super::check("renewal", &Renewal { until: TIME, is_postponed: true, failing_since: Some(TIME) });
}

#[test]
fn the_login_of_a_person_has_samples() {
    use crate::state::records::access::{people, sessions};
    use roadstead_protocol::access::messages::{RenewalStep, SealedSession};
    let issuer_version = IssuerVersion { issuer: "google".into(), version: 7 };
    let identity = SessionIdentity {
        subject: BOB.into(),
        name: None,
        groups: [].into(),
        proof: None,
        issuer_version: Some(issuer_version),
    };
    let sealed = SealedSession { key_id: "0123456789abcdef".into(), bytes: Bytes::from_static(b"encrypted") };
    let id = session_id(BOB);
    let hash = Bytes::from_static(&[4; 32]);

    let put = PutSession {
        id: id.clone(),
        hash: hash.clone(),
        is_new: true,
        identity: identity.clone(),
        ends: None,
        refresh: None,
        from: None,
        sealed: Some(sealed.clone()),
        is_for_token: true,
    };
    super::check("command-put-login", &Command::Access(Box::new(AccessChange::PutSession(Box::new(put)))));
    let give_up = AccessChange::RenewSession { id: id.clone(), step: RenewalStep::GiveUp };
    super::check("command-give-up-renewal", &Command::Access(Box::new(give_up)));

    super::check("login-of-person", &people::Login { session: id, sealed });
    let session = sessions::Session {
        hash,
        identity,
        created: TIME,
        confirmed: TIME,
        ends: None,
        refresh: None,
        from: None,
        renewal: None,
        browser_ends: Some(TIME),
    };
    super::check("session-without-browser", &session);
}

#[test]
fn a_temporary_administrator_has_a_sample() {
    use crate::state::records::access::counters::AccessCounters;
    super::check("access-counters", &AccessCounters { had_temporary_administrator: true, ..AccessCounters::default() });
}

#[test]
fn a_token_that_a_person_has_made_for_an_account_can_be_read() {
    use crate::state::records::access::{people, tokens};
    use roadstead_protocol::access::groups::Groups;
    let token = tokens::Token {
        account: "bob".into(),
        hash: Bytes::from_static(&[4; 32]),
        description: String::new(),
        created: TIME,
        expires: None,
        limits: None,
        last_used: None,
        repository_admins: Vec::new(),
        made_by: Some(BOB.into()),
    };
    super::check("token-of-person-with-account", &token);

    let person = people::ExternalUser {
        name: None,
        groups: Groups::new(),
        issuer_version: IssuerVersion { issuer: "google".into(), version: 1 },
        seen: TIME,
        due: TIME,
        tokens: Vec::new(),
        is_suspended: false,
        login: None,
        account: Some("bob".into()),
        account_tokens: vec!["00aa00aa00aa00aa".into()],
        confirmed_until: None,
        first_login: None,
    };
    super::check("person-with-account", &person);
}
