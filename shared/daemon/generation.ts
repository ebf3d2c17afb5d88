/**
 * Lets a daemon tell whether the others of its space support a feature, during an upgrade. Raise it for a feature that must
 * not be used beside an earlier daemon. Daemons up to version 0.7.0 report none, and count as 0.
 */
export const DAEMON_GENERATION = 1;
