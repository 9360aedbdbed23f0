//! Sessions of browsers, and people whom an issuer has authenticated.

use super::*;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind, Denial, IssuerVersion};
use roadstead_protocol::access::issuer::{Issuer, IssuerRule};
use roadstead_protocol::access::messages::{
    AccessChange, AccountKind, Authorize, EXTERNAL_USER_RETENTION_MS, GetSession, GetToken, ListSessions, PutAccount,
    PutSession, PutToken, RequestedPermission, SESSION_IDLE_MS, SESSION_LIFETIME_MS, SessionIdentity,
};
use roadstead_protocol::access::secret::{PasswordHash, SessionSecret, TokenSecret};
use roadstead_protocol::command::OnBehalf;
use roadstead_protocol::feature_level::{CHANGES_LEVEL, SESSIONS_LEVEL};

fn access(change: AccessChange) -> Command {
    Command::Access(Box::new(change))
}

fn password(version: u8) -> PasswordHash {
    PasswordHash {
        bcrypt: None,
        memory_kib: 8,
        passes: 1,
        lanes: 1,
        salt: Bytes::from_static(&[1; 16]),
        hash: vec![version; 32].into(),
    }
}

/// A registry with the user alice.
fn world() -> World {
    let mut world = World::new();
    let alice = PutAccount { password: Some(password(1)), ..PutAccount::of("alice", AccountKind::User, true) };
    world.ok(access(AccessChange::PutAccount(alice)));
    world
}

fn alice() -> SessionIdentity {
    let by = CredentialKind::Password(password(1).version());
    SessionIdentity {
        subject: "user:alice".into(),
        name: Some("alice".into()),
        groups: [].into(),
        proof: Some(AccountCredentials { account: "alice".into(), by }),
        issuer_version: None,
    }
}

pub(super) fn session(secret: &SessionSecret, identity: SessionIdentity, is_new: bool) -> Command {
    let put = PutSession {
        id: secret.id.clone(),
        hash: secret.hash(),
        is_new,
        identity,
        ends: None,
        refresh: None,
        from: None,
        sealed: None,
        is_for_token: false,
    };
    access(AccessChange::PutSession(Box::new(put)))
}

#[test]
fn one_request_at_a_time_holds_the_renewal_of_a_session() {
    use roadstead_protocol::access::messages::{RENEWAL_LEASE_MS, RenewalStep};
    let mut world = world();
    let secret = log_in(&mut world);
    let confirmed = world.ask(GetSession { id: secret.id.clone(), at: world.now }).unwrap().confirmed;
    let claim = || access(AccessChange::RenewSession { id: secret.id.clone(), step: RenewalStep::Claim { confirmed } });
    world.ok(claim());
    assert_eq!(world.run(claim()), Err(Refusal::Outdated));
    // Its process has died.
    world.now = world.now.after(RENEWAL_LEASE_MS + 1000);
    world.ok(claim());
    world.ok(session(&secret, alice(), false));
    assert_eq!(world.run(claim()), Err(Refusal::Outdated), "the refresh token that it has read is used up");
}

fn log_in(world: &mut World) -> SessionSecret {
    let secret = SessionSecret::new("user:alice").unwrap();
    world.ok(session(&secret, alice(), true));
    secret
}

fn caller(world: &World, secret: &SessionSecret) -> Caller {
    Caller { session: Some(secret.id.clone()), ..Caller::anonymous(AnonymousAccess::Nothing, None, world.now) }
}

fn is_logged_in(world: &World, caller: Caller) -> bool {
    let query = Authorize { caller, asks: RequestedPermission::Nothing, is_strict: true };
    world.ask(query) != Err(Denial::Unauthenticated)
}

#[test]
fn a_session_ends_with_a_new_password_a_disabled_account_and_the_logout() {
    let disable = PutAccount { is_disabled: Some(true), ..PutAccount::of("alice", AccountKind::User, false) };
    for end in [
        access(AccessChange::SetPassword { account: "alice".into(), password: Some(password(2)) }),
        access(AccessChange::PutAccount(disable)),
        access(AccessChange::DeleteAccount { name: "alice".into() }),
    ] {
        let mut world = world();
        let secret = log_in(&mut world);
        assert!(is_logged_in(&world, caller(&world, &secret)));
        world.ok(end);
        assert!(!is_logged_in(&world, caller(&world, &secret)));
    }
    let mut world = world();
    let (secret, other) = (log_in(&mut world), log_in(&mut world));
    world.ok(access(AccessChange::DeleteSession { id: secret.id.clone() }));
    assert!(!is_logged_in(&world, caller(&world, &secret)) && is_logged_in(&world, caller(&world, &other)));
    assert_eq!(world.refused(session(&secret, alice(), false)), Refusal::TokenUnknown, "it cannot be extended");
}

#[test]
fn a_session_ends_when_it_is_not_used_and_after_a_week() {
    let mut world = world();
    let secret = log_in(&mut world);
    world.later(SESSION_IDLE_MS - 1);
    assert!(is_logged_in(&world, caller(&world, &secret)));
    for _ in 0..SESSION_LIFETIME_MS / SESSION_IDLE_MS {
        world.ok(session(&secret, alice(), false));
        world.later(SESSION_IDLE_MS - 1);
    }
    assert!(is_logged_in(&world, caller(&world, &secret)) || world.now.0 > START + SESSION_LIFETIME_MS);
    world.later(SESSION_IDLE_MS);
    assert!(!is_logged_in(&world, caller(&world, &secret)));
    assert_eq!(world.ask(GetSession { id: secret.id.clone(), at: world.now }), None);
    world.expire();
    assert!(world.content().iter().all(|(key, _)| !key.starts_with("Sessions")), "the record is gone, too");
}

