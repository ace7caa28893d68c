// How long a call that releases something waits for the cluster. A program makes such calls when it exits.
import { ask } from "./ask.js";
import { DoozerError } from "./errors.js";
import { slowFactor } from "./failover.js";
import { isOutage } from "./nodes.js";
import type { Requester } from "./requester.js";
import { sleepInBackground } from "./time.js";
import { releaseTime } from "./timeouts.js";

const pause = 250; // milliseconds between two attempts to delete a session. The program can exit in this time

/** Returns the milliseconds for which a release waits. A cluster whose recent answers were slow gets longer. */
export function releaseTimeOf({ nodes }: Requester): number {
  return Math.max(releaseTime, slowFactor * nodes.choice.lateness.slowest);
}

/** Ends a session at the cluster. After the first attempt it returns, and repeats a failed one in the background for the client's timeout. */
export async function deleteSession(client: Requester, name: string, lease: number): Promise<void> {
  const end = performance.now() + Math.min(lease, client.timeout);
  const isSettled = async (): Promise<boolean> => {
    try {
      await ask(client, "DELETE", `/v1/sessions/${name}`, {}, { timeout: Math.min(releaseTimeOf(client), end - performance.now()) });
      return true;
    } catch (why) {
      if (!(why instanceof DoozerError)) throw why;
      return !isOutage(why);
    }
  };
  const repeat = async (): Promise<void> => {
    do await sleepInBackground(pause);
    while (performance.now() + pause < end && !(await isSettled()));
  };
  await undefined; // the caller gives up the locks first
  if (!(await isSettled())) repeat().catch(() => undefined);
}
