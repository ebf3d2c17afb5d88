/**
 * Lets a program authenticate with the CLI's login on this machine.
 *
 * ```ts
 * const session = await connect({ servers: ["127.0.0.1:4222"], credentials: signedIn({ actor: "scout" }) });
 * ```
 */
import { spaceOfDirectory } from "../launcher/project-spaces.ts";
import { defaultState } from "../launcher/state-folder.ts";
import type { UserCredentials } from "../shared/identity/client/identity.ts";
import { exchangeUrl, readLogin } from "./identity/login-file.ts";
import { userCredentials } from "./identity/sign-in.ts";
import { DEFAULT_SPACE } from "./core/connection/target.ts";

/** Options of `signedIn`. */
export type SignedInOptions = {
  /** Which of the signed-in user's actors to act as. */
  readonly actor: string;
  /** Defaults to the space of the current directory's project, as in the CLI, or `main`. */
  readonly space?: string;
  /** The state directory. Defaults to the one that the CLI uses. */
  readonly state?: string;
};

/**
 * Returns credentials for `connect`. The stored login is read on each use, so a later `cotal login` takes effect.
 * @see docs/guides/sdk.md#receive-and-reply
 */
export function signedIn({ actor, space, state = defaultState(process.env) }: SignedInOptions): UserCredentials {
  if (space !== undefined) return userCredentials({ state, space }, actor);
  const main = { state, space: DEFAULT_SPACE };
  const own = spaceOfDirectory(state, ".")?.space ?? DEFAULT_SPACE;
  // After a sign-in to a remote `main`, the program is not meant for a local space.
  if (own === DEFAULT_SPACE || exchangeUrl(readLogin(main)) !== undefined) return userCredentials(main, actor);
  return { ...userCredentials({ state, space: own }, actor), alternative: userCredentials(main, actor) };
}
