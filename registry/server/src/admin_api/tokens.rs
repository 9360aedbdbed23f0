//! API operations on the tokens of accounts.

use http::StatusCode;
use serde_json::json;

use super::{ApiContext, ApiResult, accounts, done, json as reply, missing};
use crate::api_error::bad_request;
use roadstead_protocol::access::messages::{AccessChange, AccountKind, ListTokens, PutToken};
use roadstead_protocol::access::secret::TokenSecret;
use roadstead_protocol::admin_api::{self, IssuedToken, NewToken, Token};

/// The most bytes of the repository patterns of one token. Users create tokens themselves, and the audit log keeps the
/// patterns of each.
const MAX_TOKEN_PATTERN_BYTES: usize = 2048;

/// Lists the tokens of an account.
#[utoipa::path(get, path = "/api/v1/{kind}/{name}/tokens", responses((status = 200, description = "The tokens, the oldest first, without their secrets")))]
pub async fn list(context: ApiContext<'_>, kind: AccountKind, name: &str) -> ApiResult {
    if context.area.is_some() {
        accounts::find_account(context, kind, name).await?;
    }
    let tokens = context.index.query(ListTokens { account: name.to_owned() }).await?;
    let tokens = tokens.ok_or_else(|| missing(format!("there is no account {name}")))?;
    reply(StatusCode::OK, &json!({ "tokens": tokens.into_iter().map(Token::from).collect::<Vec<_>>() }))
}

/// Creates a token for an account.
#[utoipa::path(post, path = "/api/v1/{kind}/{name}/tokens", request_body = NewToken, responses((status = 201, body = IssuedToken)))]
pub async fn create(context: ApiContext<'_>, name: &str, new: NewToken) -> ApiResult {
    let limits = new.limits.as_deref().map(admin_api::grants).transpose().map_err(bad_request)?;
    if limits.iter().flatten().map(|grant| grant.repositories.as_str().len()).sum::<usize>() > MAX_TOKEN_PATTERN_BYTES {
        let message = format!(
            "the repository patterns of a token can have at most {MAX_TOKEN_PATTERN_BYTES} bytes together; shorten them with `*` and `**`"
        );
        return Err(bad_request(message));
    }
    let token = TokenSecret::new().map_err(accounts::random_error)?;
    let put = PutToken {
        id: token.id.clone(),
        account: name.to_owned(),
        hash: token.hash(),
        description: new.description,
        expires: new.expires.as_deref().map(admin_api::time).transpose().map_err(bad_request)?,
        limits,
        keep: new.keep,
    };
    context.change(AccessChange::PutToken(put)).await?;
    reply(StatusCode::CREATED, &IssuedToken { id: token.id.clone(), account: name.to_owned(), token: token.text() })
}

/// Deletes a token.
#[utoipa::path(delete, path = "/api/v1/{kind}/{name}/tokens/{id}", responses((status = 204, description = "The token is revoked")))]
pub async fn delete(context: ApiContext<'_>, name: &str, id: &str) -> ApiResult {
    context.change(AccessChange::DeleteToken { account: name.to_owned(), id: id.to_owned() }).await?;
    done()
}
