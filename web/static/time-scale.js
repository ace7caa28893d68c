// The scale of the time slider: pure functions. It measures time, because revisions jump at each restart of the cluster. It is
// logarithmic, so that the last minutes have room next to a journal of weeks.

/** The slider's position for the present. 0 is the earliest time. */
export const POSITIONS = 1000;

const KNEE = 60_000; // ms of age up to which the scale is nearly linear

/**
 * Returns the age at a position, in ms.
 * @param {number} position
 * @param {number} span the age of the earliest time
 */
export const ageAt = (position, span) => KNEE * Math.expm1((1 - position / POSITIONS) * Math.log1p(span / KNEE));

/**
 * Returns the position of an age.
 * @param {number} age in ms
 * @param {number} span
 */
export const positionOf = (age, span) => Math.round(POSITIONS * (1 - Math.log1p(Math.max(age, 0) / KNEE) / Math.log1p(span / KNEE)));
