/** `cotal anchor`: manages the public keys that may sign artifacts in a space. */
import { existsSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { flushFolder } from "../../../shared/core/durable-files.ts";
import { type Command, Option } from "commander";
import { anchorsOf } from "../../../shared/delegation/client/anchors.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import { type Anchor, AnchorRole, AnchorSpec } from "../../../shared/delegation/contract/anchors.ts";
import { keyIdOf } from "../../../shared/delegation/client/artifacts.ts";
import { keyFromSeed, newKey } from "../../../shared/core/keys/keys.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { ownerOrLabel } from "../../../shared/local/sign-in/sign-in.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { UsageError, collectList } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import { tableWithHeader } from "../../core/output/text.ts";
import { isoTimestamp } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

type ListOptions = { readonly all?: boolean };
type AddOptions = {
  readonly role: string[];
  readonly scope: string[];
  readonly key?: string;
  readonly publicKey?: string;
  readonly owner: string;
  readonly uid?: string;
  readonly ttl?: number;
};

const DEFAULT_TTL_MS = 365 * 86_400_000;

export function registerAnchor(program: Command): void {
  const group = program.command("anchor").description("Manage the keys that may sign handles, traits and receipts.");
  handle<ListOptions>(
    group
      .command("list [key-id]")
      .description("List trust anchors, or show one.")
      .option("-a, --all", "include expired and revoked anchors"),
    list,
  );
  handle<AddOptions>(
    group
      .command("add")
      .description("Register a key as a trust anchor.")
      .addHelpText("after", examples("anchor add --key acme.key --role receipts --scope 'com.acme.*'"))
      .requiredOption("--role <roles>", `what it may sign: ${AnchorRole.options.join(", ")}`, collectList)
      .requiredOption(
        "--scope <names>",
        "endpoint or trait names that it may sign for, such as com.acme.*",
        collectList,
      )
      .option("--key <file>", "private key file, created if missing; only its public key is sent")
      .addOption(new Option("--public-key <nkey>", "public NATS user nkey of someone else's key").conflicts("key"))
      .option("--owner <name>", "who has the private key, such as me; OWNER.ACTOR for the role handles", "operator")
      .option("--uid <uid>", "lifecycle UID of that actor")
      .option("--ttl <time>", "how long the anchor is valid (default: 365d)", lifetimeOption("--ttl")),
    add,
  );
  handle(
    group.command("revoke <key-id>").description("Permanently invalidate everything that a key has signed."),
    revoke,
  );
}

function stateOf({ revokedAt, validTo }: Anchor): string {
  if (revokedAt !== undefined) return "revoked";
  return validTo * 1000 > Date.now() ? "active" : "expired";
}

async function list({ options, out, target }: Invocation<ListOptions>, keyId?: string): Promise<void> {
  const credentials = await adminCredentials(target(), options, out, {});
  const all = await withClient(target(), credentials, (client) => anchorsOf(client).list());
  const shown = all.filter((anchor) => (keyId ? anchor.keyId === keyId : options.all || stateOf(anchor) === "active"));
  if (keyId && shown.length === 0)
    throw notExecuted(ErrorCode.NotFound, `there is no anchor ${keyId}`, "see cotal anchor list");
  for (const anchor of shown) out.item({ kind: "anchor", ...anchor });
  const rows = shown.map((anchor) => [
    anchor.keyId,
    stateOf(anchor),
    isoTimestamp(anchor.validTo * 1000),
    anchor.owner,
    anchor.roles.map((role) => `${role} for ${anchor.scope[role]?.join(", ") || "nothing"}`).join("; "),
  ]);
  out.lines(...tableWithHeader(["KEY", "STATE", "EXPIRES", "OWNER", "SIGNS"], rows));
  if (shown.length === 0) out.lines("No trust anchors. Register one with cotal anchor add.");
}

async function add({ options, out, target }: Invocation<AddOptions>): Promise<void> {
  const { role: roles, scope, uid: lifecycleUid, ttl = DEFAULT_TTL_MS } = options;
  const credentials = operatorCredentials(target());
  const owner = await ownerOrLabel(target(), options.owner);
  const publicKey = options.publicKey ?? readOrCreateKey(options.key);
  const validFrom = Math.floor(Date.now() / 1000);
  const { data: spec, error } = AnchorSpec.safeParse({
    keyId: keyIdOf(publicKey),
    publicKey,
    owner,
    lifecycleUid,
    roles,
    scope: Object.fromEntries(roles.map((role) => [role, scope])),
    validFrom,
    validTo: validFrom + Math.ceil(ttl / 1000),
  });
  if (spec === undefined)
    throw new UsageError(`invalid ${String(error.issues[0]?.path[0])}: ${error.issues[0]?.message}`);
  const anchor = await withClient(target(), credentials, (client) => anchorsOf(client).add(spec));
  out.item(
    { kind: "anchor", ...anchor },
    `Added anchor ${anchor.keyId}, valid until ${isoTimestamp(anchor.validTo * 1000)}.`,
  );
}

/** Creates the private key file if it is missing, and returns the public key. */
function readOrCreateKey(file: string | undefined): string {
  if (file === undefined) throw new UsageError("no key was given", { next: "pass --key FILE or --public-key NKEY" });
  if (!existsSync(file)) {
    writeFileSync(file, `${newKey("user").seedText()}\n`, { mode: 0o600, flag: "wx", flush: true });
    flushFolder(dirname(file));
  }
  return keyFromSeed(readTextFile(file)).publicKey;
}

async function revoke({ out, target }: Invocation<object>, keyId = ""): Promise<void> {
  const anchor = await withClient(target(), operatorCredentials(target()), (client) => anchorsOf(client).revoke(keyId));
  out.item({ kind: "anchor", ...anchor }, `Revoked anchor ${anchor.keyId}.`);
}
