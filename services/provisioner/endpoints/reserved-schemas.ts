/** The published schemas of the reserved commands. Clients send their digests, so they must never change. */
import { z } from "zod";
import { CancelArgs, GoalStatus, ResumeArgs } from "../../../shared/actions/contract/goal-shapes.ts";
import type { SchemaClosure } from "../../../shared/endpoints/contract/schema/closure.ts";
import { zodClosure } from "../../../shared/endpoints/contract/schema/zod-schema.ts";
import * as pool from "../../../shared/pools/contract/commands.ts";

export function reservedSchemas(): { name: string; input: SchemaClosure; output: SchemaClosure }[] {
  const commands: [name: string, input: z.ZodType, output: z.ZodType][] = [
    ["cancel", CancelArgs, GoalStatus],
    ["resume", ResumeArgs, z.object({})],
    ["lease", z.union([pool.TakeArgs, pool.RenewArgs]), z.union([pool.TakeAnswer, pool.VerdictsAnswer])],
    ["commit", z.union([pool.CommitOneArgs, pool.CommitArgs]), z.union([pool.Committed, pool.VerdictsAnswer])],
  ];
  return commands.map(([name, input, output]) => ({ name, input: zodClosure(input), output: zodClosure(output) }));
}
