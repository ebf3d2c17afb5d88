/** The `do.js` that `cotal init` wrote in each earlier release. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

const FILES = { "0.3.0": "do-0.3.0.txt", "0.4.0": "../../../examples/workflows/do.js" };

export const releasedDo = (version: "0.3.0" | "0.4.0"): string =>
  readFileSync(join(import.meta.dirname, FILES[version]), "utf8");

/** The same file after a user has changed the number of rounds. */
export const editedDo = (version: "0.3.0" | "0.4.0"): string =>
  releasedDo(version).replace(/(?<=MAX_ROUNDS = )\d+/, "9");
