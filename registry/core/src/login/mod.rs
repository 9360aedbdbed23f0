//! Authentication: who the caller of a request is. The index decides what the caller is allowed to do, with
//! [`roadstead_protocol::access::authorize`].

pub mod authenticate;
pub mod bearer_token;
pub mod everyone;
pub mod external_token;
pub mod kubernetes;
pub mod ldap;
pub mod page_login;
pub mod secret_encryption;
pub mod throttle;
