/** Checkouts that exist for a part of one step, such as the check of a rebased change. */
import { join } from "node:path";
import type { Copy } from "../processes/sandboxes.ts";
import { prepareCheckout } from "../setup/prepare.ts";
import { type Tools, addCheckout, discardCheckout } from "./checkouts.ts";
import { chooseFolder } from "./location.ts";
import type { Preparation } from "./records.ts";

export type TemporaryRequest = {
  /** The checkout whose sandbox and shell the new one gets. */
  readonly original: Pick<Copy, "repository" | "sandbox" | "shell" | "untrusted" | "owner" | "run">;
  /**
   * The directory's name. It must have a `+`, which no worktree's name has, and differ from that of other managers. Some
   * tools skip a directory whose name has a dot.
   */
  readonly name: string;
  readonly commit: string;
};

/** Runs `task` in a new checkout of a commit. That is then torn down and deleted, after a crash by the next manager. */
export async function withTemporaryCheckout<T>(
  tools: Tools,
  { original: { repository, sandbox, shell, untrusted, owner, run }, name, commit }: TemporaryRequest,
  task: (checkout: Copy) => Promise<T>,
): Promise<T> {
  const { reservations, teardowns, copies } = tools;
  const usual = join(await chooseFolder(tools, repository), name);
  const isLeftOver = ![...copies].some(({ path }) => path === usual) && !teardowns.hasFailed(usual);
  if (isLeftOver) await teardowns.runBriefly(usual);
  // A checkout stays until its teardown has succeeded.
  let path = usual;
  for (let number = 2; reservations.get(path) !== undefined; number += 1) path = `${usual}-${number}`;

  const checkout: Copy = { repository, sandbox, shell, untrusted, owner, run, path };
  reservations.saveTemporary(checkout);
  copies.add(checkout);
  try {
    // An interrupted attempt can have left the directory behind.
    await discardCheckout(tools, checkout);
    await addCheckout(tools, { repository, path, untrusted }, { commit });
    return await task(checkout);
  } finally {
    copies.delete(checkout);
    await teardowns.runBriefly(path);
  }
}

/** Gives a temporary checkout its id, its ports and its dependencies. Throws if the command `setup` fails. */
export async function prepareTemporary(tools: Tools, checkout: Copy, signal: AbortSignal): Promise<void> {
  Object.assign(checkout, { resources: await tools.reservations.reserve(checkout) });
  const prepare = (): Promise<Preparation> => prepareCheckout(tools, checkout, { signal });
  Object.assign(checkout, await tools.waits.retryingSetup(checkout, signal, prepare));
  // The teardown needs the variables that the setup added.
  tools.reservations.saveTemporary(checkout);
}
