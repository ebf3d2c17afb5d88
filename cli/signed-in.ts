/**
 * Lets a program authenticate with the CLI's login on this machine.
 *
 * ```ts
 * const session = await connect({ servers: ["127.0.0.1:4222"], credentials: signedIn({ actor: "scout" }) });
 * ```
 */
import { defaultState } from "../launcher/state-folder.ts";
import type { UserCredentials } from "../shared/client/auth/identity.ts";
import { userCredentials } from "./auth/sign-in.ts";
import { DEFAULT_SPACE } from "./connection/target.ts";

/** Options of `signedIn`. */
export type SignedInOptions = {
  /** Which of the signed-in user's actors to act as. */
  readonly actor: string;
  /** Default: `main`. */
  readonly space?: string;
  /** The state directory. Defaults to the one that the CLI uses. */
  readonly state?: string;
};

/** Returns credentials for `connect`. The stored login is read on each use, so a later `cotal login` takes effect. */
export function signedIn({ actor, space = DEFAULT_SPACE, state }: SignedInOptions): UserCredentials {
  return userCredentials({ state: state ?? defaultState(process.env), space }, actor);
}
