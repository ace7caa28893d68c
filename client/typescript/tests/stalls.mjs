// A clock that stands still while the machine does. So a stall uses up no time limit of the client, or of a check.

const TICK = 10; // milliseconds between two readings of the real clock
const MOST = 50; // milliseconds that count of the time between two readings; far less than the shortest limit in a check

const real = { now: performance.now.bind(performance), setTimeout, clearTimeout };
const continued = new WeakMap(); // for a timer that has ended early: the one that waits for the rest

let read = real.now(); // the latest reading
let awake = read;

function now() {
  const before = read;
  read = real.now();
  awake += Math.min(read - before, MOST);
  return awake;
}

function setAwakeTimeout(call, ms = 0, ...args) {
  const end = now() + ms;
  const callAtEnd = () => {
    const left = end - now();
    if (left <= 0) return call(...args);
    const rest = real.setTimeout(callAtEnd, left);
    if (!timer.hasRef()) rest.unref();
    continued.set(timer, rest);
  };
  const timer = real.setTimeout(callAtEnd, ms);
  return timer;
}

function clearAwakeTimeout(timer) {
  real.clearTimeout(timer);
  real.clearTimeout(continued.get(timer));
}

/** Lets this process use the clock from now on. */
export function ignoreStalls() {
  const origin = Date.now() - now();
  performance.now = now;
  Date.now = () => Math.floor(origin + now());
  globalThis.setTimeout = setAwakeTimeout;
  globalThis.clearTimeout = clearAwakeTimeout;
  setInterval(now, TICK).unref();
}

/** Lets so many milliseconds pass at once. Timers that are set do not end earlier. */
export function skip(ms) {
  awake += ms;
}
