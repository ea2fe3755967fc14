//! [`Users`]: who may send requests to a listener, and who has sent one.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::{HeaderMap, StatusCode, header};
use ottla_security::Secret;

use crate::bearer::{Bearer, Tokens, token_of};
use crate::caller::{Caller, User, names_in};
use crate::login::Login;
use crate::logins::{ValidLogins, Verdict, Verified};
use crate::reply::{Reply, json, redirect};

/// The message of Confluent's servers to a client without a login.
const UNAUTHORIZED: &str = "Unauthorized";
const BASIC: &str = "Basic";
const BEARER: &str = "Bearer";

/// The users of a server.
#[derive(Debug, Clone)]
pub(crate) struct Users {
    realm: String,
    /// Paths for everybody.
    open_paths: Vec<String>,
    /// `None` if passwords are not accepted.
    source: Option<Source>,
    /// `None` if bearer tokens are not accepted.
    pub(crate) tokens: Option<Arc<dyn Tokens>>,
    /// A token needs one of these groups, unless the list is empty.
    pub(crate) roles: Vec<String>,
    /// The message of the response to a client without a login.
    reason: String,
}

/// Tells why a server without users is closed at a local address, if it is.
#[derive(Clone)]
pub(crate) struct Gate {
    pub(crate) reason: Arc<dyn Fn(IpAddr) -> Option<String> + Send + Sync>,
    /// Paths for everybody.
    pub(crate) open_paths: Vec<String>,
}

impl Gate {
    /// The users of the server while it is closed: none.
    pub(crate) fn users(&self, local: IpAddr) -> Option<Users> {
        (self.reason)(local).map(|reason| Users { open_paths: self.open_paths.clone(), ..Users::nobody(&reason) })
    }
}

impl std::fmt::Debug for Gate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Gate").finish_non_exhaustive()
    }
}

/// Who has the passwords.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    /// Nobody, because the server is closed.
    Nobody,
    /// A user file, or somebody else.
    Logins(Arc<ValidLogins>),
    /// Only this process knows the password, and may name every user.
    Process(Secret),
}

/// The response to a request without a valid login.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) reply: Reply,
    /// `None` if the client has sent no credentials, or they could not be verified.
    pub(crate) failure: Option<Failure>,
}

/// Credentials that were rejected.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) mechanism: &'static str,
    /// The user, if it is known to exist. An unknown name may be a mistyped password.
    pub(crate) user: Option<String>,
    pub(crate) cause: String,
}

impl Failure {
    pub(crate) fn of_password(user: Option<String>) -> Self {
        Self { mechanism: BASIC, user, cause: "invalid username or password".to_owned() }
    }
}

/// The sender of a request that the handler may process.
#[derive(Debug)]
pub(crate) struct Admitted {
    pub(crate) caller: Caller,
    /// How a client outside this process has authenticated this request.
    pub(crate) mechanism: Option<&'static str>,
    pub(crate) groups: Arc<[String]>,
    pub(crate) token: Option<Bearer>,
}

impl From<Caller> for Admitted {
    fn from(caller: Caller) -> Self {
        Self { caller, mechanism: None, groups: Arc::default(), token: None }
    }
}

impl Source {
    /// The sender of a request with this login. The outer error says why no login can be checked now.
    async fn find(
        &self,
        login: Login,
        address: IpAddr,
        verified: &Verified,
    ) -> Result<Result<Admitted, Failure>, String> {
        let logins = match self {
            Self::Process(password) if *password == Secret::from(login.password.as_str()) => {
                let groups = names_in(&login.user).into_iter().flatten().skip(1).collect();
                let caller = Caller::of_process(&login.user, address).ok_or_else(|| Failure::of_password(None));
                return Ok(caller.map(|caller| Admitted { groups, ..caller.into() }));
            }
            Self::Process(_) | Self::Nobody => return Ok(Err(Failure::of_password(None))),
            Self::Logins(logins) => logins,
        };
        Ok(match logins.check(&login).await? {
            Verdict::Valid(_) => {
                verified.set(logins, &login);
                let Login { user: name, password } = login;
                let password = (!logins.has_file()).then(|| Secret::from(password));
                Ok(Admitted { mechanism: Some(BASIC), ..Caller::User(User { name, address, password }).into() })
            }
            Verdict::WrongPassword => Err(Failure::of_password(Some(login.user))),
            Verdict::Rejected => Err(Failure::of_password(None)),
        })
    }
}

impl Users {
    /// Users for all paths but the open ones.
    pub(crate) fn new(realm: &str, open_paths: Vec<String>, source: Option<Source>) -> Self {
        Self {
            realm: realm.to_owned(),
            open_paths,
            source,
            tokens: None,
            roles: Vec::new(),
            reason: UNAUTHORIZED.to_owned(),
        }
    }

    /// The clients in this process, for every path.
    pub(crate) fn of_process(password: Secret) -> Self {
        Self::new("", Vec::new(), Some(Source::Process(password)))
    }

