//! Resolves the local references (`$ref`) of an OpenAPI document, and makes a schema independent of that document.
//!
//! A referenced schema is copied once into `$defs` instead of being inlined. Recursive schemas therefore work, and the
//! result grows only linearly. Other files and URLs are never read.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::percent_decode_str;
use pushrail_model::limits::EVENT_TYPE_SCHEMA_BYTES_MAX;
use serde_json::{Map, Value};

/// The maximum length of a chain of references, in which each reference points to the next.
const CHAIN_MAX: usize = 32;
/// The import's work limit: the maximum number of bytes that it may visit. This bounds the import's running time even
/// if every webhook is skipped.
const WORK_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The number of bytes that each visited value counts against the work limit, in addition to the length of its text.
const VALUE_WORK_BYTES: usize = 8;
/// The keywords whose value is literal data. A `$ref` inside such a value is not a reference.
const DATA_KEYWORDS: [&str; 5] = ["const", "default", "enum", "example", "examples"];
/// The keywords whose value maps names to schemas. These names are not keywords.
const MAP_KEYWORDS: [&str; 3] = ["properties", "patternProperties", "dependentSchemas"];
/// The keywords that are not copied. `$id` would change what `#` refers to, references to anchors become pointers, and
/// definitions are copied only when they are referenced.
const DROPPED_KEYWORDS: [&str; 5] = ["$id", "$anchor", "$dynamicAnchor", "$defs", "definitions"];

/// Resolves references within one document. A *resource* is the document itself, or a schema that has an `$id`.
#[derive(Clone)]
pub(super) struct RefResolver<'a> {
    root: &'a Value,
    /// The resources by their `$id`.
    resources: BTreeMap<&'a str, &'a Value>,
    /// The schemas that have an anchor, by the address of their resource and the anchor's name.
    anchors: BTreeMap<(usize, &'a str), &'a Value>,
    /// The resource that encloses each string that starts with `#`, by the string's address.
    enclosing: BTreeMap<usize, &'a Value>,
    work_bytes: usize,
}

/// The definitions that one schema needs.
#[derive(Default)]
struct BundledDefinitions<'a> {
    /// The address of the schema that is being bundled.
    outermost: usize,
    /// The name in `$defs` of each target that was seen, by the target's address.
    names: BTreeMap<usize, String>,
    used_names: BTreeSet<String>,
    /// The definitions that still have to be copied, with their names.
    pending: Vec<(String, &'a Value)>,
}

/// Returns the address of a part of the document, which distinguishes it from equal parts elsewhere.
fn memory_address<T: ?Sized>(part: &T) -> usize {
    std::ptr::from_ref(part).addr()
}

impl<'a> RefResolver<'a> {
    pub(super) fn new(root: &'a Value) -> Self {
        let mut references = Self {
            root,
            resources: BTreeMap::new(),
            anchors: BTreeMap::new(),
            enclosing: BTreeMap::new(),
            work_bytes: 0,
        };
        references.build_index(root, root);
        references
    }

    /// Records the resources, anchors and local references in `value`. The parser limits the depth of the recursion.
    fn build_index(&mut self, value: &'a Value, mut resource: &'a Value) {
        if let Some(text) = value.as_str().filter(|text| text.starts_with('#')) {
            self.enclosing.insert(memory_address(text), resource);
        }
        let id = value["$id"].as_str();
        if let Some(id) = id.filter(|id| !id.starts_with('#')) {
            self.resources.entry(id.trim_end_matches('#')).or_insert(value);
            resource = value;
        }
        // Older drafts of JSON Schema write an anchor as an `$id` that starts with `#`.
        let older = id.and_then(|id| id.strip_prefix('#'));
        let anchors = [value["$anchor"].as_str(), value["$dynamicAnchor"].as_str(), older];
        for anchor in anchors.into_iter().flatten() {
            self.anchors
                .entry((memory_address(resource), anchor))
                .or_insert(value);
        }
        let members = value.as_object().into_iter().flat_map(Map::values);
        for inner in members.chain(value.as_array().into_iter().flatten()) {
            self.build_index(inner, resource);
        }
    }

