//! Divides a limited resource, such as connections or bytes, among the tenants (the *holders*) that compete for it.
//!
//! Invariant: a holder that already has a share can grow it to at most half of the capacity that other holders are not
//! using. Only a holder that has nothing yet may take all that is left.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A limited resource that tenants share. Clones refer to the same resource.
#[derive(Clone, Debug)]
pub struct Shares(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    free: usize,
    held: HashMap<Arc<str>, usize>,
}

/// A part of the resource, which is returned when this is dropped.
#[derive(Debug)]
pub struct Share {
    shares: Shares,
    holder: Arc<str>,
    amount: usize,
}

impl Shares {
    /// Creates a resource of this size.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            free: capacity,
            held: HashMap::new(),
        })))
    }

    /// Takes `amount` of the resource for `holder`. Returns `None` if less than `amount` is free. Also returns `None`
    /// if `holder` already has a share, and its new total would exceed the amount left free.
    pub fn take(&self, holder: &str, amount: usize) -> Option<Share> {
        let mut share = Share {
            shares: self.clone(),
            holder: holder.into(),
            amount: 0,
        };
        share.grow(amount).then_some(share)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Share {
    /// Adds `amount` to this share, within the same limits as [`Shares::take`]. Returns whether the share grew.
    #[must_use]
    pub fn grow(&mut self, amount: usize) -> bool {
        let mut state = self.shares.lock();
        let Some(left) = state.free.checked_sub(amount) else {
            return false;
        };
        let held = state.held.get(&self.holder).copied().unwrap_or(0);
        // Refuse if the holder would then hold more of the resource than remains free. A holder that has no share yet
        // is exempt, so it may take all that is left.
        if held > 0 && amount > 0 && held + amount > left {
            return false;
        }
        state.free = left;
        state.held.insert(Arc::clone(&self.holder), held + amount);
        self.amount += amount;
        true
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut state = self.shares.lock();
        state.free += self.amount;
        if let Some(held) = state.held.get_mut(&self.holder) {
            *held -= self.amount;
            if *held == 0 {
                state.held.remove(&self.holder);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_holder_gets_half_of_what_the_others_leave() {
        let shares = Shares::new(16);
        let all = |holder| std::iter::from_fn(|| shares.take(holder, 1)).collect::<Vec<_>>();

        let taken = ["a", "b", "c", "d", "e", "f"].map(all);

        assert_eq!(taken.each_ref().map(Vec::len), [8, 4, 2, 1, 1, 0]);
        drop(taken);
        assert_eq!(all("f").len(), 8);
        assert!(shares.lock().held.is_empty());
    }

    #[test]
    fn a_share_that_cannot_grow_keeps_its_size() {
        let shares = Shares::new(100);
        let mut share = shares.take("a", 10).unwrap();

        assert!(share.grow(40));
        assert!(!share.grow(1) && !share.grow(usize::MAX));

        assert_eq!(shares.lock().free, 50);
    }
}
