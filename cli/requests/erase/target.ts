/** What the operator can name for an erasure. */
import { z } from "zod";
import { REQUEST_ADMIN_LIMITS } from "../../../shared/requests/contract/admin.ts";
import { REQUEST_LIMITS } from "../../../shared/requests/contract/requests.ts";
import { EraseTarget } from "../../../shared/spaces/contract/erasure.ts";

/** A person whom a publication has admitted can have an actor's name, so `person` is a field of its own. */
export const NamedTarget = z.union([
  ...EraseTarget.options,
  z.strictObject({
    person: z.string().min(1).max(REQUEST_ADMIN_LIMITS.personLength),
    thread: z.string().min(1).max(REQUEST_LIMITS.nameLength).optional(),
  }),
]);
export type NamedTarget = z.infer<typeof NamedTarget>;
