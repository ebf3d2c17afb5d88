/** The console's procedures for what the space stores for the user: the requests that it has sent, and its read marks. */
import { z } from "zod";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { DELIVERY_CLUSTER } from "../../../shared/messaging/contract/delivery.ts";
import { type Part, textOfParts } from "../../../shared/messaging/contract/parts.ts";
import {
  type OwnRequest,
  OwnRequestPage,
  type OwnStateAnswer,
  type OwnStateArgs,
  ReadMark,
  ReadMarks,
} from "../../../shared/requests/contract/own-state.ts";
import { type RequestStatus, filesIn, statusOfReport } from "../../../shared/requests/contract/status.ts";
import type { Login } from "../logins.ts";
import { type Message, otherPartsIn } from "./conversations.ts";
import { procedure } from "./procedure.ts";

export type Content = Pick<Message, "text" | "files" | "otherParts">;

export type SentRequest = Omit<OwnRequest, "report" | "parts"> & {
  readonly id: string;
  readonly status: RequestStatus;
  /** Absent if it is no longer stored. */
  readonly content: Content | undefined;
};

const callOwnState = ({ session }: Login, args: OwnStateArgs): Promise<OwnStateAnswer> =>
  callBuiltin(session.call, DELIVERY_CLUSTER, "own-state", args);

export const OWN_STATE = {
  ownRequests: procedure(
    z.object({ cursor: z.int().optional(), recent: z.boolean().optional(), limit: z.int().optional() }),
    async (login, args) => {
      const page = OwnRequestPage.parse(await callOwnState(login, { op: "requests", ...args }));
      return { ...page, requests: page.requests.map(sentRequestOf) };
    },
  ),
  /** Returns all marks, including those in `add`. */
  readMarks: procedure(
    z.object({ add: z.array(ReadMark).optional() }),
    async (login, args) => ReadMarks.parse(await callOwnState(login, { op: "read-marks", ...args })).marks,
  ),
};

function sentRequestOf({ report, parts, ...request }: OwnRequest): SentRequest {
  // The service has validated the parts.
  return { ...request, id: report.id, status: statusOfReport(report), content: parts && contentOf(parts as Part[]) };
}

const contentOf = (parts: readonly Part[]): Content => ({
  text: textOfParts(parts),
  files: filesIn(parts),
  otherParts: otherPartsIn(parts),
});
