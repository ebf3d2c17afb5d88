/** `cotal actor`: manages actors and their permissions in a space with sign-in. */
import { type Command, Option } from "commander";
import { eachPage } from "../../../shared/core/async/each-page.ts";
import { DERIVED_OWNER_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { dotForm, checkName } from "../../../shared/core/contract/principals.ts";
import { grantedCapabilities, parseCapability } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import {
  ActorAnswer,
  ActorListAnswer,
  ActorRevokeAnswer,
  RetireLifecycleAnswer,
  TakeoverLifecycleAnswer,
  type PublicActor,
} from "../../../shared/identity/contract/shapes.ts";
import { Exit, UsageError, argument } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { adminCredentials } from "../identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { ME, OWN_ACTOR, assertUsesSignIn, signedInOwner } from "../../../shared/local/sign-in/sign-in.ts";
import { oneLine } from "../../core/output/text.ts";
import { peerLabels } from "../../messaging/format-peers.ts";
import { examples } from "../../core/output/help.ts";
import { loadNames } from "../../../shared/messaging/client/presence/people.ts";
import { currentLifecycleUid, withActor, callAuthOnce } from "../actors/calls.ts";
import { type PermissionOptions, addPermissionOptions, parsePermissions } from "../actors/permissions.ts";
import { printActor, toJson, actorTable, warnIncompleteNarrowing, warnPendingCopies } from "../actors/format.ts";
import { type SecretOptions, issueSecret } from "../actors/issue-secret.ts";

type GrantOptions = PermissionOptions & { readonly name?: string; readonly add?: boolean };
type ListOptions = { readonly owner?: string };
type RetireOptions = { readonly uid?: string };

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
    .option("--out <file>", "new file to write, for fromSecret or withSecret of cotal/signed-in")
    .option("--print", "print only that file's content, as a container that cannot write files must")
    .option("--no-parent", `allow it permissions that its owner's ${OWN_ACTOR} lacks, and keep it if that is revoked`)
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
