/** The operator's commands that let one actor call one command on one lifecycle, in the target mode `exact` (§13.2). */
import { z } from "zod";
import { COMMAND_TOKEN, USER_NKEY } from "../../core/contract/grammar.ts";
import { defineBuiltinCluster, write } from "../../endpoints/contract/builtin.ts";
import { EndpointName, isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { LifecycleRef } from "../../identity/rows/runs.ts";

export const MAX_EXACT_SECONDS = 900;

/** What one credential allows. `expires` is in Unix seconds. */
export const ExactPermit = z.object({
  userKey: z.string().regex(USER_NKEY),
  endpoint: z.string().refine(isEndpointName),
  command: z.string().regex(COMMAND_TOKEN),
  target: LifecycleRef,
  expires: z.int().positive(),
});
export type ExactPermit = z.infer<typeof ExactPermit>;

/** In a static space, an owner may be a label. With `uid`, the actor must still have that lifecycle. */
const Party = z.strictObject({
  owner: z.string().min(1).max(64),
  actor: LifecycleRef.shape.actor,
  uid: LifecycleRef.shape.uid.optional(),
});

export const ExactArgs = z.strictObject({
  ...ExactPermit.pick({ userKey: true, endpoint: true, command: true }).shape,
  holder: Party,
  target: Party,
  ttlSeconds: z.int().min(1).max(MAX_EXACT_SECONDS),
});
export type ExactArgs = z.infer<typeof ExactArgs>;

/** `jwt` is the user JWT with which `userKey` connects. */
export const ExactAnswer = z.object({ ...ExactPermit.shape, holder: LifecycleRef, jwt: z.string() });
export type ExactAnswer = z.infer<typeof ExactAnswer>;

/** For a space with sign-in, whose ledger only the auth service writes. */
export const EXACT_ISSUE_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Auth,
  urn: "ai.cotal.exact-issue.v1",
  revision: 1,
  commands: [write("exact-issue", ExactArgs, ExactAnswer, { callers: ["operator"] })],
});

/** For a static space. */
export const EXACT_MINT_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Provisioner,
  urn: "ai.cotal.exact-mint.v1",
  revision: 1,
  servedBy: "provisioner-desk",
  commands: [write("exact-mint", ExactArgs, ExactAnswer, { callers: ["operator"] })],
});
