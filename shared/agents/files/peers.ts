/** A persona's `peers`: the roles and agents that its model can ask, each with a tool of its own. */
import { z } from "zod";

/** `description` is empty if nothing describes the peer. */
export type Peer = {
  readonly kind: "role" | "agent";
  readonly name: string;
  readonly description: string;
  readonly tool: string;
};

const MAX_PEERS = 32;
const MAX_DESCRIPTION_LENGTH = 4096;
/** With Cotal's and the agent program's prefixes, a longer name would exceed the 64 characters that model APIs allow a tool. */
const PEER = /^@?[\w-]{1,40}$/;
const PEERS_HINT = `expected up to ${MAX_PEERS} different roles or "@agents" of up to 40 characters, other than user, in a list or each with its description`;

const nameOf = (key: string): string => key.replace(/^@/, "");

/** `cotal_ask_user` is taken. */
function haveDifferentTools(peers: Readonly<Record<string, string>>): boolean {
  const names = ["user", ...Object.keys(peers).map(nameOf)];
  return new Set(names).size === names.length && names.length <= MAX_PEERS + 1;
}

const isNameList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((each) => typeof each === "string");

const Description = z.string("expected a description").max(MAX_DESCRIPTION_LENGTH).nullable();

/** Parses to each peer's description, by its role or by `@` and its name. */
export const Peers = z
  .preprocess(
    (value) => (isNameList(value) ? Object.fromEntries(value.map((key) => [key, ""])) : value),
    z.record(
      z.string().regex(PEER, PEERS_HINT),
      Description.transform((text) => text ?? ""),
      PEERS_HINT,
    ),
  )
  .refine(haveDifferentTools, PEERS_HINT);

export const peersOf = ({ peers = {} }: { readonly peers?: Readonly<Record<string, string>> | undefined }): Peer[] =>
  Object.entries(peers).map(([key, description]) => ({
    kind: key.startsWith("@") ? "agent" : "role",
    name: nameOf(key),
    description,
    tool: `cotal_ask_${nameOf(key)}`,
  }));
