/**
 * Returns the last chunk or the record of a transcript's upload, from which its writer continues (§8).
 *
 * The broker limits a `transfer-writer` to its own transcript. Any agent may send the same request, so this also checks
 * the capability `admin`, with which an actor can read a transcript anyway, by resuming an agent from it.
 */
import { UPLOAD_SUBJECT } from "../../../shared/agents/contract/transfer.ts";
import { API_TIMEOUT_MS } from "../../../shared/core/broker/api.ts";
import { request as send } from "../../../shared/core/broker/connection/requests.ts";
import { fromNats } from "../../../shared/core/broker/errors.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import { type ApiRequest, type Reply, denied } from "./request.ts";

export const isUpload = ({ rest }: ApiRequest): boolean => UPLOAD_SUBJECT.test(rest.join("."));

export async function readUpload({ store, stream, rest, acl }: ApiRequest): Promise<Reply[]> {
  if (acl.capabilities?.includes(Scope.Admin) !== true) {
    throw denied("you may not read uploads", "ask the operator for the capability admin");
  }
  const subject = jsApi.directGetLast(stream, rest.join("."));
  const { data, headers } = await send(store, subject, "", { timeoutMs: API_TIMEOUT_MS }).catch((thrown: unknown) => {
    throw fromNats(thrown, "read the upload");
  });
  // The headers hold the upload's position.
  return [{ data, ...(headers && { headers }) }];
}
