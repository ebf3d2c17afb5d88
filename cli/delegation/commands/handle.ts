/** `cotal handle`: lends rights to another actor, and uses or revokes them. */
import { existsSync } from "node:fs";
import { type Command, Option } from "commander";
import {
  type Handles,
  type LendOptions,
  handlesOf,
  inspectHandle,
  revokeHandle,
} from "../../../shared/delegation/client/handles.ts";
import { readStdinText, readTextFile } from "../../../shared/core/text-file.ts";
import { type HandleCommand, type HandleGrant, MAX_CHAIN_BYTES } from "../../../shared/delegation/contract/handles.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { withSession } from "../../core/connection/session.ts";
import { AuthzMode } from "../../../shared/endpoints/contract/wire/modes.ts";
import { requireUserAuth } from "../../core/connection/target.ts";
import { UsageError, collectList } from "../../core/exit.ts";
import { jsonArgument, lifetimeOption } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine, table, tableWithHeader } from "../../core/output/text.ts";
import { isoTimestamp } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { type RequestOptions, addCommand, jsonText, parseTarget } from "../../endpoints/commands/call.ts";
import { endpointName } from "../../endpoints/commands/endpoints.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { isInSubtree } from "../../../shared/delegation/contract/handle-rights.ts";
import { artifactRefused } from "../../../shared/delegation/contract/refusals.ts";

const LENT_MODES = [AuthzMode.Owner, AuthzMode.Child, AuthzMode.Ledger] as const;

type Options = {
  readonly to: string;
  readonly command?: string[];
  readonly read?: string[];
  readonly instance?: string;
  readonly ttl?: number;
  readonly live?: boolean;
  readonly target?: string;
  readonly mode?: (typeof LENT_MODES)[number];
  readonly uid?: string;
};

export function registerHandle(program: Command): void {
  const group = program
    .command("handle")
    .description(
      "Lend some of your rights to another actor for a limited time. Give a handle as a file, its text, or - for stdin.",
    )
    .addHelpText("after", examples("handle issue com.example.echo --command say --to bob --ttl 15m"));
  handle<Options>(
    withLendOptions(group.command("issue <endpoint>").description("Print a handle for commands that you may call."))
      .option("--target <who>", "whom targeted commands may act on: OWNER, or OWNER.ACTOR with --uid")
      .addOption(
        new Option("--mode <mode>", "target mode to lend, with --target OWNER (default: owner)").choices(LENT_MODES),
      )
      .option("--uid <uid>", "lifecycle UID of that actor"),
    issue,
  );
  handle<Options>(
    withLendOptions(group.command("attenuate <handle>").description("Pass on all or part of a handle that you hold.")),
    attenuate,
  );
  handle(
    group
      .command("redeem <handle>")
      .description("Verify a handle that you hold, and enable its reads for cotal watch."),
    redeem,
  );
  handle(
    addCommand(group, "call", "Redeem a handle and run a command with it.").requiredOption(
      "--handle <handle>",
      "a handle that you hold",
    ),
    call,
  );
  handle(
    group.command("show <handle>").description("Print what a handle claims, without verifying it."),
    async ({ out }, source = "") => show(out, await readHandle(source)),
  );
  handle(group.command("list").description("List the handles that you issued or redeemed."), list);
  handle(
    group
      .command("revoke <handle-or-id>")
      .description("Revoke a handle and all derived from it, and disconnect their holders.")
      .option("--operator", "use the operator's credential, to revoke anyone's handle"),
    revoke,
  );
}

function withLendOptions(command: Command): Command {
  return command
    .requiredOption("--to <who>", "the holder: a name or OWNER.ACTOR")
    .option("--command <names>", "commands to lend", collectList)
    .option("--read <paths>", "what the holder may watch: record[.KIND[.ID]] or event[.NAME]", collectList)
    .option("--instance <id>", "allow calls to this instance only")
    .option("--ttl <time>", "lifetime, such as 15m or 7d (default: 1h)", lifetimeOption("--ttl"))
    .option("--live", "also end the handle when its holder's epoch changes, as on cotal actor rotate");
}

/** `source` is the handle's own text (a JSON array), `-` for standard input, or a path with an optional `@`. */
async function readHandle(source: string): Promise<string> {
  if (source.startsWith("[")) return source;
  // The limit is doubled because the input may be UTF-16, which takes two bytes per character.
  return source === "-"
    ? readStdinText(2 * MAX_CHAIN_BYTES)
    : readTextFile(source.replace(/^@/, ""), 2 * MAX_CHAIN_BYTES);
}

async function withHandles<T>(invocation: Invocation<object>, run: (handles: Handles) => Promise<T>): Promise<T> {
  const { options, out } = invocation;
  const target = invocation.target();
  requireUserAuth(target, "handles");
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: false }, (session) => run(handlesOf(session)));
}

async function lend(invocation: Invocation<Options>, grants: LendOptions["grants"], parent?: string): Promise<void> {
  const { to, ttl: ttlMs, live } = invocation.options;
  const options = { to, grants, ttlMs, live };
  const text = await withHandles(invocation, (handles) =>
    parent === undefined ? handles.issue(options) : handles.attenuate(parent, options),
  );
  const claims = inspectHandle(text);
  invocation.out.item({ kind: "handle", ...claims, handle: text }, text);
  invocation.out.note(`Issued ${claims.id} to ${to}, valid until ${claims.expiresAt.toISOString()}.`);
}

