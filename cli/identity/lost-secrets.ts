/** Finds actors whose secret a restore has ended. Their programs cannot sign in, and usually crash in a loop. */
import { dotForm } from "../../shared/core/contract/principals.ts";
import type { PublicActor } from "../../shared/identity/contract/shapes.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";
import { listActiveActors } from "./list-actors.ts";

export const SECRETS_CHECK = "secrets";

const MAX_NAMED = 10;

const hasLostSecret = ({ secretFingerprint, secretExpiresAt }: PublicActor): boolean =>
  secretFingerprint === undefined && (secretExpiresAt ?? Infinity) <= Date.now();

export async function lostSecretFindings(client: Pick<CommandClient, "askAuth">): Promise<Finding[]> {
  const names = (await listActiveActors(client)).filter(hasLostSecret).map(dotForm);
  if (names.length === 0) return [];
  const others = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : "";
  return [
    {
      check: SECRETS_CHECK,
      level: "warning",
      message: `a restore has ended the secret of ${names.slice(0, MAX_NAMED).join(", ")}${others}`,
      next:
        "for a team file's actors, run cotal team up, or docker compose up for an application; " +
        "give others a new secret with cotal actor secret, or revoke them",
    },
  ];
}
