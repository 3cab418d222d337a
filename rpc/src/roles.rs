//! API keys and their roles, which determine the methods that a client may call.
use jsonrpsee::Extensions;
use std::{fmt, str::FromStr};

/// A group of methods. Every method belongs to exactly one, and no role includes another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Reads the chain and the transaction pool, simulates calls and subscribes.
    Read,
    /// Submits transactions and gateway responses, and signs with the accounts of a development node.
    Send,
    /// For operators: re-executes blocks, dumps raw data and reports the positions of sinks, which affect pruning.
    Debug,
    /// Reads the private streams that the node holds, and submits their definitions and batches. It is never implied.
    Private,
}

impl Role {
    const ALL: [Self; 4] = [Self::Read, Self::Send, Self::Debug, Self::Private];

    /// Returns the role that a method requires.
    pub(crate) fn of_method(method: &str) -> Self {
        match method.split_once('_') {
            Some(("debug" | "trace" | "ots" | "erigon" | "testing", _) | ("pervade", "submitSinkStatus")) => {
                Self::Debug
            }
            Some(("pervade", name)) if name.starts_with("private") || name.contains("Private") => Self::Private,
            Some(("pervade", "signingDomain")) => Self::Read,
            Some((_, name)) if ["send", "sign", "submit"].iter().any(|verb| name.starts_with(verb)) => Self::Send,
            _ => Self::Read,
        }
    }

    /// Returns the role's name in the API key file.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Send => "send",
            Self::Debug => "debug",
            Self::Private => "private",
        }
    }

    const fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// A set of roles, written as a list such as `read,send`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Roles(u8);

impl Roles {
    /// The roles of a client of an open server.
    pub const IMPLIED: Self = Self(Role::Read.bit() | Role::Send.bit() | Role::Debug.bit());
    /// The set of all roles.
    pub const ALL: Self = Self(Self::IMPLIED.0 | Role::Private.bit());

    /// Returns the roles among `names`, or `None` if there is none. Other names are ignored.
    pub(crate) fn of_names<'a>(names: impl Iterator<Item = &'a str>) -> Option<Self> {
        let roles = names.filter_map(|name| Role::ALL.into_iter().find(|role| role.name() == name));
        roles.map(Role::bit).reduce(|all, bit| all | bit).map(Self)
    }

    pub(crate) const fn contains(self, role: Role) -> bool {
        self.0 & role.bit() != 0
    }
}

impl FromStr for Roles {
    type Err = &'static str;

    /// Parses a list of roles. The error does not quote the input, which may be a misplaced key.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.split(',').try_fold(Self(0), |roles, name| {
            let role = Role::ALL.into_iter().find(|role| role.name() == name.trim());
            let role =
                role.ok_or("list one or more of the roles read, send, debug and private after the key: KEY read,send")?;
            Ok(Self(roles.0 | role.bit()))
        })
    }
}

/// Returns whether the sender of a call has the role `private`.
///
/// Only IPC and in-process calls have no roles among their extensions. The middleware rejects any other such call.
pub(crate) fn has_private_role(extensions: &Extensions) -> bool {
    extensions.get::<Roles>().is_none_or(|roles| roles.contains(Role::Private))
}

/// An API key and its roles. Its `Debug` output omits the secret.
#[derive(Clone)]
pub struct ApiKey {
    /// The string that a client presents.
    pub secret: String,
    /// The roles of that client.
    pub roles: Roles,
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiKey").field("roles", &self.roles).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn send_role_covers_every_method_that_submits_or_signs() {
        let module = crate::methods::module().unwrap();
        let names = module.methods().iter().map(|method| method.name);
        let mut sending: Vec<_> = names.filter(|name| Role::of_method(name) == Role::Send).collect();
        sending.sort_unstable();
        let expected = [
            "eth_sendRawTransaction",
            "eth_sendRawTransactionSync",
            "eth_sendTransaction",
            "eth_sign",
            "eth_signTransaction",
            "personal_sign",
            "pervade_sendStreamMessage",
            "pervade_submitResponse",
        ];
        assert_eq!(sending, expected);
        assert_eq!(Role::of_method("pervade_submitSinkStatus"), Role::Debug);
    }

    #[test]
    fn private_role_is_never_implied() {
        assert!(!Roles::IMPLIED.contains(Role::Private));
        assert_eq!("read,send,debug".parse(), Ok(Roles::IMPLIED));
        assert_eq!("private,read,send,debug".parse(), Ok(Roles::ALL));
        for method in ["pervade_submitPrivateBatch", "pervade_getPrivateDefinition", "pervade_privateStatus"] {
            assert_eq!(Role::of_method(method), Role::Private);
        }
    }
}
