//! Parses the fields that many requests share, and reports an invalid one by name.

use pushrail_api::v1;
use pushrail_raft::state::view::Freshness;

use crate::operations::error::{ApiError, FieldError};

/// Parses the requested freshness.
pub(crate) fn freshness(consistency: Option<&v1::Consistency>) -> Result<Freshness, ApiError> {
    match consistency.and_then(|consistency| consistency.level.as_ref()) {
        None | Some(v1::consistency::Level::Local(_)) => Ok(Freshness::Local),
        Some(v1::consistency::Level::Linearizable(_)) => Ok(Freshness::Linearizable),
        Some(v1::consistency::Level::AtLeast(token)) => match token.parse() {
            Ok(token) => Ok(Freshness::AtLeast(token)),
            Err(invalid) => Err(ApiError::Invalid(vec![FieldError::invalid_id(
                "consistency.at_least",
                &invalid,
            )])),
        },
    }
}

/// Parses an id in a request.
pub(crate) fn id<T>(field: &str, text: &str) -> Result<T, ApiError>
where
    T: std::str::FromStr<Err = pushrail_model::ids::InvalidId>,
{
    text.parse()
        .map_err(|invalid| ApiError::Invalid(vec![FieldError::invalid_id(field, &invalid)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_malformed_consistency_token() {
        let consistency = v1::Consistency {
            level: Some(v1::consistency::Level::AtLeast("x".to_owned())),
        };

        let rejected = freshness(Some(&consistency));

        assert!(
            matches!(rejected, Err(ApiError::Invalid(errors)) if errors[0].field == "consistency.at_least")
        );
        assert_eq!(freshness(None), Ok(Freshness::Local));
    }
}
