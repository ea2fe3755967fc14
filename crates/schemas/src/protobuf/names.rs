//! [`Names`]: the types and the extensions that a schema can name, with the scopes they are declared in.

use std::collections::HashMap;

use super::known::KNOWN;
use super::model::{Enum, Extend, Field, File, Message};

/// A scope: a package, a type, or an extension.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Scope(usize);

/// The scope that holds all others.
pub(super) const ROOT: Scope = Scope(0);

/// What a name stands for.
#[derive(Debug, Clone, Copy)]
pub(super) enum Definition<'a> {
    Package,
    Message(&'a Message),
    Enum(&'a Enum),
    Extension(Extension<'a>),
}

/// A field that a message is extended with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Extension<'a> {
    pub(super) field: &'a Field,
    /// The extended message, as its name is written in `scope`.
    pub(super) extendee: &'a str,
    pub(super) scope: Scope,
}

struct Node<'a> {
    parent: Scope,
    name: &'a str,
    definition: Definition<'a>,
    /// The path of the file that declares it.
    path: &'a str,
}

/// The types and the extensions that a schema can name, with the scopes they are declared in.
pub(super) struct Names<'a> {
    nodes: Vec<Node<'a>>,
    children: HashMap<(Scope, &'a str), Scope>,
    own: Scope,
    files: HashMap<&'a str, &'a File>,
}

impl<'a> Names<'a> {
    /// The names of a file, of its imports and of the known files that these import. A later file replaces what an
    /// earlier one declares. The messages of options, and the options of Confluent, are always there.
    pub(super) fn new(file: &'a File, imports: impl Iterator<Item = (&'a str, &'a File)> + Clone) -> Self {
        let root = Node { parent: ROOT, name: "", definition: Definition::Package, path: "" };
        let mut names = Self { nodes: vec![root], children: HashMap::new(), own: ROOT, files: HashMap::new() };
        names.add_known("google/protobuf/descriptor.proto");
        names.add_known("confluent/meta.proto");
        for (_, file) in imports.clone().chain([("", file)]) {
            file.imports.iter().for_each(|import| names.add_known(&import.path));
        }
        for (path, import) in imports {
            names.add_file(path, import);
        }
        names.own = names.add_file("", file);
        names
    }

    /// Known files import one another a few levels deep.
    fn add_known(&mut self, path: &str) {
        let known = KNOWN.iter().find(|(known, _)| *known == path && !self.files.contains_key(known));
        if let Some((path, known)) = known {
            self.add_file(path, known);
            known.imports.iter().for_each(|import| self.add_known(&import.path));
        }
    }

    /// The scope of the file's package.
    pub(super) fn own_package(&self) -> Scope {
        self.own
    }

    /// Whether the file of a path is known or was imported.
    pub(super) fn has_file(&self, path: &str) -> bool {
        self.files.contains_key(path)
    }

    fn add_file(&mut self, path: &'a str, file: &'a File) -> Scope {
        self.files.insert(path, file);
        let parts = file.package.iter().flat_map(|package| package.split('.'));
        let package = parts.fold(ROOT, |scope, part| self.enter(scope, part, path));
        self.add_extends(package, &file.extends, path);
        self.add_types(package, file.messages.iter(), &file.enums, path);
        package
    }

    fn enter(&mut self, parent: Scope, name: &'a str, path: &'a str) -> Scope {
        *self.children.entry((parent, name)).or_insert_with(|| {
            self.nodes.push(Node { parent, name, definition: Definition::Package, path });
            Scope(self.nodes.len() - 1)
        })
    }

    fn define(&mut self, parent: Scope, name: &'a str, definition: Definition<'a>, path: &'a str) -> Scope {
        let scope = self.enter(parent, name, path);
        if let Some(node) = self.nodes.get_mut(scope.0) {
            node.definition = definition;
            node.path = path;
        }
        scope
    }

    fn add_extends(&mut self, scope: Scope, extends: &'a [Extend], path: &'a str) {
        for extend in extends {
            for field in &extend.fields {
                let extension = Extension { field, extendee: &extend.extendee, scope };
                self.define(scope, &field.name, Definition::Extension(extension), path);
            }
            self.add_types(scope, extend.fields.iter().filter_map(Field::group), &[], path);
        }
    }

    fn add_types(
        &mut self,
        scope: Scope,
        messages: impl Iterator<Item = &'a Message>,
        enums: &'a [Enum],
        path: &'a str,
    ) {
        for declared in enums {
            self.define(scope, &declared.name, Definition::Enum(declared), path);
        }
        for message in messages {
            let inside = self.define(scope, &message.name, Definition::Message(message), path);
            self.add_extends(inside, &message.extends, path);
            let groups = message.all_fields().filter_map(|(field, _)| field.group());
            let nested: Vec<_> = message.messages.iter().chain(groups).collect();
            self.add_types(inside, nested.into_iter(), &message.enums, path);
        }
    }

