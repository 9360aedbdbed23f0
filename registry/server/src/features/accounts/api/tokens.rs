//! API operations on the tokens of accounts.

use super::{find_account, random_error};
use crate::api::{ApiContext, ApiResult, Handler, RequestOrigin, missing};
use roadstead_api::accounts::time;
use roadstead_api::endpoint::Permission;
use roadstead_api::grants::grants;
use roadstead_api::tokens::{self as api, IssuedToken, NewToken, Token};
use roadstead_core::api_error::bad_request;
use roadstead_protocol::access::caller::{AccountCredentials, CredentialKind};
use roadstead_protocol::access::messages::{AccessChange, ListTokens, PutToken};
use roadstead_protocol::access::secret::TokenSecret;
use roadstead_types::message;

/// The most bytes of the repository patterns of one token. Users create tokens themselves, and the audit log keeps the
/// patterns of each.
const MAX_TOKEN_PATTERN_BYTES: usize = 2048;

impl Handler for api::ListTokens {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::TokenList> {
        let Self { kind, name } = self;
        if context.area.is_some() {
            find_account(context, kind, &name).await?;
        }
        let tokens = context.index.query(ListTokens { account: name.clone() }).await?;
        let tokens = tokens.ok_or_else(|| missing(message!("there is no account {name}", "找不到帳號 {name}")))?;
        Ok(api::TokenList { tokens: tokens.into_iter().map(Token::from).collect() })
    }
}

impl Handler for api::CreateToken {
    async fn handle(self, context: ApiContext<'_>, new: NewToken) -> ApiResult<IssuedToken> {
        let token = match &new.token {
            Some(_) if new.preload => {
                return Err(bad_request("a token for preloads is always new; remove `token` or `preload`"));
            }
            Some(text) => {
                context.check(&Permission::Administrator).await?;
                TokenSecret::parse(text.trim())
                    .ok_or_else(|| bad_request("token: it is not a token of Roadstead; copy all of it"))?
            }
            None if new.preload => {
                // Its pulls do not count as uses, and retention deletes what seems unused. Only the operator gets that of a team.
                if !matches!(context.by, RequestOrigin::Team(_)) {
                    context.check(&Permission::Administrator).await?;
                }
                TokenSecret::for_preloads().map_err(random_error)?
            }
            None => TokenSecret::new().map_err(random_error)?,
        };

        store_token(context, self.name, new, &token).await
    }
}

/// Gives an account a token. The index refuses an ID that another token has.
pub async fn store_token(
    context: ApiContext<'_>,
    account: String,
    new: NewToken,
    token: &TokenSecret,
) -> ApiResult<IssuedToken> {
    context.check_patterns(new.limits.as_deref().unwrap_or_default()).await?;
    let limits = new.limits.as_deref().map(grants).transpose().map_err(bad_request)?;
    let pattern_bytes: usize = limits.iter().flatten().map(|grant| grant.repositories.as_str().len()).sum();
    if pattern_bytes > MAX_TOKEN_PATTERN_BYTES {
        return Err(bad_request(format!(
            "the repository patterns of a token can have at most {MAX_TOKEN_PATTERN_BYTES} bytes together; shorten them with `*` and `**`"
        )));
    }

    let put = PutToken {
        id: token.id.clone(),
        account: account.clone(),
        hash: token.hash(),
        description: new.description,
        expires: new.expires.as_deref().map(time).transpose().map_err(bad_request)?,
        limits,
        keep: new.keep,
    };
    context.change(AccessChange::PutToken(put)).await?;
    Ok(IssuedToken { id: token.id.clone(), account, token: token.text() })
}

impl Handler for api::DeleteToken {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        context.change(AccessChange::DeleteToken { account: self.name, id: self.id }).await?;
        Ok(())
    }
}

impl Handler for api::RevokeOwnToken {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        let proof = context.caller().and_then(|caller| caller.proof);
        let Some(AccountCredentials { account, by: CredentialKind::Token(id) }) = proof else {
            return Err(bad_request("this request was not sent with a token of an account"));
        };
        context.change(AccessChange::DeleteToken { account, id }).await.map(drop)
    }
}
