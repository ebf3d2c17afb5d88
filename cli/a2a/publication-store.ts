/** Reads and changes the publications that a space stores, and asks its A2A server about them. Only the operator can. */
import { deletePublication, readPublications, storePublication } from "../../shared/a2a/client.ts";
import type { Publication } from "../../shared/a2a/contract/publications.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Call } from "../../shared/endpoints/client/caller.ts";
import { watchRestarts } from "../../shared/endpoints/client/restart-wait.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import { waitForServer } from "./server-status.ts";

export type { Publication };

/** The calls wait while the delivery service restarts. */
export function asOperator<T>(target: Target, use: (call: Call) => Promise<T>): Promise<T> {
  return withClient(target, operatorCredentials(target), ({ call }) =>
    use(watchRestarts(call, [EndpointName.Delivery]).waiting()),
  );
}

/** Sorted by name. */
export async function listPublications(target: Target): Promise<Publication[]> {
  const { byName } = await asOperator(target, (call) => readPublications(call));
  return [...byName.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** Creates or replaces the publication. Returns whether its name is new. */
export const setPublication = (target: Target, publication: Publication): Promise<boolean> =>
  asOperator(target, (call) => storePublication(call, publication));

/** Returns whether it existed. Its open calls and tasks continue. */
export const removePublication = (target: Target, name: string): Promise<boolean> =>
  asOperator(target, (call) => deletePublication(call, name));

/** The URL at which clients call the name. Waits for a server that is starting, and throws if there is none. */
export const publicationUrl = async (target: Target, name: string): Promise<string> =>
  (await waitForServer(target, undefined)).baseUrl + name;

/** Returns the URL once a server has served the card and can sign callers in. Otherwise it throws with the cause. */
export const waitUntilServed = async (target: Target, name: string): Promise<string> =>
  (await waitForServer(target, name)).baseUrl + name;

/** Like `waitUntilServed`, for a publication that has `mcp`. */
export async function waitUntilServedOverMcp(target: Target, name: string): Promise<string> {
  const { baseUrl, servesMcp } = await waitForServer(target, name);
  if (servesMcp === true) return baseUrl + name;
  const next = "publish it with --mcp, or with mcp: true in its team file";
  throw notExecuted(ErrorCode.FailedPrecondition, `${name} is published only over A2A`, next);
}
