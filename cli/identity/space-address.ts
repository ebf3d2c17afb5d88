/** Says where a program that gets a secret from this command finds the space. */
import { exchangeAt } from "../../shared/local/sign-in/sign-in.ts";
import type { SpaceAddress } from "../../shared/local/sign-in/secret-file.ts";
import type { Target } from "../core/connection/target.ts";

/** Unlike `deploymentOf`, this is false on the deployment's host. */
export const isInComposeContainer = (): boolean => process.env["COTAL_DEPLOYMENT"] === "compose";

/** In a Compose deployment's container, the addresses are those on its network `agents`. */
export function spaceAddress(target: Target): SpaceAddress {
  const servers = target.server.split(",");
  if (!isInComposeContainer()) return { servers, state: target.state };
  const { port } = new URL(exchangeAt(target, undefined).url);
  return { servers, privateExchange: `http://auth-edge:${port}` };
}
