/** `cotal actor`: manages actors and their permissions in a space with sign-in. */
import { existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { type Command, Option } from "commander";
import type { z } from "zod";
import { eachPage } from "../../../shared/core/async/each-page.ts";
import { DERIVED_OWNER_TOKEN } from "../../../shared/core/contract/grammar.ts";
import {
  type Principal,
  dotForm,
  parseDotForm,
  principal,
  checkName,
} from "../../../shared/core/contract/principals.ts";
import { roleDurable } from "../../../shared/core/contract/names.ts";
import {
  CAPABILITY_WORDS,
  grantedCapabilities,
  parseCapability,
} from "../../../shared/endpoints/contract/wire/capabilities.ts";
import {
  ActorAnswer,
  ActorListAnswer,
  ActorRevokeAnswer,
  MAX_SECRET_LIFETIME_MS,
  NOT_ACTIVE_DETAIL,
  type NarrowingProgress,
  RetireLifecycleAnswer,
  TakeoverLifecycleAnswer,
  type PublicActor,
} from "../../../shared/identity/contract/shapes.ts";
import { isUnreachable, toCotalError } from "../../../shared/core/contract/errors.ts";
import { newAgentSecret } from "../../../shared/daemon/managed-identities.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { callerSecretVia } from "../../a2a/caller-token.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { patternArgument } from "../../messaging/channel-names.ts";
import { Exit, UsageError, argument, parseCommaList, collectList } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { adminCredentials } from "../identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import type { Item, Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import type { SecretFile } from "../../../shared/local/sign-in/secret-file.ts";
import { ME, OWN_ACTOR, assertUsesSignIn, signedInOwner } from "../../../shared/local/sign-in/sign-in.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { type PeerLabels, peerLabels } from "../../messaging/format-peers.ts";
import { examples } from "../../core/output/help.ts";
import type { AuthCommand } from "../../../shared/endpoints/client/builtin-digests.ts";
import { listPeople, loadNames, namesOf } from "../../../shared/messaging/client/presence/people.ts";
import { personAddress } from "../../../shared/messaging/client/publish/recipient.ts";
import { hedge } from "../../../shared/core/async/hedge.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { preparePageLink } from "../page-link.ts";

type PermissionOptions = {
  readonly subscribe?: string[];
  readonly publish?: string[];
  readonly role?: string;
  readonly capability?: string[];
};
type GrantOptions = PermissionOptions & { readonly name?: string; readonly add?: boolean };
type SecretOptions = PermissionOptions & {
  readonly out?: string;
  readonly page?: string;
  readonly expiresIn?: number;
  readonly a2aOnly?: boolean;
};
type ListOptions = { readonly owner?: string };
type RetireOptions = { readonly uid?: string };

/** Help for `--capability`, shared with `cotal mint`. */
export const CAPABILITY_HELP =
  "capabilities, comma-separated or repeated: an endpoint (com.example.echo or com.example.echo:audit; append @all " +
  `to allow scatter) or one of ${CAPABILITY_WORDS.join(", ")}`;

export function registerActor(program: Command): void {
  const actor = program
    .command("actor")
    .description(
      "Manage actors in a space with sign-in. <who> is one of your own actors, PERSON.ACTOR or OWNER.ACTOR.",
    );
  const grant = addPermissionOptions(
    actor
      .command("grant <who>")
      .description("Set an actor's permissions. Omitted permissions are removed.")
      .addHelpText(
        "after",
        examples(
          "actor grant reviewer --subscribe general,reviews --publish reviews --role review",
          "actor grant alice.cli --add --capability review",
        ),
      ),
  )
    .option("--name <name>", "display name (default: the actor, or the person)")
    .option("--add", "keep the permissions that it has");
  handle<GrantOptions>(grant, grantActor);
  const secret = addPermissionOptions(
    actor
      .command("secret <who>")
      .description(
        "Let an actor run while its owner is signed out, with a new secret that replaces any earlier one. " +
          "Omitted permissions are removed.",
      )
      .addHelpText("after", examples("actor secret notes --out notes.secret --expires-in 90d")),
  )
    .option("--out <file>", "new file to write, for withSecret of cotal/signed-in")
    .option("--page <url>", "print a link that signs this web page in to a local space")
    .addOption(
      new Option("--a2a-only", "make the secret work only for the A2A publications that list this caller").conflicts(
        "page",
      ),
    )
    .option(
      "--expires-in <duration>",
      "how long the secret works, such as 12h or 90d (default: until revoked)",
      lifetimeOption("--expires-in"),
    );
  handle<SecretOptions>(secret, issueSecret);
  const narrow = addPermissionOptions(
    actor
      .command("narrow <who>")
      .description("Reduce an actor's permissions. Omitted permissions are unchanged.")
      .addHelpText("after", examples("actor narrow reviewer --subscribe reviews", "actor narrow reviewer --role ''")),
  );
  handle<PermissionOptions>(narrow, narrowActor);
  handle(
    actor.command("revoke <who>").description("Revoke an actor's grant, disconnect it and delete its inbox."),
    revokeActor,
  );
  const retire = actor
    .command("retire <who>")
    .description("Retire an actor permanently and delete its inbox. Fails unless it is verified to be disconnected.")
    .option("--uid <uid>", "lifecycle to retire (default: the current one)");
  handle<RetireOptions>(retire, retireActor);
  handle(
    actor.command("rotate <who>").description("Sign an actor out everywhere. It keeps its permissions and inbox."),
    rotateActor,
  );
  const list = actor
    .command("list")
    .description("List actors and their permissions.")
    .option("--owner <token>", "list only this owner's actors: an owner token, or me");
  handle<ListOptions>(list, listActors);
}

function addPermissionOptions(command: Command): Command {
  return command
    .option("--subscribe <channels>", "comma-separated channels it may read", parseCommaList)
    .option("--publish <channels>", "comma-separated channels it may post to", parseCommaList)
    .option("--role <role>", "role whose requests it handles")
    .option("--capability <names>", CAPABILITY_HELP, collectList);
}

async function grantActor(invocation: Invocation<GrantOptions>, who = ""): Promise<void> {
  const { options, out } = invocation;
  const name = options.name === undefined ? undefined : argument(() => checkName(options.name ?? ""));
  const { role, ...permissions } = parsePermissions(out, options);
  argument(() => grantedCapabilities(permissions.capabilities ?? []));
  const { actor, narrowing } = await callAuthOnce(invocation, who, "actor-grant", ActorAnswer, (actorId) => ({
    ...actorId,
    ...permissions,
    ...(role === undefined || role === null ? {} : { role }),
    ...(name === undefined ? {} : { name }),
    ...(options.add === true && { add: true }),
  }));
  printActor(out, "granted", actor, who);
  warnIncompleteNarrowing(out, narrowing);
  const { allowSubscribe, allowPublish, capabilities } = actor;
  if (allowSubscribe.length + allowPublish.length === 0) {
    out.note("This actor may neither read nor post. To allow that, grant it again with --subscribe and --publish.");
  }
  await warnUnregistered(invocation, capabilities);
}

/** The actor becomes a child of its owner's own actor, so that revoking the person also ends the secret. */
async function issueSecret(invocation: Invocation<SecretOptions>, who = ""): Promise<void> {
  const { options, out, target: getTarget } = invocation;
  const { role, ...permissions } = parsePermissions(out, options);
  argument(() => grantedCapabilities(permissions.capabilities ?? []));
  if ((options.expiresIn ?? 0) > MAX_SECRET_LIFETIME_MS) {
    throw new UsageError("--expires-in is longer than ten years", {
      next: "omit it for a secret that does not expire",
    });
  }
  if (options.out === undefined && options.page === undefined)
    throw new UsageError("--out or --page is required", {
      next: "pass --out FILE for a program, or --page URL for a web page",
    });
  const linkWith = options.page === undefined ? undefined : preparePageLink(getTarget(), options.page);
  const file = options.out === undefined ? undefined : resolve(options.out);
  if (file !== undefined && existsSync(file))
    throw new UsageError(`${file} already exists`, { next: "remove it, or choose another file" });
  await withActor(invocation, who, async (actorId, callAuth, call) => {
    const { secret, secretDigest } = options.a2aOnly === true ? await callerSecretVia(call) : newAgentSecret();
    // Written first, so that a file that cannot be written leaves the earlier secret working.
    const content: SecretFile = { space: getTarget().space, ...actorId, secret };
    if (file !== undefined) writePrivateInSharedFolder(file, JSON.stringify(content));
    const parent = principal(actorId.owner, OWN_ACTOR);
    const grant = {
      ...actorId,
      ...permissions,
      role: role ?? undefined,
      parent,
      secretDigest,
      secretLifetimeMs: options.expiresIn,
    };
    const { actor, narrowing } = await callAuth("actor-grant", grant, ActorAnswer).catch((thrown: unknown) => {
      if (file !== undefined) rmSync(file);
      throw thrown;
    });
    // Ends the tokens and connections of an earlier secret. An actor that has never signed in has none.
    const lifecycle = { ...actorId, lifecycleUid: actor.lifecycleUid };
    await callAuth("takeover-lifecycle", lifecycle, TakeoverLifecycleAnswer).catch((thrown: unknown) => {
      if (toCotalError(thrown).details.some(({ kind }) => kind === NOT_ACTIVE_DETAIL)) return;
      const done = file === undefined ? "The secret was replaced" : `Wrote ${file}`;
      out.note(`${done}, but an earlier secret may still be connected. Run: cotal actor rotate ${oneLine(who)}`);
      throw thrown;
    });
    printActor(out, "granted", actor, who);
    if (narrowing?.copies === "pending") warnPendingCopies(out);
    const { secretExpiresAt: expiresAt } = actor;
    const expiry = expiresAt === undefined ? "" : ` It expires at ${new Date(expiresAt).toISOString()}.`;
    const ending = `${expiry} To end it, run: cotal actor revoke ${oneLine(who)}`;
    if (file !== undefined) out.item({ kind: "secret", file, expiresAt }, `Wrote ${file}.${ending}`);
    const link = linkWith?.(content);
    if (link !== undefined)
      out.item(
        { kind: "page-link", link, expiresAt },
        `Open this link in a new tab, and keep it secret.${ending}`,
        link,
      );
  });
}

/** The auth service looks up an endpoint's commands when the actor connects, so an unregistered one grants nothing. */
async function warnUnregistered(
  { options, out, target: getTarget }: Invocation<object>,
  capabilities: readonly string[],
) {
  const endpoints = capabilities
    .map(parseCapability)
    .flatMap((capability) => (capability?.kind === "endpoint" ? [capability.endpoint] : []));
  if (endpoints.length === 0) return;
  const target = getTarget();
  const instances = await withClient(target, await adminCredentials(target, options, out), (client) =>
    client.endpoints.endpoints(),
  );
  const registered = new Set(instances.map(({ endpoint }) => endpoint));
  for (const endpoint of new Set(endpoints)) {
    if (!registered.has(endpoint))
      out.note(`${endpoint} has not registered yet. Reconnect the actor once cotal endpoints lists it.`);
  }
}

async function narrowActor(invocation: Invocation<PermissionOptions>, who = ""): Promise<void> {
  const permissions = parsePermissions(invocation.out, invocation.options);
  if (Object.keys(permissions).length === 0) {
    throw new UsageError("no permissions were specified", {
      next: "list the permissions to keep with --subscribe, --publish, --role or --capability",
    });
  }
  const { actor, narrowing } = await callAuthOnce(invocation, who, "actor-narrow", ActorAnswer, (actorId) => ({
    ...actorId,
    ...permissions,
  }));
  printActor(invocation.out, "narrowed", actor, who);
  warnIncompleteNarrowing(invocation.out, narrowing);
}

/** Warns if copies of posts in the inbox or open connections still reflect the permissions that were just removed. */
function warnIncompleteNarrowing(out: Output, narrowing: NarrowingProgress | undefined): void {
  if (narrowing === undefined) return;
  const { copies, connections } = narrowing;
  if (copies === "pending") warnPendingCopies(out);
  if (connections === "ended") return;
  const text = "Existing connections keep the old permissions until they renew their sign-in, within 15 minutes.";
  out.notice({ kind: "notice", about: "connections", state: connections }, text);
}

function warnPendingCopies(out: Output): void {
  const text =
    "Its inbox may still hold messages it can no longer read. The delivery service removes them once it is available.";
  out.notice({ kind: "notice", about: "copies", state: "pending" }, text);
}

async function revokeActor(invocation: Invocation<object>, who = ""): Promise<Exit> {
  const { out } = invocation;
  return withActor(invocation, who, async (actorId, callAuth) => {
    const { uid, connections, remains, copies } = await callAuth("actor-revoke", actorId, ActorRevokeAnswer);
    const id = dotForm(actorId);
    out.item(
      { kind: "revoked", principal: id, uid, ...(remains === undefined ? {} : { remains }) },
      `Revoked ${oneLine(who)}. It can no longer connect.`,
    );
    if (copies === "pending") warnPendingCopies(out);
    // `remains` says why the retirement that follows a revocation did not finish.
    if (remains === undefined) return Exit.Done;
    out.notice(
      { kind: "notice", about: "remains", principal: id, connections: connections?.state },
      `Retirement is incomplete: ${oneLine(remains)}. The auth service keeps trying, and closes any connection that is left. To check, run: cotal actor retire ${oneLine(id)}`,
    );
    return Exit.Findings;
  });
}

async function retireActor(invocation: Invocation<RetireOptions>, who = ""): Promise<Exit> {
  const { options, out } = invocation;
  return withActor(invocation, who, async (actorId, callAuth) => {
    const lifecycleUid = options.uid ?? (await currentLifecycleUid(actorId, callAuth));
    const { opId } = await callAuth("retire-lifecycle", { ...actorId, lifecycleUid }, RetireLifecycleAnswer);
    const id = dotForm(actorId);
    const item = { kind: "retired", principal: id, uid: lifecycleUid, opId };
    out.item(item, `Retired ${oneLine(who)}. It is disconnected, and its name can be reused.`);
    return Exit.Done;
  });
}

async function rotateActor(invocation: Invocation<object>, who = ""): Promise<Exit> {
  const { out } = invocation;
  return withActor(invocation, who, async (actorId, callAuth) => {
    const lifecycleUid = await currentLifecycleUid(actorId, callAuth);
    const { epoch } = await callAuth("takeover-lifecycle", { ...actorId, lifecycleUid }, TakeoverLifecycleAnswer);
    const id = dotForm(actorId);
    const item = { kind: "rotated", principal: id, uid: lifecycleUid, epoch };
    out.item(item, `Signed ${oneLine(who)} out everywhere. It keeps its permissions and inbox.`);
    out.note("Clients that can still sign in will reconnect automatically. To prevent that, use cotal actor revoke.");
    return Exit.Done;
  });
}

/** Revoking is slow: the reply waits for inbox clean-up and two checks, seconds apart, that no connection remains. */
const REVOKE_DEADLINE_MS = 45_000;
const SCAN_NOTICE = "Checking every server for connections with the old permissions. This takes a few seconds.";

type CallAuth = <S extends z.ZodType>(command: AuthCommand, args: object, replySchema: S) => Promise<z.infer<S>>;

async function currentLifecycleUid(actorId: Principal, callAuth: CallAuth): Promise<string> {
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
async function withActor<T>(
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
async function callAuthOnce<S extends z.ZodType>(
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

function parsePermissions(out: Output, { subscribe, publish, role, capability }: PermissionOptions) {
  const patterns = (list: readonly string[]): string[] => list.map((name) => patternArgument(out, name));
  // Building the consumer's name validates the role. An empty `--role` removes the role, and is returned as `null`.
  if (role !== undefined && role !== "") argument(() => roleDurable(role));
  return {
    ...(subscribe === undefined ? {} : { allowSubscribe: patterns(subscribe) }),
    ...(publish === undefined ? {} : { allowPublish: patterns(publish) }),
    ...(role === undefined ? {} : { role: role === "" ? null : role }),
    ...(capability === undefined ? {} : { capabilities: capability }),
  };
}

async function listActors({ options, out, target: getTarget }: Invocation<ListOptions>): Promise<void> {
  const target = getTarget();
  if (options.owner !== undefined && options.owner !== ME && !DERIVED_OWNER_TOKEN.test(options.owner)) {
    throw new UsageError("--owner must be an owner token, or me", {
      next: "use the token that cotal whoami prints: u_ followed by 26 characters",
    });
  }
  assertUsesSignIn(target);
  const owner = options.owner === ME ? await signedInOwner(target) : options.owner;
  const credentials = await adminCredentials(target, options, out);
  await withClient(target, credentials, async (client) => {
    const actors: PublicActor[] = [];
    for await (const page of eachPage((at) =>
      client.askAuth("actor-list", { ...(owner === undefined ? {} : { owner }), ...at }, ActorListAnswer),
    )) {
      for (const actor of page.actors) out.item(toJson("actor", actor));
      for (const key of page.unreadable) {
        out.notice({ kind: "notice", about: "unreadable", key }, `Skipped unreadable ledger row ${oneLine(key)}.`);
      }
      actors.push(...page.actors);
    }
    const { label, footer } = peerLabels(actors.map(dotForm), owner, out.json ? {} : await loadNames(client));
    out.lines(...actorTable(actors, label), ...footer);
    if (actors.length === 0) out.note("No actors found.");
  });
}

/** Prints the owner token only if the user typed one in `who`. */
function printActor(out: Output, kind: string, grant: PublicActor, who: string): void {
  const { label } = peerLabels([], who === grant.actor ? grant.owner : undefined);
  out.item(toJson(kind, grant), ...actorTable([grant], label));
}

function toJson(kind: string, grant: PublicActor): Item {
  const { owner, actor, name, state, lifecycleUid, allowSubscribe, allowPublish, role, capabilities, parent } = grant;
  const item = { kind, principal: `${owner}.${actor}`, name, state, uid: lifecycleUid, actorKind: grant.kind };
  const permissions = { allowSubscribe, allowPublish, capabilities, ...(role === undefined ? {} : { role }) };
  const { inheritedCapabilities, secretExpiresAt } = grant;
  return {
    ...item,
    ...permissions,
    inheritedCapabilities,
    secretExpiresAt,
    ...(parent === undefined ? {} : { parent: dotForm(parent) }),
  };
}

function stateText({ state, secretExpiresAt }: PublicActor): string {
  if (state !== "active" || secretExpiresAt === undefined) return state;
  const verb = secretExpiresAt <= Date.now() ? "expired" : "expires";
  return `${state} (secret ${verb} ${new Date(secretExpiresAt).toISOString()})`;
}

function actorTable(actors: readonly PublicActor[], label: PeerLabels["label"]): string[] {
  const cell = (values: readonly string[]): string => oneLine(values.join(", ")) || "-";
  return tableWithHeader(
    ["actor", "state", "reads", "posts to", "role", "capabilities"],
    actors.map((grant) => [
      label({ id: dotForm(grant), name: grant.name }),
      stateText(grant),
      cell(grant.allowSubscribe),
      cell(grant.allowPublish),
      grant.role ?? "-",
      cell([...grant.capabilities, ...(grant.inheritedCapabilities ?? []).map((name) => `${name} (inherited)`)]),
    ]),
  );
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
