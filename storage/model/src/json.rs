//! Parses untrusted JSON from callers, tenants and their servers, and limits its depth and its number of values.
//!
//! Invariant: untrusted input is parsed into a `Value` only in this module. `Value`'s own deserializer is not safe for
//! such input. When it finds a string under the key `$serde_json::private::RawValue`, it parses that string as a new
//! document, with a new depth limit. Documents nested in this way can overflow the stack.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Error, Map, Value};

use crate::limits::JSON_VALUES_MAX;

/// Parses a JSON document that has fewer than 128 levels of nesting and at most [`JSON_VALUES_MAX`] values.
pub fn parse(json: impl AsRef<[u8]>) -> Result<Value, Error> {
    let mut deserializer = serde_json::Deserializer::from_slice(json.as_ref());
    let value = deserialize(&mut deserializer)?;
    deserializer.end().map(|()| value)
}

/// Parses a document like [`parse`], and requires an object.
pub fn parse_object(json: impl AsRef<[u8]>) -> Result<Map<String, Value>, Error> {
    let Value::Object(object) = parse(json)? else {
        return Err(Error::custom("expected an object"));
    };
    Ok(object)
}

/// Deserializes a field of type `Value` with the limits of [`parse`], for `#[serde(deserialize_with)]`.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    deserialize_up_to(deserializer, JSON_VALUES_MAX)
}

/// Deserializes a document of at most `values_max` values. The deserializer must limit the depth.
pub fn deserialize_up_to<'de, D: Deserializer<'de>>(
    deserializer: D,
    values_max: usize,
) -> Result<Value, D::Error> {
    let builder = BoundedValueBuilder {
        values: &Cell::new(0),
        values_max,
    };
    builder.deserialize(deserializer)
}

/// Counts the elements of an array or the members of an object, without storing them. Counting stops at the first
/// syntax error.
pub fn count_top_level_items(json: &[u8]) -> usize {
    let mut length = 0;
    // A syntax error is ignored here. The caller reports it later, when it parses the document.
    drop(serde_json::Deserializer::from_slice(json).deserialize_any(ItemCounter(&mut length)));
    length
}

/// Builds a `Value`, and counts the document's values.
#[derive(Clone, Copy)]
struct BoundedValueBuilder<'a> {
    values: &'a Cell<usize>,
    values_max: usize,
}

impl<'de> DeserializeSeed<'de> for BoundedValueBuilder<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        if self.values.get() >= self.values_max {
            return Err(D::Error::custom(format!("more than {} values", self.values_max)));
        }
        self.values.set(self.values.get() + 1);
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for BoundedValueBuilder<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(flag.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    // Only the YAML parser produces 128-bit integers. The JSON parser rounds such numbers to floats itself.
    fn visit_i128<E>(self, number: i128) -> Result<Value, E> {
        Ok((number as f64).into())
    }

    fn visit_u128<E>(self, number: u128) -> Result<Value, E> {
        Ok((number as f64).into())
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        let mut array = Vec::new();
        while let Some(element) = elements.next_element_seed(self)? {
            array.push(element);
        }
        Ok(Value::Array(array))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(name) = members.next_key()? {
            object.insert(name, members.next_value_seed(self)?);
        }
        Ok(Value::Object(object))
    }
}

struct ItemCounter<'a>(&'a mut usize);

impl<'de> Visitor<'de> for ItemCounter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array or an object")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while elements.next_element::<IgnoredAny>()?.is_some() {
            *self.0 += 1;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while members.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {
            *self.0 += 1;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serde_reserved_key_parses_as_ordinary_key() {
        let json = r#"{"$serde_json::private::RawValue":"[1]"}"#;

        assert_eq!(parse(json).unwrap().to_string(), json);
    }

    #[test]
    fn rejects_too_many_values() {
        let array = |values: usize| format!("[0{}]", ",0".repeat(values - 2));

        assert!(parse(array(JSON_VALUES_MAX)).is_ok());
        let error = parse(array(JSON_VALUES_MAX + 1)).unwrap_err().to_string();
        assert!(error.starts_with("more than 50000 values"), "{error}");
    }

    #[test]
    fn counts_top_level_items_until_syntax_error() {
        for (json, expected) in [
            ("[1,[2,3],{}]", 3),
            (r#"{"a":[1,2]}"#, 1),
            ("[1,2,x,4]", 2),
            ("7", 0),
        ] {
            assert_eq!(count_top_level_items(json.as_bytes()), expected, "{json}");
        }
    }
}
