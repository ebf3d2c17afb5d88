/** Handles the rows, hosts and managers of earlier releases. */
import type { z } from "zod";
import type { CustomSpawnArgs } from "../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, toCotalError } from "../../shared/core/contract/errors.ts";
import { LANGUAGE_VERSION } from "../../shared/workflows/language/pins.ts";
import { hostPingSubject } from "../../shared/workflows/rows/records.ts";
import type { PrunedRow } from "../../shared/workflows/rows/runs.ts";

/** Version 0.1.0 replaced the row of a pruned run with a `PrunedRow`. Tested in test/workflows/retention.slow.test.ts. */
export const isPruned = (row: object | undefined): row is z.infer<typeof PrunedRow> =>
  row !== undefined && "pruned" in row;

/** The start keys that releases up to 0.2.0 bound have no language in their fingerprint, so the default is left out. */
export const languageInFingerprint = (language: string): string[] => (language === LANGUAGE_VERSION ? [] : [language]);

/** A worktree that 0.2.0 or earlier created cannot be adopted, so a fork gets a new one, as it did then. */
export function ignoreEarlierWorktree(thrown: unknown): void {
  if (toCotalError(thrown).code !== ErrorCode.NotFound) throw thrown;
}

/** Managers of 0.2.0 or earlier serve only `spawn`, so it is used wherever it is enough. */
export const oldestSpawnCommand = ({ cwd, definition }: CustomSpawnArgs): "spawn" | "spawn-custom" =>
  (cwd ?? definition) === undefined ? "spawn" : "spawn-custom";

/** Hosts up to version 0.5.0 ask for the reply in their inbox, to which another host may not publish. */
export const canAnswerPing = (space: string, reply: string | undefined): boolean =>
  reply?.startsWith(hostPingSubject(space, "")) === true;
