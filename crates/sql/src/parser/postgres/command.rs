//! [`Command`]: a statement of a PostgreSQL client, including those that control its session.

use super::super::lexer::Kind;
use super::super::literal::unquoted;
use super::super::{Parser, Result, Types, Variables};
use super::{CopyOptions, Dialect, Found, PG_CATALOG, Postgres};
use crate::ast::{Expression, Parsed, StandardQuery, Statement};
use crate::types::SqlType;

/// PostgreSQL's types that the catalog queries of its clients name.
const TYPES: [(&str, SqlType); 5] = [
    ("OID", SqlType::Integer),
    ("XID", SqlType::Integer),
    ("NAME", SqlType::String),
    ("BPCHAR", SqlType::String),
    ("char", SqlType::String),
];

const ROW_WRITES: [&str; 5] = ["INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE"];
const UNSUPPORTED: [&str; 15] = [
    "ANALYZE", "CALL", "COMMENT", "DO", "EXECUTE", "GRANT", "LISTEN", "LOCK", "NOTIFY", "PREPARE", "REINDEX", "REVOKE",
    "VACUUM", "DEFINE", "UNDEFINE",
];

/// What is asked of a transaction.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Modes {
    /// Whether all its statements must see the same rows.
    pub(crate) is_snapshot: bool,
    pub(crate) is_read_only: Option<bool>,
}

