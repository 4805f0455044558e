/**
 * The wire protocol's version, the first byte of every frame. `version.test.ts` pins a hash of all schemas
 * and fails when one changes.
 *
 * A process refuses frames of any other version, so a new number forces clusters to stop for the upgrade. Add
 * a message with a new tag instead, which older releases skip; `previous-release.test.ts` enforces this.
 * Stores written under versions below 6 cannot be read.
 *
 * Messages added within version 6, which a peer may not know: traced, volunteer, sequencePassed, reapBusy,
 * allowance, oversize, rerouted.
 */
export const PROTOCOL_VERSION = 6;
