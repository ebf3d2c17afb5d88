/**
 * What this feature adds to the workflow language: the steps `cotal.exec`, `cotal.diff` and `cotal.land`, and the options
 * with which a checkpoint shows a change. `coding/steps/host/application.ts` says how each is performed.
 */
import { z } from "zod";
import type { Json } from "../../shared/core/contract/canonical.ts";
import { COMMON_FIELDS, type Field, signature } from "../../shared/workflows/language/library/signatures.ts";
import type { AddedSteps } from "../../shared/workflows/language/library/step-table.ts";
import type { JsonRecord } from "../../shared/workflows/language/types.ts";
import { Verdict } from "../contract/review.ts";
import { Change, ChangeRef, DiffArgs, ExecArgs, LandArgs } from "../contract/workspace.ts";
import { SIMULATED_ANSWERS, TIMED_OUT_COMMAND } from "./simulated.ts";

declare module "../../shared/workflows/language/types.ts" {
  interface AddedInputs {
    /** Result: an `ExecResult`. `timeout` counts from the start of the command, and stopping it is not a failure. */
    exec: { command: string; worktree?: string; args?: string[]; input?: Json; timeout?: number };
    /** Result: a `Change`. */
    diff: {
      worktree: string;
      message?: string;
      persona?: string;
      via?: "pr";
      from?: { worktree: string; run?: string; use: "branch" | "target" };
      untrusted?: "confined" | "accepted";
      review?: Json;
      files?: Json;
      reset?: ChangeRef;
      takeOverPullRequest?: boolean;
      rebase?: boolean;
      squash?: boolean;
      check?: string;
    };
    /** Result: a `LandResult`. */
    land: {
      change: ChangeRef;
      check?: string;
      allowOldFailures?: boolean;
      via?: "pr";
      squash?: boolean | string;
      target?: string;
      sign?: false;
      author?: Json;
      pullRequest?: Json;
    };
  }
}

const { name, worktree, interval, anyJson } = COMMON_FIELDS;
const command: Field = { schema: ExecArgs.shape.command };
const CHANGE_HINT = "expected the result of a diff step";

/** For a record whose schema drops the fields that it does not know. */
const unknownFieldOf =
  (...known: string[]) =>
  (value: unknown): string | undefined => {
    const unknown = Object.keys(value ?? {}).find((key) => !known.includes(key));
    return unknown === undefined ? undefined : `unknown field "${unknown}"; the fields are: ${known.join(", ")}`;
  };

const EXEC = signature(
  { command },
  { name, worktree, args: { schema: ExecArgs.shape.args }, input: anyJson, timeout: interval },
  ["command", "worktree", "args", "input"],
);

const DIFF = signature(
  { worktree },
  {
    name,
    message: { schema: DiffArgs.shape.message },
    persona: { schema: DiffArgs.shape.persona },
    via: { schema: DiffArgs.shape.via },
    from: { schema: DiffArgs.shape.from },
    untrusted: { schema: DiffArgs.shape.untrusted },
    review: { schema: DiffArgs.shape.review, problemOf: unknownFieldOf("base", "commit", "pull") },
    files: { schema: DiffArgs.shape.files },
    reset: { schema: z.object(ChangeRef.shape, CHANGE_HINT) },
    takeOverPullRequest: { schema: z.boolean() },
    rebase: { schema: z.boolean() },
    squash: { schema: z.boolean() },
    check: command,
  },
  [
    "worktree",
    "message",
    "persona",
    "via",
    "from",
    "reset",
    "takeOverPullRequest",
    "rebase",
    "squash",
    "check",
    "untrusted",
    "review",
    "files",
  ],
);

const LAND = signature(
  { change: { schema: z.object(ChangeRef.shape, CHANGE_HINT) } },
  {
    name,
    check: command,
    allowOldFailures: { schema: z.boolean() },
    via: { schema: LandArgs.shape.via },
    squash: { schema: LandArgs.shape.squash },
    target: { schema: LandArgs.shape.target },
    sign: { schema: LandArgs.shape.sign },
    author: { schema: LandArgs.shape.author },
    pullRequest: { schema: LandArgs.shape.pullRequest },
  },
  // `allowOldFailures` is not hashed, because the journals of stored runs have this step's hash without it.
  ["change", "check", "via", "squash", "target", "sign", "author", "pullRequest"],
);

function conflictInLand({ via, check }: JsonRecord): string | undefined {
  if (via === undefined || check === undefined) return undefined;
  return 'a pull request is not rebased, so `check` cannot be used with `via: "pr"`';
}

/**
 * The hash of a checkpoint's input covers the change that it shows, and a stored run replays only if that hash stays the
 * same. So every further field of a change must be `unhashed`.
 */
const SHOWN_CHANGE: Field = {
  schema: z.object(Change.shape, CHANGE_HINT),
  unhashed: new Set(["byName", "noTestLoads", "partly", "withoutBranches", "target"]),
};

export const CODING_STEPS: AddedSteps = {
  steps: {
    exec: { signature: EXEC, resultAfterTimeout: TIMED_OUT_COMMAND },
    diff: { signature: DIFF },
    land: { signature: LAND, conflictIn: conflictInLand },
  },
  checkpointAttachments: { change: SHOWN_CHANGE, review: { schema: Verdict } },
  simulated: SIMULATED_ANSWERS,
};
