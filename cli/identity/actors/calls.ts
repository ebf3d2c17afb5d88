/** Sends the auth service's commands about one actor. */
import type { z } from "zod";
import { eachPage } from "../../../shared/core/async/each-page.ts";
import { DERIVED_OWNER_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { type Principal, dotForm, parseDotForm, principal } from "../../../shared/core/contract/principals.ts";
import { ActorListAnswer } from "../../../shared/identity/contract/shapes.ts";
import { isUnreachable } from "../../../shared/core/contract/errors.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { UsageError, argument } from "../../core/exit.ts";
import { adminCredentials } from "../identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import type { Output } from "../../core/output/output.ts";
import type { Invocation } from "../../program.ts";
import { assertUsesSignIn, signedInOwner } from "../../../shared/local/sign-in/sign-in.ts";
import { oneLine } from "../../core/output/text.ts";
import type { AuthCommand } from "../../../shared/endpoints/client/builtin-digests.ts";
import { listPeople, namesOf } from "../../../shared/messaging/client/presence/people.ts";
import { personAddress } from "../../../shared/messaging/client/publish/recipient.ts";
import { hedge } from "../../../shared/core/async/hedge.ts";
import { retry } from "../../../shared/core/async/retry.ts";

/** Revoking is slow: the reply waits for inbox clean-up and two checks, seconds apart, that no connection remains. */
const REVOKE_DEADLINE_MS = 45_000;
const SCAN_NOTICE = "Checking every server for connections with the old permissions. This takes a few seconds.";

type CallAuth = <S extends z.ZodType>(command: AuthCommand, args: object, replySchema: S) => Promise<z.infer<S>>;

export async function currentLifecycleUid(actorId: Principal, callAuth: CallAuth): Promise<string> {
  for await (const page of eachPage((at) => callAuth("actor-list", { owner: actorId.owner, ...at }, ActorListAnswer))) {
    const found = page.actors.find(({ actor }) => actor === actorId.actor);
    if (found !== undefined) return found.lifecycleUid;
  }
  throw new UsageError(`actor ${dotForm(actorId)} does not exist`, { next: "check the name with cotal actor list" });
}

/** A revocation is urgent and safe to repeat. It may find no primary, or go to one whose machine has just been lost. */
export function repeatDuringFailover<T>(send: () => Promise<T>): Promise<T> {
  return retry({ retryIf: isUnreachable, delay: 500, timeoutMs: 30_000 }, () =>
    hedge({ afterMs: 12_000, attempts: 3 }, send),
  );
}

/** Resolves `who` and runs `run` with a connection to the auth service. */
export async function withActor<T>(
  { options, out, target: getTarget }: Invocation<object>,
  who: string,
  run: (who: Principal, callAuth: CallAuth, call: Call) => Promise<T>,
): Promise<T> {
  const target = getTarget();
  assertUsesSignIn(target);
  const parsed = argument(() => parseWho(who));
  const credentials = await adminCredentials(target, options, out);
  const known = typeof parsed === "string" ? principal(await signedInOwner(target), parsed) : parsed;
  return withClient(target, credentials, async (client) => {
    const actorId = known ?? personAddress(namesOf(await listPeople(client)), who);
    if (actorId === undefined)
      throw new UsageError(`${oneLine(who)} is not the actor of a known person`, { next: "see cotal who --people" });
    const callAuth: CallAuth = (command, args, replySchema) => {
      const send = () => client.askAuth(command, args, replySchema, REVOKE_DEADLINE_MS);
      return command === "actor-revoke" && client.isCluster ? repeatDuringFailover(send) : send();
    };
    return withProgressNotice(out, SCAN_NOTICE, () => run(actorId, callAuth, client.call));
  });
}

/** Sends the auth service one command about an actor. */
export async function callAuthOnce<S extends z.ZodType>(
  invocation: Invocation<object>,
  who: string,
  command: AuthCommand,
  replySchema: S,
  args: (who: Principal) => object,
): Promise<z.infer<S>> {
  return withActor(invocation, who, (actorId, callAuth) => callAuth(command, args(actorId), replySchema));
}

/** Parses `OWNER.ACTOR`, or returns the bare name of one of the user's own actors. `PERSON.ACTOR` gives undefined. */
function parseWho(text: string): Principal | string | undefined {
  const address = parseDotForm(text);
  if (address !== undefined && DERIVED_OWNER_TOKEN.test(address.owner)) return address;
  if (/^[a-z0-9-]+\.\w+$/i.test(text)) return undefined;
  // The owner is a placeholder: this call only validates the actor name.
  return principal("local", text).actor;
}

const NOTICE_DELAY_MS = 1500;

/** Prints one note if an operation is slow, so that the command does not appear to hang. */
async function withProgressNotice<T>(out: Output, text: string, run: () => Promise<T>): Promise<T> {
  const timer = setTimeout(() => out.note(text), NOTICE_DELAY_MS);
  try {
    return await run();
  } finally {
    clearTimeout(timer);
  }
}
