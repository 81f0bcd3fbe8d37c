// Waits for a subprocess, a worker and a timer.
const { execFile } = require("node:child_process");
const { Worker } = require("node:worker_threads");

execFile("sleep", ["100"], () => console.log("subprocess"));
const sleep = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200_000)";
new Worker(sleep, { eval: true }).on("exit", () => console.log("worker"));
setTimeout(() => console.log(new Date().toISOString().slice(0, 16)), 3_600_000);
