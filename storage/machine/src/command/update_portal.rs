//! `UpdatePortal` changes some of the portal's settings, and keeps the others.

use bytes::Bytes;

use pushrail_model::change::{Action, Actor, ChangeDetails, ObjectState};
use pushrail_model::ids::{TenantId, TenantNo};
use pushrail_model::portal::{Logo, PortalSettings, Theme};
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{PortalImageKey, PortalKey};
use crate::query::portal;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::portal::PortalImage;
use crate::tables::requests::RequestResult;
use crate::{changes, reject, tables};

/// Changes the portal's settings. A field that is `None` or empty keeps its value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpdatePortal {
    /// The product's name.
    pub name: Option<String>,
    /// The description of a new logo.
    pub logo: Option<Logo>,
    /// The image of the new logo.
    pub image: Bytes,
    /// Whether the current logo is removed.
    pub logo_reset: bool,
    /// The accent color.
    pub accent: Option<String>,
    /// The theme.
    pub theme: Option<Theme>,
    /// The destination types on offer.
    pub kinds: Vec<String>,
    /// Whether all destination types are offered again.
    pub kinds_reset: bool,
    /// Whether filters are offered.
    pub filters: Option<bool>,
    /// Whether transforms are offered.
    pub transforms: Option<bool>,
    /// The expected version, or 0 to accept any version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    UpdatePortal = UpdatePortal {
        name,
        logo,
        image,
        logo_reset,
        accent,
        theme,
        kinds,
        kinds_reset,
        filters,
        transforms,
        version,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &UpdatePortal,
) -> Result<Response, StoreError> {
    let cluster = TenantId::cluster_scope();
    let request = RequestIdentity {
        tenant: &cluster,
        object: RequestTarget::Portal,
        operation: RequestOperation::Update,
        id: &command.request_id,
    };
    let content_hash = requests::content_hash(&UpdatePortal {
        version: 0,
        request_id: String::new(),
        actor: None,
        ..command.clone()
    });
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let before = portal::settings(context.txn)?;
    if command.version != 0 && command.version != before.version {
        return Ok(reject::version_conflict(before.version));
    }

    let after = command.apply_to(before.clone());
    tables::put(context.txn, &PortalKey {}, &after);
    if command.logo.is_some() {
        let image = PortalImage(command.image.clone());
        tables::put(context.txn, &PortalImageKey {}, &image);
    } else if command.logo_reset {
        tables::delete(context.txn, &PortalImageKey {});
    }
    let version = after.version;
    let details = ChangeDetails {
        version,
        before: Some(ObjectState::Portal(Box::new(before))),
        after: Some(ObjectState::Portal(Box::new(after))),
        ..ChangeDetails::new(&cluster, "", Action::PortalUpdated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: TenantNo(0),
        object: 0,
        version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}

impl UpdatePortal {
    /// Returns the next version of the settings, with this command's changes.
    fn apply_to(&self, current: PortalSettings) -> PortalSettings {
        PortalSettings {
            name: self.name.clone().unwrap_or(current.name),
            logo: self.logo.clone().or(current.logo.filter(|_| !self.logo_reset)),
            accent: self.accent.clone().unwrap_or(current.accent),
            theme: self.theme.unwrap_or(current.theme),
            kinds: if self.kinds_reset || !self.kinds.is_empty() {
                self.kinds.clone()
            } else {
                current.kinds
            },
            filters: self.filters.unwrap_or(current.filters),
            transforms: self.transforms.unwrap_or(current.transforms),
            version: current.version + 1,
        }
    }
}