    /// Returns the value that `value` refers to, or `value` itself if it is not a reference.
    pub(super) fn resolve(&mut self, value: &'a Value) -> Result<&'a Value, String> {
        Ok(self.resolve_chain(value)?.pop().unwrap_or(value))
    }

    /// Returns `value`, followed by each value that its chain of references leads to.
    pub(super) fn resolve_chain(&mut self, mut value: &'a Value) -> Result<Vec<&'a Value>, String> {
        self.charge_bytes_to_work_limit(0)?;
        let mut chain = vec![value];
        while let Some(reference) = value["$ref"].as_str() {
            if chain.len() > CHAIN_MAX {
                return Err(format!(
                    "`{reference}` is part of a chain that is circular or has more than {CHAIN_MAX} references"
                ));
            }
            value = self.find_target(reference)?;
            chain.push(value);
        }
        Ok(chain)
    }

    /// Returns a copy of `schema` that contains everything that it refers to.
    pub(super) fn bundle_schema(&mut self, mut schema: &'a Value) -> Result<Value, String> {
        let mut definitions = BundledDefinitions::default();
        // If the schema is only a reference, use its target as the root. Further references to that target then become
        // `#`.
        let is_only_reference = schema.as_object().is_some_and(|members| members.len() == 1);
        if let Some(reference) = schema["$ref"].as_str()
            && is_only_reference
        {
            schema = self.find_target(reference)?;
            definitions.names.insert(memory_address(schema), String::new());
        }
        definitions.outermost = memory_address(schema);
        let start = self.work_bytes;
        let mut bundled = self.copy_schema(schema, &mut definitions)?;
        let mut copied = Map::new();
        while let Some((name, target)) = definitions.pending.pop() {
            // The work counted for a schema is at most a few times the size of its text, so a schema that exceeds this
            // bound is certainly too large.
            if self.work_bytes - start > 2 * VALUE_WORK_BYTES * EVENT_TYPE_SCHEMA_BYTES_MAX {
                return Err(format!(
                    "schema: has more than {EVENT_TYPE_SCHEMA_BYTES_MAX} bytes, which is the limit"
                ));
            }
            copied.insert(name, self.copy_schema(target, &mut definitions)?);
        }
        if let Some(members) = bundled.as_object_mut()
            && !copied.is_empty()
        {
            members.insert("$defs".to_owned(), Value::Object(copied));
        }
        Ok(bundled)
    }

    /// Returns the number of bytes that have been counted against the work limit.
    pub(super) fn work_bytes(&self) -> usize {
        self.work_bytes
    }

    /// Counts a value that is about to be copied against the work limit of the import.
    pub(super) fn charge_value_to_work_limit(&mut self, value: &Value) -> Result<(), String> {
        self.charge_bytes_to_work_limit(value.as_str().map_or(0, str::len))?;
        for (key, member) in value.as_object().into_iter().flatten() {
            self.charge_bytes_to_work_limit(key.len())?;
            self.charge_value_to_work_limit(member)?;
        }
        value
            .as_array()
            .into_iter()
            .flatten()
            .try_for_each(|item| self.charge_value_to_work_limit(item))
    }

    /// Counts one value with `bytes` of text against the work limit of the import.
    pub(super) fn charge_bytes_to_work_limit(&mut self, bytes: usize) -> Result<(), String> {
        self.work_bytes += VALUE_WORK_BYTES + bytes;
        if self.work_bytes > WORK_BYTES_MAX {
            let limit = WORK_BYTES_MAX >> 20;
            return Err(format!(
                "the document's references expand to more than {limit} MiB, which is the limit"
            ));
        }
        Ok(())
    }

    fn find_target(&mut self, reference: &str) -> Result<&'a Value, String> {
        self.charge_bytes_to_work_limit(reference.len())?;
        let (id, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let resources = match self.resources.get(id) {
            // Many documents refer to `#/components` from inside a schema with an `$id`, so try the document too.
            _ if id.is_empty() => [
                self.enclosing.get(&memory_address(reference)).copied(),
                Some(self.root),
            ],
            Some(resource) => [Some(*resource), None],
            None => {
                return Err(format!(
                    "`{reference}` is in another file: bundle the document into one file first"
                ));
            }
        };
        let pointer = percent_decode_str(fragment).decode_utf8_lossy();
        let target = resources.into_iter().flatten().find_map(|resource| {
            resource
                .pointer(&pointer)
                .or_else(|| self.find_anchor(memory_address(resource), fragment))
        });
        target.ok_or_else(|| format!("`{reference}` is not in the document"))
    }

    fn find_anchor(&self, resource: usize, name: &str) -> Option<&'a Value> {
        self.anchors.get(&(resource, name)).copied()
    }

    /// Copies a schema or a list of schemas. The recursion follows only the document's own nesting, which its parser
    /// limits.
    fn copy_schema(
        &mut self,
        schema: &'a Value,
        definitions: &mut BundledDefinitions<'a>,
    ) -> Result<Value, String> {
        if let Some(items) = schema.as_array() {
            self.charge_bytes_to_work_limit(0)?;
            return items
                .iter()
                .map(|item| self.copy_schema(item, definitions))
                .collect();
        }
        let Some(members) = schema.as_object() else {
            return self.charge_value_to_work_limit(schema).map(|()| schema.clone());
        };
        self.charge_bytes_to_work_limit(0)?;
        let mut copy = Map::new();
        for (keyword, value) in members {
            self.charge_bytes_to_work_limit(keyword.len())?;
            let word = keyword.as_str();
            let value = if DROPPED_KEYWORDS.contains(&word) {
                continue;
            } else if DATA_KEYWORDS.contains(&word) || word.starts_with("x-") {
                self.charge_value_to_work_limit(value).map(|()| value.clone())?
            } else if let ("$ref", Some(reference)) = (word, value.as_str()) {
                definitions.rewrite_ref(reference, self.find_target(reference)?)
            } else if let ("$dynamicRef", Some(reference)) = (word, value.as_str()) {
                // The outermost schema can override the anchor. With a pointer, `$dynamicRef` acts like `$ref`.
                let target = self.find_target(reference)?;
                let name = reference
                    .strip_prefix('#')
                    .filter(|name| target["$dynamicAnchor"] == *name);
                let outer = name.and_then(|name| self.find_anchor(definitions.outermost, name));
                definitions.rewrite_ref(reference, outer.unwrap_or(target))
            } else if let Some(named) = value
                .as_object()
                .filter(|_| word == "mapping" || MAP_KEYWORDS.contains(&word))
            {
                self.copy_schema_map(named, definitions)?
            } else {
                self.copy_schema(value, definitions)?
            };
            copy.insert(keyword.clone(), value);
        }
        Ok(Value::Object(copy))
    }

    /// Copies a map of schemas, or a discriminator's `mapping`. The values of a `mapping` are references that are
    /// written as plain strings.
    fn copy_schema_map(
        &mut self,
        named: &'a Map<String, Value>,
        definitions: &mut BundledDefinitions<'a>,
    ) -> Result<Value, String> {
        let mut copy = Map::new();
        for (name, value) in named {
            self.charge_bytes_to_work_limit(name.len())?;
            let value = match value.as_str().filter(|text| text.starts_with("#/")) {
                Some(reference) => definitions.rewrite_ref(reference, self.find_target(reference)?),
                None => self.copy_schema(value, definitions)?,
            };
            copy.insert(name.clone(), value);
        }
        Ok(Value::Object(copy))
    }
}

impl<'a> BundledDefinitions<'a> {
    /// Returns the reference that replaces `reference` in the bundled schema.
    fn rewrite_ref(&mut self, reference: &str, target: &'a Value) -> Value {
        let Self {
            names,
            used_names,
            pending,
            ..
        } = self;
        let name = names.entry(memory_address(target)).or_insert_with(|| {
            let last = reference.rsplit('/').next().unwrap_or_default();
            let is_plain = |character: &char| character.is_ascii_alphanumeric() || "._-".contains(*character);
            let mut name: String = last.chars().filter(is_plain).collect();
            while name.is_empty() || used_names.contains(&name) {
                name = format!("{name}_{}", used_names.len());
            }
            used_names.insert(name.clone());
            pending.push((name.clone(), target));
            name
        });
        match name.as_str() {
            "" => "#".into(),
            name => format!("#/$defs/{name}").into(),
        }
    }
}
