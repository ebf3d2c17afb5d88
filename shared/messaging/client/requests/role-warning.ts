/** Tells a programmer that `onRequest` will get none of the requests for the actor's role. */

/** A process warning is printed without any listener, and `node --disable-warning=CODE` silences it. */
export function warnOfUnsetRole(actor: string, role: string): void {
  process.emitWarning(`${actor} has the role ${role}, but this session takes none of that role's requests`, {
    code: "COTAL_ROLE_NOT_SET",
    detail: `To take them, pass role: ${JSON.stringify(role)} to connect().`,
  });
}
