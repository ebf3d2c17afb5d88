/** `cotal actor secret`: lets an actor sign in while its owner is signed out. */
import { existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { principal } from "../../../shared/core/contract/principals.ts";
import { grantedCapabilities } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import {
  ActorAnswer,
  MAX_SECRET_LIFETIME_MS,
  NOT_ACTIVE_DETAIL,
  TakeoverLifecycleAnswer,
} from "../../../shared/identity/contract/shapes.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { newAgentSecret } from "../../../shared/daemon/managed-identities.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { callerSecretVia } from "../../a2a/caller-token.ts";
import { UsageError, argument } from "../../core/exit.ts";
import type { Invocation } from "../../program.ts";
import type { SecretFile } from "../../../shared/local/sign-in/secret-file.ts";
import { OWN_ACTOR } from "../../../shared/local/sign-in/sign-in.ts";
import { oneLine } from "../../core/output/text.ts";
import { isInComposeContainer, spaceAddress } from "../space-address.ts";
import { preparePageLink } from "../page-link.ts";
import { withActor } from "./calls.ts";
import { type PermissionOptions, parsePermissions } from "./permissions.ts";
import { printActor, warnPendingCopies } from "./format.ts";

export type SecretOptions = PermissionOptions & {
  readonly out?: string;
  readonly print?: boolean;
  readonly page?: string;
  readonly expiresIn?: number;
  /** False with `--no-parent`. */
  readonly parent?: boolean;
  readonly a2aOnly?: boolean;
};
/** By default, the actor becomes a child of its owner's own actor, so that revoking the person also ends the secret. */
export async function issueSecret(invocation: Invocation<SecretOptions>, who = ""): Promise<void> {
  const { options, out, target: getTarget } = invocation;
  const { role, ...permissions } = parsePermissions(out, options);
  argument(() => grantedCapabilities(permissions.capabilities ?? []));
  if ((options.expiresIn ?? 0) > MAX_SECRET_LIFETIME_MS) {
    throw new UsageError("--expires-in is longer than ten years", {
      next: "omit it for a secret that does not expire",
    });
  }
  if (options.out === undefined && options.page === undefined && options.print !== true)
    throw new UsageError("--out, --print or --page is required", {
      next: "pass --out FILE or --print for a program, or --page URL for a web page",
    });
  const linkWith = options.page === undefined ? undefined : preparePageLink(getTarget(), options.page);
  const file = options.out === undefined ? undefined : resolve(options.out);
  if (file !== undefined && existsSync(file))
    throw new UsageError(`${file} already exists`, { next: "remove it, or choose another file" });
  await withActor(invocation, who, async (actorId, callAuth, call) => {
    const { secret, secretDigest } = options.a2aOnly === true ? await callerSecretVia(call) : newAgentSecret();
    // Written first, so that a file that cannot be written leaves the earlier secret working.
    const content: SecretFile = { space: getTarget().space, ...actorId, secret };
    const fileContent: SecretFile = { ...content, role: role ?? undefined, ...spaceAddress(getTarget()) };
    if (file !== undefined) writeSecretFile(file, fileContent);
    const parent = options.parent === false ? undefined : principal(actorId.owner, OWN_ACTOR);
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
      throw parent === undefined ? thrown : withParentAdvice(thrown);
    });
    // Ends the tokens and connections of an earlier secret. An actor that has never signed in has none.
    const lifecycle = { ...actorId, lifecycleUid: actor.lifecycleUid };
    await callAuth("takeover-lifecycle", lifecycle, TakeoverLifecycleAnswer).catch((thrown: unknown) => {
      if (toCotalError(thrown).details.some(({ kind }) => kind === NOT_ACTIVE_DETAIL)) return;
      const done = file === undefined ? "The secret was replaced" : `Wrote ${file}`;
      out.note(`${done}, but an earlier secret may still be connected. Run: cotal actor rotate ${oneLine(who)}`);
      throw thrown;
    });
    if (options.print === true) out.item({ kind: "secret-file", ...fileContent }, JSON.stringify(fileContent));
    else printActor(out, "granted", actor, who);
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

function writeSecretFile(file: string, content: SecretFile): void {
  try {
    writePrivateInSharedFolder(file, JSON.stringify(content));
  } catch (thrown) {
    if (!isInComposeContainer() || !["EROFS", "EACCES"].includes((thrown as NodeJS.ErrnoException).code ?? ""))
      throw thrown;
    const next = "use --print in place of --out, and redirect the output of docker compose run -T to a file";
    throw notExecuted(ErrorCode.FailedPrecondition, `this container cannot write ${file}`, next);
  }
}

/** The auth service's own advice names an argument of its command, and not this option. */
function withParentAdvice(thrown: unknown): unknown {
  const { code, message } = toCotalError(thrown);
  if (code !== ErrorCode.PermissionDenied && code !== ErrorCode.FailedPrecondition) return thrown;
  return notExecuted(code, message, `add --no-parent, so that the actor does not depend on its owner's ${OWN_ACTOR}`);
}
