//! [`Authentication`]: who may send requests. Users are those of [`Logins`], or in a file, which a login module of Java
//! names:
//!
//! ```text
//!   SchemaRegistry { org.eclipse.jetty.jaas.spi.PropertyFileLoginModule required file="/etc/users"; };      the realm SchemaRegistry
//!   alice: secret,developer,admin                                                                           a line of /etc/users
//! ```

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ottla_env::fs;
use ottla_security::Secret;
use ottla_security::sasl::jaas::JaasConfig;

use crate::admission::{Source, Users};
use crate::bearer::{PREFIX, Provider};
use crate::logins::{Checker, Logins, ValidLogins};
use crate::properties::ROWS;
use crate::user_file::UserFile;

/// Begins the name of Kafka Connect's login module, whose users have no roles.
const KAFKA: &str = "org.apache.kafka.";

/// Who may send requests.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Authentication {
    /// `authentication.method=BASIC`.
    pub is_basic: bool,
    /// Whether `authentication.method` includes `BEARER`.
    #[doc(hidden)]
    pub is_bearer: bool,
    /// The `oauthbearer.*` properties, without that prefix.
    provider: BTreeMap<String, Secret>,
    /// `authentication.realm`: the section of the login configuration.
    pub realm: String,
    /// `authentication.roles`: a user needs one of them. Empty or `*` for every user.
    roles: Vec<String>,
    /// `authentication.skip.paths`: paths for everybody. One may end with `*`.
    open_paths: Vec<String>,
    /// `java.security.auth.login.config`: the file with the login modules.
    login_config: String,
    /// Has the users if there is no such file.
    checker: Option<Checker>,
}

pub(crate) fn list(value: &str) -> Vec<String> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

fn invalid(cause: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, cause.into())
}

fn read_file(property: &str, path: &str) -> io::Result<String> {
    ottla_config::text::read(path, fs::read)
        .map_err(|error| io::Error::new(error.kind(), format!("{property}: {path}: {error}")))
}

