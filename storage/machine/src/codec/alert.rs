//! Encodes alerts, and what a tenant has been told about a destination.

use pushrail_model::alert::{Alert, AlertKind, AlertState};
use pushrail_model::health::{Health, Reason};

use crate::codec::wire::{choice, message};

choice!(
    Health = Health {
        Healthy,
        Degraded,
        Failing
    }
);
choice!(
    Reason = HealthReason {
        Fine,
        Disabled,
        Failures,
        AuthOrMissing,
        Rate,
        Expired,
        Blocked,
        Ordering,
        Overdue,
        Retrying,
        Paused
    }
);
choice!(
    AlertKind = AlertKind {
        Degraded,
        Failing,
        Recovered,
        Disabling,
        Disabled,
        DeadLettersExpiring
    }
);
message!(
    Alert = Alert {
        kind,
        at,
        reason,
        last,
        failures,
        waiting,
        dead,
        deadline,
        sends_email
    }
);
message!(
    AlertState = AlertState {
        revision,
        reported,
        reported_at,
        is_flapping,
        is_in_outage,
        disabling_warned_at,
        dead_letters_warned_until,
        pending
    }
);
