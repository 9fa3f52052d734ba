//! Derives a destination's ID from the name that a visitor typed, such as `my-orders` from "My orders".

use pushrail_model::ids::DestinationId;
use pushrail_model::limits::NAME_BYTES_MAX;
use tonic::Status;

use crate::params::{Params, invalid_field_error};

/// Common accented letters, and the ASCII letter that replaces them.
const ACCENTS: [(&str, char); 8] = [
    ("àáâãäåæ", 'a'),
    ("ç", 'c'),
    ("èéêë", 'e'),
    ("ìíîï", 'i'),
    ("ñ", 'n'),
    ("òóôõöø", 'o'),
    ("ß", 's'),
    ("ùúûü", 'u'),
];

/// The name of a new destination.
pub(super) struct DestinationName {
    /// The ID. It is empty if the name cannot be written in ASCII, and the API then generates one.
    pub(super) id: String,
    /// The name as it was typed, unless it equals the ID.
    pub(super) description: String,
}

impl DestinationName {
    /// Reads the form field `destination`.
    pub(super) fn from_form(form: &Params) -> Result<Self, Status> {
        let name = form.get_trimmed("destination");
        let length = name.chars().count();
        if length > NAME_BYTES_MAX {
            let reason = format!("has {length} characters, but the limit is {NAME_BYTES_MAX}");
            return Err(invalid_field_error("destination", &reason));
        }
        let id = derive_id(&name);
        let description = if id == name { String::new() } else { name };
        Ok(Self { id, description })
    }
}

fn derive_id(name: &str) -> String {
    if name.parse::<DestinationId>().is_ok() {
        return name.to_owned();
    }
    let remove_accent = |letter: char| {
        let found = ACCENTS.iter().find(|(accented, _)| accented.contains(letter));
        found.map_or(letter, |(_, plain)| *plain)
    };
    let name: String = name
        .to_lowercase()
        .replace(['\'', '’'], "")
        .chars()
        .map(remove_accent)
        .collect();
    let words = name.split(|letter: char| !letter.is_alphanumeric());
    let id = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-");
    if id.parse::<DestinationId>().is_ok() {
        id
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_readable_id_or_none() {
        for (name, id) in [
            ("Orders_v2.eu", "Orders_v2.eu"),
            ("My orders", "my-orders"),
            ("#Zoë's Café (EU) 🎉", "zoes-cafe-eu"),
            ("订单 1", ""),
            ("..", ""),
        ] {
            assert_eq!(derive_id(name), id);
        }
    }
}
