/** The names of the people in a space. */
import { z } from "zod";
import { DERIVED_OWNER_TOKEN } from "../../core/contract/grammar.ts";

/** Someone who has signed in with an ID token that names them. */
export const Person = z.object({
  owner: z.string().regex(DERIVED_OWNER_TOKEN),
  /** Unique in the space, and never changed. */
  name: z.string().regex(/^[a-z0-9-]{1,128}$/),
  /** The token's `name` at the first sign-in. Several people can have the same one. */
  fullName: z.string().optional(),
});
export type Person = z.infer<typeof Person>;

export const UsernameRow = Person.pick({ owner: true });