#[test]
fn the_oldest_of_too_many_sessions_ends() {
    let mut world = world();
    let first = log_in(&mut world);
    for _ in 0..20 {
        world.later(1000);
        log_in(&mut world);
    }
    let left = world.ask(ListSessions { subject: "user:alice".into(), at: world.now });
    assert_eq!(left.len(), 20);
    assert!(left.iter().all(|session| session.id != first.id));
}

#[test]
fn sessions_need_their_feature_level() {
    let mut world = World::at(CHANGES_LEVEL);
    let secret = SessionSecret::new("user:alice").unwrap();
    let refusal = world.refused(session(&secret, alice(), true));
    assert_eq!(refusal, Refusal::LevelNotInForce { needed: SESSIONS_LEVEL, in_force: CHANGES_LEVEL });
}

pub(super) fn issuer() -> Issuer {
    Issuer {
        issuer: "https://login.example.com".into(),
        audiences: vec!["registry".into()],
        rules: vec![IssuerRule::default()],
        ..Issuer::default()
    }
}

#[test]
fn a_person_of_an_issuer_has_tokens_until_the_last_login_is_long_ago() {
    let mut world = world();
    world.ok(access(AccessChange::PutIssuer { name: "google".into(), issuer: issuer() }));
    let subject = "google:bob@example.com";
    let issuer_version = IssuerVersion { issuer: "google".into(), version: world.position };
    let groups = ["google:dev".to_owned()].into();
    let bob = SessionIdentity {
        subject: subject.into(),
        name: None,
        groups,
        proof: None,
        issuer_version: Some(issuer_version),
    };
    let secret = SessionSecret::new(subject).unwrap();
    world.ok(session(&secret, bob.clone(), true));
    let token = TokenSecret::new().unwrap();
    let put = |account: &str| PutToken {
        id: token.id.clone(),
        account: account.into(),
        hash: token.hash(),
        description: String::new(),
        expires: None,
        limits: None,
        keep: None,
    };
    let on_behalf = |world: &World, change| {
        Command::OnBehalf(Box::new(OnBehalf { caller: caller(world, &secret), command: access(change) }))
    };
    let foreign = on_behalf(&world, AccessChange::PutToken(put("alice")));
    assert_eq!(world.run(foreign).unwrap_err(), Refusal::Forbidden { denial: Denial::Denied });
    world.ok(on_behalf(&world, AccessChange::PutToken(put(subject))));
    assert_eq!(world.ask(GetToken { id: token.id.clone() }).unwrap().subject(), subject);
    let with_token = |world: &World| Caller {
        proof: Some(AccountCredentials { account: subject.into(), by: CredentialKind::Token(token.id.clone()) }),
        ..Caller::anonymous(AnonymousAccess::Nothing, None, world.now)
    };
    world.later(EXTERNAL_USER_RETENTION_MS - 1000);
    assert!(is_logged_in(&world, with_token(&world)));
    // A new login counts from then on.
    let again = SessionSecret::new(subject).unwrap();
    world.ok(session(&again, bob, true));
    world.later(2000);
    world.expire();
    assert!(is_logged_in(&world, with_token(&world)));
    world.later(EXTERNAL_USER_RETENTION_MS);
    assert!(!is_logged_in(&world, with_token(&world)));
    world.expire();
    assert!(world.ask(GetToken { id: token.id.clone() }).is_none());
}

#[test]
fn the_login_of_a_person_outlasts_its_browser_until_its_renewal_is_given_up() {
    use roadstead_protocol::access::messages::{GetLogin, RenewalStep, SealedSession};
    let mut world = world();
    world.ok(access(AccessChange::PutIssuer { name: "google".into(), issuer: issuer() }));
    let subject = "google:bob@example.com";
    let issuer_version = Some(IssuerVersion { issuer: "google".into(), version: world.position });
    let bob = SessionIdentity { subject: subject.into(), name: None, groups: [].into(), proof: None, issuer_version };
    let secret = SessionSecret::new(subject).unwrap();
    let put = |is_new| PutSession {
        id: secret.id.clone(),
        hash: secret.hash(),
        is_new,
        identity: bob.clone(),
        ends: None,
        refresh: Some(Bytes::from_static(b"refresh")),
        from: None,
        sealed: is_new.then(|| SealedSession { key_id: "key".into(), bytes: Bytes::from_static(b"sealed") }),
        is_for_token: !is_new,
    };
    let can_renew =
        |world: &World| world.ask(GetLogin { subject: subject.into(), at: world.now }).unwrap().session.is_some();

    world.ok(access(AccessChange::PutSession(Box::new(put(true)))));
    world.later(SESSION_IDLE_MS + HOUR);
    world.expire();
    world.ok(access(AccessChange::PutSession(Box::new(put(false)))));
    assert!(can_renew(&world) && !is_logged_in(&world, caller(&world, &secret)));

    world.ok(access(AccessChange::RenewSession { id: secret.id.clone(), step: RenewalStep::GiveUp }));
    assert!(!can_renew(&world));
}
