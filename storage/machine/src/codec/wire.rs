//! Traits and macros that map model types to protobuf messages. A struct's fields are listed once, next to the struct
//! or in this directory, and both conversions are generated from that list.

use bytes::Bytes;
use prost::Message;

use crate::codec::error::DecodeError;

/// A type that has a protobuf message.
pub(crate) trait WireMessage: Sized {
    /// The protobuf message type.
    type Message;

    /// Converts to the message.
    fn to_wire(&self) -> Self::Message;

    /// Converts from the message, and rejects values that the model cannot represent.
    fn from_wire(message: Self::Message) -> Result<Self, DecodeError>;
}

/// A type that is stored in a protobuf field of type `P`.
pub(crate) trait WireField<P>: Sized {
    /// Converts to the field's value.
    fn to_field(&self) -> P;

    /// Converts from the field's value. `name` is used in errors.
    fn from_field(found: P, name: &'static str) -> Result<Self, DecodeError>;
}

/// A type that is stored in two protobuf fields.
pub(crate) trait WireFieldPair<A, B> {
    /// Splits the value into the two fields.
    fn split(&self) -> (A, B);

    /// Builds the value from the two fields.
    fn join(first: A, second: B) -> Self;
}

/// Encodes `value` as protobuf.
pub(crate) fn encode<T: WireMessage<Message: Message>>(value: &T) -> Bytes {
    value.to_wire().encode_to_vec().into()
}

/// Decodes the output of [`encode`]. The decoded byte fields are slices of `bytes`, not copies.
pub(crate) fn decode<T: WireMessage<Message: Message + Default>>(bytes: Bytes) -> Result<T, DecodeError> {
    T::from_wire(T::Message::decode(bytes)?)
}

/// Unwraps a protobuf `oneof`, or returns `DecodeError::Unknown` if it is `None`. Every version sets the `oneof`, so
/// `None` means that a newer version wrote a variant that prost does not know.
pub(crate) fn require_oneof<T>(choice: Option<T>, name: &'static str) -> Result<T, DecodeError> {
    choice.ok_or(DecodeError::Unknown { field: name })
}

/// Returns the error for an invalid value in the field `name`.
pub(crate) fn invalid_field_error(name: &'static str, found: impl ToString) -> DecodeError {
    DecodeError::Invalid {
        field: name,
        found: found.to_string(),
    }
}

/// Generates the conversions between a struct and a protobuf message from a list of the struct's fields:
/// `message!(Model = Message { field, other: name_there, wide: (high, low) })`. In this example, `field` has the same
/// name in the message, `other` is renamed to `name_there`, and `wide` is split into two fields.
macro_rules! message {
    ($model:ty = $proto:ident { $($fields:tt)* }) => {
        $crate::codec::wire::message!(@ $model, $proto, [] [] $($fields)*,);
    };
    (@ $model:ty, $proto:ident, [$($one:tt)*] [$($two:tt)*] , $($rest:tt)*) => {
        $crate::codec::wire::message!(@ $model, $proto, [$($one)*] [$($two)*] $($rest)*);
    };
    (@ $model:ty, $proto:ident, [$($one:tt)*] [$($two:tt)*] $field:tt: ($high:ident, $low:ident), $($rest:tt)*) => {
        $crate::codec::wire::message!(@ $model, $proto, [$($one)*] [$($two)* ($field $high $low)] $($rest)*);
    };
    (@ $model:ty, $proto:ident, [$($one:tt)*] [$($two:tt)*] $field:tt: $there:ident, $($rest:tt)*) => {
        $crate::codec::wire::message!(@ $model, $proto, [$($one)* ($field $there)] [$($two)*] $($rest)*);
    };
    (@ $model:ty, $proto:ident, [$($one:tt)*] [$($two:tt)*] $field:ident, $($rest:tt)*) => {
        $crate::codec::wire::message!(@ $model, $proto, [$($one)* ($field $field)] [$($two)*] $($rest)*);
    };
    (@ $model:ty, $proto:ident, [$(($field:tt $there:ident))*] [$(($wide:tt $high:ident $low:ident))*]) => {
        impl $crate::codec::wire::WireMessage for $model {
            type Message = $crate::codec::proto::$proto;

            fn to_wire(&self) -> Self::Message {
                $(let ($high, $low) = $crate::codec::wire::WireFieldPair::split(&self.$wide);)*
                $crate::codec::proto::$proto {
                    $($there: $crate::codec::wire::WireField::to_field(&self.$field),)*
                    $($high, $low,)*
                }
            }

            fn from_wire(message: Self::Message) -> Result<Self, $crate::codec::DecodeError> {
                Ok(Self {
                    $($field: $crate::codec::wire::WireField::from_field(message.$there, stringify!($there))?,)*
                    $($wide: $crate::codec::wire::WireFieldPair::join(message.$high, message.$low),)*
                })
            }
        }

        $crate::codec::wire::message_fields!($model);
    };
}

/// Implements `WireField` for types that implement `WireMessage`, so that they can be nested in other messages.
macro_rules! message_fields {
    ($($model:ty),+ $(,)?) => {$(
        impl $crate::codec::wire::WireField<<$model as $crate::codec::wire::WireMessage>::Message> for $model {
            fn to_field(&self) -> <$model as $crate::codec::wire::WireMessage>::Message {
                $crate::codec::wire::WireMessage::to_wire(self)
            }

            fn from_field(
                found: <$model as $crate::codec::wire::WireMessage>::Message,
                _: &'static str,
            ) -> Result<Self, $crate::codec::DecodeError> {
                $crate::codec::wire::WireMessage::from_wire(found)
            }
        }

        impl $crate::codec::wire::WireField<Option<<$model as $crate::codec::wire::WireMessage>::Message>> for $model {
            fn to_field(&self) -> Option<<$model as $crate::codec::wire::WireMessage>::Message> {
                Some($crate::codec::wire::WireMessage::to_wire(self))
            }

            fn from_field(
                found: Option<<$model as $crate::codec::wire::WireMessage>::Message>,
                name: &'static str,
            ) -> Result<Self, $crate::codec::DecodeError> {
                let found = found.ok_or($crate::codec::DecodeError::Missing { field: name })?;
                $crate::codec::wire::WireMessage::from_wire(found)
            }
        }
    )+};
}

/// Maps a fieldless enum to a protobuf enum. Decoding rejects `Unspecified` as invalid, and reports an unknown number
/// as coming from a newer version.
macro_rules! choice {
    ($model:ty = $proto:ident { $($variant:ident),+ $(,)? }) => {
        impl $crate::codec::wire::WireField<i32> for $model {
            fn to_field(&self) -> i32 {
                match self {
                    $(Self::$variant => $crate::codec::proto::$proto::$variant.into(),)+
                }
            }

            fn from_field(found: i32, name: &'static str) -> Result<Self, $crate::codec::DecodeError> {
                match $crate::codec::proto::$proto::try_from(found) {
                    $(Ok($crate::codec::proto::$proto::$variant) => Ok(Self::$variant),)+
                    Ok($crate::codec::proto::$proto::Unspecified) => Err($crate::codec::wire::invalid_field_error(name, found)),
                    Err(_) => Err($crate::codec::DecodeError::Unknown { field: name }),
                }
            }
        }
    };
}

pub(crate) use {choice, message, message_fields};
