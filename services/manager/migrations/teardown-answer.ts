/**
 * Releases 0.6.0 to 0.9.0 stored in `teardown.json` whether a command `teardown` without the field `automatic` runs by itself.
 * Now only that field decides. An unfinished task has its teardown in its reservation, which stays.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import type { ManagerMigration } from "./context.ts";

const Consent = z.object({ automatic: z.literal(true) });

export const removeTeardownAnswer: ManagerMigration = {
  title: "Remove the stored answer about teardown",
  run: ({ data, log }, onItem) => {
    const file = join(data, "teardown.json");
    const text = readIfThere(file);
    if (text === undefined) return;
    if (Consent.safeParse(parseJson(text)).success) {
      log.warn("The command teardown now runs after new tasks only if it has automatic: true", {
        next: "add that field in cotal.yaml",
      });
    }
    rmSync(file);
    onItem();
  },
};
