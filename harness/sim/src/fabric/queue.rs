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
    /// One heap of keys and slots for each [`Due`]. A key has the nanoseconds since `start` in its upper half
    /// and the number of the push in its lower half, because one integer compares faster than a tuple.
    heaps: [BinaryHeap<Reverse<(u128, usize)>>; 2],
    start: Instant,
    slots: Vec<Option<(Instant, T)>>,
    free: Vec<usize>,
    pushed: u64,
}

impl<T> Queue<T> {
    /// Creates a queue for events from the current instant on.
    pub fn new() -> Self {
        Queue {
            heaps: Default::default(),
            start: Instant::now(),
            slots: Vec::new(),
            free: Vec::new(),
            pushed: 0,
        }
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
        self.slots[slot] = Some((at, event));
        let nanos = (at - self.start).as_nanos().min(u64::MAX.into());
        self.heaps[due as usize].push(Reverse((nanos << 64 | u128::from(self.pushed), slot)));
        self.pushed += 1;
    }

    /// Returns the instant of the first event.
    pub fn next(&self) -> Option<Instant> {
        let Reverse((_, slot)) = self.heaps[self.first_heap()].peek()?;
        self.slots[*slot].as_ref().map(|(at, _)| *at)
    }

    /// Removes the first event if its time is at or before `now`.
    pub fn pop(&mut self, now: Instant) -> Option<T> {
        if self.next()? > now {
            return None;
        }
        let Reverse((_, slot)) = self.heaps[self.first_heap()].pop()?;
        self.free.push(slot);
        self.slots[slot].take().map(|(_, event)| event)
    }

    /// Moves each event of [`Due::Soon`] forward to the instant that `latest` returns, if it is later. Moved events
    /// keep their order.
    pub fn hasten(&mut self, latest: impl Fn(&T) -> Option<Instant>) {
        let mut heap = std::mem::take(&mut self.heaps[Due::Soon as usize]);
        while let Some(key @ Reverse((_, slot))) = heap.pop() {
            let (at, event) = self.slots[slot].take().expect("each key has an event");
            if let Some(latest) = latest(&event).filter(|latest| *latest < at) {
                self.free.push(slot);
                self.push(latest, Due::Soon, event);
            } else {
                self.slots[slot] = Some((at, event));
                self.heaps[Due::Soon as usize].push(key);
            }
        }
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
