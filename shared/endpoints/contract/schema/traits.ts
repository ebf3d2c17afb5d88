/**
 * A trait is a named JSON value that a contract attaches to a command.
 *
 * The traits in `GovernedTrait` need approval: the operator signs a `GovernedAttachment` for that command and
 * contract, and the command must not run without a valid, current one.
 */
import { z } from "zod";
import { canonicalDigest, canonicalJson } from "../../../core/contract/canonical.ts";
import { COMMAND_TOKEN, DIGEST, ID_TOKEN, REVERSE_DNS } from "../../../core/contract/grammar.ts";
import { isEndpointName } from "../wire/names.ts";

const traitUrn = z.string().max(64).regex(REVERSE_DNS);

export const GovernedTrait = { Guarded: "ai.cotal.guarded", Priced: "ai.cotal.priced" } as const;
const GOVERNED: ReadonlySet<string> = new Set(Object.values(GovernedTrait));

export function isGoverned(urn: string): boolean {
  return GOVERNED.has(urn);
}

/** A trait as it appears in a command document. */
export const TraitAttachment = z.looseObject({ urn: traitUrn, value: z.json() });
export type TraitAttachment = z.infer<typeof TraitAttachment>;

/** The signed statement for a governed trait, which is separate from the command document. */
export const GovernedAttachment = z.strictObject({
  space: z.string(),
  endpoint: z.string().refine(isEndpointName),
  command: z.string().regex(COMMAND_TOKEN),
  contractDigest: z.string().regex(DIGEST),
  traitUrn: traitUrn.refine(isGoverned),
  value: z.json(),
  keyId: z.string().regex(ID_TOKEN),
  /** Ed25519, unpadded base64url. */
  sig: z.string().regex(/^[A-Za-z0-9_-]{86}$/),
});
export type GovernedAttachment = z.infer<typeof GovernedAttachment>;

/** The bytes that `sig` signs: the other fields as canonical JSON (RFC 8785). */
export function attachmentBytes({ sig: _sig, ...signed }: GovernedAttachment): Uint8Array {
  return Buffer.from(canonicalJson(signed, "attachment"));
}

/** Records in the endpoint's governance head that a command has a governed trait with a given value. */
export const GovernedBinding = z.strictObject({
  command: z.string().regex(COMMAND_TOKEN),
  traitUrn,
  /** Digest of the value's canonical form. */
  valueDigest: z.string().regex(DIGEST),
});
export type GovernedBinding = z.infer<typeof GovernedBinding>;

type CommandTraits = { readonly name: string; readonly traits?: readonly TraitAttachment[] | undefined };

/** Returns what must be signed before a command may run. */
export function declaredTraits(
  endpoint: string,
  { document, contractDigest }: { readonly document: CommandTraits; readonly contractDigest: string },
): Omit<GovernedAttachment, "space" | "keyId" | "sig">[] {
  return (document.traits ?? [])
    .filter(({ urn }) => isGoverned(urn))
    .map(({ urn, value }) => ({ endpoint, command: document.name, contractDigest, traitUrn: urn, value }));
}

/** Returns the governed bindings of an endpoint's clusters, sorted. */
export function governedBindings(
  clusters: readonly { readonly commands: readonly CommandTraits[] }[],
): GovernedBinding[] {
  return clusters
    .flatMap(({ commands }) => commands)
    .flatMap(({ name, traits = [] }) =>
      traits
        .filter(({ urn }) => isGoverned(urn))
        .map(({ urn, value }) => ({ command: name, traitUrn: urn, valueDigest: canonicalDigest(value) })),
    )
    .toSorted((a, b) => (bindingKey(a) < bindingKey(b) ? -1 : 1));
}

/** Returns the recorded bindings that a new registration omits or changes, which it is not allowed to do. */
export function droppedBindings(
  recorded: readonly GovernedBinding[],
  declared: readonly GovernedBinding[],
): GovernedBinding[] {
  const declaredKeys = new Set(declared.map(bindingKey));
  return recorded.filter((binding) => !declaredKeys.has(bindingKey(binding)));
}

const bindingKey = ({ command, traitUrn: urn, valueDigest }: GovernedBinding) => `${command} ${urn} ${valueDigest}`;
