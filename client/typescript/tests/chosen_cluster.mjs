// Writes a file in the cluster that the environment names. The argument is the path.
import { Client } from "doozer-client";

const db = await Client.fromFile(undefined, { timeout: 60_000 });
await db.set(process.argv[2], "written");
