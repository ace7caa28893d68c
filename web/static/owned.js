// The instances of services, as the page shows them: pure functions.

import { describeDrains } from "./drain-text.js";

export const DRAINED = "/ctl/drained";

// Whether a change of a file can change the answer of /v1/services.
export const concernsInstances = ({ path }) => /^(\/ctl\/link)?(\/ctl\/(unhealthy|drained))?\/services\//.test(path);

// The states of /v1/services, the most urgent first.
const STATES = ["unhealthy", "unusable", "warning", "draining", "drained", "healthy", "no-check"];

// An instance of /v1/services, as the page shows it. asOf is the time of that answer, in ms.
export function instanceOf(listed, asOf) {
  const { path, service, instance, reason = "", failure = "", address = "", session = "", owner, since, mark } = listed;
  const state = listed.state.replace("-", " ");
  return {
    path,
    service,
    instance,
    state,
    stateName: listed.state,
    reason,
    drainText: mark ? `${describeDrains(mark.drains, asOf)}${failure && "; unhealthy: "}` : "",
    details: mark ? failure : reason, // it can quote a value, or the output of a check
    drains: mark?.drains ?? [],
    asOf,
    address,
    routing: routingOf(listed),
    tags: (listed.tags ?? []).join(", "),
    by: owner ?? (session ? "" : listed.no_server ? "no server runs" : "nobody renews it"),
    session,
    time: mark?.time ?? since,
    isUsable: Boolean(listed.usable),
    isDrainable: Boolean(listed.drainable),
    isLast: Boolean(listed.last),
    hasNoServer: Boolean(listed.no_server),
    markRev: listed.mark_rev ?? 0,
    mayDrain: listed.may_drain,
  };
}

// An instance's share of the requests, as far as it differs from the default: "standby, priority 10, weight 2".
function routingOf({ standby, priority = 0, weight = 1 }) {
  return [standby && "standby", priority !== 0 && `priority ${priority}`, weight !== 1 && `weight ${weight}`].filter(Boolean).join(", ");
}

// Groups instances by service: [{ service, instances, counts, look }]. figures is the field "services" of /v1/services. Services
// without a usable instance come first, then those with warnings or other instances, which come first in their service.
export function servicesOf(instances, figures) {
  const groups = new Map();
  for (const one of instances) {
    if (!groups.has(one.service)) groups.set(one.service, []);
    groups.get(one.service).push(one);
  }
  const isWell = (one) => one.isUsable && one.state !== "warning";
  const urgency = ({ look }) => ["bad", "weak", ""].indexOf(look);
  return figures
    .map(({ service, counts, usable, total }) => ({
      service,
      instances: groups.get(service).sort((a, b) => isWell(a) - isWell(b) || order(a.instance, b.instance)),
      counts,
      look: usable === total && !counts.warning ? "" : usable > 0 ? "weak" : "bad",
    }))
    .sort((a, b) => urgency(a) - urgency(b) || order(a.service, b.service));
}

// The node's numbers of instances by state, as in "1 unhealthy, 2 healthy, 4 with no check".
export function describeCounts(counts) {
  return STATES.filter((state) => counts[state] > 0)
    .map((state) => `${counts[state].toLocaleString("en")} ${state === "no-check" ? "with no check" : state}`)
    .join(", ");
}

const order = (a, b) => (a < b ? -1 : Number(a > b));
