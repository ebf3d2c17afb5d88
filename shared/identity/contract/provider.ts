/** The identity provider whose access tokens a publication accepts. */
import { z } from "zod";

export const Provider = z.object({
  issuer: z.string(),
  audience: z.string(),
  /** A token must satisfy all of them. */
  rules: z.array(z.object({ claim: z.string(), values: z.array(z.string()).readonly() })).min(1),
  /** The claim that names a person. */
  claim: z.string(),
});
export type Provider = z.infer<typeof Provider>;
