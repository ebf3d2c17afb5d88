/** The file that ties a local space to the project in which its agents work. The manager reads it when it opens the space. */
import { existsSync, readFileSync } from "node:fs";
import { isAbsolute } from "node:path";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { parseJson } from "../../core/contract/json.ts";

export const ProjectRecord = z.looseObject({
  v: z.literal(1),
  /** The project's real path. */
  directory: z.string().refine(isAbsolute),
  /** Whether commands in the project use this space without `--space`. */
  isDefault: z.boolean(),
  /** Identifies the directory after it is renamed. Absent if the file system has no creation times. */
  id: z.string().optional(),
  /** Set until every service has opened a space that was added to a running broker. */
  isPending: z.boolean().optional(),
});
export type ProjectRecord = z.infer<typeof ProjectRecord>;

/** Throws if the file is damaged, because any other directory would be a guess. */
export function readProjectRecord(path: string): ProjectRecord | undefined {
  if (!existsSync(path)) return undefined;
  const parsed = ProjectRecord.safeParse(parseJson(readFileSync(path)));
  if (parsed.success) return parsed.data;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot parse ${path}`,
    'restore it, for example as {"v":1,"directory":"/path/to/project","isDefault":true}',
  );
}
