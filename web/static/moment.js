// Times as people write them: pure functions.

// Adds the name of this browser's zone, which the node does not know, to a time. The node reads all times, as "doozer -at" does,
// and explains what is wrong with them. A number is a revision.
export function withZone(text) {
  return /^\d+$/.test(text) ? text : `${text} [${Intl.DateTimeFormat().resolvedOptions().timeZone}]`;
}

// A local time in a form that the node reads.
export function format(time) {
  const two = (n) => String(n).padStart(2, "0");
  const day = [time.getFullYear(), two(time.getMonth() + 1), two(time.getDate())].join("-");
  return `${day} ${[time.getHours(), time.getMinutes(), time.getSeconds()].map(two).join(":")}`;
}

// Replaces the timestamps in a message of the node by local times.
export function localize(message) {
  return message.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => format(new Date(time)));
}
