// Checks waiters that are denied for a while. See internal/test/ext/clients/late_places_test.go for the arguments.
import assert from "node:assert/strict";
import { Client, Denied } from "doozer-client";
import { until } from "./fake_node.mjs";

const [url, adminSecret, secret, secretLine, otherLine] = process.argv.slice(2);
const [admin, db] = [adminSecret, secret].map((own) => new Client(url, { secret: own, timeout: 60_000 }));
const allowed = `${secretLine}\nwrite /l/**`;
const countPlaces = async () => (await admin.list("/l")).length;
await until("the cluster has users", async () => /^[1-9]/.test((await admin.walk("/ctl/format")).files[0]?.text ?? ""));
await admin.set("/ctl/user/app", allowed);
const [rival, session] = await Promise.all([admin, db].map((client) => client.session({ lease: { days: 1 } })));

for (const refusing of [`${secretLine}\nwrite /other/**`, `${otherLine}\nwrite /l/**`]) {
  const holder = await rival.lock("/l");
  const refusal = assert.rejects(session.lock("/l"), Denied);
  await until("the waiter has a place", async () => (await countPlaces()) === 2);
  await admin.set("/ctl/user/app", refusing);
  await holder.release();
  await refusal;
  await assert.rejects(session.lock("/l"), Denied); // a further call does not wait for the place
  assert.equal(await countPlaces(), 1);

  await admin.set("/ctl/user/app", allowed);
  await until("the place is gone", async () => (await countPlaces()) === 0);
  await (await session.lock("/l")).release();
}

// The search for revived places is repeated after a denial.
await admin.set("/ctl/user/app", `${secretLine}\nwrite /other/**`);
await admin.ask("PUT", `/v1/files/l/${session.name}-http`, { session: session.name }, { body: "" });
await session.leaveRevivedPlaces("");
await admin.set("/ctl/user/app", allowed);
await session.renew();
await until("the revived place is gone", async () => (await countPlaces()) === 0);
await Promise.all([admin.close(), db.close()]);
console.log("all is well");
