/** A function that the page calls with `POST /api/NAME`. */
import type { z } from "zod";
import type { Login } from "../logins.ts";

export type Procedure<Args, Result> = (login: Login, args: Args) => Promise<Result>;

/** Validates the arguments before `run` sees them. */
export function procedure<S extends z.ZodType, Result>(
  schema: S,
  run: Procedure<z.output<S>, Result>,
): Procedure<z.input<S>, Result> {
  return (login, args) => run(login, schema.parse(args));
}
