/** The requests that the console's server can make about the space's project. */
import type { z } from "zod";
import type { Credentials } from "../../shared/identity/client/identity.ts";
import type { Target } from "../core/connection/target.ts";

export type Project = { readonly target: Target; readonly credentials: Credentials; readonly directory: string };

export type ProjectHandlers = Readonly<Record<string, (project: Project, args: unknown) => Promise<unknown>>>;

/** Returns a handler that validates its arguments. */
export const projectHandler =
  <Args, Result>(
    request: { readonly args: z.ZodType<Args>; readonly result: z.ZodType<Result> },
    handle: (project: Project, args: Args) => Promise<Result>,
  ): ProjectHandlers[string] =>
  (project, args) =>
    handle(project, request.args.parse(args));
