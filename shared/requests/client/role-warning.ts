/** Tells a programmer that `onRequest` will get none of the requests for the actor's role. */
import { emitWarning } from "../../core/process-warning.ts";

export function warnOfUnsetRole(actor: string, role: string): void {
  emitWarning(`${actor} has the role ${role}, but this session takes none of that role's requests`, {
    code: "COTAL_ROLE_NOT_SET",
    detail: `To take them, pass role: ${JSON.stringify(role)} to connect().`,
  });
}
