// Fills the heap, so that the collector waits for its other threads in a loop that reads the clock.
const kept = Array.from({ length: 2_000_000 }, (_, number) => ({ number, list: [number] }));
console.log(kept.length);
