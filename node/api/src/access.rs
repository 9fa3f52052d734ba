//! Looks up the permission that each method requires (`access.proto`), and finds the tenants that a request names.

use std::collections::{BTreeSet, HashMap};
use std::sync::LazyLock;

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{Kind, MessageDescriptor, MethodDescriptor};

use crate::json::descriptor_pool;
use crate::v1::Access;

/// A method's properties, as declared in the `.proto` files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Method {
    /// The permission that a caller needs for this method.
    pub access: Access,
    /// The descriptor of the method's request message.
    pub input: MessageDescriptor,
    /// Whether the method's request can contain a sample event.
    pub has_sample: bool,
    /// Whether the request may omit its tenant. The service then limits the call to the caller's tenants.
    pub is_tenant_optional: bool,
    /// The path of field numbers to the request's tenant, or `None` if it has no tenant field.
    tenant: Option<Vec<u32>>,
}

static METHODS: LazyLock<HashMap<String, Method>> = LazyLock::new(|| {
    let pool = descriptor_pool();
    let option = pool.get_extension_by_name("pushrail.v1.access");
    let option = option.expect("the descriptor set should include access.proto");
    let tenant_optional = pool.get_extension_by_name("pushrail.v1.tenant_optional");
    let tenant_optional = tenant_optional.expect("the descriptor set should include access.proto");
    let method = |method: MethodDescriptor| {
        let options = method.options();
        let access = options.get_extension(&option).as_enum_number();
        let known = access.and_then(|number| Access::try_from(number).ok());
        let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
        // The `Publisher` service's permission is set here, because its methods cannot declare it with the option from
        // `access.proto`. `publisher.proto` imports no other Pushrail file, so that applications can generate a client
        // from that file alone.
        let access = match method.parent_service().name() {
            "Publisher" => Access::Publish,
            _ => known.unwrap_or_default(),
        };
        let described = Method {
            access,
            has_sample: method.input().fields().any(|field| {
                let kind = field.kind();
                kind.as_message()
                    .is_some_and(|message| message.name() == "SampleEvent")
            }),
            is_tenant_optional: options.has_extension(&tenant_optional),
            input: method.input(),
            tenant: tenant_field_number_path(&method.input()),
        };
        (path, described)
    };
    let services = pool.services();
    services
        .flat_map(|service| service.methods().map(method).collect::<Vec<_>>())
        .collect()
});

/// Returns the path of the method whose request message has this name. No two methods share a request message.
pub(crate) fn method_path_for_request_type(name: &str) -> Option<&'static str> {
    let (path, _) = METHODS.iter().find(|(_, method)| method.input.name() == name)?;
    Some(path)
}

fn tenant_field_number_path(input: &MessageDescriptor) -> Option<Vec<u32>> {
    if let Some(field) = input.get_field_by_name("tenant") {
        return Some(vec![field.number()]);
    }
    input.fields().find_map(|field| {
        let Kind::Message(inner) = field.kind() else {
            return None;
        };
        let tenant = inner.get_field_by_name("tenant")?;
        Some(vec![field.number(), tenant.number()])
    })
}

/// Returns the method at this gRPC path, such as `/pushrail.v1.Events/Get`.
pub fn method(path: &str) -> Option<&'static Method> {
    METHODS.get(path)
}

impl Method {
    /// Returns the distinct tenants that an encoded request names, or `None` if the request is malformed. A missing
    /// tenant is returned as an empty string.
    ///
    /// Invariant: the result includes every tenant that a service could find when it decodes the request, even if the
    /// request repeats a field.
    pub fn tenants(&self, request: &[u8]) -> Option<Vec<String>> {
        let mut tenants = BTreeSet::new();
        if let Some(field_path) = &self.tenant {
            collect_tenants(request, field_path, &mut tenants)?;
        }
        let names = tenants.into_iter().map(String::from_utf8_lossy);
        Some(names.map(String::from).collect())
    }
}

fn collect_tenants<'a>(
    mut message: &'a [u8],
    field_path: &[u32],
    tenants: &mut BTreeSet<&'a [u8]>,
) -> Option<()> {
    let mut is_named = false;
    while !message.is_empty() {
        let (number, wire_type) = decode_key(&mut message).ok()?;
        if field_path.first() != Some(&number) || wire_type != WireType::LengthDelimited {
            skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?;
            continue;
        }
        let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
        let (value, rest) = message.split_at_checked(length)?;
        message = rest;
        is_named = true;
        match field_path.get(1..) {
            None | Some([]) => drop(tenants.insert(value)),
            Some(deeper) => collect_tenants(value, deeper, tenants)?,
        }
    }
    if !is_named {
        tenants.insert(b"");
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::v1;

    #[test]
    fn request_type_identifies_its_method() {
        for (path, method) in METHODS.iter() {
            assert_eq!(
                method_path_for_request_type(method.input.name()),
                Some(path.as_str())
            );
        }
    }

    #[test]
    fn non_admin_methods_declare_access() {
        let open: Vec<&str> = METHODS
            .iter()
            .filter(|(_, method)| method.access == Access::Unspecified)
            .map(|(path, _)| path.as_str())
            .filter(|path| {
                !["Cluster/", "Nodes/", "ApiKeys/", "Maintenance/", "Issuer/"]
                    .iter()
                    .any(|own| path.contains(own))
            })
            .collect();
        let without_tenant: Vec<&str> = METHODS
            .iter()
            .filter(|(_, method)| {
                matches!(
                    method.access,
                    Access::Publish | Access::Read | Access::Write | Access::CreateLink
                )
            })
            .filter(|(_, method)| method.tenant.is_none())
            .map(|(path, _)| path.as_str())
            .collect();

        assert_eq!((open, without_tenant), (vec![], vec![]));
    }

    #[test]
    fn finds_all_tenants_in_request() {
        let event = |tenant: &str| v1::NewEvent {
            tenant: tenant.to_owned(),
            payload: bytes::Bytes::from_static(&[10, 3, 1]),
            ..v1::NewEvent::default()
        };
        let batch = v1::PublishBatchRequest {
            events: vec![event("acme"), event("globex"), event("")],
        };
        let batch = batch.encode_to_vec();
        let get = v1::GetTenantRequest {
            tenant: "acme".to_owned(),
            consistency: None,
        };
        // This request has the tenant field twice. A service would use the last value, but `tenants` must find both.
        let twice = [get.encode_to_vec(), vec![10, 1, b'x']].concat();

        let named = |path: &str, request: &[u8]| method(path).unwrap().tenants(request);
        assert_eq!(
            named("/pushrail.v1.Publisher/PublishBatch", &batch).unwrap(),
            ["", "acme", "globex"]
        );
        assert_eq!(named("/pushrail.v1.Tenants/Get", &twice).unwrap(), ["acme", "x"]);
        assert_eq!(named("/pushrail.v1.Tenants/Get", &[]).unwrap(), [""]);
        assert!(named("/pushrail.v1.Tenants/Get", &[10, 200, b'x']).is_none());
        assert!(named("/pushrail.v1.Kinds/List", &[]).unwrap().is_empty());
    }
}