#[derive(Debug, Clone)]
pub(crate) enum Command {
    Empty,
    Select(StandardQuery),
    Copy(StandardQuery, CopyOptions),
    /// Any other statement that the server also accepts over HTTP.
    Statement(Box<Parsed>),
    Begin(Modes),
    /// For the current transaction, or as the default of the session.
    SetTransaction {
        modes: Modes,
        is_default: bool,
    },
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// Without a value, the setting gets its default. Without a name, all do.
    Set {
        name: Option<String>,
        value: Option<String>,
        is_local: bool,
    },
    Show(String),
    Declare {
        name: String,
        query: StandardQuery,
        is_held: bool,
    },
    /// All remaining rows if there is no count.
    Fetch {
        name: String,
        count: Option<u64>,
        is_move: bool,
    },
    /// Of one cursor or prepared statement, or of all.
    Close(Option<String>),
    Deallocate(Option<String>),
    DiscardAll,
    /// A statement that has nothing to do, with its tag.
    Nothing(&'static str),
    /// With its first word.
    RowWrite(&'static str),
    Unsupported(&'static str),
}

/// Reads one statement, whose semicolon is optional. `values` are those of its parameters, if they are known.
pub(crate) fn parse_command(
    text: &str,
    types: &Types,
    dialect: &dyn Dialect,
    values: &[Expression],
) -> Result<(Command, Found)> {
    let mut all = Types::from(TYPES.map(|(name, sql_type)| (name.to_owned(), sql_type)));
    all.extend(types.iter().map(|(name, sql_type)| (name.clone(), sql_type.clone())));
    let text = format!("{text}\n;");
    let mut parser = Parser::new(&text, &all, &Variables::new())?;
    parser.postgres = Some(Postgres::new(dialect, values));
    parser.unwrap_operators();
    while parser.is(1, ";") && parser.take(";") {}
    let command = parser.command()?;
    parser.want(";")?;
    while parser.take(";") {}
    if parser.current().kind != Kind::End {
        return Err(parser.invalid("A prepared statement cannot contain several statements"));
    }
    Ok((command, parser.postgres.map(|postgres| postgres.found).unwrap_or_default()))
}

impl Parser<'_> {
    /// Replaces the tokens of `OPERATOR(pg_catalog.~)` by that of its operator.
    fn unwrap_operators(&mut self) {
        let mut tokens = Vec::with_capacity(self.tokens.len());
        while self.position < self.tokens.len() {
            let is_wrapped = ["OPERATOR", "(", PG_CATALOG, "."].iter().enumerate().all(|(at, word)| self.is(at, word))
                && self.is(5, ")");
            if let Some(postgres) = self.postgres.as_mut().filter(|_| is_wrapped) {
                postgres.wrapped_operators.push(tokens.len());
            }
            tokens.push(self.peek(if is_wrapped { 4 } else { 0 }));
            self.position += if is_wrapped { 6 } else { 1 };
        }
        (self.tokens, self.position) = (tokens, 0);
    }

    fn command(&mut self) -> Result<Command> {
        let first = |words: &[&'static str]| words.iter().copied().find(|word| self.is(0, word));
        if let Some(refused) =
            first(&ROW_WRITES).map(Command::RowWrite).or(first(&UNSUPPORTED).map(Command::Unsupported))
        {
            return Ok(self.skip_rest(refused));
        }
        Ok(if self.is(0, ";") {
            Command::Empty
        } else if self.take("BEGIN") || self.take_all(&["START", "TRANSACTION"]) {
            self.skip_noise();
            Command::Begin(self.transaction_modes()?)
        } else if self.take("COMMIT") || self.take("END") {
            self.skip_noise();
            Command::Commit
        } else if self.take("ROLLBACK") || self.take("ABORT") {
            self.skip_noise();
            if self.take("TO") { Command::RollbackTo(self.savepoint()?) } else { Command::Rollback }
        } else if self.is(0, "SAVEPOINT") {
            Command::Savepoint(self.savepoint()?)
        } else if self.take("RELEASE") {
            Command::Release(self.savepoint()?)
        } else if self.take("SET") {
            self.set_command()?
        } else if self.take("RESET") {
            let name = if self.take("ALL") { None } else { Some(self.setting_name()?) };
            Command::Set { name, value: None, is_local: false }
        } else if self.take("SHOW") {
            Command::Show(self.setting_name()?)
        } else if self.take("COPY") {
            self.copy()?
        } else if self.take("DECLARE") {
            self.declare()?
        } else if self.is(0, "FETCH") || self.is(0, "MOVE") {
            self.fetch()?
        } else if self.take("CLOSE") {
            Command::Close(self.one_or_all()?)
        } else if self.take("DEALLOCATE") {
            self.take("PREPARE");
            Command::Deallocate(self.one_or_all()?)
        } else if self.take("DISCARD") {
            if self.take("ALL") { Command::DiscardAll } else { self.skip_rest(Command::Nothing("DISCARD")) }
        } else if self.take("UNLISTEN") {
            self.skip_rest(Command::Nothing("UNLISTEN"))
        } else {
            self.expected.clear();
            match self.parsed()? {
                Parsed { statement: Statement::Select(query), .. } => Command::Select(query),
                parsed => Command::Statement(Box::new(parsed)),
            }
        })
    }

    pub(super) fn skip_rest(&mut self, command: Command) -> Command {
        while !self.is(0, ";") && self.current().kind != Kind::End {
            self.advance();
        }
        command
    }

    fn skip_noise(&mut self) {
        let _ = self.take("WORK") || self.take("TRANSACTION");
    }

    pub(super) fn identifier(&mut self) -> Result<String> {
        let Some(name) = self.folded(0) else { return Err(self.expecting("a name")) };
        self.advance();
        Ok(name)
    }

    fn savepoint(&mut self) -> Result<String> {
        let _ = !self.is(1, ";") && self.take("SAVEPOINT");
        self.identifier()
    }

    fn one_or_all(&mut self) -> Result<Option<String>> {
        if self.take("ALL") { Ok(None) } else { self.identifier().map(Some) }
    }

    fn transaction_modes(&mut self) -> Result<Modes> {
        let mut modes = Modes::default();
        while !self.is(0, ";") {
            if self.take_all(&["ISOLATION", "LEVEL"]) {
                if self.take("SERIALIZABLE") || self.take_all(&["REPEATABLE", "READ"]) {
                    modes.is_snapshot = true;
                } else if !self.take_all(&["READ", "UNCOMMITTED"]) {
                    self.want("READ").and_then(|()| self.want("COMMITTED"))?;
                }
            } else if self.take("READ") {
                modes.is_read_only = Some(self.take("ONLY") || self.want("WRITE").map(|()| false)?);
            } else if !self.take(",") {
                self.take("NOT");
                self.want("DEFERRABLE")?;
            }
        }
        Ok(modes)
    }

    /// The name of a setting, in lower case unless it is a string.
    fn setting_name(&mut self) -> Result<String> {
        let phrases: [(&[&str], _); 3] = [
            (&["TIME", "ZONE"], "timezone"),
            (&["TRANSACTION", "ISOLATION", "LEVEL"], "transaction_isolation"),
            (&["SESSION", "AUTHORIZATION"], "session_authorization"),
        ];
        if let Some((_, name)) = phrases.into_iter().find(|(words, _)| self.take_all(words)) {
            return Ok(name.to_owned());
        }
        if self.current().kind == Kind::Text {
            return self.string();
        }
        let mut name = self.identifier()?;
        while self.take(".") {
            name = format!("{name}.{}", self.identifier()?);
        }
        Ok(name.to_lowercase())
    }

    fn set_command(&mut self) -> Result<Command> {
        let is_default = self.take_all(&["SESSION", "CHARACTERISTICS", "AS"]);
        if self.take("TRANSACTION") {
            return Ok(Command::SetTransaction { modes: self.transaction_modes()?, is_default });
        }
        let is_local = !(!self.is(1, "AUTHORIZATION") && self.take("SESSION")) && self.take("LOCAL");
        let name = Some(if self.take("NAMES") { "client_encoding".to_owned() } else { self.setting_name()? });
        let _ = self.take("TO") || self.take("=");
        if self.take("DEFAULT") || self.take("LOCAL") {
            return Ok(Command::Set { name, value: None, is_local });
        }
        Ok(Command::Set { name, value: Some(self.list(Self::option_value)?.join(", ")), is_local })
    }

    /// A string, a number or a word, as text.
    pub(super) fn option_value(&mut self) -> Result<String> {
        let sign = if self.take("-") { "-" } else { "" };
        let token = self.current();
        match token.kind {
            Kind::Text => return self.string(),
            Kind::Symbol | Kind::End => return Err(self.expecting("a value")),
            _ => self.advance(),
        };
        let written = self.text_of(token);
        Ok(if token.kind == Kind::QuotedName { unquoted(written) } else { format!("{sign}{written}") })
    }

    /// A query that is followed by more of its statement.
    pub(super) fn inner_query(&mut self) -> Result<StandardQuery> {
        self.with_paths(Self::standard_query)
    }

    fn declare(&mut self) -> Result<Command> {
        let name = self.identifier()?;
        if self.is(0, "SCROLL") || self.is(0, "BINARY") {
            return Ok(self.skip_rest(Command::Unsupported("A SCROLL or BINARY cursor")));
        }
        while self.take("INSENSITIVE") || self.take("ASENSITIVE") || self.take_all(&["NO", "SCROLL"]) {}
        self.want("CURSOR")?;
        let is_held = !self.take_all(&["WITHOUT", "HOLD"]) && self.take_all(&["WITH", "HOLD"]);
        self.want("FOR")?;
        Ok(Command::Declare { name, query: self.inner_query()?, is_held })
    }

    fn fetch(&mut self) -> Result<Command> {
        let is_move = self.is(0, "MOVE");
        self.advance();
        if ["PRIOR", "FIRST", "LAST", "ABSOLUTE", "RELATIVE", "BACKWARD", "-"].iter().any(|word| self.is(0, word)) {
            return Ok(self.skip_rest(Command::Unsupported("A direction other than FORWARD")));
        }
        let _ = self.take("NEXT") || self.take("FORWARD");
        let count = match self.take("ALL") {
            true => None,
            false => Some(if self.is_number() { self.count("FETCH")? } else { 1 }),
        };
        let _ = self.take("FROM") || self.take("IN");
        Ok(Command::Fetch { name: self.identifier()?, count, is_move })
    }
}
