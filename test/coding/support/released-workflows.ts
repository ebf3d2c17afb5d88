/** The `do.js` that `cotal init` wrote in each earlier release. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

export const releasedDo = (version: "0.3.0" | "0.4.0"): string =>
  readFileSync(join(import.meta.dirname, `do-${version}.txt`), "utf8");

/** The same file after a user has changed the number of rounds. */
export const editedDo = (version: "0.3.0" | "0.4.0"): string =>
  releasedDo(version).replace(/(?<=MAX_ROUNDS = )\d+/, "9");
