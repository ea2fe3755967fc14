//! [`UserFile`]: users with their passwords and groups. It is read for each check, so a change needs no restart.
//!
//! ```text
//!   alice: secret,developers,admins         a line for each user
//! ```

use std::collections::BTreeMap;
use std::io;

use md5::{Digest as _, Md5};
use ottla_config::java_properties::{self, Property};
use ottla_env::log_limit::LogLimit;
use ottla_env::{fs, task};
use ottla_security::Secret;

use crate::login::Login;
use crate::logins::Verdict;
use crate::users::list;

/// A password in a user file.
#[derive(Debug)]
enum Password {
    Plain(Secret),
    /// The digest in hexadecimal digits.
    Md5(Secret),
}

impl Password {
    /// Reads a password as Jetty writes it.
    fn parse(text: &str) -> Result<Self, &'static str> {
        match text.split_once(':') {
            _ if text.is_empty() => Err("is not USER: PASSWORD"),
            Some(("MD5", digest)) => Ok(Self::Md5(Secret::from(digest.to_ascii_lowercase()))),
            Some(("OBF" | "CRYPT", _)) => Err("has an OBF or CRYPT password, which is not supported"),
            _ => Ok(Self::Plain(Secret::from(text))),
        }
    }

    fn is(&self, given: &str) -> bool {
        match self {
            Self::Plain(password) => *password == Secret::from(given),
            Self::Md5(digest) => {
                let given: String = Md5::digest(given).iter().map(|byte| format!("{byte:02x}")).collect();
                *digest == Secret::from(given)
            }
        }
    }
}

/// The password and the groups of each user. An invalid line affects only its user.
type Users = BTreeMap<String, Result<(Password, Vec<String>), String>>;

/// Users with their passwords and groups.
#[derive(Debug, Clone)]
pub struct UserFile {
    path: String,
    /// A user needs one of these groups, unless the list is empty. `None` if the file has no groups, so that a comma is
    /// a part of the password.
    required: Option<Vec<String>>,
}

impl UserFile {
    /// Checks a file in which groups follow the passwords.
    ///
    /// # Errors
    /// When it cannot be read, has no user, or a line has no password.
    pub fn open(path: &str) -> io::Result<Self> {
        Self::with_groups(path, Some(Vec::new()))
    }

    pub(crate) fn with_groups(path: &str, required: Option<Vec<String>>) -> io::Result<Self> {
        let file = Self { path: path.to_owned(), required };
        let users = file.read()?;
        match users.values().find_map(|user| user.as_ref().err()) {
            Some(cause) => Err(file.invalid(cause)),
            None if users.is_empty() => Err(file.invalid("no user is allowed to log in")),
            None => Ok(file),
        }
    }

    fn invalid(&self, cause: &str) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidInput, format!("{}: {cause}", self.path))
    }

    fn read(&self) -> io::Result<Users> {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", self.path));
        let text = ottla_config::text::read(&self.path, fs::read).map_err(named)?;
        let lines = java_properties::parse("", text.as_bytes());
        let lines = lines.map_err(|error| self.invalid(&format!("line {}: {}", error.line, error.what)))?;
        let (mut users, required) = (Users::new(), self.required.as_deref().unwrap_or_default());
        for Property { key: user, value, line } in lines {
            let (password, groups) = value.split_once(',').filter(|_| self.required.is_some()).unwrap_or((&value, ""));
            let groups = list(groups);
            if required.is_empty() || required.iter().any(|group| groups.contains(group)) {
                let password = Password::parse(password.trim()).map_err(|cause| format!("line {line} {cause}"));
                users.insert(user, password.map(|password| (password, groups)));
            }
        }
        Ok(users)
    }

    /// Checks a login against the current file. The error is for the client, so it has no details.
    pub(crate) async fn check(&self, login: &Login) -> Result<Verdict, String> {
        static LINES: LogLimit = LogLimit::new();
        let file = self.clone();
        let users = task::blocking("user file", move || file.read()).await;
        let user = users.and_then(|mut users| users.remove(&login.user).transpose().map_err(|c| self.invalid(&c)));
        match user {
            Ok(Some((password, groups))) if password.is(&login.password) => Ok(Verdict::Valid(groups.into())),
            Ok(Some(_)) => Ok(Verdict::WrongPassword),
            Ok(None) => Ok(Verdict::Rejected),
            Err(error) => {
                if let Some(suppressed) = LINES.allow("file") {
                    tracing::error!(%error, suppressed, "cannot verify a password with the user file");
                }
                Err("the server cannot read its user file; its log has the cause".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn the_current_file_has_the_passwords_and_groups() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("users").display().to_string();
        let write = |text: &str| fs::write_atomically(&path, text).unwrap();
        for invalid in ["", "alice: ,admins"] {
            write(invalid);
            assert!(UserFile::open(&path).is_err(), "{invalid}");
        }
        write("# people\nalice: wonder, admins,ops\nbob=x\n");
        let (file, runtime) = (UserFile::open(&path).unwrap(), Runtime::new(1).unwrap());
        let check = |user: &str, password: &str| {
            runtime.block_on(file.check(&Login { user: user.to_owned(), password: password.to_owned() }))
        };
        assert_eq!(check("alice", "wonder"), Ok(Verdict::Valid(list("admins,ops").into())));
        assert_eq!([check("bob", "y"), check("carol", "x")], [Ok(Verdict::WrongPassword), Ok(Verdict::Rejected)]);
        write("bob=y\ncarol\n");
        assert_eq!(check("alice", "wonder"), Ok(Verdict::Rejected));
        assert_eq!(check("bob", "y"), Ok(Verdict::Valid([].into())), "an invalid line affects only its user");
        assert!(check("carol", "x").is_err());
        fs::remove_file(&path).unwrap();
        assert!(check("bob", "y").is_err());
    }
}
