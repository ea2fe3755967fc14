//! Queries as text, a clause a line.

use std::fmt;

use super::{List, Period};
use crate::ast::{Emit, Join, JoinKind, Query, Relation, SelectItem, Window, WindowKind, Within};
use crate::parser::Name;

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SELECT")?;
        match self.select.as_slice() {
            [item] => write!(f, " {item}")?,
            items => {
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}\n  {item}", if index == 0 { "" } else { "," })?;
                }
            }
        }
        write!(f, "\nFROM {}", self.from)?;
        self.joins.iter().try_for_each(|join| write!(f, "\n{join}"))?;
        if let Some(window) = self.window {
            write!(f, "\nWINDOW {window}")?;
        }
        if let Some(filter) = &self.filter {
            write!(f, "\nWHERE {filter}")?;
        }
        if !self.group_by.is_empty() {
            write!(f, "\nGROUP BY {}", List(&self.group_by))?;
        }
        if !self.partition_by.is_empty() {
            write!(f, "\nPARTITION BY {}", List(&self.partition_by))?;
        }
        if let Some(having) = &self.having {
            write!(f, "\nHAVING {having}")?;
        }
        if let Some(emit) = self.emit {
            write!(f, "\nEMIT {}", if emit == Emit::Final { "FINAL" } else { "CHANGES" })?;
        }
        if let Some(limit) = self.limit {
            write!(f, "\nLIMIT {limit}")?;
        }
        Ok(())
    }
}

impl fmt::Display for SelectItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All { source: None } => f.write_str("*"),
            Self::All { source: Some(source) } => write!(f, "{}.*", Name(source)),
            Self::AllFields(base) => write!(f, "{}->*", super::expression::Base(base)),
            Self::Single { expression, alias: None } => expression.fmt(f),
            Self::Single { expression, alias: Some(alias) } => write!(f, "{expression} {}", Name(alias)),
        }
    }
}

impl fmt::Display for Relation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", Name(&self.source), Name(&self.alias))
    }
}

impl fmt::Display for Join {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            JoinKind::Inner => "INNER",
            JoinKind::Left => "LEFT OUTER",
            JoinKind::Right => "RIGHT OUTER",
            JoinKind::Outer => "FULL OUTER",
        };
        write!(f, "{kind} JOIN {}", self.relation)?;
        if let Some(within) = self.within {
            write!(f, " {within}")?;
        }
        write!(f, " ON ({})", self.on)
    }
}

impl fmt::Display for Within {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.before == self.after {
            write!(f, "WITHIN {}", Period(self.before))?;
        } else {
            write!(f, "WITHIN ({}, {})", Period(self.before), Period(self.after))?;
        }
        match self.grace {
            Some(grace) => write!(f, " GRACE PERIOD {}", Period(grace)),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            WindowKind::Tumbling { size } => write!(f, "TUMBLING ( SIZE {}", Period(size))?,
            WindowKind::Hopping { size, advance } => {
                write!(f, "HOPPING ( SIZE {} , ADVANCE BY {}", Period(size), Period(advance))?;
            }
            WindowKind::Session { gap } => write!(f, "SESSION ( {}", Period(gap))?,
        }
        if let Some(retention) = self.retention {
            write!(f, " , RETENTION {}", Period(retention))?;
        }
        if let Some(grace) = self.grace {
            write!(f, " , GRACE PERIOD {}", Period(grace))?;
        }
        f.write_str(" )")
    }
}