impl Authentication {
    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<bool, &'static str> {
        match name {
            "authentication.method" => {
                (self.is_basic, self.is_bearer) = match value.to_ascii_uppercase().replace(' ', "").as_str() {
                    "BASIC" => (true, false),
                    "BEARER" => (false, true),
                    "BASIC,BEARER" | "BEARER,BASIC" => (true, true),
                    "NONE" | "" => (false, false),
                    _ => return Err("NONE, BASIC, BEARER or BASIC,BEARER"),
                }
            }
            "authentication.realm" => value.clone_into(&mut self.realm),
            "authentication.roles" => self.roles = list(value),
            "authentication.skip.paths" => self.open_paths = list(value),
            "java.security.auth.login.config" => value.clone_into(&mut self.login_config),
            _ => match name.strip_prefix(PREFIX).filter(|_| ROWS.iter().any(|row| row.name == name)) {
                Some(name) if value.is_empty() => drop(self.provider.remove(name)),
                Some(name) => drop(self.provider.insert(name.to_owned(), value.into())),
                None => return Ok(false),
            },
        }
        Ok(true)
    }

    /// Whether nobody has the passwords of the users yet: `authentication.method` is `BASIC`, and no file is named.
    #[must_use]
    pub fn needs_logins(&self) -> bool {
        self.is_basic && self.login_config.is_empty() && self.checker.is_none()
    }

    /// Lets somebody else check the logins, unless the properties name a file of users.
    pub fn set_logins(&mut self, logins: Arc<dyn Logins>) {
        self.checker = Some(Checker(logins));
    }

    /// Reads the users; `None` for a server that takes requests of everybody.
    pub(crate) fn users(&self) -> io::Result<Option<Users>> {
        if !self.is_bearer && self.provider.contains_key("jwks.endpoint.url") {
            return Err(invalid(format!(
                "{PREFIX}jwks.endpoint.url has no effect: add BEARER to authentication.method"
            )));
        }
        let source = self.is_basic.then(|| self.logins()).transpose()?.map(Source::Logins);
        let mut users = Users::new(&self.realm, self.open_paths.clone(), source);
        if self.is_bearer {
            users.roles = self.required_roles().to_vec();
            users.tokens = Some(match self.checker.clone().and_then(|checker| checker.0.tokens()) {
                Some(tokens) => tokens,
                None => Arc::new(Provider::start(&self.provider, !users.roles.is_empty())?),
            });
        }
        Ok((self.is_basic || self.is_bearer).then_some(users))
    }

    /// A user needs one of these roles. An empty list allows all users.
    fn required_roles(&self) -> &[String] {
        if self.roles.iter().any(|role| role.starts_with('*')) { &[] } else { &self.roles }
    }

    /// The users that have a password.
    fn logins(&self) -> io::Result<Arc<ValidLogins>> {
        let Self { realm, login_config, .. } = self;
        if login_config.is_empty() {
            if let Some(checker) = &self.checker {
                if !self.required_roles().is_empty() {
                    return Err(invalid(
                        "authentication.roles requires a user file: specify it in java.security.auth.login.config",
                    ));
                }
                return Ok(ValidLogins::of(Arc::clone(&checker.0)));
            }
            return Err(invalid(
                "java.security.auth.login.config must specify the file that contains the login module",
            ));
        }
        let modules = read_file("java.security.auth.login.config", login_config)?;
        let module =
            JaasConfig::section(&modules, realm).map_err(|error| invalid(format!("{login_config}: {error}")))?;
        let module = module.ok_or_else(|| invalid(format!("{login_config} has no section {realm}")))?;
        let file =
            module.option("file").map(Secret::reveal).filter(|_| module.simple_module() == "PropertyFileLoginModule");
        let file = file
            .ok_or_else(|| invalid(format!("{login_config}: {realm} is not a PropertyFileLoginModule with a file")))?;
        let required = (!module.module.starts_with(KAFKA)).then(|| self.required_roles().to_vec());
        Ok(ValidLogins::of_file(UserFile::with_groups(file, required)?))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use hyper::{HeaderMap, header};
    use ottla_env::task::Runtime;
    use tempfile::TempDir;

    use super::*;
    use crate::admission::Refused;
    use crate::basic_authorization;
    use crate::caller::{Caller, User};
    use crate::logins::Verified;

    const USERS: &str =
        "# people\nalice: wonder,admin\nbob: MD5:9F9D51BC70EF21CA5C14F307980A29D8,developer\ncarol: x\n";

    fn authentication(dir: &TempDir, module: &str, users: &str, properties: &[(&str, &str)]) -> Authentication {
        let path = |name: &str| dir.path().join(name).display().to_string();
        let text =
            format!("Other {{ M required; }};\nRealm {{\n  {module} required\n  file=\"{}\";\n}};\n", path("users"));
        fs::write_atomically(path("login"), text.as_bytes()).unwrap();
        fs::write_atomically(path("users"), users.as_bytes()).unwrap();
        let mut authentication = Authentication::default();
        let login = path("login");
        let basic = [
            ("authentication.method", "BASIC"),
            ("authentication.realm", "Realm"),
            ("java.security.auth.login.config", &login),
        ];
        basic.iter().chain(properties).for_each(|(name, value)| assert_eq!(authentication.set(name, value), Ok(true)));
        authentication
    }

    fn ask(users: &Users, path: &str, login: Option<&str>) -> Result<Caller, Box<Refused>> {
        let mut headers = HeaderMap::new();
        if let Some(login) = login {
            headers.insert(header::AUTHORIZATION, basic_authorization(login).parse().unwrap());
        }
        let admitted = Runtime::new(1).unwrap().block_on(users.admit(
            Ipv4Addr::LOCALHOST.into(),
            path,
            &headers,
            &Verified::default(),
        ));
        admitted.map(|admitted| admitted.caller).map_err(Box::new)
    }

    fn admits(users: &Users, path: &str, login: &str) -> bool {
        ask(users, path, Some(login)).is_ok()
    }

    #[test]
    fn users_of_jetty_have_passwords_and_roles() {
        const JETTY: &str = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
        let dir = TempDir::new().unwrap();
        let users = authentication(&dir, JETTY, USERS, &[("authentication.skip.paths", "/health,/info/*")]);
        let mut users = users.users().unwrap().unwrap();
        users.open(&["/livez"]);
        assert!(["alice:wonder", "bob:bob", "carol:x"].iter().all(|login| admits(&users, "/", login)));
        assert!(["alice:", "bob:Bob", "dave:x", "alice:wonder,admin"].iter().all(|login| !admits(&users, "/", login)));
        assert!(["/health", "/info/a", "/livez"].iter().all(|path| ask(&users, path, None).is_ok()));
        let Refused { reply, failure } = *ask(&users, "/healthy", None).unwrap_err();
        assert_eq!(
            (reply.status().as_u16(), &reply.headers()["www-authenticate"], failure.is_some()),
            (401, &header::HeaderValue::from_static("Basic realm=\"Realm\""), false)
        );
        assert!(ask(&users, "/healthy", Some("alice:guess")).unwrap_err().failure.is_some());
        let Ok(Caller::User(User { name, password, .. })) = ask(&users, "/", Some("alice:wonder")) else { panic!() };
        assert_eq!((name.as_str(), password), ("alice", None), "no other server knows the password");
        let users =
            authentication(&dir, JETTY, USERS, &[("authentication.roles", "admin,owner")]).users().unwrap().unwrap();
        assert!(
            admits(&users, "/", "alice:wonder") && !admits(&users, "/", "bob:bob") && !admits(&users, "/", "carol:x")
        );
    }

    #[test]
    fn users_of_kafka_connect_have_passwords_alone() {
        let dir = TempDir::new().unwrap();
        let module = "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
        let users = authentication(&dir, module, "alice=a,b=c\n", &[]).users().unwrap().unwrap();
        assert!(admits(&users, "/", "alice:a,b=c") && !admits(&users, "/", "alice:a"));
    }

    #[test]
    fn a_server_without_usable_users_does_not_start() {
        let dir = TempDir::new().unwrap();
        for (module, users, properties, cause) in [
            ("PropertyFileLoginModule", "alice", ("authentication.roles", "*"), "not USER: PASSWORD"),
            ("PropertyFileLoginModule", "alice: OBF:1", ("authentication.roles", "*"), "OBF"),
            ("PropertyFileLoginModule", "alice: x", ("authentication.roles", "admin"), "no user"),
            ("PropertyFileLoginModule", "alice: x", ("authentication.realm", "Unknown"), "no section Unknown"),
            ("LdapLoginModule", "alice: x", ("authentication.roles", "*"), "PropertyFileLoginModule"),
            ("PropertyFileLoginModule", "alice: x", ("java.security.auth.login.config", ""), "must specify"),
        ] {
            let error = authentication(&dir, module, users, &[properties]).users().unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
        assert!(Authentication::default().set("authentication.method", "DIGEST").is_err());
    }
}
