/** The stored forms of an actor's own secret. */
import { z } from "zod";

export const ActorSecret = z.object({ owner: z.string(), secret: z.string() });
export type ActorSecret = z.infer<typeof ActorSecret>;

/** Where the holder of a secret finds its space. A stored file may have none of this. */
export const SpaceAddress = z
  .object({
    servers: z.array(z.string()),
    /** The token exchange on a Compose deployment's own network, where it has no TLS. */
    privateExchange: z.string(),
    /** Otherwise, the state directory that has the exchange's address. */
    state: z.string(),
  })
  .partial();
export type SpaceAddress = z.infer<typeof SpaceAddress>;

/** What `cotal actor secret` and `cotal team up` write. */
export const SecretFile = ActorSecret.extend({
  space: z.string(),
  actor: z.string(),
  role: z.string().optional(),
  ...SpaceAddress.shape,
});
export type SecretFile = z.infer<typeof SecretFile>;

/** What a caller of a publication sends. */
export const bearerToken = ({ owner, actor, secret }: SecretFile): string => `${owner}.${actor}.${secret}`;
