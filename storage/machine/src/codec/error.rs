//! Decoding errors.

/// An error from decoding an entry or a row.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not a valid protobuf message of the expected type.
    #[error("invalid protobuf message")]
    Protobuf(#[from] prost::DecodeError),
    /// A required field is missing.
    #[error("{field} is missing")]
    Missing {
        /// The field's name.
        field: &'static str,
    },
    /// A field has an invalid value.
    #[error("invalid {field}: {found}")]
    Invalid {
        /// The field's name.
        field: &'static str,
        /// The invalid value.
        found: String,
    },
    /// A field has a variant that this version does not know.
    #[error("{field} has a value that this version does not support")]
    Unknown {
        /// The field's name.
        field: &'static str,
    },
    /// A batch holds a command that this version does not know.
    #[error("command {index} has a type that this version does not support")]
    UnknownCommand {
        /// The command's index in the batch.
        index: usize,
    },
    /// The log entry's header names a format that this version does not know.
    #[error("this version does not support entry format {format}")]
    UnknownFormat {
        /// The format number.
        format: u8,
    },
    /// An entry has an invalid header or inconsistent lengths.
    #[error("the entry is damaged: {what}")]
    Entry {
        /// What is wrong.
        what: &'static str,
    },
}

impl DecodeError {
    /// Whether decoding failed because a newer version wrote the bytes. If not, the bytes are corrupt.
    pub(crate) fn is_from_newer_version(&self) -> bool {
        match self {
            Self::Unknown { .. } | Self::UnknownCommand { .. } | Self::UnknownFormat { .. } => true,
            Self::Protobuf(_) | Self::Missing { .. } | Self::Invalid { .. } | Self::Entry { .. } => false,
        }
    }

    /// Formats the error and its source on one line, for error types that cannot store a source.
    pub(crate) fn full_message(&self) -> String {
        match self {
            Self::Protobuf(source) => format!("{self}: {source}"),
            Self::Missing { .. }
            | Self::Invalid { .. }
            | Self::Unknown { .. }
            | Self::UnknownCommand { .. }
            | Self::UnknownFormat { .. }
            | Self::Entry { .. } => self.to_string(),
        }
    }
}