    /// No user at all, for this reason.
    pub(crate) fn nobody(reason: &str) -> Self {
        let reason = format!("{UNAUTHORIZED}: {reason}");
        Self { reason, ..Self::new("", Vec::new(), Some(Source::Nobody)) }
    }

    /// The users that have a password.
    pub(crate) fn logins(&self) -> Option<&Arc<ValidLogins>> {
        if let Some(Source::Logins(logins)) = &self.source { Some(logins) } else { None }
    }

    /// Adds paths for everybody.
    pub(crate) fn open(&mut self, paths: &[&str]) {
        self.open_paths.extend(paths.iter().map(|path| (*path).to_owned()));
    }

    /// Finds the sender of a request.
    #[expect(clippy::result_large_err, reason = "the error is a response, and is sent at once")]
    pub(crate) async fn admit(
        &self,
        address: IpAddr,
        path: &str,
        headers: &HeaderMap,
        verified: &Verified,
    ) -> Result<Admitted, Refused> {
        let is_open = |open: &String| open.strip_suffix('*').map_or(path == open, |start| path.starts_with(start));
        if self.open_paths.iter().any(is_open) {
            return Ok(Caller::Anybody(address).into());
        }
        self.admit_login(address, headers, verified).await
    }

    /// Why a server that has no [logins](Self::logins) refuses a client with a password.
    pub(crate) fn without_passwords(&self) -> String {
        match self.tokens {
            Some(_) => "this listener requires authentication.method=BASIC".to_owned(),
            None => self.reason.clone(),
        }
    }

    /// As [`Self::admit`], for a path that is not open.
    #[expect(clippy::result_large_err, reason = "the error is a response, and is sent at once")]
    pub(crate) async fn admit_login(
        &self,
        address: IpAddr,
        headers: &HeaderMap,
        verified: &Verified,
    ) -> Result<Admitted, Refused> {
        let refused = |failure| Refused { reply: self.challenge(), failure };
        let given = headers.get(header::AUTHORIZATION).ok_or_else(|| refused(None))?.to_str().unwrap_or_default();
        if let Some(token) = token_of(given) {
            return self.admit_token(address, token).map_err(|failure| refused(Some(failure)));
        }
        let Some((source, login)) = self.source.as_ref().zip(Login::from_header(given)) else {
            return Err(refused(Some(Failure::of_password(None))));
        };
        match source.find(login, address, verified).await {
            Ok(admitted) => admitted.map_err(|failure| refused(Some(failure))),
            Err(cause) => Err(Refused { reply: refusal(StatusCode::SERVICE_UNAVAILABLE, &cause), failure: None }),
        }
    }

    fn admit_token(&self, address: IpAddr, token: &str) -> Result<Admitted, Failure> {
        let failure = |user, cause: &str| Failure { mechanism: BEARER, user, cause: cause.to_owned() };
        let tokens =
            self.tokens.as_ref().ok_or_else(|| failure(None, "authentication.method does not include BEARER"))?;
        let bearer = tokens.verify(token).map_err(|error| failure(None, &tokens.explain(&error, token)))?;
        let (name, groups) = (bearer.identity.user.clone(), Arc::clone(&bearer.groups));
        if !self.roles.is_empty() && !self.roles.iter().any(|role| groups.contains(role)) {
            return Err(failure(Some(name), "the token has none of the groups in authentication.roles"));
        }
        let caller = Caller::User(User { name, address, password: None });
        Ok(Admitted { caller, mechanism: Some(BEARER), groups, token: Some(bearer) })
    }

    /// Asks for a login.
    fn challenge(&self) -> Reply {
        let mut reply = refusal(StatusCode::UNAUTHORIZED, &self.reason);
        let realm: String = self.realm.chars().filter(|c| !"\"\\".contains(*c)).collect();
        for scheme in self.source.iter().map(|_| BASIC).chain(self.tokens.iter().map(|_| BEARER)) {
            if let Ok(challenge) = header::HeaderValue::from_str(&format!("{scheme} realm=\"{realm}\"")) {
                reply.headers_mut().append(header::WWW_AUTHENTICATE, challenge);
            }
        }
        reply
    }
}

/// How a response with status 401 asks for a login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Challenge {
    /// With `WWW-Authenticate`.
    Header,
    /// Not at all, because a browser would open its own dialog.
    Omitted,
    /// By redirecting to a login page.
    Page(String),
}

impl Challenge {
    pub(crate) fn apply(self, mut reply: Reply) -> Reply {
        match self {
            _ if reply.status() != StatusCode::UNAUTHORIZED => {}
            Self::Header => {}
            Self::Omitted => drop(reply.headers_mut().remove(header::WWW_AUTHENTICATE)),
            Self::Page(page) => return redirect(&page),
        }
        reply
    }
}

/// The body that clients of all servers know.
pub(crate) fn refusal(status: StatusCode, message: &str) -> Reply {
    json(status, &serde_json::json!({ "error_code": status.as_u16(), "message": message }))
}
