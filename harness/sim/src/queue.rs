//! A queue of future events, ordered by instant and then by insertion.
//!
//! Packets are large and a heap moves its elements often, so the heap contains slot numbers. Packets have a
//! small heap of their own, because most timeouts stay in the queue for minutes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use tokio::time::Instant;

/// Selects the heap of an event. It affects the speed of the queue, not the order of events.
#[derive(Clone, Copy)]
pub(crate) enum Due {
    Soon,
    Later,
}

pub(crate) struct Queue<T> {
    /// One heap for each [`Due`].
    heaps: [BinaryHeap<Reverse<(Instant, u64, usize)>>; 2],
    slots: Vec<Option<T>>,
    free: Vec<usize>,
    pushed: u64,
}

impl<T> Queue<T> {
    pub fn new() -> Self {
        Queue { heaps: Default::default(), slots: Vec::new(), free: Vec::new(), pushed: 0 }
    }

    /// Returns the number of pushes so far. It serves as a unique number for the next one.
    pub fn pushed(&self) -> u64 {
        self.pushed
    }

    pub fn push(&mut self, at: Instant, due: Due, event: T) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.heaps[due as usize].push(Reverse((at, self.pushed, slot)));
        self.pushed += 1;
    }

    /// Returns the instant of the first event.
    pub fn next(&self) -> Option<Instant> {
        self.heaps[self.first_heap()].peek().map(|Reverse((at, ..))| *at)
    }

    /// Removes the first event if its time is at or before `now`.
    pub fn pop(&mut self, now: Instant) -> Option<T> {
        if self.next()? > now {
            return None;
        }
        let Reverse((.., slot)) = self.heaps[self.first_heap()].pop()?;
        self.free.push(slot);
        self.slots[slot].take()
    }

    /// Returns the index of the heap with the first event.
    fn first_heap(&self) -> usize {
        // With `Reverse`, the earlier event is the greater one. An empty heap is less than any other.
        usize::from(self.heaps[1].peek() > self.heaps[0].peek())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn queue_pops_by_instant_and_then_by_insertion() {
        let (mut queue, now) = (Queue::new(), Instant::now());
        let later = now + Duration::from_millis(1);
        for (at, due, event) in [
            (later, Due::Soon, 'c'),
            (now, Due::Later, 'a'),
            (later, Due::Later, 'd'),
            (now, Due::Soon, 'b'),
        ] {
            queue.push(at, due, event);
        }
        assert_eq!([queue.pop(now), queue.pop(now), queue.pop(now)], [Some('a'), Some('b'), None]);
        queue.push(later, Due::Soon, 'e');
        assert_eq!(queue.next(), Some(later));
        let rest: String = std::iter::from_fn(|| queue.pop(later)).collect();
        assert_eq!(rest, "cde");
        assert_eq!(queue.pushed(), 5);
    }
}
