/** Reaches the space's project through the `cotal console` command that signed the user in. */
import type { z } from "zod";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Login } from "./logins.ts";

type Requests = Readonly<Record<string, { readonly args: z.ZodType; readonly result: z.ZodType }>>;

/** Returns a function that makes one of these requests. */
export const projectClient =
  <All extends Requests>(requests: All) =>
  async <Name extends keyof All & string>(
    { project }: Login,
    name: Name,
    args: z.infer<All[Name]["args"]>,
  ): Promise<z.infer<All[Name]["result"]>> => {
    if (project === undefined) {
      const next = "run cotal up and cotal console in your project's directory";
      throw notExecuted(ErrorCode.FailedPrecondition, "this console has no project", next);
    }
    return requests[name]?.result.parse(await project(name, args)) as z.infer<All[Name]["result"]>;
  };
