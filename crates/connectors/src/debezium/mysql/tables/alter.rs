//! What `ALTER TABLE` does to the columns and keys of a table, in the order in which servers do it: columns are dropped
//! and changed where they are, then new and moved ones find their places.

use super::super::super::names::TableId;
use super::super::ddl::{Alteration, Definition, Place, has_charset, of_bytes};
use super::{Column, Key, Layout, same};

/// Alters a table. Returns its new name if it gets one, or `None` if the table is not as the statement expects it.
pub(super) fn apply(layout: &mut Layout, alterations: Vec<Alteration>, database: &str) -> Option<Option<TableId>> {
    let converted = alterations.iter().rev().find_map(|alteration| match alteration {
        Alteration::Convert(charset) => Some(charset.as_deref().unwrap_or(database).to_owned()),
        _ => None,
    });
    let charset = declared_charset(&alterations, database).or(converted.as_deref()).or(layout.charset.as_deref());
    let charset = charset.unwrap_or(database).to_owned();
    layout.charset = Some(charset.clone());
    forget_dropped(layout, &alterations);
    let is_start =
        |alteration: &Alteration| matches!(alteration, Alteration::Add { definition, .. } if definition.is_row_start);
    let has_start = alterations.iter().any(is_start);
    let (mut table, mut work) = (None, Work { charset, ..Work::default() });
    for alteration in alterations {
        let alteration = match alteration {
            Alteration::IfExists(column, alteration) if position(layout, &column).is_some() => *alteration,
            other => other,
        };
        match alteration {
            Alteration::Add { definition, is_if_missing } => {
                if !is_if_missing || position(layout, &definition.column.name).is_none() {
                    work.placed.push((definition, None));
                }
            }
            Alteration::Change(old, definition) => {
                let place = position(layout, &old)?;
                work.renamed.push((old, definition.column.name.clone()));
                work.placed.push((definition, Some(place)));
            }
            Alteration::Rename(old, new) => {
                position(layout, &old)?;
                work.renamed.push((old, new));
            }
            Alteration::Default(column, default) => {
                let place = position(layout, &column)?;
                layout.columns.get_mut(place)?.default = default;
            }
            Alteration::AddKey(key) => work.keys.push(key),
            Alteration::DropKey(key) => layout.keys.retain(|known| !same(&known.name, &key)),
            Alteration::RenameKey(old, new) => {
                layout.keys.iter_mut().filter(|key| same(&key.name, &old)).for_each(|key| key.name.clone_from(&new));
            }
            Alteration::RenameTo(id) => table = Some(id),
            Alteration::Versions(begin) => layout.is_versioned = begin && !has_start,
            Alteration::Comment(comment) => layout.comment = Some(comment),
            Alteration::Charset(_) | Alteration::Convert(_) | Alteration::Drop(_) | Alteration::IfExists(..) => {}
        }
    }
    work.finish(layout)?;
    // CONVERT TO also overrides the character sets of columns that the same statement declares.
    if let Some(charset) = converted {
        layout.columns.iter_mut().for_each(|column| convert(column, &charset));
    }
    Some(table)
}

fn position(layout: &Layout, name: &str) -> Option<usize> {
    layout.columns.iter().position(|column| column.is_named(name))
}

/// The default character set that the statement declares for the table.
fn declared_charset<'a>(alterations: &'a [Alteration], database: &'a str) -> Option<&'a str> {
    alterations.iter().rev().find_map(|alteration| match alteration {
        Alteration::Charset(charset) if charset == "default" => Some(database),
        Alteration::Charset(charset) => Some(charset.as_str()),
        _ => None,
    })
}

fn forget_dropped(layout: &mut Layout, alterations: &[Alteration]) {
    let is_dropped = |column: &str| {
        alterations.iter().any(|alteration| matches!(alteration, Alteration::Drop(name) if same(name, column)))
    };
    layout.columns.retain(|column| !is_dropped(&column.name));
    layout.keys.iter_mut().for_each(|key| key.columns.retain(|column| !is_dropped(column)));
}

/// Gives text another character set.
fn convert(column: &mut Column, charset: &str) {
    if has_charset(&column.kind) && column.charset.as_deref() != Some("binary") {
        column.charset = Some(charset.to_owned());
        if charset == "binary" {
            column.kind = of_bytes(&column.kind);
        }
    }
}

/// What a statement does at its end.
#[derive(Default)]
struct Work {
    /// Of new columns.
    charset: String,
    /// New columns, and changed ones with their old places.
    placed: Vec<(Definition, Option<usize>)>,
    /// Old and new names of columns.
    renamed: Vec<(String, String)>,
    keys: Vec<Key>,
}

impl Work {
    fn finish(mut self, layout: &mut Layout) -> Option<()> {
        let renamed = std::mem::take(&mut self.renamed);
        let rename = |name: &mut String| {
            if let Some((_, new)) = renamed.iter().find(|(old, _)| same(old, name)) {
                name.clone_from(new);
            }
        };
        layout.columns.iter_mut().for_each(|column| rename(&mut column.name));
        layout.keys.iter_mut().flat_map(|key| &mut key.columns).for_each(rename);
        for (Definition { column, place, .. }, is_moved) in self.change(layout)? {
            // A column keeps its old position until its own clause, so earlier clauses can refer to it.
            if is_moved {
                layout.columns.remove(position(layout, &column.name)?);
            }
            let at = match place {
                Place::Usual => layout.columns.len(),
                Place::First => 0,
                Place::After(before) => position(layout, &before)? + 1,
            };
            layout.columns.insert(at, column);
        }
        layout.keys.retain(|key| !key.columns.is_empty());
        // A changed column of the primary key is still never null.
        if let Some(place) = layout.keys.iter().position(|key| key.name == Key::PRIMARY) {
            let primary = layout.keys.remove(place);
            layout.add_key(primary);
        }
        self.keys.into_iter().for_each(|key| layout.add_key(key));
        let is_once = |(place, column): (usize, &Column)| position(layout, &column.name) == Some(place);
        layout.columns.iter().enumerate().all(is_once).then_some(())
    }

    /// Changes columns where they are. Returns those that need a position, and whether each already has one.
    fn change(&mut self, layout: &mut Layout) -> Option<Vec<(Definition, bool)>> {
        let mut moved = Vec::new();
        for (mut definition, old) in std::mem::take(&mut self.placed) {
            definition.column.complete(&self.charset);
            let key = |name: &str| Key { name: name.to_owned(), columns: vec![definition.column.name.clone()] };
            self.keys.extend(definition.is_primary.then(|| key(Key::PRIMARY)));
            self.keys.extend(definition.is_unique.then(|| key("")));
            if let Some(old) = old {
                layout.columns.get_mut(old)?.clone_from(&definition.column);
            }
            if old.is_none() || definition.place != Place::Usual {
                moved.push((definition, old.is_some()));
            }
        }
        Some(moved)
    }
}
