//! Divides a limited resource, such as connections or bytes, among the tenants (the *holders*) that compete for it.
//!
//! Invariant: a holder that already has a share can grow it to at most half of the capacity that other holders are not
//! using. Only a holder that has nothing yet may take all that is left.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A limited resource that tenants share. Clones refer to the same resource.
#[derive(Clone, Debug)]
pub struct FairShareLimiter(Arc<Mutex<LimiterState>>);

#[derive(Debug)]
struct LimiterState {
    free: usize,
    held: HashMap<Arc<str>, usize>,
}

/// A part of the resource, which is returned when this is dropped.
#[derive(Debug)]
pub struct FairSharePermit {
    limiter: FairShareLimiter,
    holder: Arc<str>,
    amount: usize,
}

impl FairShareLimiter {
    /// Creates a resource of this size.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(LimiterState {
            free: capacity,
            held: HashMap::new(),
        })))
    }

    /// Takes `amount` of the resource for `holder`. Returns `None` if less than `amount` is free. Also returns `None`
    /// if `holder` already has a share, and its new total would exceed the amount left free.
    pub fn try_acquire(&self, holder: &str, amount: usize) -> Option<FairSharePermit> {
        let mut permit = FairSharePermit {
            limiter: self.clone(),
            holder: holder.into(),
            amount: 0,
        };
        permit.try_grow(amount).then_some(permit)
    }

    fn lock(&self) -> MutexGuard<'_, LimiterState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FairSharePermit {
    /// Adds `amount` to this share, within the same limits as [`FairShareLimiter::try_acquire`]. Returns whether the
    /// share grew.
    #[must_use]
    pub fn try_grow(&mut self, amount: usize) -> bool {
        let mut state = self.limiter.lock();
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

impl Drop for FairSharePermit {
    fn drop(&mut self) {
        let mut state = self.limiter.lock();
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
    fn each_holder_gets_half_of_remaining_capacity() {
        let limiter = FairShareLimiter::new(16);
        let all = |holder| std::iter::from_fn(|| limiter.try_acquire(holder, 1)).collect::<Vec<_>>();

        let taken = ["a", "b", "c", "d", "e", "f"].map(all);

        assert_eq!(taken.each_ref().map(Vec::len), [8, 4, 2, 1, 1, 0]);
        drop(taken);
        assert_eq!(all("f").len(), 8);
        assert!(limiter.lock().held.is_empty());
    }

    #[test]
    fn failed_growth_keeps_permit_size() {
        let limiter = FairShareLimiter::new(100);
        let mut permit = limiter.try_acquire("a", 10).unwrap();

        assert!(permit.try_grow(40));
        assert!(!permit.try_grow(1) && !permit.try_grow(usize::MAX));

        assert_eq!(limiter.lock().free, 50);
    }
}