    pub(super) fn definition(&self, scope: Scope) -> Definition<'a> {
        self.nodes.get(scope.0).map_or(Definition::Package, |node| node.definition)
    }

    pub(super) fn message(&self, scope: Scope) -> Option<&'a Message> {
        if let Definition::Message(message) = self.definition(scope) { Some(message) } else { None }
    }

    /// The path of the file that declares a name. It is empty for the schema itself.
    pub(super) fn path(&self, scope: Scope) -> &'a str {
        self.nodes.get(scope.0).map_or("", |node| node.path)
    }

    /// The file that declares a name.
    pub(super) fn file(&self, scope: Scope) -> Option<&'a File> {
        self.files.get(self.path(scope)).copied()
    }

    pub(super) fn parent(&self, scope: Scope) -> Scope {
        self.nodes.get(scope.0).map_or(ROOT, |node| node.parent)
    }

    /// What a scope declares under a name without dots.
    pub(super) fn child(&self, scope: Scope, name: &str) -> Option<Scope> {
        // The key's lifetime shrinks to that of `name`.
        let children: &HashMap<(Scope, &str), Scope> = &self.children;
        children.get(&(scope, name)).copied()
    }

    /// The message or enum that a name stands for inside a scope.
    pub(super) fn find_type(&self, scope: Scope, name: &str) -> Option<Scope> {
        let is_type = |found: &Scope| matches!(self.definition(*found), Definition::Message(_) | Definition::Enum(_));
        self.find(scope, name, is_type)
    }

    /// The extension that a name stands for inside a scope.
    pub(super) fn find_extension(&self, scope: Scope, name: &str) -> Option<(Scope, Extension<'a>)> {
        let found = self.find(scope, name, |found| matches!(self.definition(*found), Definition::Extension(_)))?;
        if let Definition::Extension(extension) = self.definition(found) { Some((found, extension)) } else { None }
    }

    /// Looks in the scope, then in the scopes around it.
    fn find(&self, scope: Scope, name: &str, accept: impl Fn(&Scope) -> bool) -> Option<Scope> {
        let inside = |scope: Scope, name: &str| name.split('.').try_fold(scope, |scope, part| self.child(scope, part));
        if let Some(full_name) = name.strip_prefix('.') {
            return inside(ROOT, full_name).filter(accept);
        }
        let mut scope = scope;
        loop {
            if let Some(found) = inside(scope, name).filter(&accept) {
                return Some(found);
            }
            if scope == ROOT {
                return None;
            }
            scope = self.nodes.get(scope.0)?.parent;
        }
    }

    /// The name with all its scopes, without a dot at its start.
    pub(super) fn full_name(&self, scope: Scope) -> String {
        let mut parts = Vec::new();
        let mut scope = scope;
        while scope != ROOT {
            let Some(node) = self.nodes.get(scope.0) else { break };
            parts.push(node.name);
            scope = node.parent;
        }
        parts.reverse();
        parts.join(".")
    }

    /// An upper bound for the bytes of the full names of all types and fields, and of the types and oneofs of fields.
    pub(super) fn written_out(&self) -> usize {
        // A scope stands before what it contains.
        let (mut lengths, mut count, mut oneofs) = (Vec::with_capacity(self.nodes.len()), 0_usize, 0);
        for node in &self.nodes {
            lengths.push(lengths.get(node.parent.0).map_or(0, |parent| parent + 1) + node.name.len());
            count += 1;
            if let Definition::Message(message) = node.definition {
                count += message.all_fields().count();
                oneofs += message.oneofs.iter().map(|oneof| oneof.name.len() * oneof.fields.len()).sum::<usize>();
            }
        }
        let methods = self.files.values().flat_map(|file| &file.services).map(|service| service.methods.len());
        (count + 2 * methods.sum::<usize>()).saturating_mul(lengths.into_iter().max().unwrap_or(0)) + oneofs
    }

    /// The name without its package.
    pub(super) fn local_name(&self, scope: Scope) -> String {
        let mut parts = Vec::new();
        let mut scope = scope;
        while let Some(node) = self.nodes.get(scope.0).filter(|node| !matches!(node.definition, Definition::Package)) {
            parts.push(node.name);
            scope = node.parent;
        }
        parts.reverse();
        parts.join(".")
    }

    /// All names with what they stand for.
    pub(super) fn definitions(&self) -> impl Iterator<Item = (Scope, Definition<'a>)> {
        self.nodes.iter().enumerate().map(|(place, node)| (Scope(place), node.definition))
    }

    /// The extensions, with their scopes.
    pub(super) fn extensions(&self) -> impl Iterator<Item = (Scope, Extension<'a>)> {
        self.definitions().filter_map(|(scope, definition)| match definition {
            Definition::Extension(extension) => Some((scope, extension)),
            _ => None,
        })
    }
}
