/** Compares nats-server versions. */
import coerce from "semver/functions/coerce.js";
import compare from "semver/functions/compare.js";

/** Returns a positive number if `a` is the newer version. Pre-release suffixes are ignored, and an unknown version is the oldest. */
export function compareVersions(a: string, b: string): number {
  return compare(coerce(a) ?? "0.0.0", coerce(b) ?? "0.0.0");
}
