/** The console's procedures for requests to agents and roles. */
import { z } from "zod";
import { ArtifactPart, text } from "../../../shared/messaging/contract/parts.ts";
import { RequestTarget } from "../../../shared/requests/contract/requests.ts";
import { type RequestView, draftsOf } from "../stream/request.ts";
import { procedure } from "./procedure.ts";

const byId = z.object({ id: z.string() });

export const REQUESTS = {
  /** Returns the request's id. A repeat with the same `key` sends nothing. */
  sendRequest: procedure(
    z.object({
      to: RequestTarget,
      thread: z.string(),
      key: z.string(),
      text: z.string(),
      files: z.array(ArtifactPart),
    }),
    async ({ session }, args) => {
      const options = { thread: args.thread, idempotencyKey: args.key, keepText: true };
      const parts = args.text.trim() === "" ? args.files : [text(args.text), ...args.files];
      return (await session.request(args.to, parts, options)).id;
    },
  ),
  request: procedure(byId, async (login, { id }): Promise<RequestView> => ({
    status: await login.session.requests.get(id).status(),
    draft: draftsOf(login).get(id) ?? "",
  })),
  cancelRequest: procedure(byId, ({ session }, { id }) => session.requests.get(id).cancel()),
};
