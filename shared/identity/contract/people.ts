/** Shows `owner.actor` addresses by people's names. The web console uses it too, so it imports nothing. */

/** The actor as which a person uses the CLI and the console (§10). */
export const PERSON_ACTOR = "cli";

/** People's names, by owner token. */
export type Names = Readonly<Record<string, string>>;

/**
 * Returns `alice` for a person, `alice.scout` for another of her actors, and `scout` for one of the viewer's own. An
 * owner without a name is shown by its token. No two actors get the same text.
 */
export function addressLabel(id: string, viewerOwner: string | undefined, names: Names = {}): string {
  const [owner = "", actor, ...rest] = id.split(".");
  if (actor === undefined || rest.length > 0) return id;
  const person = Object.hasOwn(names, owner) ? names[owner] : undefined;
  if (person !== undefined && actor === PERSON_ACTOR) return person;
  return owner === viewerOwner && ownerNamed(names, actor) === undefined ? actor : `${person ?? owner}.${actor}`;
}

/** Ignores case and the difference between `_` and `-`, so that such a variant cannot pass for the person. */
export function ownerNamed(names: Names, name: string): string | undefined {
  const wanted = name.toLowerCase().replaceAll("_", "-");
  return Object.keys(names).find((owner) => names[owner] === wanted);
}
