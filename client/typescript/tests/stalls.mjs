// Checks of the client's time limits run in real time. They prove nothing if the machine stands still meanwhile.
import { setTimeout as sleep } from "node:timers/promises";

const STALL = 300; // milliseconds without a turn for this process; less than the shortest limit in a check
const ATTEMPTS = 4;

let beat = performance.now(); // the latest turn
let stalled = 0; // the end of the latest stall

setInterval(() => {
  const before = beat;
  beat = performance.now();
  if (beat - before > STALL) stalled = beat;
}, STALL / 4).unref();

/** Returns the result of a check. Runs it again if it has failed while the machine stood still. */
export async function despiteStalls(check) {
  for (let attempt = 1; ; attempt++) {
    const begun = performance.now();
    try {
      return await check();
    } catch (why) {
      await sleep(STALL); // for the timer above, and for requests that are on their way
      if (stalled < begun || attempt === ATTEMPTS) throw why;
    }
  }
}
