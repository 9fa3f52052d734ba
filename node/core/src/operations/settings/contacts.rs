//! Validates and sets a tenant's contact addresses.

use pushrail_api::v1::{Contacts, SetContactsRequest, SetContactsResponse};
use pushrail_machine::command::{Command, SetContacts};
use pushrail_model::change::Actor;
use pushrail_model::email::CONTACTS_MAX;
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::settings::validator::{FieldValidator, too_long_message};

/// The longest address that SMTP allows (RFC 5321).
const ADDRESS_BYTES_MAX: usize = 254;

impl ApiOperations {
    /// Replaces a tenant's contacts.
    pub(crate) async fn set_contacts(
        &self,
        request: SetContactsRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<SetContactsResponse, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        check_addresses(&mut validator, &request.addresses);
        let command = Command::SetContacts(SetContacts {
            tenant: validator.into_result(tenant)?,
            addresses: request.addresses.clone(),
            request_id,
            actor: Some(actor),
        });
        let proposed = self.propose(command, deadline).await?;
        let Response::Tenant { .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok(SetContactsResponse {
            contacts: Some(Contacts {
                tenant: request.tenant,
                addresses: request.addresses,
            }),
            token: proposed.token.to_string(),
        })
    }
}

fn check_addresses(validator: &mut FieldValidator, addresses: &[String]) {
    if addresses.len() > CONTACTS_MAX {
        let reason = format!(
            "must have at most {CONTACTS_MAX} addresses, got {}",
            addresses.len()
        );
        return validator.add_error("addresses", reason);
    }
    for (index, address) in addresses.iter().enumerate() {
        let reason = if address.len() > ADDRESS_BYTES_MAX {
            too_long_message(address, ADDRESS_BYTES_MAX)
        } else if !is_plain_address(address) {
            format!("must be one ASCII address without a name, such as ops@example.com, got {address:?}")
        } else if addresses[..index]
            .iter()
            .any(|earlier| earlier.eq_ignore_ascii_case(address))
        {
            format!("{address:?} is listed twice")
        } else {
            continue;
        };
        validator.add_error(&format!("addresses[{index}]"), reason);
    }
}

/// Whether this is an ordinary address. SMTP also allows quotes, IP addresses, and routes with `%` or `!`, with which
/// an address could direct the operator's server to another host.
fn is_plain_address(address: &str) -> bool {
    let consists_of = |text: &str, symbols: &str| {
        text.chars()
            .all(|c| c.is_ascii_alphanumeric() || symbols.contains(c))
    };
    address.parse::<lettre::Address>().is_ok_and(|parsed| {
        let top_level = parsed.domain().rsplit_once('.').map_or("", |(_, last)| last);
        consists_of(parsed.user(), ".-_+'=&#")
            && consists_of(parsed.domain(), ".-")
            && top_level.starts_with(|c: char| c.is_ascii_alphabetic())
    })
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn accepts_only_plain_addresses() {
        assert!(is_plain_address("o'neil+hooks@mail.xn--bcher-kva.example"));
        for address in [
            "",
            "root@localhost",
            "a@192.0.2.1",
            "a@[192.0.2.1]",
            "Ann <a@example.com>",
            "a%b.example@example.com",
            "\"a b\"@example.com",
            "a@example.com,b@example.com",
            "a@example.com\n",
            "a@bücher.example",
        ] {
            assert!(!is_plain_address(address), "{address}");
        }
    }

    #[test]
    fn fuzzed_address_cannot_add_header_or_recipient() {
        Fuzzer::new(["ops@example.com", "a@example.com\r\nBcc: b@example.com"]).run_text(|text| {
            if text.len() <= ADDRESS_BYTES_MAX && is_plain_address(text) {
                assert!(!text.contains(['\r', '\n', ' ', ',', '<', '>']), "{text}");
                assert_eq!(text.matches('@').count(), 1, "{text}");
            }
        });
    }
}
