/** The commands that a person has approved for good. A command can hold a password, so only a slow hash is stored. */
import { randomUUID, scryptSync } from "node:crypto";
import { type Store, pushBounded } from "./store.ts";

const MAX_COMMANDS = 1000;

/** `directory` has its links resolved. */
export type ExactCommand = { readonly command: string; readonly directory: string };

const hashOf = ({ command, directory }: ExactCommand, salt: string): string =>
  scryptSync(JSON.stringify([directory, command]), salt, 24).toString("base64url");

export function isAlwaysAllowed({ state: { always } }: Store, exact: ExactCommand): boolean {
  return always?.hashes.includes(hashOf(exact, always.salt)) === true;
}

export function allowAlways(store: Store, exact: ExactCommand): void {
  const { salt, hashes } = (store.state.always ??= { salt: randomUUID(), hashes: [] });
  pushBounded(hashes, hashOf(exact, salt), MAX_COMMANDS);
  store.save();
}