function issue(invocation: Invocation<Options>, endpoint = ""): Promise<void> {
  const { command = [], read: reads, instance: instanceId } = invocation.options;
  if (command.length === 0 && reads === undefined)
    throw new UsageError("there is nothing to lend", { next: "pass --command or --read" });
  const commands = command.map((name) => withTarget(name, invocation.options));
  return lend(invocation, [{ endpoint: endpointName(endpoint), instanceId, commands, reads }]);
}

function withTarget(name: string, { target, uid, mode }: Options): HandleCommand {
  if (mode !== undefined) {
    if (uid === undefined && target?.includes(".") === false) return { name, targetOwner: target, authz: mode };
    throw new UsageError("--mode needs --target OWNER, without --uid");
  }
  if (uid === undefined && !target?.includes("."))
    return target === undefined ? { name } : { name, targetOwner: target };
  const who = parseDotForm(target ?? "");
  if (who === undefined || uid === undefined)
    throw new UsageError("--target OWNER.ACTOR and --uid must be used together");
  return { name, targetOwner: who.owner, targetActor: who.actor, targetLifecycleUid: uid };
}

async function attenuate(invocation: Invocation<Options>, source = ""): Promise<void> {
  const parent = await readHandle(source);
  const { command, read, instance } = invocation.options;
  const { grants } = inspectHandle(parent);
  const chosen = command === undefined && read === undefined ? grants : select(grants, command ?? [], read ?? []);
  return lend(
    invocation,
    chosen.map((grant) => ({ ...grant, instanceId: instance ?? grant.instanceId })),
    parent,
  );
}

/** Reduces a handle's grants to the given command names and read paths. Throws if the grants lack one of them. */
function select(grants: readonly HandleGrant[], names: readonly string[], paths: readonly string[]): HandleGrant[] {
  const chosen = grants.map((grant) => ({
    ...grant,
    commands: grant.commands.filter(({ name }) => names.includes(name)),
    reads: paths.filter((path) => grant.reads?.some((subtree) => isInSubtree(subtree, path))),
  }));
  const found = chosen.flatMap(({ commands, reads }) => [...commands.map(({ name }) => name), ...reads]);
  const missing = [...names, ...paths].find((wanted) => !found.includes(wanted));
  if (missing !== undefined) throw artifactRefused("widened", `the parent handle does not allow ${missing}`);
  return chosen.filter(({ commands, reads }) => commands.length + reads.length > 0);
}

async function redeem(invocation: Invocation<object>, source = ""): Promise<void> {
  const text = await readHandle(source);
  await withHandles(invocation, async (handles) => (await handles.redeem(text)).close());
  show(invocation.out, text);
  invocation.out.note("The handle is valid. Use it with cotal handle call or cotal watch.");
}

async function call(
  invocation: Invocation<RequestOptions & { readonly handle: string }>,
  name = "",
  command = "",
): Promise<void> {
  const { options, out } = invocation;
  const [endpoint, target, text] = [endpointName(name), parseTarget(options), await readHandle(options.handle)];
  const args = await jsonArgument("--args", options.args);
  const settings = {
    ...(target && { target }),
    ...(options.deadline === undefined ? {} : { deadlineMs: options.deadline }),
  };
  const data = await withHandles(invocation, async (handles) => {
    const lent = await handles.redeem(text);
    const isAction = (await lent.resolve(endpoint, command)).command.class === "journal";
    return isAction
      ? (await lent.submit(endpoint, command, args, settings)).result()
      : (await lent.call(endpoint, command, args, settings)).data;
  });
  out.item({ kind: "answer", data: data ?? null }, jsonText(data));
}

function show(out: Output, text: string): void {
  const claims = inspectHandle(text);
  const rights = claims.grants.flatMap(({ endpoint, instanceId, commands, reads = [] }) => [
    ...commands.map((command) => [
      "command",
      [endpoint, ...Object.values(command), ...(instanceId ? ["on", instanceId] : [])].join(" "),
    ]),
    ...reads.map((path) => ["read", `${endpoint} ${path}`]),
  ]);
  const { id, space, holder, expiresAt } = claims;
  out.item(
    { kind: "handle", ...claims },
    ...table([...Object.entries({ id, space, holder, expires: expiresAt.toISOString() }), ...rights]),
  );
}

async function list(invocation: Invocation<object>): Promise<void> {
  const { out } = invocation;
  const listed = await withHandles(invocation, (handles) => handles.list());
  const rows = listed.map(({ exp, ...item }) => {
    const expiresAt = isoTimestamp(exp * 1000);
    out.item({ kind: "handle", ...item, expiresAt });
    return [item.id, item.holder, item.endpoints.join(", "), expiresAt, oneLine(item.problem ?? "valid")];
  });
  out.lines(
    ...(rows.length === 0 ? ["No handles."] : tableWithHeader(["ID", "HOLDER", "ENDPOINTS", "EXPIRES", "STATE"], rows)),
  );
}

async function revoke(invocation: Invocation<{ readonly operator?: boolean }>, source = ""): Promise<void> {
  const { options, out, target } = invocation;
  const isId = /^[\w-]+\.[\w-]+$/.test(source) && !existsSync(source);
  const text = isId ? source : await readHandle(source);
  const id = isId ? source : inspectHandle(text).id;
  if (options.operator === true)
    await withClient(target(), operatorCredentials(target()), (client) => revokeHandle(client.call, text));
  else await withHandles(invocation, (handles) => handles.revoke(text));
  out.item({ kind: "revoked", id }, `Revoked ${id} and every handle derived from it.`);
}
