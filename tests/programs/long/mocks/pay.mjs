// Does what pay.py does.
import { request } from "node:https";
import { setTimeout } from "node:timers/promises";

for (let order = 0, attempt = 0; order < 30; attempt++) {
  const headers = { "Idempotency-Key": process.argv[2] ? attempt : order };
  const options = { method: "POST", headers, signal: AbortSignal.timeout(1000) };
  try {
    const response = await new Promise((resolve, reject) =>
      request(`https://api.payments.test/${order}`, options, resolve).on("error", reject).end());
    response.resume();
    order++;
  } catch (error) {
    console.log("retry:", error.message);
  }
  await setTimeout(300);
}
