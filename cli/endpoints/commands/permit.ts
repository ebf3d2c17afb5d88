/** `cotal endpoint permit`: writes a credentials file with which one actor can call one command on one lifecycle (§13.2). */
import { resolve } from "node:path";
import type { Command } from "commander";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import {
  EXACT_ISSUE_CLUSTER,
  EXACT_MINT_CLUSTER,
  type ExactArgs,
  MAX_EXACT_SECONDS,
} from "../../../shared/delegation/contract/exact.ts";
import { exactCallGrant } from "../../../shared/delegation/permissions.ts";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { formatCreds } from "../../../shared/identity/keys/creds.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { isUserSpace, ownerOrLabel } from "../../../shared/local/sign-in/sign-in.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import { UsageError } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import { table } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { endpointName } from "./endpoints.ts";

type Options = {
  readonly to: string;
  readonly target: string;
  readonly uid?: string;
  readonly ttl?: number;
  readonly out: string;
};

export function registerPermit(group: Command): void {
  const command = group
    .command("permit")
    .description("Let one actor call one command on one target, in the mode exact, for up to 15 minutes.")
    .addHelpText(
      "after",
      examples("endpoint permit com.acme.deploy stop --to me.oncall --target me.worker --out stop.creds"),
    )
    .argument("<endpoint>", "a custom endpoint")
    .argument("<command>", "one of its commands that has the mode exact")
    .requiredOption("--to <who>", "the actor that may call, as OWNER.ACTOR; with sign-in, OWNER may be me")
    .requiredOption("--target <who>", "the actor that it may act on, in the same form")
    .option("--uid <uid>", "fail unless the target still has this lifecycle UID")
    .option("--ttl <time>", "lifetime, such as 90s (default and maximum: 15m)", lifetimeOption("--ttl"))
    .requiredOption("--out <file>", "credentials file to write, for a standard NATS client");
  handle<Options>(command, permit);
}

async function partyOf(target: Target, option: string, text: string): Promise<ExactArgs["holder"]> {
  const dot = text.lastIndexOf(".");
  if (dot < 1) throw new UsageError(`${option} takes OWNER.ACTOR`, { next: "see cotal actor list, or cotal who" });
  return { owner: await ownerOrLabel(target, text.slice(0, dot)), actor: text.slice(dot + 1) };
}

async function permit(
  { options, out, target: getTarget }: Invocation<Options>,
  name = "",
  command = "",
): Promise<void> {
  const ttlSeconds = Math.floor((options.ttl ?? MAX_EXACT_SECONDS * 1000) / 1000);
  if (ttlSeconds > MAX_EXACT_SECONDS)
    throw new UsageError("--ttl can be at most 15m", { next: "choose a shorter time" });
  const location = getTarget();
  const key = newKey("user");
  const args: ExactArgs = {
    userKey: key.publicKey,
    endpoint: endpointName(name),
    command,
    holder: await partyOf(location, "--to", options.to),
    target: { ...(await partyOf(location, "--target", options.target)), uid: options.uid },
    ttlSeconds,
  };
  const issued = await withClient(location, operatorCredentials(location), ({ call }) =>
    isUserSpace(location)
      ? callBuiltin(call, EXACT_ISSUE_CLUSTER, "exact-issue", args)
      : callBuiltin(call, EXACT_MINT_CLUSTER, "exact-mint", args),
  );
  const { endpoint, holder, target, expires, jwt } = issued;
  const file = resolve(options.out);
  writePrivateInSharedFolder(file, formatCreds(jwt, key));
  const subject = exactCallGrant(location.space, { principal: holder, uid: holder.uid }, issued);
  const inbox = inboxPrefix(holder.uid, key.publicKey);
  out.item(
    { kind: "permit", endpoint, command, holder, target, subject, inboxPrefix: inbox, expires, file },
    ...table([
      ["holder", `${dotForm(holder)} (${holder.uid})`],
      ["target", `${dotForm(target)} (${target.uid})`],
      ["subject", subject],
      ["inbox prefix", inbox],
      ["expires", new Date(expires * 1000).toISOString()],
      ["file", file],
    ]),
  );
}
