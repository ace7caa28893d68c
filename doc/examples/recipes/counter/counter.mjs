// Takes a number ten times per second. The copies of this program get different numbers, unless /counter is set back.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, Mismatch, NotFound } from "doozer-client";

const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** Adds one to the counter, and returns the result. */
async function nextNumber() {
  for (;;) {
    const { text, rev } = await db.get("/counter", { signal }).catch((why) => {
      if (why instanceof NotFound) return { text: "0", rev: 0 };
      throw why;
    });
    if (!/^-?\d+$/.test(text.trim())) throw new SyntaxError(`/counter is no number: "${text}"`); // BigInt takes "" for 0
    const number = BigInt(text) + 1n;
    try {
      await db.set("/counter", String(number), { rev, signal });
      return number;
    } catch (why) {
      if (!(why instanceof Mismatch)) throw why; // otherwise another program was faster
    }
  }
}

while (!signal.aborted) {
  try {
    console.log(`number ${await nextNumber()}`);
    await sleep(100);
  } catch (why) {
    if (signal.aborted) break;
    if (!(why instanceof DoozerError)) throw why;
    console.error("trying again:", why.message);
    await sleep(1000);
  }
}
await db.close();
