//! A bounded cache of bindings (finagle 6.41 `ServiceFactoryCache` with the default of linkerd's
//! `bindingCache`). It has no limit on idle time, which came with linkerd 1.1.0.
//!
//! A full cache evicts the binding that has been idle the longest. If none is idle, the request
//! gets a binding that is not cached.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::Instant;

use crate::dtab::Path;

/// The maximum number of bindings.
const CAPACITY: usize = 1000;

/// Bindings by path.
#[derive(Debug)]
pub struct BindingCache<B> {
    entries: BTreeMap<Path, Entry<B>>,
}

#[derive(Debug)]
struct Entry<B> {
    binding: Arc<B>,
    in_use: usize,
    idle_since: Instant,
}

impl<B> Default for BindingCache<B> {
    fn default() -> Self {
        BindingCache { entries: BTreeMap::new() }
    }
}

impl<B> BindingCache<B> {
    /// Returns the binding of `path` for one request and creates it if necessary.
    pub fn lease(&mut self, path: &Path, now: Instant, make: impl FnOnce() -> B) -> Arc<B> {
        if let Some(entry) = self.entries.get_mut(path) {
            entry.in_use += 1;
            return Arc::clone(&entry.binding);
        }
        let binding = Arc::new(make());
        if self.entries.len() < CAPACITY || self.evict() {
            let entry = Entry { binding: Arc::clone(&binding), in_use: 1, idle_since: now };
            self.entries.insert(path.clone(), entry);
        }
        binding
    }

    /// Records the end of a request that leased `binding`.
    pub fn release(&mut self, path: &Path, binding: &Arc<B>, now: Instant) {
        let entry = self.entries.get_mut(path);
        if let Some(entry) = entry.filter(|entry| Arc::ptr_eq(&entry.binding, binding)) {
            entry.in_use -= 1;
            entry.idle_since = now;
        }
    }

    /// Returns all bindings, sorted by path.
    pub fn all(&self) -> Vec<Arc<B>> {
        self.entries.values().map(|entry| Arc::clone(&entry.binding)).collect()
    }

    fn evict(&mut self) -> bool {
        let idle = self.entries.iter().filter(|(_, entry)| entry.in_use == 0);
        let Some(path) =
            idle.min_by_key(|(_, entry)| entry.idle_since).map(|(path, _)| path.clone())
        else {
            return false;
        };
        self.entries.remove(&path);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn path(n: usize) -> Path {
        Path::of_host(&format!("svc-{n}")).unwrap()
    }

    /// Returns a full cache in which `svc-n` is idle since second n.
    fn full() -> (BindingCache<usize>, Instant) {
        let (mut cache, start) = (BindingCache::default(), Instant::now());
        for n in 0..CAPACITY {
            let binding = cache.lease(&path(n), start, || n);
            cache.release(&path(n), &binding, start + Duration::from_secs(n as u64));
        }
        (cache, start + Duration::from_secs(CAPACITY as u64))
    }

    #[test]
    fn idle_binding_stays_cached() {
        let (mut cache, start) = (BindingCache::default(), Instant::now());
        let first = cache.lease(&path(0), start, || 1);
        cache.release(&path(0), &first, start);
        assert_eq!(*cache.lease(&path(0), start + Duration::from_hours(24), || 2), 1);
    }

    #[test]
    fn full_cache_evicts_the_binding_that_is_idle_longest() {
        let (mut cache, now) = full();
        cache.lease(&path(0), now, || unreachable!());
        cache.lease(&path(1000), now, || 1000);
        assert_eq!(cache.all().len(), CAPACITY);
        assert_eq!(*cache.lease(&path(1), now, || 1001), 1001);
    }

    #[test]
    fn full_cache_does_not_evict_bindings_in_use() {
        let (mut cache, now) = full();
        let leased: Vec<_> = (0..CAPACITY).map(|n| cache.lease(&path(n), now, || n)).collect();
        let own = cache.lease(&path(1000), now, || 1000);
        assert_eq!((*own, cache.all().len(), leased.len()), (1000, CAPACITY, CAPACITY));
        cache.release(&path(1000), &own, now);
        assert_eq!(*cache.lease(&path(1000), now, || 1001), 1001);
    }
}
