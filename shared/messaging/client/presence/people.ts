/** Reads the names that the auth service has given to people. Unlike a display name, nobody else can use one. */
import { eachPage } from "../../../core/async/each-page.ts";
import type { Principal } from "../../../core/contract/principals.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { Names } from "../../../identity/contract/people.ts";
import type { Person } from "../../../identity/rows/people.ts";
import { createReads } from "../reads.ts";

type Client = { readonly call: Call };
type Viewer = Client & { readonly me: { readonly name: string; readonly principal: Principal } };

const DEADLINE_MS = 5000;
/** Some owners never get a name, so a failed search for one is repeated only after this time. */
const RETRY_MS = 60_000;

/**
 * Lists the people who have signed in to the space, whether or not they are online.
 * @example const names = Object.fromEntries((await listPeople(session)).map(({ owner, name }) => [owner, name]));
 */
export async function listPeople({ call }: { readonly call: Call }): Promise<Person[]> {
  const { roster } = createReads(call, DEADLINE_MS);
  const people: Person[] = [];
  for await (const page of eachPage((at) => roster({ ...at, people: true }))) people.push(...(page.people ?? []));
  return people.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

export const namesOf = (people: readonly Person[]): Names =>
  Object.fromEntries(people.map(({ owner, name }) => [owner, name]));

const known = new WeakMap<Client, Names>();
const searches = new WeakMap<Client, { readonly until: number; readonly owners: Set<string> }>();

/** What `loadNames` has read. Names never change, so it can only be incomplete. */
export const knownNames = (client: Client): Names => known.get(client) ?? {};

/** For display only. It never rejects, because a label without a name shows the owner token instead. */
export async function loadNames(client: Client): Promise<Names> {
  const people = await listPeople(client).catch(() => []);
  known.set(client, { ...knownNames(client), ...namesOf(people) });
  return knownNames(client);
}

/** Like `loadNames`, but makes no request unless it may help to label one of these addresses. */
export async function namesFor(viewer: Viewer, ids: readonly string[]): Promise<Names> {
  const [{ name, principal }, names, last] = [viewer.me, knownNames(viewer), searches.get(viewer)];
  const now = performance.now();
  const search = last !== undefined && last.until > now ? last : { until: now + RETRY_MS, owners: new Set<string>() };
  const missing = ids
    .map((id) => id.split(".")[0] ?? "")
    .filter((owner) => owner !== principal.owner || name !== principal.actor)
    .filter((owner) => names[owner] === undefined && !search.owners.has(owner));
  if (missing.length === 0) return names;
  for (const owner of missing) search.owners.add(owner);
  searches.set(viewer, search);
  return loadNames(viewer);
}
