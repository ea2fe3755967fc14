//! [`Documents`]: a schema with its imports, in which a `$ref` finds its target. Nothing is fetched.

use std::collections::HashMap;
use std::rc::Rc;

use super::draft::Draft;
use super::uri;
use crate::json::Json;

/// Keywords whose values are data, where `$id` names nothing.
const DATA: [&str; 4] = ["const", "default", "enum", "examples"];

/// Most bytes of all URIs. Each anchor and each target of a reference has a copy of its base.
const MAX_URIS_BYTES: usize = 32 << 20;

/// Where a schema stands: what its references are relative to.
#[derive(Debug, Clone)]
pub(super) struct Scope<'a> {
    /// The document.
    root: &'a Json,
    /// The URI of the closest schema with an `$id`.
    base: Rc<str>,
    pub(super) draft: Draft,
}

impl Scope<'_> {
    /// The scope of what a schema holds.
    pub(super) fn inside(&self, schema: &Json) -> Self {
        self.named(schema.get(self.draft.id_keyword()))
    }

    /// The scope inside a schema with this `$id`.
    fn named(&self, id: Option<&Json>) -> Self {
        match id.and_then(Json::as_str) {
            Some(id) if !id.starts_with('#') => {
                let id = uri::resolve(&self.base, id);
                Self { base: uri::split(&id).0.into(), ..self.clone() }
            }
            _ => self.clone(),
        }
    }
}

/// A schema and the scope that it stands in.
#[derive(Debug, Clone)]
pub(super) struct Place<'a> {
    pub(super) schema: &'a Json,
    pub(super) scope: Scope<'a>,
}

/// A schema with its imports, in which a `$ref` finds its target.
#[derive(Debug)]
pub(super) struct Documents<'a> {
    /// Schemas by absolute URI, and by `URI#name` for anchors.
    named: HashMap<String, Place<'a>>,
    /// Members of the objects that pointers have led through, by the object's address.
    members: HashMap<*const Json, HashMap<&'a str, &'a Json>>,
    /// Bytes of the URIs so far. Beyond [`MAX_URIS_BYTES`] nothing is named or found.
    uris_bytes: usize,
}

impl<'a> Documents<'a> {
    /// Returns the place of the root, too.
    pub(super) fn new(root: &'a Json, imports: &'a [(String, Json)]) -> (Self, Place<'a>) {
        let draft = draft_of(root).unwrap_or_default();
        let root = Place { schema: root, scope: Scope { root, base: "".into(), draft } };
        let mut documents = Self { named: HashMap::new(), members: HashMap::new(), uris_bytes: 0 };
        let base = root.scope.inside(root.schema).base;
        let mut places = vec![root.clone()];
        for (name, schema) in imports {
            let absolute = uri::resolve(&base, name);
            documents.uris_bytes += absolute.len();
            if documents.is_too_large() {
                break;
            }
            let draft = draft_of(schema).unwrap_or(draft);
            let scope = Scope { root: schema, base: uri::split(&absolute).0.into(), draft };
            let place = Place { schema, scope };
            documents.named.entry(absolute).or_insert_with(|| place.clone());
            documents.named.entry(name.clone()).or_insert_with(|| place.clone());
            places.push(place);
        }
        for place in places {
            documents.collect(place.schema, &place.scope);
        }
        (documents, root)
    }

    /// Takes the names of a schema and of those inside. [`Json::parse`] has bounded the nesting.
    fn collect(&mut self, schema: &'a Json, scope: &Scope<'a>) {
        match schema {
            _ if self.is_too_large() => {}
            Json::Object(members) => {
                let inside = scope.inside(schema);
                for (keyword, value) in members {
                    if let Json::String(name) = value {
                        self.name(keyword, name, &inside, || Place { schema, scope: scope.clone() });
                    } else if !DATA.contains(&keyword.as_str()) {
                        self.collect(value, &inside);
                    }
                }
            }
            Json::Array(elements) => elements.iter().for_each(|element| self.collect(element, scope)),
            _ => {}
        }
    }

    fn name(&mut self, keyword: &str, name: &str, inside: &Scope<'a>, place: impl FnOnce() -> Place<'a>) {
        let uri = match keyword {
            "$anchor" | "$dynamicAnchor" => format!("{}#{name}", inside.base),
            _ if keyword != inside.draft.id_keyword() => return,
            _ if name.starts_with('#') => format!("{}{name}", inside.base),
            _ => inside.base.to_string(),
        };
        self.uris_bytes += uri.len();
        self.named.entry(uri).or_insert_with(place);
    }

    /// Whether the URIs are too long for their number.
    pub(super) fn is_too_large(&self) -> bool {
        self.uris_bytes > MAX_URIS_BYTES
    }

    /// What a reference leads to.
    pub(super) fn find(&mut self, reference: &str, scope: &Scope<'a>) -> Option<Place<'a>> {
        let (address, fragment) = uri::split(reference);
        let fragment = uri::decode(fragment);
        let places: Vec<Place<'a>> = if address.is_empty() {
            let document = Place { schema: scope.root, scope: Scope { base: "".into(), ..scope.clone() } };
            self.named.get(&*scope.base).cloned().into_iter().chain([document]).collect()
        } else {
            let absolute = uri::resolve(&scope.base, address);
            let addresses = [absolute.as_str(), address, address.trim_start_matches("./")];
            addresses.into_iter().filter_map(|address| self.named.get(address).cloned()).collect()
        };
        let found = places.into_iter().find_map(|place| self.part(place, &fragment))?;
        self.uris_bytes += found.scope.base.len();
        (!self.is_too_large()).then_some(found)
    }

    /// A part of a schema: all of it, a JSON pointer, or an anchor.
    fn part(&mut self, place: Place<'a>, fragment: &str) -> Option<Place<'a>> {
        if fragment.is_empty() {
            return Some(place);
        }
        let Some(pointer) = fragment.strip_prefix('/') else {
            let base = place.scope.inside(place.schema).base;
            return self.named.get(&format!("{base}#{fragment}")).cloned();
        };
        self.follow(place.clone(), pointer).or_else(|| {
            // Definitions of either name are found by the newer one.
            let pointer = pointer.strip_prefix("$defs/")?;
            self.follow(place, &format!("definitions/{pointer}"))
        })
    }

    fn follow(&mut self, mut place: Place<'a>, pointer: &str) -> Option<Place<'a>> {
        for segment in pointer.split('/') {
            let id = self.member(place.schema, place.scope.draft.id_keyword());
            let scope = place.scope.named(id);
            let schema = match place.schema {
                Json::Array(elements) => elements.get(segment.parse::<usize>().ok()?)?,
                object => self.member(object, &segment.replace("~1", "/").replace("~0", "~"))?,
            };
            place = Place { schema, scope };
        }
        Some(place)
    }

    /// A member of an object. Many references may lead through the same large object.
    fn member(&mut self, object: &'a Json, name: &str) -> Option<&'a Json> {
        let members = object.as_object()?;
        let index = || members.iter().map(|(name, value)| (name.as_str(), value)).collect();
        self.members.entry(std::ptr::from_ref(object)).or_insert_with(index).get(name).copied()
    }
}

fn draft_of(document: &Json) -> Option<Draft> {
    document.get("$schema").and_then(Json::as_str).and_then(Draft::of_meta_schema)
}
