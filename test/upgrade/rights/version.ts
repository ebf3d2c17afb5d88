/** Loads the code with which a version decides what is allowed. The patterns must match it in both versions. */
import { randomBytes } from "node:crypto";
import { globSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_LIMITS } from "../../../shared/core/contract/space-settings.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import type { MemoryLedger } from "../../support/identity/memory-ledger.ts";

const MODULES = [
  "shared/profiles/matrix.ts",
  "shared/endpoints/contract/wire/capabilities.ts",
  "shared/agents/**/persona-file.ts",
  "services/auth/authority/authority.ts",
  "services/auth/managed/{runs,agents}.ts",
  "services/manager/runner/{permissions,turns}/rules.ts",
  "test/support/**/{authority-dependencies,memory-ledger}.ts",
];

export async function loadVersion(root: string) {
  const code = {};
  for (const file of globSync(MODULES, { cwd: root })) Object.assign(code, await import(join(root, file)));
  const signer = newKey("account");
  const keys = { file: { front: signer.publicKey }, frontSigner: signer };
  const open = (ledger: MemoryLedger) => {
    const deps = {
      ...code.memoryAuthorityDeps(ledger.store(), { random: randomBytes }),
      keys,
      limits: () => DEFAULT_LIMITS.agent,
    };
    return { deps, authority: code.createAuthority(deps) };
  };
  // A version recognises only its own class of error, so it needs a ledger of its own.
  const copyLedger = (stored: MemoryLedger): MemoryLedger => {
    const copy = code.memoryLedger();
    for (const bucket of ["auth", "records", "acl"] as const)
      for (const key of stored.keys(bucket)) copy.put(bucket, key, stored.row(bucket, key));
    return copy;
  };
  return { ...code, open, copyLedger };
}

export type LoadedVersion = Awaited<ReturnType<typeof loadVersion>>;
