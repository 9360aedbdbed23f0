//! Connects a command that pulls and pushes as a client does. With `--kubernetes`, it gets a robot of its own for as long as it runs.

use std::time::{Duration, SystemTime};

use super::remote::{Credentials, Remote};
use super::{ApiArgs, ApiClient, files, print_warnings};
use crate::kubernetes::KubernetesRegistry;
use crate::{Failure, block_on};
use roadstead_api::accounts::{ChangeAccountFields, CreateAccount, DeleteAccount, NewAccount};
use roadstead_api::grants::GrantBody;
use roadstead_api::tokens::{CreateToken, NewToken};
use roadstead_protocol::access::messages::AccountKind::Robot;
use roadstead_protocol::access::policy::Role;
use roadstead_types::random;
use roadstead_types::time::{Time, rfc3339};

/// Only a killed command leaves its robot behind, and the token is then lost with it.
const ROBOT_LIFETIME: Duration = Duration::from_hours(7 * 24);

impl ApiArgs {
    /// Like [`Self::run`]. `role` is what the command needs in the repositories.
    pub fn run_transfer<F: Future<Output = anyhow::Result<()>>>(
        &self,
        role: Role,
        work: impl FnOnce(ApiClient) -> F,
    ) -> Result<(), Failure> {
        let Some(registry) = &self.admin.kubernetes else { return self.run(work) };

        block_on(async {
            let admin = self.connect().await?;
            let name = format!("transfer-{}", hex::encode(random::bytes::<4>().map_err(anyhow::Error::from)?));
            create_robot(&admin, &name, role).await?;

            let result = async { work(self.log_in(registry, &admin, &name).await?).await }.await;
            if let Err(error) = admin.call(DeleteAccount { kind: Robot, name: name.clone() }).await {
                print_warnings([&format!("could not delete the robot {name}: {error:#}")]);
            }
            Ok(result?)
        })
    }

    /// Images go to the host name of the Registry, since the Pods of the index do not serve them.
    async fn log_in(&self, registry: &KubernetesRegistry, admin: &ApiClient, robot: &str) -> anyhow::Result<ApiClient> {
        let token = admin.send(CreateToken { kind: Robot, name: robot.to_owned() }, &NewToken::default()).await?.token;
        let host = registry.read("{.spec.hostname}").await?;
        let ca = match files::read_ca_certificates(self.ca.as_ref())? {
            Some(ca) => Some(ca),
            None => registry.ca().await?,
        };

        let mut remote =
            Remote::new(&format!("https://{host}"), ca.as_deref(), Credentials::Token { token, instead_of: None })?;
        remote.is_for_people = !self.json;
        Ok(ApiClient::Http(remote))
    }
}

async fn create_robot(admin: &ApiClient, name: &str, role: Role) -> anyhow::Result<()> {
    let end = (SystemTime::UNIX_EPOCH.elapsed()? + ROBOT_LIFETIME).as_millis();
    let change = ChangeAccountFields {
        description: Some("an export or an import with --kubernetes".to_owned()),
        expires: Some(Some(rfc3339(Time(end.try_into()?)))),
        grants: Some(vec![GrantBody { repositories: "**".to_owned(), role: Some(role), verbs: Vec::new() }]),
        ..ChangeAccountFields::default()
    };
    admin.send(CreateAccount { kind: Robot }, &NewAccount { name: name.to_owned(), password: None, change }).await?;
    Ok(())
}
