//! API operations on the progress of preloads.

use crate::api::{ApiContext, ApiResult, Handler, RequestOrigin};
use roadstead_api::accounts::GetAccount;
use roadstead_api::endpoint::Permission;
use roadstead_api::preloads::{self as api, ImagePreloads};
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::command::Command;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::preload::{ListPreloads, MAX_PRELOAD_REPORT_BYTES, PreloadReport};
use roadstead_protocol::worker::WorkerCommand;

impl Handler for api::ListPreloads {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<ImagePreloads> {
        let digest = context.resolve(&self.image).await?;
        context.check_level(RELEASE_0_5_LEVEL).await?;

        let preloads = context.query(ListPreloads { repository: self.image.repository, digest }).await?;
        Ok(ImagePreloads { digest: digest.to_string(), preloads })
    }
}

impl Handler for api::ReportPreload {
    const MAX_BODY_BYTES: usize = MAX_PRELOAD_REPORT_BYTES;

    async fn handle(self, context: ApiContext<'_>, report: PreloadReport) -> ApiResult {
        // The operator reports for a team, whose administrators cannot know what nodes have.
        if !matches!(context.by, RequestOrigin::Team(_)) {
            context.check(&Permission::Administrator).await?;
        }
        context.call(GetAccount { kind: AccountKind::Robot, name: self.robot.clone() }, ()).await?;

        let command = WorkerCommand::ReportPreload { robot: self.robot, report };
        context.index.submit(None, Command::Worker(Box::new(command))).await?;
        Ok(())
    }
}
