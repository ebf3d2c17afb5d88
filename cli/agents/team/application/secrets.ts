/**
 * The folder in which `cotal team up` stores the secrets of a team's actors. It has a directory for each actor, so that
 * a container can mount only its own.
 *
 * - `ACTOR/secret.json`: for `fromSecret`
 * - `ACTOR/token`: a caller's bearer token, unless only the caller has it
 * - `ACTOR/ended`: why the actor has no secret
 * - `applied.json`: what the space does not list
 *
 * Invariant: only its owner can enter the folder itself.
 */
import { chmodSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { readIfThere } from "../../../../shared/core/files.ts";
import { withFileLock } from "../../../../shared/core/keys/file-lock.ts";
import { writePrivate, writePrivateInSharedFolder } from "../../../../shared/identity/keys/folder.ts";
import { SecretFile, bearerToken } from "../../../../shared/local/sign-in/secret-file.ts";
import type { Target } from "../../../core/connection/target.ts";
import { isInComposeContainer } from "../../../identity/space-address.ts";

export const StoredSecret = SecretFile.extend({ kind: z.enum(["program", "caller"]), fingerprint: z.string() });
export type StoredSecret = z.infer<typeof StoredSecret>;

/** Stands in for a caller's secret that a restore has kept, and of which there is no copy. */
export const KEPT_SECRET = "kept-by-restore";

/** `revoked` by an operator, or `removed` from the team file. `uid` is the lifecycle that ended. */
const Ending = z.object({ reason: z.enum(["revoked", "removed"]), uid: z.string() });
export type Ending = z.infer<typeof Ending>;

/** The digest of each service's name and schedule as it was last applied. */
const Applied = z.record(z.string(), z.string());

export class SecretFolder {
  readonly path: string;

  constructor({ state, space }: Target, team: string) {
    this.path = process.env["COTAL_TEAM_SECRETS"] || join(state, "spaces", space, "teams", team);
  }

  fileOf(actor: string): string {
    return join(this.path, actor, "secret.json");
  }

  /** Lets one `cotal team up` at a time change the team. */
  whileLocked<T>(run: () => Promise<T>): Promise<T> {
    mkdirSync(this.path, { recursive: true, mode: 0o700 });
    const held = () =>
      notExecuted(ErrorCode.Conflict, "another cotal team up is changing this team", "try again later");
    return withFileLock({ path: join(this.path, "team.lock"), waitMs: 5000, held }, run);
  }

  read(actor: string): StoredSecret | undefined {
    return readJson(this.fileOf(actor), StoredSecret);
  }

  write(secret: StoredSecret): void {
    const { actor, kind } = secret;
    this.#writeFile(actor, "secret.json", JSON.stringify(secret));
    if (kind === "caller" && secret.secret !== KEPT_SECRET) this.#writeFile(actor, "token", bearerToken(secret));
    else rmSync(join(this.path, actor, "token"), { force: true });
    rmSync(join(this.path, actor, "ended"), { force: true });
  }

  endingOf(actor: string): Ending | undefined {
    return readJson(join(this.path, actor, "ended"), Ending);
  }

  /** The directory stays, because a container that mounts it could otherwise not start, and would not say why. */
  end(actor: string, ending: Ending): void {
    this.#writeFile(actor, "ended", JSON.stringify(ending));
    for (const file of ["secret.json", "token"]) rmSync(join(this.path, actor, file), { force: true });
  }

  appliedDigest(key: string): string | undefined {
    return readJson(join(this.path, "applied.json"), Applied)?.[key];
  }

  recordApplied(key: string, digest: string): void {
    const file = join(this.path, "applied.json");
    if (this.appliedDigest(key) !== digest)
      writePrivate(file, JSON.stringify({ ...readJson(file, Applied), [key]: digest }));
  }

  /** A container can run as any user, and sees only the directory that it mounts. */
  #writeFile(actor: string, name: string, text: string): void {
    const [directory, file] = [join(this.path, actor), join(this.path, actor, name)];
    if (readIfThere(file) !== text) writePrivateInSharedFolder(file, text);
    if (!isInComposeContainer()) return;
    chmodSync(directory, 0o755);
    chmodSync(file, 0o644);
  }
}

/** A damaged file counts as missing. The plan then says what that means for its actor. */
function readJson<T>(file: string, schema: z.ZodType<T>): T | undefined {
  return schema.safeParse(parseJson(readIfThere(file) ?? "")).data;
}
