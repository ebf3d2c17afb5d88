/**
 * Puts the space's publications and the state directory's files together. The operator uses the space. Anyone else, and
 * the operator while the space cannot be reached, has only the files.
 */
import { deletePublication, readPublications, storePublication } from "../../shared/a2a/client.ts";
import type { Publication } from "../../shared/a2a/contract/publications.ts";
import { waitAtMost } from "../../shared/core/async/wait.ts";
import { type CotalError, toCotalError } from "../../shared/core/contract/errors.ts";
import type { Call } from "../../shared/endpoints/client/caller.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import { hasOperatorCredentials } from "./operator-calls.ts";
import { readPublicationFiles, removePublicationFile, writePublicationFile } from "./publication-files.ts";
import { asOperator } from "./publication-store.ts";
import { askServer } from "./server-status.ts";

const LISTING_MS = 3000;

export type Location = "space" | "state-directory";
export type Located = { readonly publication: Publication; readonly storedIn: Location };

/** `failure` is set if the operator could not use the space. */
type Attempt<T> = { readonly value?: T; readonly failure?: CotalError };

/** Throws if the space may have acted, or has refused the request itself. */
async function trySpace<T>(target: Target, use: (call: Call) => Promise<T>): Promise<Attempt<T>> {
  if (!hasOperatorCredentials(target)) return {};
  let isConnected = false;
  try {
    const value = await asOperator(target, (call) => {
      isConnected = true;
      return use(call);
    });
    return { value };
  } catch (thrown) {
    if (isConnected) throw thrown;
    return { failure: toCotalError(thrown) };
  }
}

export type Saved = { readonly storedIn: Location; readonly failure?: CotalError | undefined };

export async function savePublication(target: Target, publication: Publication, isLocal: boolean): Promise<Saved> {
  const { value, failure } = isLocal ? {} : await trySpace(target, (call) => storePublication(call, publication));
  if (value === undefined) {
    writePublicationFile(target, publication);
    return { storedIn: "state-directory", failure };
  }
  // The triggers' listener would prefer the file.
  removePublicationFile(target, publication.name);
  return { storedIn: "space" };
}

/** Removes the name from both places. */
export async function dropPublication(target: Target, name: string): Promise<Attempt<boolean>> {
  const hadFile = removePublicationFile(target, name);
  const { value: wasStored = false, failure } = await trySpace(target, (call) => deletePublication(call, name));
  return { value: hadFile || wasStored, ...(failure && { failure }) };
}

/** `call` must be the operator's. A name can be in both places. */
export async function readAllPublications(target: Target, call?: Call): Promise<Located[]> {
  const stored = call === undefined ? [] : [...(await readPublications(call)).byName.values()];
  return [
    ...stored.map((publication): Located => ({ publication, storedIn: "space" })),
    ...readPublicationFiles(target).map((publication): Located => ({ publication, storedIn: "state-directory" })),
  ].toSorted((a, b) => a.publication.name.localeCompare(b.publication.name));
}

/** `baseUrl` is set if the space has publications, and its server answers. */
export type Listing = {
  readonly located: readonly Located[];
  readonly baseUrl?: string | undefined;
  readonly serverFailure?: CotalError | undefined;
  readonly failure?: CotalError | undefined;
};

export async function listAllPublications(target: Target): Promise<Listing> {
  const { value, failure } = await trySpace(target, async (call): Promise<Listing> => {
    const located = await readAllPublications(target, call);
    if (!located.some(({ storedIn }) => storedIn === "space")) return { located };
    try {
      return { located, baseUrl: (await askServer(target, call, undefined)).baseUrl };
    } catch (thrown) {
      return { located, serverFailure: toCotalError(thrown) };
    }
  });
  return value ?? { located: await readAllPublications(target), failure };
}

/** What the triggers' listener serves. The space's names are left out if it does not answer soon. */
export async function publishedNames(target: Target): Promise<string[]> {
  const inBothPlaces = async (): Promise<Located[]> =>
    withClient(target, operatorCredentials(target), ({ call }) => readAllPublications(target, call));
  const complete = await waitAtMost(
    inBothPlaces().catch(() => undefined),
    LISTING_MS,
  );
  const located = complete ?? (await readAllPublications(target));
  return [...new Set(located.map(({ publication }) => publication.name))];
}
