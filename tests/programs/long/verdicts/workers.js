// Two workers allocate, use libuv's thread pool and send messages.
const { Worker, isMainThread, parentPort } = require("worker_threads");
if (isMainThread) {
  let messages = 0;
  for (const _ of [0, 1]) new Worker(__filename).on("message", () => messages++);
  process.on("exit", () => (process.exitCode = messages === 40 ? 0 : 1));
} else {
  for (let round = 0; round < 20; round++) {
    const items = Array.from({ length: 5000 }, (_, index) => ({ index }));
    require("fs").readFile(__filename, () => parentPort.postMessage(items.length));
  }
}
